/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A client's writes and flushes, and the checksums of what is written (I5).
 *
 * Why no acknowledged write is lost (W1, W3): dm_log_begin makes the chunks of a write durably
 * dirty before any leg is written.  A leg on which the write fails is durably out of sync before
 * the write is acknowledged.  So after a crash each leg in sync has all acknowledged writes, except
 * those that no flush has covered, and legs in sync can differ only in dirty chunks.
 *
 * Why legs cannot end up different (W5): a write locks its range until it has ended on all legs and
 * those on which it failed have been dropped.  So the writes to one sector have one order, and all
 * legs in sync have the last of them.  Copying to a leg takes the same locks.
 *
 * With checksums, ranges are locked in whole blocks, and the checksum of a block is set only with
 * its range locked.  So under that lock a block that does not have its checksum is wrong, or the
 * leg has lost a write, which a flush shows: see compare.c.
 */

#include <config.h>

#include <string.h>

#include "dm-mirror/jobs.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/reconcile.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/resync.h"

/*----------------------------------------------------------------------
 * Checksums
 */

struct write_sums {
  const unsigned char *data; /* NULL: zeroes */
  sector_t sector, end;
  uint64_t ticket;
  sector_t whole, whole_end; /* the blocks that the write covers as a whole */
  uint64_t head, tail;       /* checksums of those before and behind them, if it has a part */
};

/* Read a block whose checksum is sure.  Returns 0; -ENODATA if it cannot be read, or the checksum
 * is not sure any more; -EIO if what can be read is wrong.
 */
static int
read_block (struct dm_mirror *m, void *data, sector_t sector, sector_t count)
{
  const unsigned int leg = FIRST (preferably_not (members_in_sync (m), members_offline (m)));
  struct finding found = { 0 };

  if (leg_io_read (m, leg, data, sector, count, NULL) == 0 &&
      compare_count_right (m, data, sector, count) == count)
    return 0;
  const int r = repair_read (m, data, sector, count, &found);
  if (r == 0)
    return found.verdict == VERDICT_PROVED ? 0 : -ENODATA;
  return r == -EIO && found.wrong != 0 ? -EIO : -ENODATA;
}

/* Set *SUM to the checksum that the block of SECTOR has after the write, which covers only a part
 * of it; 0 if that cannot be known.  False if the rest of the block is wrong: with a new checksum
 * that would seem right.
 */
static bool
merge (struct dm_mirror *m, const struct write_sums *w, sector_t sector, uint64_t *sum)
{
  unsigned char block[DM_SUM_BYTES];
  sector_t count = 1;

  compare_whole_blocks (m, &sector, &count);
  const int r =
    compare_sums_are_sure (m, sector, count) ? read_block (m, block, sector, count) : -ENODATA;
  const sector_t from = MAX (w->sector, sector), to = MIN (w->end, sector + count);

  *sum = 0;
  if (r < 0)
    return r == -ENODATA;
  if (w->data == NULL)
    memset (block + BYTES (from - sector), 0, BYTES (to - from));
  else
    memcpy (block + BYTES (from - sector), w->data + BYTES (from - w->sector), BYTES (to - from));
  *sum = dm_sum_of (block, count);
  return true;
}

/* Before the write.  False if it must not be done. */
static bool
begin_sums (struct dm_mirror *m, struct write_sums *w)
{
  const sector_t end = w->end;

  w->ticket = dm_sum_ticket (m->sums);
  w->whole = MIN (dm_sum_blocks (w->sector) * DM_SUM_SECTORS, end);
  w->whole_end = MAX (end == mirror_sectors (m) ? end : end - end % DM_SUM_SECTORS, w->whole);
  return (w->whole == w->sector || merge (m, w, w->sector, &w->head)) &&
         (w->whole_end == end || merge (m, w, end - 1, &w->tail));
}

