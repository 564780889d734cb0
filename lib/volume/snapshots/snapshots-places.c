/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the copies of snapshots are, and what follows from that for health and for legs. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/replicas.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "config/retired.h"
#include "volume/members/cluster.h"
#include "volume/snapshots/snapshots-private.h"

static void
clear_place (void *place)
{
  g_free (((struct place *)place)->location);
  g_strfreev (((struct place *)place)->files);
}

static GArray *
new_places (void)
{
  GArray *places = g_array_new (TRUE, TRUE, sizeof (struct place));

  g_array_set_clear_func (places, clear_place);
  return places;
}

static bool
has_place (const GArray *places, const char *location)
{
  FOR_EACH_PLACE (p, places)
    if (strcmp (p->location, location) == 0)
      return true;
  return false;
}

/* A link or a bind mount gives a folder a second path, but no second copy. */
static bool
merge_alias (GArray *places, const struct place *alias)
{
  FOR_EACH_PLACE (p, places)
    if (alias->identity != 0 && p->identity == alias->identity) {
      p->has_alias = true;
      return true;
    }
  return false;
}

static void
add_place (GArray *places, struct place p)
{
  if (has_place (places, p.location) || merge_alias (places, &p))
    return;
  p.location = g_strdup (p.location);
  p.files = g_strdupv (p.files);
  g_array_append_val (places, p);
}

/* Touches none of them. */
static GArray *
find_places (const struct snapshots *s)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) directories = record_values (record, RECORD_SNAPSHOT_DIR);
  GArray *places = new_places ();

  dm_mirror_get_status (s->v->mirror, status);
  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++) {
    const char *id = dm_mirror_leg_id (s->v->mirror, leg->slot);
    AUTO_SPEC *spec = spec_parse_region (id, NULL);
    g_autofree char *replica = machine_volume_of (id, REPLICA_LEG);
    const bool is_low = leg->is_low || leg->was_full;

    if (spec != NULL && spec->sector == 0 &&
        (spec->is_uri ? replica != NULL : !path_is_among_devices (spec->absolute)))
      add_place (places,
                 (struct place){ spec->absolute, leg->slot,
                                 leg->state == DM_MIRROR_IN_SYNC && !leg->unreachable,
                                 is_low && !leg->unreachable && leg->oldest_request < NSEC_PER_SEC,
                                 is_low, .is_successor = leg->replaces >= 0,
                                 .is_fenced = leg->state == DM_MIRROR_IN_SYNC && leg->is_outbid });
  }
  dm_mirror_status_clear (status);
  for (char **directory = directories; *directory != NULL; directory++)
    add_place (places, (struct place){ *directory, -1, .is_ready = true });
  return places;
}

GArray *
places_get (struct snapshots *s)
{
  GArray *places = NULL;

  pthread_mutex_lock (&s->lock);
  if (s->places != NULL) {
    places = new_places ();
    FOR_EACH_PLACE (p, s->places)
      add_place (places, *p);
  }
  pthread_mutex_unlock (&s->lock);
  return places ?: find_places (s);
}

char **
places_locations (struct snapshots *s)
{
  g_autoptr (GArray) places = places_get (s);
  g_autoptr (GStrvBuilder) locations = g_strv_builder_new ();

  for (int is_ready = 1; is_ready >= 0; is_ready--)
    FOR_EACH_PLACE (p, places)
      if (p->is_ready == is_ready)
        g_strv_builder_add (locations, p->location);
  return g_strv_builder_end (locations);
}

bool
place_has (const struct place *p, const struct catalog_entry *e)
{
  return catalog_has_copy (e, p->files);
}

bool
place_lacks (const struct place *p, const struct catalog_entry *e)
{
  return catalog_is_readable (e) && !p->is_former && !place_has (p, e);
}

bool
place_covers (struct snapshots *s, const struct place *p, const char *source,
              const struct catalog_entry *e)
{
  return place_has (p, e) &&
         (e->state != CATALOG_DAMAGED || places_are_merged (s, e, p->location, source));
}

