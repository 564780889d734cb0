/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a snapshot.  The instant comes first.  Then each piece is cloned or copied at each place,
 * by the job or by the first write to it (B4).  A copy that fails is given up, and made again
 * later.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/tracker.h"
#include "config/record-room.h"
#include "volume/snapshots/snapshots-private.h"

#define PIECE_SECTORS EXTENT_MAX_SECTORS
#define PIECE_EXTENTS (PIECE_SECTORS / EXTENT_MIN_SECTORS)
#define CHECK_PIECES 256
#define SAMPLES 1024
/* While clients write, the job rests so many times as long as it has worked. */
#define REST 4
#define MAX_REST_NSEC (NSEC_PER_SEC / 10)

struct copy {
  struct folder *folder;
  int slot;
  int error; /* atomic */
  struct folder_space space;
};

struct making {
  struct dm_mirror *mirror;
  struct catalog_entry entry;
  struct catalog_files files;
  struct label label;   /* each digest belongs to whoever saves its piece */
  pthread_mutex_t lock; /* owns the damage in that; a leaf */
  struct tracker *tracker;
  struct snapshot *snapshot;
  uint64_t hole; /* atomic: one more than the number of a range of HOLE_SECTORS that is one; or 0 */
  unsigned int losses, needed, n;
  struct copy copies[];
};

struct piece {
  uint64_t first, n;
  struct extent *read[PIECE_EXTENTS]; /* from the volume; or NULL */
};

static void
making_free (struct making *m)
{
  tracker_free (m->tracker);
  for (unsigned int i = 0; i < m->n; i++)
    folder_free (m->copies[i].folder);
  pthread_mutex_destroy (&m->lock);
  g_free (m->label.digests);
  g_free (m);
}

static int
error_of (const struct copy *c)
{
  return __atomic_load_n (&c->error, __ATOMIC_RELAXED);
}

static void
note_result (struct copy *c, int err)
{
  if (err != 0)
    __atomic_store_n (&c->error, err, __ATOMIC_RELAXED);
}

static bool
has_enough_copies (const struct making *m, char **error)
{
  unsigned int left = m->n;

  for (const struct copy *c = m->copies; c < m->copies + m->n; c++)
    if (error_of (c) != 0 && --left < m->needed)
      return refuse (error, "its copy at %s cannot be made: %s", folder_location (c->folder),
                     folder_strerror (error_of (c)));
  return true;
}

/*----------------------------------------------------------------------
 * One piece, which nobody writes meanwhile
 */

static bool
read_extent (struct making *m, struct piece *p, uint64_t i, char **error)
{
  if (p->read[i] != NULL)
    return true;
  p->read[i] = extent_read (m->mirror, m->label.header.extents, p->first + i, error);
  if (p->read[i] == NULL)
    return false;
  m->label.digests[p->first + i] = p->read[i]->digest;
  pthread_mutex_lock (&m->lock);
  backup_damage_add (&m->label.header.damage, m->label.header.extents, p->read[i]);
  pthread_mutex_unlock (&m->lock);
  return true;
}

/* DIGEST_UNKNOWN if the sectors have to be read. */
static uint64_t
known_digest (const struct making *m, sector_t sector, sector_t count)
{
  struct dm_mirror *mirror = m->mirror;
  const bool is_hole = __atomic_load_n (&m->hole, __ATOMIC_RELAXED) == sector / HOLE_SECTORS + 1;

  if (extents_have_damage (mirror, sector, count))
    return DIGEST_UNKNOWN;
  return digest_by_sums (mirror, sector, count)                ?:
           is_hole || extents_are_hole (mirror, sector, count) ? digest_of (NULL, count) :
                                                                 DIGEST_UNKNOWN;
}

static bool
is_source (const struct making *m, const struct copy *c, const struct piece *p)
{
  const struct extents extents = m->label.header.extents;
  const sector_t sector = p->first * extents.each,
                 count = MIN (PIECE_SECTORS, extents.volume - sector);

  return c->slot >= 0 && extents_sources (m->mirror, sector, count) >> c->slot & 1 &&
         !extents_have_damage (m->mirror, sector, count);
}

/* Rot in a leg is cloned, too.  A clone is read back only if no other could make up for that. */
static bool
is_trusted (const struct making *m, const struct copy *c, const struct piece *p)
{
  uint64_t digests[PIECE_EXTENTS];

  for (const struct copy *other = m->copies; other < m->copies + m->n; other++)
    if (c->space.can_clone && other != c && error_of (other) == 0)
      return true;
  return dm_mirror_count_legs (m->mirror) == 1 ||
         (folder_digests (c->folder, m->files.image, extents_offset (m->label.header.extents, 1),
                          p->first, p->n, digests) == 0 &&
          memcmp (digests, m->label.digests + p->first, p->n * sizeof *digests) == 0);
}