/* After it, before dm_log_end.  DONE: all legs in sync have done it. */
static void
end_sums (struct dm_mirror *m, const struct write_sums *w, bool done)
{
  const uint64_t ticket = done ? w->ticket : DM_SUM_NO_TICKET;

  if (w->whole > w->sector)
    dm_sum_set (m->sums, ticket, w->sector / DM_SUM_SECTORS, 1, &w->head);
  compare_set_sums (m, ticket, w->data != NULL ? w->data + BYTES (w->whole - w->sector) : NULL,
                    w->whole, w->whole_end - w->whole);
  if (w->whole_end < w->end)
    dm_sum_set (m->sums, ticket, w->whole_end / DM_SUM_SECTORS, 1, &w->tail);
}

/*----------------------------------------------------------------------
 * Requests
 */

/* Called with no range locked, before a write or flush.  If there is no quorum only because legs
 * could not be flushed, rewrite these; if only because chunks are in doubt, wait until they have
 * been copied.  So a temporary error delays a client's request, but does not fail it.
 */
static void
regain_quorum (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (members_have_quorum (m, ~0UL, sector, count))
    return;
  if (COUNT (members_in_sync (m)) >= m->quorum)
    reconcile_rewrite (m);
  resync_await_quorum (m, sector, count);
}

/* Drop the legs on which a request has FAILED.  True if that is durable. */
static bool
drop (struct dm_mirror *m, const struct dm_io_request *req, sector_t sector, sector_t count,
      unsigned long failed, const struct dm_io_result *results)
{
  struct leg_failure failure = { req->op, sector, count, .fua = req->flags & DM_IO_FUA };

  FOR_EACH_LEG (i, failed)
    leg_failure_add (&failure, i, results[i].error);
  return members_drop (m, &failure) == 0;
}

/* True if a request to LEGS has succeeded: with a log, if enough legs have done it, and the others
 * are durably out of sync (W3); without, if all have.  A leg whose device has failed since does not
 * count: it may have lost the write.
 */
static bool
conclude (struct dm_mirror *m, const struct dm_io_request *req, sector_t sector, sector_t count,
          unsigned long legs, unsigned long failed, const struct dm_io_result *results)
{
  if (failed != 0 && !drop (m, req, sector, count, failed, results))
    return false;
  return m->log == NULL ||
         members_have_quorum (m, legs & ~failed & ~members_offline (m), sector, count);
}

/* Take the legs whose result is ERROR, which is no fault of theirs, out of *FAILED.  True if there
 * are any.
 */
static bool
excuse (unsigned long *failed, struct dm_io_result *results, int error)
{
  const unsigned long before = *failed;

  FOR_EACH_LEG (i, before)
    if (results[i].error == error) {
      results[i].error = 0;
      *failed &= ~(1UL << i);
    }
  return *failed != before;
}

/* Called with the range locked.  SUMS is NULL if there are no checksums. */
static bool
write_legs (struct dm_mirror *m, const struct dm_io_request *req, struct write_sums *sums,
            sector_t sector, sector_t count, struct dm_io_result *results)
{
  const unsigned int losses = members_losses (m);
  unsigned long absent = 0, legs = members_all (m);

  if (m->log != NULL &&
      (!members_have_quorum (m, ~0UL, sector, count) || (sums != NULL && !begin_sums (m, sums)) ||
       dm_log_begin (m->log, sector, count, &absent) < 0)) {
    memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
    return false;
  }
  /* A leg may have joined before dm_log_begin: then it is not absent, and would miss this write. */
  legs = (legs | members_written (m)) & ~absent;
  unsigned long failed = leg_io_run (m, req, legs, sector, count, results);
  const bool refused = req->flags & BDEV_FAST_ZERO && excuse (&failed, results, BDEV_REFUSED);
  const bool slow = req->flags & BDEV_FAST_ZERO && excuse (&failed, results, BDEV_DONE_SLOWLY);
  const bool ok = conclude (m, req, sector, count, legs, failed, results);

  if (sums != NULL && (!refused || failed != 0))
    end_sums (m, sums, !refused && (members_in_sync (m) & (~legs | failed)) == 0);
  if (ok && !refused)
    mirror_damage_remove (m, DAMAGE_ANY, sector, count);
  if (m->log != NULL)
    dm_log_end (m->log, sector, count);
  if (ok && req->op == DM_IO_WRITE_ZEROES && (refused || slow)) {
    results[FIRST (legs)].error = BDEV_REFUSED;
    return false;
  }
  return ok && losses == members_losses (m);
}

