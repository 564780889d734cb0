/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a snapshot.  The command takes the instant, and the job fills the images (making.h).  An
 * image that fails is given up, and made again later.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/tracker.h"
#include "config/record-room.h"
#include "volume/snapshots/making.h"

#define CHECK_BATCHES 16
#define SAMPLES 1024
/* A leg and a folder may each take the timeout to fail.  A write waits so much longer for the job.
 */
#define STALL_SECONDS 5

#define ABANDONED "its command has ended before the instant"

static void
making_free (struct making *m)
{
  for (unsigned int i = 0; i < m->n; i++)
    folder_free (m->images[i].folder);
  g_free (m->label.digests);
  g_free (m->previous.digests);
  g_free (m);
}

static bool
has_enough_copies (const struct making *m, char **error)
{
  unsigned int left = m->n;

  for (const struct new_image *image = m->images; image < m->images + m->n; image++)
    if (image->error != 0 && --left < m->needed)
      return refuse (error, "its copy at %s cannot be made: %s", folder_location (image->folder),
                     folder_strerror (image->error));
  return true;
}

/*----------------------------------------------------------------------
 * The job
 */

static bool
copy_all (struct snapshots *s, struct making *m, char **error)
{
  for (uint64_t i = 0, left = m->entry.sectors * DM_IO_SECTOR_SIZE; left > 0; i++) {
    const uint64_t begun = clock_now ();

    __atomic_store_n (&s->left, left, __ATOMIC_RELAXED);
    if (i % CHECK_BATCHES == 0 && snapshots_find (s, NULL, m->entry.id).state != CATALOG_BEGUN)
      return refuse (error, "it was deleted");
    if (!snapshots_may_go_on (s, error) || !making_copy_batch (m, &left, error) ||
        !old_blocks_are_complete (m->old_blocks, error) || !has_enough_copies (m, error))
      return false;
    old_blocks_rest (m->old_blocks, clock_now () - begun);
  }
  return true;
}

static bool
has_clone (const struct making *m)
{
  for (const struct new_image *image = m->images; image < m->images + m->n; image++)
    if (image->error == 0 && image->space.can_clone)
      return true;
  return false;
}

static bool
fill_images (struct snapshots *s, struct making *m, char **error)
{
  /* Most clones are not read back, and only a flush shows that a leg has lost a write. */
  if (has_clone (m))
    dm_mirror_check_caches (m->mirror);

  const bool ok = copy_all (s, m, error);

  old_blocks_abandon (m->old_blocks, "it has ended"); /* a write may be waiting */
  trackers_set_old_blocks (s->v->trackers, NULL);
  g_clear_pointer (&m->old_blocks, old_blocks_free);
  return ok && (m->losses == digest_losses (m->mirror) ||
                refuse (error, "the volume may have lost writes meanwhile"));
}

static bool
seal (struct snapshots *s, struct making *m, char **error)
{
  for (struct new_image *image = m->images; image < m->images + m->n; image++)
    image->error = image->error ?: copies_seal (image->folder, &m->entry, &m->label);
  return has_enough_copies (m, error) &&
         snapshots_set_state (
           s, m->entry.id, m->label.header.damage.n > 0 ? CATALOG_DAMAGED : CATALOG_WHOLE, error);
}

static void
set_making_id (struct snapshots *s, uint64_t id)
{
  pthread_mutex_lock (&s->lock);
  s->making_id = id;
  pthread_mutex_unlock (&s->lock);
}

uint64_t
make_job (void *context)
{
  struct snapshots *s = context;
  struct making *m = __atomic_exchange_n (&s->making, NULL, __ATOMIC_ACQ_REL);
  g_autofree char *why = NULL;

  if (m == NULL)
    return JOB_NEVER;

  const struct catalog_entry e = m->entry;
  const bool ok = fill_images (s, m, &why) && seal (s, m, &why);
  making_free (m);
  if (ok) {
    g_array_unref (places_survey (s));
    notice (&s->v->owner.notices, NOTICE_SNAPSHOT_DONE, -1, e.name, "snapshot '%s' is made",
            e.name);
  }
  else
    notice (&s->v->owner.notices, NOTICE_SNAPSHOT_FAILED, -1, e.name,
            "snapshot '%s' is incomplete: %s", e.name, why);
  snapshots_set_text (s, &s->failure, why);
  __atomic_store_n (&s->left, 0, __ATOMIC_RELAXED);
  snapshots_leave (s);
  pthread_mutex_lock (&s->lock);
  s->making_id = 0;
  s->failed_id = ok ? s->failed_id : e.id;
  pthread_mutex_unlock (&s->lock);
  job_schedule (s->copier, JOB_NOW);
  return JOB_NEVER;
}

/*----------------------------------------------------------------------
 * The command
 */

