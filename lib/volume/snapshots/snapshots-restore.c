/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes the volume like a snapshot.  The checksums show which extents may differ; only those are
 * read, and only the blocks that differ are written (B13).  A rollback that cannot end leaves
 * nothing to serve, so a first pass only verifies, and counts the room.
 *
 * A block that the snapshot lacks is never written.  Only the first pass asks whether it may stay,
 * since a leg that returns can cure it at any time, and a recorded rollback has to end.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "backup/data-source.h"
#include "base/memory.h"
#include "volume/snapshots/snapshots-private.h"

enum change { SAME, TO_ZERO, TO_DATA };

/* A leg whose file system may be too small. */
struct budget {
  struct folder *folder;
  struct folder_space space;
  int64_t needed;
};

#define UNCHANGED "; nothing was changed, and 'dmioctl create --salvage --from' copies the rest"
#define UNWRITABLE "the volume cannot be written; see whether its legs answer, and have room"

struct restoring {
  struct snapshots *s;
  struct point *point;
  struct data_source source; /* of that */
  struct extents extents;    /* of the volume, which may have grown */
  bool is_thick;
  GArray *budgets;          /* NULL: this pass writes */
  const bool *is_cancelled; /* atomic; or NULL */
};

static struct restoring
restoring_of (struct snapshots *s, struct point *p, GArray *budgets, const bool *is_cancelled)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return (struct restoring){ s,
                             p,
                             data_source_of_point (p),
                             { dm_mirror_sectors (s->v->mirror), p->label.header.extents.each },
                             record_has (record, RECORD_THICK, NULL),
                             budgets,
                             is_cancelled };
}

static bool
is_zero (const struct restoring *r, uint64_t index)
{
  const uint64_t bytes = extents_bytes (r->extents, index);

  return r->source.hole (&r->source, bytes, extents_offset (r->extents, index)) == bytes;
}

/* Extents of zeroes come first, since they make room.  But damage is overwritten in ascending
 * order: a write into the middle of a skipped range fails if their list is full (S7).
 */
static bool
comes_first (const struct restoring *r, uint64_t index)
{
  return is_zero (r, index) && !extents_have_damage (r->s->v->mirror, index * r->extents.each,
                                                     extents_sectors (r->extents, index));
}

static bool
lacks_block (const struct restoring *r, sector_t sector)
{
  return r->source.has_damage (&r->source, DM_SUM_BYTES, sector * DM_IO_SECTOR_SIZE);
}

/* The digest that the extent is to get; DIGEST_UNKNOWN if the snapshot lists damage there. */
static uint64_t
wanted_digest (const struct restoring *r, uint64_t index)
{
  if (is_zero (r, index))
    return digest_of (NULL, extents_sectors (r->extents, index));
  if (r->source.has_damage (&r->source, extents_bytes (r->extents, index),
                            extents_offset (r->extents, index)))
    return DIGEST_UNKNOWN;
  return r->point->label.digests[index];
}

static bool
is_wanted_digest (const struct restoring *r, uint64_t index, uint64_t digest)
{
  return digest != DIGEST_UNKNOWN && digest == wanted_digest (r, index);
}

static bool
may_go_on (const struct restoring *r, char **error)
{
  if (r->is_cancelled != NULL && __atomic_load_n (r->is_cancelled, __ATOMIC_RELAXED))
    return refuse (error, ROLLBACK_CANCELLED);
  return snapshots_may_go_on (r->s, error);
}

/* DATA NULL: zeroes.  A write needs room in holes, and in blocks that a snapshot shares. */
static bool
apply (const struct restoring *r, const void *data, uint64_t length, uint64_t offset)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (r->budgets == NULL)
    return dm_mirror_write (r->s->v->mirror, data != NULL ? DM_IO_WRITE : DM_IO_WRITE_ZEROES,
                            data == NULL && r->is_thick ? DM_IO_NO_UNMAP : 0, data,
                            offset / DM_IO_SECTOR_SIZE, length / DM_IO_SECTOR_SIZE, results);
  for (guint i = 0; i < r->budgets->len; i++) {
    struct budget *b = &g_array_index (r->budgets, struct budget, i);
    uint64_t own;

    if (folder_room (b->folder, FOLDER_BASE, length, offset, &own) != 0)
      return false;
    if (data != NULL || r->is_thick)
      b->needed += (int64_t)(length - own);
    else if (comes_first (r, offset / extents_offset (r->extents, 1)))
      b->needed -= (int64_t)own;
  }
  return true;
}