char *
place_key (const struct place *p, const struct catalog_entry *e)
{
  return g_strdup_printf ("%" PRIu64 " %s", e->id, p->location);
}

unsigned int
places_count (const GArray *places, const struct catalog_entry *e)
{
  unsigned int n = 0;

  FOR_EACH_PLACE (p, places)
    n += place_has (p, e);
  return n;
}

struct folder *
place_open (const struct snapshots *s, const struct place *p, bool is_urgent)
{
  g_autoptr (Record) record = p->slot < 0 ? dm_log_record (s->v->log) : NULL;

  return folder_new (p->location, (struct folder_options){
                                    is_urgent ? s->timeout : MAX (s->timeout, DM_BDEV_TIMEOUT),
                                    claim_term (s->v->claim)->owner, .keeps_reserve = true,
                                    .mount_depth = directories_mount_depth (record, p->location) });
}

/*----------------------------------------------------------------------
 * Damaged snapshots
 */

static char *
merge_key (const struct catalog_entry *e, const char *target, const char *source)
{
  return g_strdup_printf ("%" PRIu64 "\n%s\n%s", e->id, target, source);
}

void
places_note_merged (struct snapshots *s, const struct catalog_entry *e, const char *target,
                    const char *source)
{
  pthread_mutex_lock (&s->lock);
  g_hash_table_add (s->merged, merge_key (e, target, source));
  pthread_mutex_unlock (&s->lock);
}

bool
places_are_merged (struct snapshots *s, const struct catalog_entry *e, const char *target,
                   const char *source)
{
  g_autofree char *one = merge_key (e, target, source), *all = merge_key (e, target, EVERY_SOURCE);

  pthread_mutex_lock (&s->lock);
  const bool are = g_hash_table_contains (s->merged, one) || g_hash_table_contains (s->merged, all);
  pthread_mutex_unlock (&s->lock);
  return are;
}

static gboolean
is_key_of (void *key, void *unused, void *id)
{
  return g_ascii_strtoull (key, NULL, 10) == *(const uint64_t *)id;
}

void
places_forget_merged (struct snapshots *s, const struct catalog_entry *e)
{
  pthread_mutex_lock (&s->lock);
  g_hash_table_foreach_remove (s->merged, is_key_of, &(uint64_t){ e->id });
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * A survey
 */

/* In a folder that two mirrors may share, a snapshot belongs to the one that has taken it (B12). */
static bool
is_of_original (const struct snapshots *s, struct folder *f, const char *file)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autofree char *sidecar =
    g_strdup_printf ("%.*s" BACKUP_SIDECAR, (int)path_stem_length (file), file);
  char block[BACKUP_BLOCK];
  struct backup_header h;

  if (!catalog_may_share_folder (record, dm_log_uuid (s->v->log), folder_location (f)))
    return false;

  const int err = folder_read (f, sidecar, block, sizeof block, 0);
  if (err == ENOENT || (err == 0 && backup_header_decode (block, &h) == BACKUP_FOUND &&
                        g_strcmp0 (h.name, s->v->params.name) == 0))
    return false;
  owner_message (
    &s->v->owner,
    "%s stays among the snapshots at %s, since the original of this mirror may need it", file,
    folder_location (f));
  return true;
}

/* A clone of a disk may pass for its original, whose server is still filling an image in their
 * directory.  So there a server gives up only what it has begun itself.
 */
static bool
is_given_up (struct snapshots *s, const struct place *p, const struct catalog_entry *e)
{
  pthread_mutex_lock (&s->lock);
  const bool is_own = p->slot >= 0 || e->id == s->failed_id;
  pthread_mutex_unlock (&s->lock);
  return e->state == CATALOG_BEGUN && is_own && !place_has (p, e);
}

/* Files that the catalog does not know stay: they may be of another history (L8).  So does a whole
 * copy of a snapshot that was interrupted.  False if a file may be left.
 */
