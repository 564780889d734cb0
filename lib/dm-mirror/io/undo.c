/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/memory.h"
#include "dm-mirror/io/io-private.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/repair-io.h"

#define PIECE_BLOCKS 64
#define PIECE_SECTORS ((sector_t)PIECE_BLOCKS * DM_SUM_SECTORS)

struct undo {
  struct dm_mirror *mirror;
  const unsigned char *data; /* of the write, from FIRST to END; NULL: zeroes */
  sector_t first, end;
  const struct dm_sum_run *runs;

  /* A piece of whole blocks. */
  sector_t sector, count;
  unsigned long legs, in_sync;
  unsigned char *read;   /* from each of the legs, one leg after another */
  unsigned char *wanted; /* what the legs are to have */
  bool is_new[PIECE_BLOCKS];
};

static const unsigned char *
read_from (const struct undo *u, unsigned int leg, sector_t sector)
{
  return u->read +
         BYTES (COUNT (u->legs & ((1UL << leg) - 1)) * PIECE_SECTORS + sector - u->sector);
}

static unsigned char *
wanted_at (const struct undo *u, sector_t sector)
{
  return u->wanted + BYTES (sector - u->sector);
}

/* True if BYTES are what the write has for that sector. */
static bool
is_written (const struct undo *u, const unsigned char *bytes, sector_t sector)
{
  if (sector < u->first || sector >= u->end)
    return false;
  return u->data == NULL ?
           memory_is_zero (bytes, DM_IO_SECTOR_SIZE) :
           memcmp (bytes, u->data + BYTES (sector - u->first), DM_IO_SECTOR_SIZE) == 0;
}

static sector_t
count_written (const struct undo *u, unsigned int leg, sector_t sector, sector_t count)
{
  sector_t n = 0;

  for (sector_t at = sector; at < sector + count; at++)
    n += is_written (u, read_from (u, leg, at), at);
  return n;
}

/* Choose what the block is to hold.  It stays old if its old data is available: on a leg that
 * matches the checksum, or else on the leg that has taken least of the write.  Corruption must not
 * spread, so otherwise the write is completed.  Returns true if the block ends up new.
 */
static bool
choose (const struct undo *u, sector_t sector, sector_t count)
{
  const sector_t whole = MIN (sector + count, u->end) - MAX (sector, u->first);
  unsigned int least = FIRST (u->in_sync), most = least;
  struct dm_sum_entry old = { .trust = DM_SUM_UNKNOWN };
  sector_t fewest = count + 1, taken = 0;
  int right = -1;

  if (u->runs != NULL)
    dm_sum_get (u->mirror->sums, sector / DM_SUM_SECTORS, 1, &old);
  FOR_EACH_LEG (i, u->in_sync) {
    const sector_t n = count_written (u, i, sector, count);

    least = n < fewest ? i : least;
    most = n > taken ? i : most;
    fewest = MIN (fewest, n);
    taken = MAX (taken, n);
    /* A checksum that is not sure may be from an earlier try of this write. */
    if ((old.trust == DM_SUM_SURE || (old.trust != DM_SUM_UNKNOWN && n < whole)) &&
        dm_sum_of (read_from (u, i, sector), count) == old.sum)
      right = (int)i;
  }

  unsigned char *wanted = wanted_at (u, sector);
  memcpy (wanted, read_from (u, right >= 0 && fewest < whole ? (unsigned int)right : least, sector),
          BYTES (count));
  if (fewest == whole)
    return true;
  if (right >= 0 || old.trust != DM_SUM_SURE || taken == 0)
    return false;
  if (old.sum == dm_sum_of (NULL, 0)) {
    memset (wanted, 0, BYTES (count));
    return false;
  }
  memcpy (wanted, read_from (u, most, sector), BYTES (count));
  for (sector_t at = MAX (sector, u->first); at < MIN (sector + count, u->end); at++)
    if (u->data == NULL)
      memset (wanted_at (u, at), 0, DM_IO_SECTOR_SIZE);
    else
      memcpy (wanted_at (u, at), u->data + BYTES (at - u->first), DM_IO_SECTOR_SIZE);
  return true;
}

/* Other differences are not from this write, and are left for a comparison to judge (E2). */
static bool
must_change (const struct undo *u, unsigned int leg, sector_t sector)
{
  const unsigned char *is = read_from (u, leg, sector), *wanted = wanted_at (u, sector);

  return memcmp (is, wanted, DM_IO_SECTOR_SIZE) != 0 &&
         (is_written (u, is, sector) || is_written (u, wanted, sector));
}

