/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The directories that the user has given for snapshots (B12).  The record has the location of the
 * volume's folder in each, and as its identity the depth at which its file system is mounted.
 * ROTATED follows once the folder had to be made again, as on a second disk.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "config/record-room.h"
#include "volume/snapshots/snapshots-private.h"

#define ROTATED " rotated"

static bool
is_directory (const struct place *p)
{
  return p->slot < 0 && !p->is_former;
}

static bool
is_rolling_back (const struct snapshots *s)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return record_has (record, RECORD_ROLLBACK, NULL);
}

static bool
is_in (const char *location, const char *directory)
{
  g_autofree char *parent = g_path_get_dirname (location);

  return g_strcmp0 (parent, directory) == 0 || g_strcmp0 (location, directory) == 0;
}

static const struct place *
find_directory (const GArray *places, const char *directory)
{
  FOR_EACH_PLACE (p, places)
    if (is_directory (p) && is_in (p->location, directory))
      return p;
  return NULL;
}

unsigned int
directories_mount_depth (const struct record *record, const char *location)
{
  return g_ascii_strtoull (record_identity (record, RECORD_SNAPSHOT_DIR, location) ?: "0", NULL,
                           10);
}

bool
directories_is_rotated (const struct record *record, const char *location)
{
  return g_str_has_suffix (record_identity (record, RECORD_SNAPSHOT_DIR, location) ?: "", ROTATED);
}

/* IS_MADE: the folder was not there. */
static bool
record_folder (struct snapshots *s, const char *location, bool is_made, char **error)
{
  const unsigned int depth = folder_mount_depth (location);
  struct record *record = registry_begin (s->v->registry);
  const bool is_new = !record_has (record, RECORD_SNAPSHOT_DIR, location);
  const bool is_rotated = !is_new && (is_made || directories_is_rotated (record, location));
  g_autofree char *text = g_strdup_printf ("%u%s", depth, is_rotated ? ROTATED : "");

  if (is_new)
    record_add (record, RECORD_SNAPSHOT_DIR, location);
  if (is_new || depth >= directories_mount_depth (record, location))
    record_set_identity (record, RECORD_SNAPSHOT_DIR, location, text);
  record_room_trim (record);
  return registry_end (s->v->registry, record, error);
}

/*----------------------------------------------------------------------
 * Giving one up
 */

void
directories_remove (struct record *record, const char *location)
{
  record_remove (record, RECORD_SNAPSHOT_DIR, location);
  record_set_identity (record, RECORD_SNAPSHOT_DIR, location, NULL);
}

static bool
forget_folder (struct snapshots *s, const char *location, char **error)
{
  struct record *record = registry_begin (s->v->registry);

  directories_remove (record, location);

  const bool ok = registry_end (s->v->registry, record, error);
  g_array_unref (places_survey (s));
  return ok;
}

static bool
may_forget (struct snapshots *s, const GArray *places, const struct place *p,
            const struct spare_check *check, struct command_context *cmd, char **error)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autoptr (GArray) catalog = catalog_read (record);

  FOR_EACH_SNAPSHOT (e, catalog) {
    const bool is_awaited = record_has (record, RECORD_ROLLBACK, e->name);

    if (places_can_spare (s, places, p, e))
      continue;
    if (!cmd->overwrite)
      return refuse (error,
                     "%s: may have the only right copy of snapshot '%s'%s give it another place "
                     "with 'dmioctl snapshot use', or say --force",
                     p->location, e->name,
                     is_awaited ? ", which the rollback needs;" : "; delete that,");
    if (is_awaited)
      remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
              "the volume is not served until the rollback has snapshot '%s'; name its directory "
              "with 'dmioctl snapshot use'",
              e->name);
  }
  return cmd->overwrite || places_verify_others (s, p->location, check, error);
}

/* A folder that is no place is the alias of one. */
static bool
forget_locked (struct snapshots *s, const char *location, const struct spare_check *check,
               struct command_context *cmd, char **error)
{
  if (snapshots_is_making (s))
    return refuse (error, "a snapshot is being made; try again when that has ended");