static bool
tidy (struct snapshots *s, struct folder *f, const struct place *p, const GArray *catalog,
      uint64_t making_id)
{
  bool ok = p->is_listed;

  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DELETED || (e->id != making_id && is_given_up (s, p, e)))
      for (char **file = p->files; ok && *file != NULL; file++)
        ok = !catalog_owns_file (e, *file) || is_of_original (s, f, *file) ||
             folder_remove (f, *file) == 0;
  return ok;
}

bool
places_remove (struct snapshots *s, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = find_places (s);
  bool any = false;

  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, true);

    any |= p->is_low && !is_of_original (s, f, catalog_files (e).image) &&
           folder_remove (f, catalog_files (e).image) == 0;
  }
  return any;
}

/* True if no copy that stays is known to have all that SOURCE has; with NULL, if none stays. */
static bool
needs_source (struct snapshots *s, const GArray *places, const char *source,
              const struct catalog_entry *e)
{
  FOR_EACH_PLACE (p, places)
    if (!p->is_former && (source != NULL ? place_covers (s, p, source, e) : place_has (p, e)))
      return false;
  return true;
}

/* A former place that could not be listed may have any snapshot.  It may also hang, so damage is no
 * reason to keep it.
 */
static bool
is_needed (struct snapshots *s, const struct place *former, const GArray *places,
           const GArray *catalog)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (former->is_former && former->files == NULL ?
          catalog_is_readable (e) && needs_source (s, places, NULL, e) :
          place_has (former, e) && needs_source (s, places, former->location, e))
      return true;
  return false;
}

static bool
can_search (const struct snapshots *s)
{
  return s->v->cluster != NULL && s->v->owner.list_machines != NULL;
}

char **
places_list (const char *location, unsigned int seconds)
{
  g_autoptr (Folder) f = folder_new (location, (struct folder_options){ .timeout = seconds });
  g_auto (GStrv) files = NULL;

  return folder_list (f, &files) == 0 ? g_steal_pointer (&files) : NULL;
}

/* A machine that does not answer would hold up each survey, so it is left to the copier's search.
 */
static void
keep_former (const struct snapshots *s, GArray *places, char *location)
{
  g_auto (GStrv) files = places_list (location, s->timeout);

  if (files != NULL || !nbdev_is_uri (location) || !can_search (s))
    add_place (places, (struct place){ location, -1, .is_former = true, .files = files });
  else
    job_schedule (s->copier, JOB_NOW);
}

/* True if LABEL is of this volume, or of a copy of it. */
static bool
read_own_header (const struct snapshots *s, const struct place *p, const char *label,
                 struct backup_header *h)
{
  g_autoptr (Folder) f = place_open (s, p, true);

  return label_read_header (h, f, label, 0) == 0 && strcmp (h->uuid, dm_log_uuid (s->v->log)) == 0;
}

static bool
needs_search (struct snapshots *s, const GArray *places, const GArray *catalog)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e) && needs_source (s, places, EVERY_SOURCE, e))
      return true;
  return false;
}

/* True if the name of the folder, or any label in it, is that of another volume. */
static bool
shows_other_volume (const struct snapshots *s, const struct place *p, struct folder *f)
{
  const char *uuid = dm_log_uuid (s->v->log);
  g_autofree char *name = g_path_get_basename (p->location),
                  *start = g_strndup (name, strlen (uuid));
  struct backup_header h;

  for (char **file = p->files; *file != NULL; file++)
    if (g_str_has_suffix (*file, BACKUP_SIDECAR) && label_read_header (&h, f, *file, 0) == 0 &&
        strcmp (h.uuid, uuid) != 0)
      return true;
  return g_uuid_string_is_valid (start) && strcmp (start, uuid) != 0;
}

/* Timers can give the snapshots of two volumes the same name and id. */
static bool
is_own_copy (const struct snapshots *s, const struct place *p, const struct catalog_entry *e)
{
  g_autoptr (Folder) f = place_open (s, p, true);
  struct backup_header h;
  const int err = label_read_header (&h, f, catalog_files (e).label, 0);

  return err == 0 ? strcmp (h.uuid, dm_log_uuid (s->v->log)) == 0 :
                    (err == EBADMSG || err == EIO) && !shows_other_volume (s, p, f);
}