/* From its own leg if that is right all the time, and can be read; else from the volume. */
static bool
copy_piece (struct making *m, struct copy *c, struct piece *p, const GArray *ranges, char **error)
{
  const struct extents extents = m->label.header.extents;
  int err =
    is_source (m, c, p) ? folder_copy (c->folder, m->files.image, FOLDER_BASE, ranges) : EIO;

  if (err == EIO || (err == 0 && !(is_source (m, c, p) && is_trusted (m, c, p)))) {
    err = c->slot < 0 || dm_mirror_get_slots (m->mirror).answering >> c->slot & 1 ? 0 : ENOTCONN;
    for (uint64_t i = 0; i < p->n && err == 0; i++) {
      if (label_is_zero (&m->label, p->first + i))
        continue;
      if (!read_extent (m, p, i, error))
        return false;
      err = folder_write (c->folder, m->files.image, p->read[i]->data, p->read[i]->bytes,
                          extents_offset (extents, p->first + i));
    }
  }
  note_result (c, err);
  return true;
}

static bool
save_piece (void *making, uint64_t index, char **error)
{
  struct making *m = making;
  const struct extents extents = m->label.header.extents;
  const uint64_t each = PIECE_SECTORS / extents.each;
  struct piece p = { index * each, .n = MIN (each, extents_count (extents) - index * each) };
  g_autoptr (GArray) ranges = folder_ranges_new ();
  bool ok = true;

  for (uint64_t i = p.first; i < p.first + p.n && ok; i++) {
    m->label.digests[i] = known_digest (m, i * extents.each, extents_sectors (extents, i));
    ok = m->label.digests[i] != DIGEST_UNKNOWN || read_extent (m, &p, i - p.first, error);
    if (!label_is_zero (&m->label, i))
      folder_ranges_add (ranges, (struct folder_range){ extents_offset (extents, i),
                                                        extents_offset (extents, i),
                                                        extents_bytes (extents, i) });
  }
  for (struct copy *c = m->copies; c < m->copies + m->n && ok && ranges->len > 0; c++)
    ok = error_of (c) != 0 || copy_piece (m, c, &p, ranges, error);
  for (uint64_t i = 0; i < p.n; i++)
    g_free (p.read[i]);
  return ok && has_enough_copies (m, error);
}

/*----------------------------------------------------------------------
 * The job
 */

/* A piece that is still to be saved has not been written since the instant. */
static void
seek_hole (struct making *m, sector_t sector)
{
  const sector_t left = m->entry.sectors - sector;

  if (sector % HOLE_SECTORS == 0 &&
      digest_by_sums (m->mirror, sector, MIN (DM_SUM_SECTORS, left)) == DIGEST_UNKNOWN &&
      extents_are_hole (m->mirror, sector, MIN (HOLE_SECTORS, left)))
    __atomic_store_n (&m->hole, sector / HOLE_SECTORS + 1, __ATOMIC_RELAXED);
}

static bool
save_all (struct snapshots *s, struct making *m, char **error)
{
  const struct extents pieces = { m->entry.sectors, PIECE_SECTORS };

  for (uint64_t i = 0; i < extents_count (pieces); i++) {
    const uint64_t begun = clock_now ();

    __atomic_store_n (&s->left, pieces.volume * DM_IO_SECTOR_SIZE - extents_offset (pieces, i),
                      __ATOMIC_RELAXED);
    if (!snapshots_may_go_on (s, error))
      return false;
    if (i % CHECK_PIECES == 0 && snapshots_find (s, NULL, m->entry.id).state != CATALOG_BEGUN)
      return refuse (error, "it was deleted");
    seek_hole (m, i * PIECE_SECTORS);
    if (!snapshot_preserve (m->snapshot, i))
      break;

    const uint64_t rest = REST * (clock_now () - begun);
    if (tracker_was_written (m->tracker))
      g_usleep (MIN (rest, MAX_REST_NSEC) / 1000);
  }
  snapshot_take (m->snapshot, error);
  g_clear_pointer (&m->tracker, tracker_free);
  if (*error == NULL && m->losses != digest_losses (m->mirror))
    return refuse (error, "the volume may have lost writes meanwhile");
  return *error == NULL;
}