  g_autoptr (GArray) places = places_survey (s);
  const struct place *p = find_directory (places, location);
  if ((p != NULL && !may_forget (s, places, p, check, cmd, error)) ||
      !forget_folder (s, location, error))
    return false;
  if (p == NULL || p->has_alias)
    remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "keep the files in %s, since that folder is in use under another path", location);
  else if ((!p->is_listed || p->files[0] != NULL) && !is_rolling_back (s))
    remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "any files in %s stay; remove that folder to free their room", location);
  job_schedule (s->copier, JOB_NOW);
  return true;
}

/* The location of the folder in DIRECTORY, which may be NULL; or NULL. */
static char *
find_recorded (const struct snapshots *s, const char *directory)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) locations = record_values (record, RECORD_SNAPSHOT_DIR);

  for (char **location = locations; *location != NULL; location++)
    if (is_in (*location, directory))
      return g_strdup (*location);
  return NULL;
}

/* The verification holds no lock, so all checks are repeated after it. */
bool
snapshots_forget (struct snapshots *s, struct volume_change *change, char **error)
{
  g_autofree char *location = find_recorded (s, change->what) ?: find_recorded (s, change->to);
  struct spare_check check = { change, .since = clock_now () };

  if (location == NULL)
    return refuse (error,
                   "%s: is no directory for snapshots of this mirror; 'dmioctl status --json' "
                   "lists their places",
                   change->what);
  readers_repair (s);

  g_autoptr (GArray) places = places_survey (s);
  const struct place *p = find_directory (places, location);
  if (p != NULL && !change->cmd.overwrite &&
      !may_forget (s, places, p, &check, &change->cmd, error))
    return false;
  check.is_repeated = true;
  if (!snapshots_lock_commands (s, error))
    return false;
  pthread_mutex_lock (&s->v->removal_lock);
  const bool ok = forget_locked (s, location, &check, &change->cmd, error);
  pthread_mutex_unlock (&s->v->removal_lock);
  pthread_mutex_unlock (&s->command_lock);
  return ok;
}

/*----------------------------------------------------------------------
 * Naming one
 */

static bool
is_mount_point_above (const char *location)
{
  g_auto (GStrv) names = g_strsplit (location + 1, "/", -1);

  return folder_mount_depth (location) == g_strv_length (names) - 1;
}

/* Earlier releases have recorded no depth.  Then a folder that has vanished is the only sign. */
static bool
may_be_unmounted (const struct snapshots *s, const struct place *p)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return p->error == ENOMEDIUM ||
         (p->error == ENOENT &&
          record_identity (record, RECORD_SNAPSHOT_DIR, p->location) == NULL &&
          record_has (record, RECORD_SNAPSHOT, NULL) && !is_mount_point_above (p->location));
}

static const struct place *
find_alias (const GArray *places, const char *location)
{
  const uint64_t identity = folder_files_identity (location);

  FOR_EACH_PLACE (p, places)
    if (is_directory (p) && identity != 0 && p->identity == identity)
      return p;
  return NULL;
}

bool
directories_add (struct snapshots *s, const char *directory, struct directory_change *c,
                 char **error)
{
  g_autoptr (GArray) places = places_survey (s);
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autofree char *name = catalog_folder_name (record, dm_log_uuid (s->v->log));
  g_autofree char *own = g_build_filename (directory, name, NULL);
  const struct place *known = find_directory (places, directory) ?:
                                find_directory (places, own)     ?:
                                                                   find_alias (places, own);

  if (dm_log_voters (s->v->log) != 0)
    return refuse (
      error,
      "other hosts could not reach %s; name no directory, since the machines keep the snapshots",
      directory);
  if (known != NULL && may_be_unmounted (s, known))
    return refuse (error,
                   "%s: the file system that had its snapshots is not mounted there; mount it, or "
                   "first give the directory up with 'dmioctl snapshot forget'",
                   directory);
  c->named = g_strdup (known != NULL ? known->location : own);

  const bool is_made = *directory == '/' && mkdir (c->named, S_IRWXU) == 0;
  if (*directory != '/' || (!is_made && errno != EEXIST))
    return refuse (error, "%s: %s; name a directory that the server can write%s", directory,
                   *directory != '/' ? "is no absolute path" : g_strerror (errno),
                   sandbox_hint (directory));
  c->is_new = known == NULL;
  return record_folder (s, c->named, is_made, error);
}