/* A digest for each block of the extent.  False unless the checksums give them all. */
static bool
digest_blocks_by_sums (const struct restoring *r, uint64_t index, uint64_t *digests)
{
  const sector_t sector = index * r->extents.each, count = extents_sectors (r->extents, index);

  for (sector_t at = 0; at < count; at += DM_SUM_SECTORS)
    if ((*digests++ = digest_by_sums (r->s->v->mirror, sector + at,
                                      MIN (DM_SUM_SECTORS, count - at))) == DIGEST_UNKNOWN)
      return false;
  return !extents_have_damage (r->s->v->mirror, sector, count);
}

static uint64_t
digest_in (const struct extent *extent, sector_t at, sector_t count)
{
  return digest_of (extent->bytes > 0 ? extent->data + at * DM_IO_SECTOR_SIZE : NULL, count);
}

/* The same from the data, with DIGEST_UNKNOWN for damage, so that a rollback cures it.  Returns the
 * digest of the whole extent.
 */
static uint64_t
digest_blocks_by_reading (const struct restoring *r, uint64_t index, uint64_t *digests)
{
  struct dm_mirror *m = r->s->v->mirror;
  const sector_t sector = index * r->extents.each, count = extents_sectors (r->extents, index);
  g_autofree char *why = NULL;
  g_autofree struct extent *now = extents_are_hole (m, sector, count) ?
                                    extent_of_zeroes (r->extents, index) :
                                    extent_read (m, r->extents, index, &why);
  bool are_known = now != NULL;

  for (sector_t at = 0; at < count; at += DM_SUM_SECTORS) {
    const sector_t n = MIN (DM_SUM_SECTORS, count - at);
    const bool is_known =
      now != NULL && !extent_is_damaged_at (now, at) && !extents_have_damage (m, sector + at, n);

    *digests++ = is_known ? digest_in (now, at, n) : DIGEST_UNKNOWN;
    are_known &= is_known;
  }
  return are_known ? now->digest : DIGEST_UNKNOWN;
}

static enum change
change_at (const struct restoring *r, uint64_t index, const uint64_t *present, const char *data,
           uint64_t at)
{
  const size_t n = MIN (DM_SUM_BYTES, extents_bytes (r->extents, index) - at);

  if (lacks_block (r, index * r->extents.each + at / DM_IO_SECTOR_SIZE) ||
      present[at / DM_SUM_BYTES] == digest_of (data + at, n / DM_IO_SECTOR_SIZE))
    return SAME;
  return memory_is_zero (data + at, n) ? TO_ZERO : TO_DATA;
}

/* Rot does not matter in a block that the volume still has. */
static bool
read_snapshot (const struct restoring *r, uint64_t index, char *data, char **error)
{
  const uint64_t offset = extents_offset (r->extents, index);
  const int err = r->source.read (&r->source, data, extents_bytes (r->extents, index), offset);

  if (err == 0 || err == ENODATA ||
      copies_complete_from_volume (r->s->v->mirror, r->point, index, data))
    return true;
  return refuse (error, "the snapshot cannot be read near offset %" PRIu64 ": %s%s", offset,
                 folder_strerror (err), r->budgets != NULL ? UNCHANGED : "");
}

/* Each block that the snapshot lacks has to be still damaged, or unchanged.  There DATA has what a
 * read gave at the instant, or zeroes if that failed; so zeroes prove nothing.
 */