static struct making *
making_new (struct snapshots *s, const char *name, const GArray *places, GPtrArray *obsolete)
{
  struct making *m = g_malloc0 (sizeof *m + places->len * sizeof *m->images);
  struct backup_header *h = &m->label.header;

  m->mirror = s->v->mirror;
  m->entry = (struct catalog_entry){ clock_date () / (NSEC_PER_SEC / 1000), CATALOG_BEGUN,
                                     dm_mirror_sectors (m->mirror), "" };
  while (snapshots_find (s, NULL, m->entry.id).state != CATALOG_NONE)
    m->entry.id++;
  g_strlcpy (m->entry.name, name, sizeof m->entry.name);
  m->files = catalog_files (&m->entry);
  *h = snapshots_header (s, &m->entry);
  m->label.digests = g_new0 (uint64_t, extents_count (h->extents));
  FOR_EACH_PLACE (p, places)
    if (!p->is_former &&
        !g_ptr_array_find_with_equal_func (obsolete, p->location, g_str_equal, NULL))
      m->images[m->n++] = (struct new_image){ place_open (s, p, true), p->slot,
                                              .error = p->is_ready ? 0 :
                                                       p->error    ?:
                                                                     ENOTCONN };
  m->needed = MAX (MIN (dm_log_quorum (s->v->log), m->n), 1);
  return m;
}

/* The bytes that are not zero, by samples.  The folders keep their reserve in any case. */
static uint64_t
estimate_data (const struct making *m)
{
  const uint64_t blocks = m->entry.sectors / DM_SUM_SECTORS,
                 zero = digest_of (NULL, DM_SUM_SECTORS);
  const uint64_t samples = CLAMP (blocks, 1, SAMPLES);
  uint64_t hits = 0;

  for (unsigned int i = 0; i < samples && blocks > 0; i++)
    hits +=
      making_known_digest (
        m, (uint64_t)((i + g_random_double ()) * (double)blocks / (double)samples) * DM_SUM_SECTORS,
        DM_SUM_SECTORS) != zero;
  return hits * blocks / samples * DM_SUM_BYTES;
}

/* How many copies up to IMAGE are on its file system. */
static unsigned int
count_neighbours (const struct making *m, const struct new_image *image)
{
  unsigned int n = 1;

  for (const struct new_image *other = m->images; other < image; other++)
    n += *folder_location (image->folder) == '/' && *folder_location (other->folder) == '/' &&
         other->space.device == image->space.device && !other->space.can_clone;
  return n;
}

static bool
check_room (struct snapshots *s, struct making *m, struct command_context *cmd, char **error)
{
  g_autofree char *size = NULL;
  uint64_t data = 0;

  if (m->n == 0)
    return refuse (
      error,
      "no leg is a file or on a machine, so snapshots need a place; name a directory with --dir");
  for (struct new_image *image = m->images; image < m->images + m->n; image++) {
    image->error = image->error ?: folder_space (image->folder, &image->space);
    if (image->error != 0)
      continue;
    if (!image->space.can_clone && size == NULL)
      size = g_format_size_full (data = estimate_data (m), G_FORMAT_SIZE_IEC_UNITS);
    if (image->space.free < (image->space.can_clone ? 0 : data * count_neighbours (m, image)) +
                              label_bytes (m->label.header.extents))
      return refuse_as (&cmd->refusal, REFUSAL_NO_ROOM, error,
                        "there is no room at %s for %s%s, beyond a reserve for the legs; free some "
                        "space there, or make a backup",
                        folder_location (image->folder),
                        image->space.can_clone ? "a snapshot" : "a full copy of about ",
                        image->space.can_clone ? "" : size);
  }
  if (size != NULL)
    remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "snapshot '%s' is a full copy, of about %s at each place without clones; only legs on "
            "XFS or btrfs have those",
            m->entry.name, size);
  return has_enough_copies (m, error);
}

static bool
record_begin (struct snapshots *s, const struct catalog_entry *entry, const GPtrArray *obsolete,
              struct volume_change *change, char **error)
{
  struct record *record = registry_begin (s->v->registry);

  for (guint i = 0; i < obsolete->len; i++)
    directories_remove (record, obsolete->pdata[i]);
  catalog_write (record, entry);
  record_room_trim (record);

  const bool fits =
    change->by_rule || record_room_admits (record, RECORD_SNAPSHOT) ||
    refuse_as (&change->cmd.refusal, REFUSAL_OUT_OF_RANGE, error, RECORD_ROOM_NO_SNAPSHOT);
  if (!fits)
    g_clear_pointer (&record, record_free);
  if (!registry_end (s->v->registry, record, error) || !fits)
    return false;
  for (guint i = 0; i < obsolete->len; i++)
    remark (
      &s->v->owner, &change->cmd, G_LOG_LEVEL_MESSAGE,
      "%s is forgotten, since no snapshot is found there; 'dmioctl snapshot use' names it again",
      (const char *)obsolete->pdata[i]);
  return true;
}