static bool
seal (struct snapshots *s, struct making *m, char **error)
{
  for (struct copy *c = m->copies; c < m->copies + m->n; c++)
    note_result (c, error_of (c) ?: copies_seal (c->folder, &m->entry, &m->label));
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
  const bool ok = save_all (s, m, &why) && seal (s, m, &why);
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
  set_making_id (s, 0);
  job_schedule (s->copier, JOB_NOW);
  return JOB_NEVER;
}

/*----------------------------------------------------------------------
 * The command
 */

static bool
holds_any (const struct place *p, const GArray *catalog)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (place_has (p, e))
      return true;
  return false;
}

/* Directories that hold no snapshot are forgotten, unless one is missing that they may have. */
static bool
add_directory (struct snapshots *s, const char *directory, const char *location, char **error)
{
  g_autoptr (GArray) places = places_survey (s), catalog = snapshots_catalog (s);
  bool are_all_found = true;

  if (dm_log_voters (s->v->log) != 0)
    return refuse (
      error,
      "other hosts could not reach %s; leave out --dir, since the machines keep the snapshots",
      directory);
  if (*directory != '/' || (mkdir (location, S_IRWXU) == -1 && errno != EEXIST))
    return refuse (error, "%s: %s; name a directory that the server can write%s", directory,
                   *directory != '/' ? "is no absolute path" : g_strerror (errno),
                   sandbox_hint (directory));
  FOR_EACH_SNAPSHOT (e, catalog)
    are_all_found &= !catalog_is_readable (e) || places_count (places, e) > 0;

  struct record *record = registry_begin (s->v->registry);
  FOR_EACH_PLACE (p, places)
    if (p->slot < 0 && are_all_found && !holds_any (p, catalog))
      record_remove (record, RECORD_SNAPSHOT_DIR, p->location);
  record_remove (record, RECORD_SNAPSHOT_DIR, location);
  record_add (record, RECORD_SNAPSHOT_DIR, location);
  return registry_end (s->v->registry, record, error);
}

static void
forget_directory (struct snapshots *s, const char *location)
{
  struct record *record = registry_begin (s->v->registry);
  g_autofree char *why = NULL;

  record_remove (record, RECORD_SNAPSHOT_DIR, location);
  if (!registry_end (s->v->registry, record, &why))
    owner_error (&s->v->owner, "%s may stay a place for snapshots: %s", location, why);
  g_array_unref (places_survey (s));
}

static struct making *
making_new (struct snapshots *s, const char *name, const GArray *places)
{
  struct making *m = g_malloc0 (sizeof *m + places->len * sizeof *m->copies);
  struct backup_header *h = &m->label.header;

  m->mirror = s->v->mirror;
  m->entry = (struct catalog_entry){ clock_date () / (NSEC_PER_SEC / 1000), CATALOG_BEGUN,
                                     dm_mirror_sectors (m->mirror), "" };
  while (snapshots_find (s, NULL, m->entry.id).state != CATALOG_NONE)
    m->entry.id++;
  g_strlcpy (m->entry.name, name, sizeof m->entry.name);
  m->files = catalog_files (&m->entry);
  *h = (struct backup_header){ BACKUP_CONSISTENT, extents_choose (m->entry.sectors, PIECE_SECTORS),
                               .number = m->entry.id, .flags = BACKUP_IS_SNAPSHOT };
  h->flags |= dm_mirror_block_size (m->mirror) == DM_IO_PAGE_SIZE ? BACKUP_HAS_4K_SECTORS : 0;
  g_strlcpy (h->uuid, dm_log_uuid (s->v->log), sizeof h->uuid);
  g_strlcpy (h->name, s->v->params.name ?: "", sizeof h->name);
  m->label.digests = g_new0 (uint64_t, extents_count (h->extents));
  pthread_mutex_init (&m->lock, NULL);
  FOR_EACH_PLACE (p, places)
    if (!p->is_former)
      m->copies[m->n++] = (struct copy){ place_open (s, p, true), p->slot,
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
    hits += known_digest (m,
                          (uint64_t)((i + g_random_double ()) * (double)blocks / (double)samples) *
                            DM_SUM_SECTORS,
                          DM_SUM_SECTORS) != zero;
  return hits * blocks / samples * DM_SUM_BYTES;
}

/* How many copies up to C are on its file system. */
static unsigned int
count_neighbours (const struct making *m, const struct copy *c)
{
  unsigned int n = 1;

  for (const struct copy *other = m->copies; other < c; other++)
    n += *folder_location (c->folder) == '/' && *folder_location (other->folder) == '/' &&
         other->space.device == c->space.device && !other->space.can_clone;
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
  for (struct copy *c = m->copies; c < m->copies + m->n; c++) {
    note_result (c, error_of (c) ?: folder_space (c->folder, &c->space));
    if (error_of (c) != 0)
      continue;
    if (!c->space.can_clone && size == NULL)
      size = g_format_size_full (data = estimate_data (m), G_FORMAT_SIZE_IEC_UNITS);
    if (c->space.free < (c->space.can_clone ? 0 : data * count_neighbours (m, c)) +
                          label_bytes (m->label.header.extents))
      return refuse (error,
                     "there is no room at %s for %s%s, beyond a reserve for the legs; free some "
                     "space there, or make a backup",
                     folder_location (c->folder),
                     c->space.can_clone ? "a snapshot" : "a full copy of about ",
                     c->space.can_clone ? "" : size);
  }
  if (size != NULL)
    remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "snapshot '%s' is a full copy, of about %s at each place without clones; only legs on "
            "XFS or btrfs have those",
            m->entry.name, size);
  return has_enough_copies (m, error);
}