static void
wake_jobs (struct snapshots *s)
{
  g_array_unref (places_survey (s));
  job_schedule (s->copier, JOB_NOW);
  if (is_rolling_back (s))
    job_schedule (s->roller, JOB_NOW);
}

bool
snapshots_use (struct snapshots *s, const char *directory, char **error)
{
  struct directory_change c = { .named = NULL };

  if (!snapshots_lock_commands (s, error))
    return false;

  const bool ok = directories_add (s, directory, &c, error);
  wake_jobs (s);
  pthread_mutex_unlock (&s->command_lock);
  g_free (c.named);
  return ok;
}

/*----------------------------------------------------------------------
 * Around a new snapshot
 */

static bool
has_snapshots (const GArray *catalog)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e))
      return true;
  return false;
}

/* True if P is not seen to hold a snapshot, and none is missing that it may have. */
static bool
is_unused (const struct place *p, const GArray *places, const GArray *catalog)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (place_has (p, e) || (catalog_is_readable (e) && places_count (places, e) == 0))
      return false;
  return true;
}

/* True if P has gone while there was no snapshot, and the next can do without it. */
static bool
is_abandoned (const struct place *p, const GArray *places, const GArray *catalog)
{
  FOR_EACH_PLACE (other, places)
    if (other->is_ready)
      return (p->error == ENOENT || p->error == ENOMEDIUM) && !has_snapshots (catalog);
  return false;
}

/* A directory that the user has emptied gets its folder again. */
static bool
review (struct snapshots *s, const GArray *places, const struct place *p,
        const struct directory_change *c, char **error)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  const bool is_replaced = c->named != NULL && is_unused (p, places, catalog);

  if (!is_replaced && (p->is_listed || (p->error == ENOENT && !may_be_unmounted (s, p) &&
                                        mkdir (p->location, S_IRWXU) == 0)))
    return record_folder (s, p->location, !p->is_listed, error);
  if (is_replaced || is_abandoned (p, places, catalog))
    g_ptr_array_add (c->obsolete, g_strdup (p->location));
  return true;
}

bool
directories_review (struct snapshots *s, const struct directory_change *c, char **error)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  if (!record_has (record, RECORD_SNAPSHOT_DIR, NULL))
    return true;

  g_autoptr (GArray) places = c->named != NULL ? places_get (s) : places_survey (s);
  FOR_EACH_PLACE (p, places)
    if (is_directory (p) && g_strcmp0 (p->location, c->named) != 0 &&
        !review (s, places, p, c, error))
      return false;
  return true;
}

/* The folder of the original counts, too, if this mirror is a copy. */
static bool
has_only_copy (const GArray *places, const char *directory, const struct catalog_entry *e)
{
  bool is_here = false;

  FOR_EACH_PLACE (p, places) {
    if (p->slot < 0 && is_in (p->location, directory))
      is_here |= place_has (p, e);
    else if (!p->is_former && place_has (p, e) && e->state == CATALOG_WHOLE)
      return false;
  }
  return is_here;
}

void
directories_undo (struct snapshots *s, const struct directory_change *c, char **error)
{
  if (!c->is_new)
    return;

  g_autoptr (GArray) places = places_survey (s), catalog = snapshots_catalog (s);
  g_autofree char *directory = g_path_get_dirname (c->named), *why = NULL;
  FOR_EACH_SNAPSHOT (e, catalog)
    if (find_directory (places, c->named) != NULL && has_only_copy (places, directory, e)) {
      why = g_steal_pointer (error);
      refuse (error, "%s (but %s is in use from now on, since it has snapshot '%s')", why,
              directory, e->name);
      wake_jobs (s);
      return;
    }
  if (!forget_folder (s, c->named, &why))
    owner_error (&s->v->owner, "%s may stay a place for snapshots: %s", c->named, why);
}