/* Lock the range when none of its chunks is in doubt on all legs in sync any more (S5).  The lock
 * is not held during the wait, so that reconcile_rewrite can write there.  Returns true if there
 * are checksums: then whole blocks are locked.  If they are turned on later, nobody takes those of
 * this range before it is unlocked.
 */
static bool
lock_range (struct dm_mirror *m, struct range_lock *range, sector_t sector, sector_t count)
{
  for (;;) {
    members_await_doubt (m, sector, count);
    regain_quorum (m, sector, count);
    const bool sums = dm_sum_is_on (m->sums);
    const sector_t first = sums ? sector - sector % DM_SUM_SECTORS : sector;
    const sector_t end = sums ? dm_sum_blocks (sector + count) * DM_SUM_SECTORS : sector + count;

    range_lock (m->ranges, range, first, end - first);
    if (sums == dm_sum_is_on (m->sums) && !members_must_await_doubt (m, sector, count))
      return sums;
    range_unlock (m->ranges, range);
  }
}

bool
dm_mirror_write (struct dm_mirror *m, enum dm_io_op op, unsigned int flags, const void *data,
                 sector_t sector, sector_t count, struct dm_io_result *results)
{
  /* A discard has to say if it does nothing, for the checksums and the list of damage. */
  const struct dm_io_request req = {
    .op = op,
    .flags = op == DM_IO_DISCARD ? flags | BDEV_FAST_ZERO : flags,
    .mem = { .type = DM_IO_VM, .length = BYTES (count), .ptr.vm = (void *)data },
  };
  struct write_sums sums;
  struct range_lock range;

  jobs_note_request (m);
  /* It would do nothing but make chunks dirty, whose holes are written as zeroes after a crash. */
  if (op == DM_IO_DISCARD && m->log != NULL && !dm_mirror_fast_zero (m)) {
    memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
    return true;
  }
  const bool with_sums = lock_range (m, &range, sector, count);
  if (with_sums)
    sums = (struct write_sums){ op == DM_IO_WRITE ? data : NULL, sector, .end = sector + count };
  const bool ok = write_legs (m, &req, with_sums ? &sums : NULL, sector, count, results);
  range_unlock (m->ranges, &range);
  /* Else a block that this has cured would be lost again after a crash (H3). */
  return ok && mirror_damage_record (m);
}

bool
dm_mirror_flush (struct dm_mirror *m, struct dm_mirror_client *client, struct dm_io_result *results)
{
  const struct dm_io_request req = { .op = DM_IO_FLUSH };
  const unsigned int losses = members_losses (m);

  jobs_note_request (m);
  regain_quorum (m, 0, 0);
  const unsigned long legs = m->log != NULL ? members_written (m) : members_all (m);
  bool ok = conclude (m, &req, 0, 0, legs, leg_io_run (m, &req, legs, 0, 0, results), results);
  if (m->log == NULL)
    return ok;
  /* A leg that another thread is just dropping was not flushed: that has to be durable first. */
  ok = ok && members_await_drops (m) == 0 && losses == members_losses (m);
  return !members_tell_of_loss (m, client) && ok;
}

bool
dm_mirror_fast_zero (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_written (m))
    if (!bdev_can_punch (members_bdev (m, i)))
      return false;
  return true;
}