/* Zeroes give back the room that the write has taken.  Returns 0 or an errno, positive. */
static int
put (const struct undo *u, unsigned int leg, sector_t sector, sector_t count)
{
  struct dm_mirror *m = u->mirror;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const struct dm_io_request zero = { .op = DM_IO_WRITE_ZEROES };
  const struct dm_io_request write = leg_io_request (DM_IO_WRITE, 0, wanted_at (u, sector), count);

  if (memory_is_zero (wanted_at (u, sector), BYTES (count)) &&
      !bdev_is_thick (members_bdev (m, leg)) &&
      leg_io_run (m, &zero, 1UL << leg, sector, count, results) == 0)
    return 0;
  leg_io_run (m, &write, 1UL << leg, sector, count, results);
  return results[leg].error;
}

/* Works in whole blocks of the device.  Returns 0 or an errno, positive. */
static int
correct_leg (const struct undo *u, unsigned int leg)
{
  const sector_t step = u->mirror->block_size / DM_IO_SECTOR_SIZE, end = u->sector + u->count;
  sector_t from = u->sector;
  int error = 0;

  for (sector_t at = from; at <= end && error == 0; at += step) {
    bool changes = false;

    for (sector_t i = at; i < MIN (at + step, end); i++)
      changes = changes || must_change (u, leg, i);
    if (!changes && from < at)
      error = put (u, leg, from, at - from);
    from = changes ? from : at + step;
  }
  return error;
}

/* Drop a leg that cannot follow.  False if the quorum needs the leg, or the drop fails. */
static bool
do_without (struct undo *u, unsigned int leg, int error)
{
  struct leg_failure failure = { DM_IO_WRITE, u->first, .count = u->end - u->first };
  const unsigned long others = u->in_sync & ~(1UL << leg);

  if (others != u->in_sync && !members_have_quorum (u->mirror, others, u->sector, u->count))
    return false;
  u->in_sync = others;
  leg_failure_add (&failure, leg, error);
  return members_drop (u->mirror, &failure) == 0;
}

/* These blocks have the client's data: set their checksums. */
static bool
keep_new (const struct undo *u, sector_t sector, sector_t count)
{
  struct dm_mirror *m = u->mirror;
  const uint64_t first = sector / DM_SUM_SECTORS, end = dm_sum_blocks (sector + count);
  struct dm_sum_write write = { .ticket = DM_SUM_NO_TICKET };

  if (u->runs == NULL)
    return true;
  for (size_t i = 0; i < G_N_ELEMENTS (write.runs); i++) {
    const struct dm_sum_run *run = &u->runs[i];
    const uint64_t from = run->n > 0 ? MAX (first, run->first) : end;
    const uint64_t to = run->n > 0 ? MIN (end, run->first + run->n) : end;

    if (from < to)
      write.runs[i] = (struct dm_sum_run){
        from, to - from, run->values != NULL ? run->values + (from - run->first) : NULL, run->trust
      };
  }
  return dm_sum_begin_write (m->sums, &write) == 0 &&
         dm_sum_end_write (m->sums, &write, DM_SUM_DONE) == 0;
}

static bool
undo_piece (struct undo *u)
{
  const uint64_t blocks = dm_sum_blocks (u->count);
  unsigned long legs = u->legs & members_written (u->mirror);

  u->in_sync &= legs; /* another request may have dropped one */
  if (u->in_sync == 0)
    return false;
  FOR_EACH_LEG (i, legs) {
    const int error =
      leg_io_read (u->mirror, i, (void *)read_from (u, i, u->sector), u->sector, u->count, NULL);

    if (error != 0 && !do_without (u, i, error))
      return false;
  }
  for (uint64_t i = 0; i < blocks; i++)
    u->is_new[i] = choose (u, u->sector + i * DM_SUM_SECTORS,
                           MIN (DM_SUM_SECTORS, u->count - i * DM_SUM_SECTORS));
  FOR_EACH_LEG (i, legs & members_written (u->mirror)) {
    const int error = correct_leg (u, i);

    if (error != 0 && !do_without (u, i, error))
      return false;
  }
  for (uint64_t i = 0, end = 0; i < blocks; i = end) {
    while (end < blocks && u->is_new[end] == u->is_new[i])
      end++;
    if (u->is_new[i] && !keep_new (u, u->sector + i * DM_SUM_SECTORS, (end - i) * DM_SUM_SECTORS))
      return false;
  }
  return true;
}

/* Where all legs have holes and should have, there is nothing to do. */
static sector_t
count_empty (const struct undo *u, sector_t end)
{
  const sector_t holes = leg_io_count_zero (u->mirror, u->legs, u->sector, end - u->sector);
  const sector_t zero = verify_count_zero (u->mirror, u->sector, holes);

  return zero - zero % DM_SUM_SECTORS;
}