static void
search_folder (struct snapshots *s, GArray *places, const GArray *catalog, char *location)
{
  if (!g_str_has_suffix (location, POINTS_FOLDER) || has_place (places, location))
    return;

  g_auto (GStrv) files = places_list (location, s->timeout);
  const struct place found = { location, -1, .is_former = true, .files = files };
  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e) && place_has (&found, e) && needs_source (s, places, location, e) &&
        is_own_copy (s, &found, e))
      add_place (places, found);
}

/* The directory of the folder OWN may have one that was moved, or that of this mirror's original.
 */
static void
search_directory (struct snapshots *s, GArray *places, const GArray *catalog, const char *own)
{
  g_autofree char *directory = g_path_get_dirname (own);
  g_autoptr (GDir) dir = g_dir_open (directory, 0, NULL);

  search_folder (s, places, catalog, directory);
  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *location = g_build_filename (directory, name, NULL);

    search_folder (s, places, catalog, location);
  }
}

static bool
is_rotated (const struct snapshots *s, const struct place *p)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return directories_is_rotated (record, p->location);
}

/* The folder beside a leg may also have the snapshots of another mirror. */
static bool
is_own_file (const struct snapshots *s, const struct place *p, const char *file)
{
  struct backup_header h;

  return is_rotated (s, p) ||
         (g_str_has_suffix (file, BACKUP_SIDECAR) && read_own_header (s, p, file, &h) &&
          strcmp (h.name, s->v->params.name ?: "") == 0);
}

/* A disk can be away for longer than the log remembers a deletion.  CATALOG is older than PLACES.
 */
static char *
describe_leftover (const struct snapshots *s, const GArray *places, const GArray *catalog)
{
  g_autoptr (GArray) now = snapshots_catalog (s);

  FOR_EACH_PLACE (p, places)
    if (p->is_listed)
      for (char **file = p->files; *file != NULL; file++)
        if (!catalog_knows_file (catalog, *file) && !catalog_knows_file (now, *file) &&
            folder_files_is_snapshot (*file) && is_own_file (s, p, *file))
          return g_strdup_printf (
            "files of snapshots that are no longer listed are left %s %s, such as %s: remove them, "
            "or move them away if you need their data",
            p->slot < 0 ? "in" : "beside", p->location, *file);
  return NULL;
}

/* The first thing that the user has to act on, or NULL. */
static char *
describe_fault (struct snapshots *s, const GArray *places, const GArray *catalog, bool *is_lacking)
{
  char *fault = NULL;
  bool is_wanted = false;

  FOR_EACH_SNAPSHOT (e, catalog) {
    if (!catalog_is_readable (e))
      continue;
    *is_lacking |= places_count (places, e) == 0 && can_search (s) &&
                   __atomic_load_n (&s->is_search_due, __ATOMIC_RELAXED);
    if (fault == NULL && places_count (places, e) == 0)
      refuse (&fault,
              "no copy of snapshot '%s' is found: bring back its leg or directory " POINTS_FOLDER
              ", or delete it",
              e->name);
    else if (fault == NULL && e->state == CATALOG_DAMAGED)
      refuse (&fault,
              "snapshot '%s' has damaged blocks: if a scrub with all legs cannot mend them, "
              "'dmioctl create --salvage --from' saves the rest; then delete it",
              e->name);
    FOR_EACH_PLACE (p, places) {
      is_wanted |= place_lacks (p, e);
      *is_lacking |=
        place_lacks (p, e) && !p->is_successor && p->error == 0 && places_count (places, e) > 0;
      *is_lacking |= e->state == CATALOG_DAMAGED && p->is_ready && place_has (p, e) &&
                     !places_are_merged (s, e, p->location, NO_SOURCE);
      if (fault == NULL && p->error != 0)
        refuse (&fault, "the snapshots at %s cannot be listed: %s%s", p->location,
                folder_strerror (p->error),
                p->slot < 0 ?
                  "; mount or make that directory, or give it up with 'dmioctl snapshot forget'" :
                  "");
    }
  }
  pthread_mutex_lock (&s->lock);
  if (!is_wanted)
    g_clear_pointer (&s->copy_failure, g_free);
  *is_lacking &= s->copy_failure == NULL && !s->v->params.readonly;
  fault = fault ?: g_strdup (s->copy_failure);
  pthread_mutex_unlock (&s->lock);
  return fault;
}

