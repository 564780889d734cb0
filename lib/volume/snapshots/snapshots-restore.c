/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes the volume like a snapshot, by writing the blocks that differ.  A rollback that runs out of
 * room leaves nothing to serve, so a first pass only counts.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include "base/memory.h"
#include "volume/snapshots/snapshots-private.h"

enum change { SAME, TO_ZERO, TO_DATA };

/* A leg whose file system may be too small. */
struct budget {
  struct folder *folder;
  struct folder_space space;
  int64_t needed;
};

#define UNWRITABLE "the volume cannot be written; see whether its legs answer, and have room"

struct restoring {
  struct snapshots *s;
  struct point *point;
  struct extents extents; /* of the volume, which may have grown */
  bool is_thick;
  GArray *budgets; /* NULL: this pass writes */
};

static struct restoring
restoring_of (struct snapshots *s, struct point *p, GArray *budgets)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return (struct restoring){ s,
                             p,
                             { dm_mirror_sectors (s->v->mirror), p->label.header.extents.each },
                             record_has (record, RECORD_THICK, NULL),
                             budgets };
}

static bool
is_zero (const struct restoring *r, uint64_t index)
{
  return index >= extents_count (r->point->label.header.extents) ||
         label_is_zero (&r->point->label, index);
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
    else if (is_zero (r, offset / extents_offset (r->extents, 1)))
      b->needed -= (int64_t)own;
  }
  return true;
}

/* Damage in the volume counts as a difference, so a rollback cures it. */
static enum change
change_at (const struct extent *now, const char *data, uint64_t bytes, uint64_t at)
{
  const size_t n = MIN (DM_SUM_BYTES, bytes - at);
  const bool zero = memory_is_zero (data + at, n);

  if (now != NULL && !extent_is_damaged_at (now, at / DM_IO_SECTOR_SIZE) &&
      (now->bytes == 0 ? zero : memcmp (now->data + at, data + at, n) == 0))
    return SAME;
  return zero ? TO_ZERO : TO_DATA;
}

static bool
restore_extent (const struct restoring *r, uint64_t index, bool is_hole, char **error)
{
  struct dm_mirror *m = r->s->v->mirror;
  const sector_t sector = index * r->extents.each, count = extents_sectors (r->extents, index);
  const uint64_t bytes = count * DM_IO_SECTOR_SIZE, digest = is_zero (r, index) ?
                                                               digest_of (NULL, count) :
                                                               r->point->label.digests[index];

  if ((is_hole ? is_zero (r, index) : digest_by_sums (m, sector, count) == digest) &&
      !extents_have_damage (m, sector, count))
    return true;

  g_autofree char *why = NULL;
  g_autofree struct extent *now = extents_are_hole (m, sector, count) ?
                                    extent_of_zeroes (r->extents, index) :
                                    extent_read (m, r->extents, index, &why);
  if (now != NULL && now->digest == digest && !extent_is_damaged (now))
    return true;

  g_autofree char *data = memory_new (bytes);
  const int err = is_zero (r, index) ? 0 : point_get (r->point, index, data);
  if (err != 0)
    return refuse (error, "the snapshot cannot be read: %s", folder_strerror (err));
  for (uint64_t begin = 0, end = 0; begin < bytes; begin = end) {
    const enum change change = change_at (now, data, bytes, begin);

    while (end < bytes && change_at (now, data, bytes, end) == change)
      end = MIN (end + DM_SUM_BYTES, bytes);
    if (change != SAME && !apply (r, change == TO_DATA ? data + begin : NULL, end - begin,
                                  sector * DM_IO_SECTOR_SIZE + begin))
      return refuse (error, UNWRITABLE);
  }
  return true;
}

/* Extents of zeroes come first, since they make room. */
static bool
restore_all (const struct restoring *r, char **error)
{
  const uint64_t n = extents_count (r->extents);
  const struct extents ranges = { r->extents.volume, HOLE_SECTORS };
  uint64_t asked = UINT64_MAX;
  bool is_hole = false;

  for (uint64_t k = 0, left = r->extents.volume * DM_IO_SECTOR_SIZE; k < 2 * n; k++)
    if (is_zero (r, k % n) == (k < n)) {
      const uint64_t range = k * r->extents.each / HOLE_SECTORS;

      if (k < n && range != asked)
        is_hole =
          extents_are_hole (r->s->v->mirror, range * HOLE_SECTORS, extents_sectors (ranges, range));
      asked = range;
      if (!snapshots_may_go_on (r->s, error) || !restore_extent (r, k % n, k < n && is_hole, error))
        return false;
      __atomic_store_n (&r->s->left, left -= extents_bytes (r->extents, k % n), __ATOMIC_RELAXED);
    }
  return true;
}

/* A write into the middle of a skipped range fails if their list is full (S7). */
static bool
zero_skipped (const struct restoring *r, char **error)
{
  g_autofree struct damage_list *list = g_new (struct damage_list, 1);

  dm_mirror_get_damage (r->s->v->mirror, list);
  for (const struct damage_range *d = list->ranges; d < list->ranges + list->n; d++)
    for (sector_t at = 0; d->kind == DAMAGE_SKIPPED && at < d->count; at += DAMAGE_BLOCK_SECTORS) {
      const sector_t sector = d->sector + at;
      const sector_t count = MIN (DAMAGE_BLOCK_SECTORS, r->extents.volume - sector);

      if (!apply (r, NULL, count * DM_IO_SECTOR_SIZE, sector * DM_IO_SECTOR_SIZE))
        return refuse (error, UNWRITABLE);
    }
  return true;
}

bool
restore_volume (struct snapshots *s, struct point *p, char **error)
{
  struct dm_mirror *m = s->v->mirror;
  const struct restoring r = restoring_of (s, p, NULL);
  const unsigned int losses = digest_losses (m);
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  struct dm_mirror_client client;

  if (!zero_skipped (&r, error) || !restore_all (&r, error))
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

static void
clear_budget (void *budget)
{
  folder_free (((struct budget *)budget)->folder);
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
restore_check (struct snapshots *s, struct point *p, char **error)
{
  g_autoptr (GArray) places = places_survey (s),
                     budgets = g_array_new (FALSE, FALSE, sizeof (struct budget));
  const struct restoring r = restoring_of (s, p, budgets);

  if (!has_quorum (s))
    return refuse (error, "the volume cannot be written now, so nothing was changed; 'dmioctl "
                          "status' shows what to mend");
  g_array_set_clear_func (budgets, clear_budget);
  FOR_EACH_PLACE (place, places) {
    struct budget b = { .folder = place_open (s, place, false) };

    if (place->slot >= 0 && place->is_ready && folder_space (b.folder, &b.space) == 0 &&
        b.space.free / places->len / DM_IO_SECTOR_SIZE < r.extents.volume)
      g_array_append_val (budgets, b);
    else
      clear_budget (&b);
  }

  bool ok = budgets->len == 0 || restore_all (&r, error);
  for (guint i = 0; i < budgets->len && ok; i++)
    ok = check_budget (budgets, &g_array_index (budgets, struct budget, i), error);
  return ok;
}