static bool
check_lacking (const struct restoring *r, uint64_t index, const char *data, char **error)
{
  const sector_t sector = index * r->extents.each, count = extents_sectors (r->extents, index);
  g_autofree struct extent *now = extent_read (r->s->v->mirror, r->extents, index, error);

  for (sector_t at = 0; now != NULL && at < count; at += DM_SUM_SECTORS) {
    const sector_t n = MIN (DM_SUM_SECTORS, count - at);
    const uint64_t then = digest_of (data + at * DM_IO_SECTOR_SIZE, n);

    if (lacks_block (r, sector + at) && !extent_is_damaged_at (now, at) &&
        (then == digest_of (NULL, n) || then != digest_in (now, at, n)))
      return refuse (error,
                     "the snapshot is damaged: it lacks the block at offset %" PRIu64
                     ", which may have been written since" UNCHANGED,
                     (sector + at) * DM_IO_SECTOR_SIZE);
  }
  return now != NULL;
}

static bool
restore_extent (const struct restoring *r, uint64_t index, char **error)
{
  const uint64_t bytes = extents_bytes (r->extents, index);
  uint64_t present[EXTENT_MAX_SECTORS / DM_SUM_SECTORS] = { DIGEST_UNKNOWN };

  if (!digest_blocks_by_sums (r, index, present) &&
      is_wanted_digest (r, index, digest_blocks_by_reading (r, index, present)))
    return true;

  g_autofree char *data = memory_new (bytes);
  if (!read_snapshot (r, index, data, error))
    return false;
  if (r->budgets != NULL && wanted_digest (r, index) == DIGEST_UNKNOWN &&
      !check_lacking (r, index, data, error))
    return false;
  for (uint64_t begin = 0, end = 0; begin < bytes; begin = end) {
    const enum change change = change_at (r, index, present, data, begin);

    while (end < bytes && change_at (r, index, present, data, end) == change)
      end = MIN (end + DM_SUM_BYTES, bytes);
    if (change != SAME && !apply (r, change == TO_DATA ? data + begin : NULL, end - begin,
                                  extents_offset (r->extents, index) + begin))
      return refuse (error, UNWRITABLE);
  }
  return true;
}

/* Without budgets, the first pass needs no data. */
static bool
is_verified (const struct restoring *r, uint64_t index)
{
  return r->budgets != NULL && r->budgets->len == 0 && wanted_digest (r, index) != DIGEST_UNKNOWN &&
         (is_zero (r, index) || catalog_verify (r->point, index));
}

static void
clear_budget (void *budget)
{
  folder_free (((struct budget *)budget)->folder);
}

/* For each leg that may lack the room for so many BYTES. */
static void
add_budgets (const struct restoring *r, uint64_t bytes)
{
  g_autoptr (GArray) places = places_get (r->s);

  g_array_set_clear_func (r->budgets, clear_budget);
  FOR_EACH_PLACE (place, places) {
    struct budget b = { .folder = place_open (r->s, place, false) };

    if (place->slot >= 0 && place->is_ready && folder_space (b.folder, &b.space) == 0 &&
        b.space.free / places->len < bytes)
      g_array_append_val (r->budgets, b);
    else
      clear_budget (&b);
  }
}