bool
undo_write (struct dm_mirror *m, const void *data, sector_t sector, sector_t count,
            const struct dm_sum_run *runs)
{
  const struct members_snapshot before = members_snapshot (m);
  struct undo u = { m, data, sector, sector + count, runs, .legs = before.written };

  u.in_sync = u.legs & members_in_sync (m);
  u.wanted = u.in_sync != 0 ? g_try_malloc ((COUNT (u.legs) + 1) * BYTES (PIECE_SECTORS)) : NULL;
  if (u.wanted == NULL)
    return false;
  u.read = u.wanted + BYTES (PIECE_SECTORS);
  verify_whole_blocks (m, &sector, &count);

  bool ok = true;
  if (mirror_damage_is_skipped (m, sector, count)) { /* any leg may get the data of any other */
    mirror_damage_add_lacking (m, u.legs);
    ok = mirror_damage_commit (m);
  }
  for (u.sector = sector; ok && u.sector < sector + count; u.sector += u.count) {
    u.count = count_empty (&u, sector + count);
    if (u.count > 0)
      continue;
    u.count = MIN (PIECE_SECTORS, sector + count - u.sector);
    ok = leg_io_prepare_copy (m) && undo_piece (&u);
  }
  g_free (u.wanted);
  return ok && (members_in_sync (m) & ~u.legs) == 0;
}

static bool
was_zero (struct dm_mirror *m, sector_t sector)
{
  struct dm_sum_entry old = { .trust = DM_SUM_UNKNOWN };

  dm_sum_get (m->sums, sector / DM_SUM_SECTORS, 1, &old);
  return old.trust == DM_SUM_SURE && old.sum == dm_sum_of (NULL, 0);
}

/* The leg that has gone may have taken the majority along, and then the mtime window cannot be
 * extended.  A leg on a leg server needs none: it has no stamp, and its term fences this write
 * (T1).
 */
static void
zero_again (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  const struct dm_io_request zero = leg_io_request (DM_IO_WRITE_ZEROES, 0, NULL, 0);
  struct leg_failure failure = { zero.op, sector, count, .source = legs & members_in_sync (m) };
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const bool has_window = dm_log_keep_lease (m->log) == 0;
  unsigned long targets = 0;

  FOR_EACH_LEG (i, legs & members_written (m))
    if (has_window || members_bdev (m, i)->leg_server != NULL)
      targets |= 1UL << i;
  if (targets != 0)
    leg_io_end_copy (m, &failure, leg_io_run (m, &zero, targets, sector, count, results), results,
                     true);
}

bool
undo_first_writes (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  bool any = false;

  verify_whole_blocks (m, &sector, &count);
  for (sector_t at = sector, end; (legs & members_in_sync (m)) != 0 && at < sector + count;
       at = end + DM_SUM_SECTORS) {
    for (end = at; end < sector + count && was_zero (m, end);)
      end += DM_SUM_SECTORS;
    if (end > at)
      zero_again (m, legs, at, MIN (end, sector + count) - at);
    any = any || end > at;
  }
  return any;
}

/*----------------------------------------------------------------------
 * After a crash
 */

/* Of the legs that are wrong, those that have a hole there. */
static unsigned long
find_sparse (struct dm_mirror *m, const struct finding *f)
{
  unsigned long legs = 0;

  FOR_EACH_LEG (i, f->wrong & members_reachable (m)) {
    struct bdev_extent extent;

    if (members_bdev (m, i)->may_fill &&
        leg_io_extents (m, i, f->sector, f->count, &extent, 1) == 1 &&
        (extent.hole || extent.length < BYTES (f->count)))
      legs |= 1UL << i;
  }
  return legs;
}

static bool
are_needed (struct dm_mirror *m, unsigned long legs, const struct finding *f)
{
  return legs != 0 && !members_have_quorum (m, members_written (m) & ~members_offline (m) & ~legs,
                                            f->sector, f->count);
}

/* Only a write shows whether there is room.  The caller will meet any other error again. */
static bool
undo_finding (struct dm_mirror *m, const struct finding *f, unsigned long sparse)
{
  const struct dm_io_request write = leg_io_request (DM_IO_WRITE, 0, f->data, f->count);
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned long absent, full = 0;

  if (!leg_io_prepare_copy (m) || dm_log_begin (m->log, f->sector, f->count, &absent) < 0)
    return false;
  repair_io_touch_others (m, sparse);
  const unsigned long failed = leg_io_run (m, &write, sparse, f->sector, f->count, results);
  FOR_EACH_LEG (i, failed)
    full |= bdev_lacks_room (results[i].error) ? 1UL << i : 0;
  const bool is_undone = are_needed (m, full, f);
  if (is_undone) {
    space_note_full (m, full);
    undo_write (m, f->data, f->sector, f->count, NULL);
  }
  dm_log_end (m->log, f->sector, f->count);
  return is_undone;
}

bool
undo_unfinished (const struct comparison *s)
{
  struct dm_mirror *m = s->mirror;
  bool any = false;

  FOR_EACH_FINDING (f, s) {
    if (f->data == NULL || f->trust == DM_SUM_SURE || f->unverified || m->log == NULL ||
        m->options.read_only || !are_needed (m, f->wrong, f) || !compare_may_differ (s, f))
      continue;

    const unsigned long sparse = find_sparse (m, f);
    any = (are_needed (m, sparse, f) && undo_finding (m, f, sparse)) || any;
  }
  return any;
}