/* A server that is being taken over or is ending does not see its legs.  That says nothing about
 * the snapshots there, so their health stays as it was.
 */
static bool
is_conclusive (const struct snapshots *s, const GArray *places)
{
  FOR_EACH_PLACE (p, places)
    if (p->is_fenced)
      return false;
  return snapshots_may_go_on (s, NULL);
}

static void
publish (struct snapshots *s, GArray *places, const GArray *catalog)
{
  const bool reports = is_conclusive (s, places);
  bool is_lacking = false;
  g_autofree char *fault = describe_fault (s, places, catalog, &is_lacking);
  g_autofree char *leftover = fault == NULL ? describe_leftover (s, places, catalog) : NULL;

  pthread_mutex_lock (&s->lock);
  g_clear_pointer (&s->places, g_array_unref);
  s->places = places;
  s->has_leftover = leftover != NULL;
  pthread_mutex_unlock (&s->lock);
  if (!reports)
    return;
  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_SNAPSHOT_DEGRADED, fault ?: leftover);
  dm_mirror_set_concern (
    s->v->mirror, DM_MIRROR_SNAPSHOT_COPYING,
    is_lacking ? "snapshots lack a copy until all legs are in sync and have got theirs" : NULL);
}

/* True if a retired replica may have a copy of E.  That can become one of the PLACES again. */
static bool
may_be_on_retired (const struct snapshots *s, const GArray *places, const struct catalog_entry *e)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) entries = retired_entries (record);

  for (char **entry = entries; *entry != NULL; entry++) {
    bool is_place = false;

    FOR_EACH_PLACE (p, places) {
      g_autofree char *spec = spec_quote (p->location, "");
      g_autofree char *address = machine_address_of (spec, REPLICA_LEG);

      is_place |= g_strcmp0 (address, retired_address (*entry)) == 0;
    }
    if (!is_place && e->id < retired_id (*entry))
      return true;
  }
  return false;
}

GArray *
places_survey (struct snapshots *s)
{
  pthread_mutex_lock (&s->survey_lock);
  pthread_mutex_lock (&s->lock);
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  const uint64_t making_id = s->making_id;
  pthread_mutex_unlock (&s->lock);

  g_autoptr (GArray) before = places_get (s), found = find_places (s);
  GArray *places = new_places ();
  const bool may_change = !s->v->params.readonly && snapshots_may_go_on (s, NULL);
  bool is_tidy = may_change;

  FOR_EACH_PLACE (p, found) {
    g_autoptr (Folder) f = place_open (s, p, true);

    p->is_listed |= p->is_ready;
    p->error = p->is_listed ? folder_list (f, &p->files) : 0;
    p->is_listed &= p->error == 0;
    p->is_ready &= p->is_listed;
    p->identity = p->is_ready ? folder_identity (f) : 0;
    if (p->error == EMEDIUMTYPE)
      continue;
    is_tidy &= may_change && tidy (s, f, p, catalog, making_id) && !is_rotated (s, p);
    add_place (places, *p);
  }
  FOR_EACH_PLACE (p, before)
    if (!has_place (places, p->location) && is_needed (s, p, places, catalog))
      keep_former (s, places, p->location);
  FOR_EACH_PLACE (p, found)
    if (p->slot < 0 && p->is_listed && needs_search (s, places, catalog))
      search_directory (s, places, catalog, p->location);
  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DELETED && is_tidy && e->id != making_id &&
        !may_be_on_retired (s, found, e))
      snapshots_set_state (s, e->id, CATALOG_NONE, NULL); /* or the next survey does */
  publish (s, places, catalog);
  pthread_mutex_unlock (&s->survey_lock);
  return places_get (s);
}