/* Those releases serve the volume itself under any export name, also that of a snapshot. */
static bool
exclude_early_releases (struct snapshots *s, struct command_context *cmd, char **error)
{
  if (dm_log_features (s->v->log) & DM_LOG_FEATURES)
    return true;
  remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
          "from now on, releases that know no snapshots cannot start this volume; upgrade each "
          "host that may serve it");
  return dm_log_leave_version_4 (s->v->log) == 0 ||
         refuse (error, "the log cannot be written; 'dmioctl status' shows why");
}

/* Only the clone of a single leg needs it.  If it cannot be read, all counts as changed. */
static void
read_previous (const struct snapshots *s, struct making *m)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  const struct catalog_entry *last = NULL;

  FOR_EACH_SNAPSHOT (e, catalog)
    last = e->state == CATALOG_WHOLE ? e : last;
  m->has_previous = last != NULL;
  if (last != NULL && dm_mirror_count_legs (m->mirror) == 1 && m->images->error == 0 &&
      m->images->space.can_clone)
    catalog_read_label (&m->previous, m->images->folder, last);
}

/* Whatever fails after the entry is recorded, the job tells of it. */
static bool
begin (struct snapshots *s, struct volume_change *change, GPtrArray *obsolete, char **error)
{
  struct command_context *cmd = &change->cmd;
  g_autoptr (GArray) places = places_survey (s);
  struct making *m = making_new (s, change->what, places, obsolete);

  set_making_id (s, m->entry.id);
  if (!check_room (s, m, cmd, error) || !exclude_early_releases (s, cmd, error) ||
      (snapshots_is_abandoned (change) && !refuse (error, ABANDONED)) ||
      !record_begin (s, &m->entry, obsolete, change, error)) {
    set_making_id (s, 0);
    making_free (m);
    return false;
  }
  for (struct new_image *image = m->images; image < m->images + m->n; image++)
    image->error =
      image->error ?:
        folder_create (image->folder, m->files.image, m->entry.sectors * DM_IO_SECTOR_SIZE);
  read_previous (s, m);
  m->losses = digest_losses (m->mirror);
  m->label.header.instant = clock_date ();
  m->old_blocks = old_blocks_new (m->mirror, m->label.header.extents, m->label.digests,
                                  (2 * s->timeout + STALL_SECONDS) * NSEC_PER_SEC);
  trackers_set_old_blocks (s->v->trackers, m->old_blocks);
  if (dm_mirror_sectors (m->mirror) != m->entry.sectors)
    old_blocks_abandon (m->old_blocks, "the volume has grown meanwhile");
  if (snapshots_is_abandoned (change)) /* the client may have thawed what it had frozen */
    old_blocks_abandon (m->old_blocks, ABANDONED);
  __atomic_store_n (&s->making, m, __ATOMIC_RELEASE);
  job_schedule (s->maker, JOB_NOW);
  return true;
}

static bool
may_create (struct snapshots *s, const char *name, struct command_context *cmd, char **error)
{
  if (snapshots_find (s, name, 0).state != CATALOG_NONE)
    return refuse_as (&cmd->refusal, REFUSAL_EXISTS, error,
                      "there is a snapshot '%s' already; delete it, or choose another name", name);
  if (snapshots_is_making (s))
    return refuse (
      error,
      "another snapshot is being made; try again when 'dmioctl snapshot list' shows it whole");
  return catalog_check_name (name, error);
}

static bool
has_failure (struct snapshots *s)
{
  pthread_mutex_lock (&s->lock);
  const bool has = s->failure != NULL;
  pthread_mutex_unlock (&s->lock);
  return has;
}

/* A rollback that fails may be waiting for DIRECTORY.  One that runs holds the command lock. */
bool
snapshots_create (struct snapshots *s, struct volume_change *change, char **error)
{
  const char *name = change->what, *directory = change->to;
  g_autoptr (GPtrArray) obsolete = g_ptr_array_new_with_free_func (g_free);
  struct directory_change c = { .obsolete = obsolete };
  g_autofree char *why = NULL;
  const bool has_entered = snapshots_enter (s, &why);

  if (!has_entered && (directory == NULL || !has_failure (s)))
    return refuse (error, "%s", why);
  if (!snapshots_lock_commands (s, error)) {
    if (has_entered)
      snapshots_leave (s);
    return false;
  }

  const bool ok = (directory == NULL || directories_add (s, directory, &c, error)) &&
                  (has_entered || refuse (error, "%s", why)) &&
                  may_create (s, name, &change->cmd, error) && directories_review (s, &c, error) &&
                  begin (s, change, obsolete, error);
  if (!ok)
    directories_undo (s, &c, error);
  pthread_mutex_unlock (&s->command_lock);
  g_free (c.named);
  if (!ok && has_entered)
    snapshots_leave (s);
  return ok;
}