/* The entries of deleted snapshots give way; their files on absent legs then stay. */
static bool
record_begin (struct snapshots *s, const struct catalog_entry *entry, char **error)
{
  struct record *record = registry_begin (s->v->registry);
  g_autoptr (GArray) catalog = catalog_read (record);

  catalog_write (record, entry);
  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DELETED && !record_room_admits (record, RECORD_SNAPSHOT))
      catalog_write (record, &(struct catalog_entry){ .id = e->id });
  return registry_end (s->v->registry, record, error);
}

/* Whatever fails after the entry is recorded, the job tells of it. */
static bool
begin (struct snapshots *s, const char *name, struct command_context *cmd, char **error)
{
  g_autoptr (GArray) places = places_survey (s);
  struct making *m = making_new (s, name, places);

  set_making_id (s, m->entry.id);
  if (!check_room (s, m, cmd, error) || !record_begin (s, &m->entry, error)) {
    set_making_id (s, 0);
    making_free (m);
    return false;
  }
  for (struct copy *c = m->copies; c < m->copies + m->n; c++)
    note_result (c,
                 error_of (c) ?:
                   folder_create (c->folder, m->files.image, m->entry.sectors * DM_IO_SECTOR_SIZE));
  m->losses = digest_losses (m->mirror);
  m->label.header.instant = clock_date ();
  m->tracker = tracker_new (s->v->trackers, (struct extents){ m->entry.sectors, PIECE_SECTORS });
  m->snapshot =
    tracker_begin_snapshot (m->tracker, m->mirror, (struct snapshot_saver){ save_piece, m });
  if (dm_mirror_sectors (m->mirror) != m->entry.sectors)
    snapshot_abandon (m->snapshot);
  __atomic_store_n (&s->making, m, __ATOMIC_RELEASE);
  job_schedule (s->maker, JOB_NOW);
  return true;
}

static bool
may_create (struct snapshots *s, const char *name, char **error)
{
  pthread_mutex_lock (&s->lock);
  const bool is_busy = s->making_id != 0;
  pthread_mutex_unlock (&s->lock);

  if (snapshots_find (s, name, 0).state != CATALOG_NONE)
    return refuse (error, "there is a snapshot '%s' already; delete it, or choose another name",
                   name);
  if (is_busy)
    return refuse (
      error,
      "another snapshot is being made; try again when 'dmioctl snapshot list' shows it whole");
  return catalog_check_name (name, error);
}

bool
snapshots_create (struct snapshots *s, const char *name, const char *directory,
                  struct command_context *cmd, char **error)
{
  if (!snapshots_enter (s, error))
    return false;
  pthread_mutex_lock (&s->command_lock);
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autofree char *location =
    directory != NULL ? g_strconcat (directory, "/", dm_log_uuid (s->v->log), POINTS_FOLDER, NULL) :
                        NULL;
  g_auto (GStrv) known = record_values (record, RECORD_SNAPSHOT_DIR);
  const bool is_new = location != NULL && !g_strv_contains ((const char *const *)known, location);
  const bool ok = may_create (s, name, error) &&
                  (location == NULL || add_directory (s, directory, location, error)) &&
                  begin (s, name, cmd, error);
  if (!ok && is_new)
    forget_directory (s, location);
  pthread_mutex_unlock (&s->command_lock);
  if (!ok)
    snapshots_leave (s);
  return ok;
}