/* Of the voters, the retired replicas, and the machines that this host knows.  The rebuilder and
 * all commands report a list that cannot be read. */
static struct inventory *
take_inventory (const struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  g_autofree char *why = NULL;
  g_auto (GStrv) entries = retired_entries (record), known = v->owner.list_machines (&why);
  g_auto (GStrv) present = cluster_list_machines (v->cluster, known);
  g_autoptr (GStrvBuilder) all = g_strv_builder_new ();

  g_strv_builder_addv (all, (const char **)present);
  for (char **entry = entries; *entry != NULL; entry++)
    g_strv_builder_add (all, retired_address (*entry));

  g_auto (GStrv) addresses = g_strv_builder_end (all);
  return inventory_take ((const char *const *)addresses, SEARCH_TIMEOUT);
}

/* It is read while it may have what all places lack.  False if it cannot be listed. */
static bool
add_former (struct snapshots *s, const char *location)
{
  g_auto (GStrv) files = places_list (location, s->timeout);

  if (files == NULL)
    return false;
  pthread_mutex_lock (&s->survey_lock);
  pthread_mutex_lock (&s->lock);
  add_place (s->places, (struct place){ (char *)location, -1, .is_former = true, .files = files });
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->survey_lock);
  return true;
}

/* False if any machine has not answered. */
static bool
add_former_legs (struct snapshots *s)
{
  g_autoptr (Inventory) all = take_inventory (s->v);
  const struct inventory_volume *v = inventory_volume (all, dm_log_uuid (s->v->log));
  bool is_all = all->surveys->len == all->machines->len;

  for (guint i = 0; v != NULL && i < v->replicas->len; i++) {
    const struct inventory_place at = g_array_index (v->replicas, struct inventory_place, i);
    g_autofree char *location = replicas_location (at);

    if (replicas_is_former_leg (v, at))
      is_all &= add_former (s, location);
  }
  return is_all;
}

GArray *
places_survey_with_retired (struct snapshots *s, bool *is_awaited)
{
  g_autoptr (GArray) places = places_survey (s), catalog = snapshots_catalog (s);
  const bool searches =
    needs_search (s, places, catalog) && can_search (s) && snapshots_may_go_on (s, NULL);
  if (searches)
    *is_awaited = !add_former_legs (s);
  __atomic_store_n (&s->is_search_due, false, __ATOMIC_RELAXED);
  return searches ? places_survey (s) : g_steal_pointer (&places);
}

/*----------------------------------------------------------------------
 * Legs
 */

void
snapshots_review (struct snapshots *s, const struct dm_mirror_status *status)
{
  uint64_t seen = 0;
  bool is_low = false;

  if (s == NULL)
    return;
  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++) {
    seen = seen * 31 + leg->since + leg->state + (leg->unreachable ? DM_MIRROR_STATES : 0) + 1;
    is_low |= leg->is_low || leg->was_full;
  }
  pthread_mutex_lock (&s->lock);
  const bool is_news = seen != s->legs_seen || is_low != s->is_space_low;
  s->legs_seen = seen;
  s->is_space_low = is_low;
  pthread_mutex_unlock (&s->lock);
  if (is_news && snapshots_exist (s))
    job_schedule (s->copier, JOB_NOW);
}

void
snapshots_follow_legs (struct snapshots *s)
{
  if (!snapshots_exist (s))
    return;
  pthread_mutex_lock (&s->lock);
  s->followed_at = clock_now ();
  pthread_mutex_unlock (&s->lock);
  g_array_unref (places_survey (s));
  job_schedule (s->copier, JOB_NOW);
}