/* Set a flag for each extent that may differ, and count their bytes as left. */
static bool
find_changes (const struct restoring *r, bool *may_differ, char **error)
{
  struct dm_mirror *m = r->s->v->mirror;
  const struct extents ranges = { r->extents.volume, HOLE_SECTORS };
  uint64_t asked = UINT64_MAX;
  bool is_hole = false;

  for (uint64_t i = 0; i < extents_count (r->extents); i++) {
    const sector_t sector = i * r->extents.each, count = extents_sectors (r->extents, i);
    const bool zero = is_zero (r, i);

    if (!may_go_on (r, error))
      return false;
    if (zero && sector / HOLE_SECTORS != asked) {
      asked = sector / HOLE_SECTORS;
      is_hole = extents_are_hole (m, asked * HOLE_SECTORS, extents_sectors (ranges, asked));
    }
    may_differ[i] =
      !((zero && is_hole) || is_wanted_digest (r, i, digest_by_sums (m, sector, count))) ||
      extents_have_damage (m, sector, count);
    if (may_differ[i])
      __atomic_add_fetch (&r->s->left, count * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
  }
  return true;
}

static bool
restore_all (const struct restoring *r, char **error)
{
  const uint64_t n = extents_count (r->extents);
  g_autofree bool *may_differ = memory_new (n * sizeof *may_differ);
  bool ok = find_changes (r, may_differ, error);

  if (ok && r->budgets != NULL)
    add_budgets (r, __atomic_load_n (&r->s->left, __ATOMIC_RELAXED));
  for (uint64_t k = 0; k < 2 * n && ok; k++)
    if (may_differ[k % n] && (k >= n || comes_first (r, k))) {
      may_differ[k % n] = false;
      ok = may_go_on (r, error) && (is_verified (r, k % n) || restore_extent (r, k % n, error));
      __atomic_sub_fetch (&r->s->left, extents_bytes (r->extents, k % n), __ATOMIC_RELAXED);
    }
  __atomic_store_n (&r->s->left, 0, __ATOMIC_RELAXED);
  return ok;
}

/* False if the list of skipped blocks may be too full to split a range behind those that stay. */
static bool
can_write_skipped (const struct restoring *r)
{
  const struct backup_damage *d = &r->point->label.header.damage;
  g_autofree struct damage_list *list = g_new (struct damage_list, 1);
  struct damage_range found;
  unsigned int splits = 0;

  dm_mirror_get_damage (r->s->v->mirror, list);
  for (const struct backup_range *range = d->ranges; range < d->ranges + d->n; range++)
    splits += damage_find (list, range->sector + range->count, 1, 1U << DAMAGE_SKIPPED, &found);
  return splits == 0 || extents_can_give_up (r->s->v->mirror, damage_count_skipped (list) + splits);
}

bool
restore_volume (struct snapshots *s, struct point *p, char **error)
{
  struct dm_mirror *m = s->v->mirror;
  const struct restoring r = restoring_of (s, p, NULL, NULL);
  const unsigned int losses = digest_losses (m);
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  struct dm_mirror_client client;

  if (!restore_all (&r, error))
    return false;

  /* The first flush may tell of a loss from before the rollback. */
  dm_mirror_client_init (m, &client);
  dm_mirror_flush (m, &client, results);
  const bool ok = dm_mirror_flush (m, &client, results) && losses == digest_losses (m);
  dm_mirror_client_end (m, &client);
  return ok || refuse (error, "the volume cannot be flushed");
}

static bool
has_quorum (const struct snapshots *s)
{
  const struct dm_mirror_slots slots = dm_mirror_get_slots (s->v->mirror);
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);

  dm_mirror_get_status (s->v->mirror, status);
  const unsigned int quorum = MAX (status->quorum, 1);
  dm_mirror_status_clear (status);
  return (unsigned int)__builtin_popcountl (slots.in_sync & slots.answering) >= quorum &&
         !dm_log_is_cut_off (s->v->log);
}

/* Legs on one local file system share its room. */
static bool
check_budget (const GArray *budgets, const struct budget *b, char **error)
{
  int64_t lacking = -(int64_t)b->space.free;

  for (guint i = 0; i < budgets->len; i++) {
    const struct budget *other = &g_array_index (budgets, struct budget, i);

    if (other == b ||
        (*folder_location (b->folder) == '/' && other->space.device == b->space.device))
      lacking += other->needed;
  }
  return lacking <= 0 || refuse (error,
                                 "the rollback needs about %" PRId64
                                 " MiB more room at %s, so nothing was changed; free that, as by "
                                 "deleting later snapshots",
                                 (lacking >> 20) + 1, folder_location (b->folder));
}

bool
restore_check (struct snapshots *s, struct point *p, const bool *is_cancelled, char **error)
{
  g_autoptr (GArray) budgets = g_array_new (FALSE, FALSE, sizeof (struct budget));
  const struct restoring r = restoring_of (s, p, budgets, is_cancelled);

  g_array_unref (places_survey (s));
  if (!has_quorum (s))
    return refuse (error, "the volume cannot be written now, so nothing was changed; 'dmioctl "
                          "status' shows what to mend");

  if (!can_write_skipped (&r))
    return refuse (error, "the snapshot is damaged, and the list of lost blocks is full" UNCHANGED);

  bool ok = restore_all (&r, error);
  for (guint i = 0; i < budgets->len && ok; i++)
    ok = check_budget (budgets, &g_array_index (budgets, struct budget, i), error);
  return ok;
}
