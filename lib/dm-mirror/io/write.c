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

#include "block-device/file/timeout/timeout.h"
#include "dm-mirror/io/io-private.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/lapse.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/repair.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/unverified.h"

/*----------------------------------------------------------------------
 * Checksums
 */

/* Up to this many checksums of a write are kept on the stack. */
#define FEW_SUMS 64

struct write_sums {
  const unsigned char *data; /* NULL: zeroes */
  sector_t sector, end;
  struct dm_sum_write write; /* its runs: a part of a block, whole blocks, and a part */
  struct dm_sum_legs legs;
  uint64_t head, tail, *values, few[FEW_SUMS];
};

/* Read a block, and return the trust of its checksum, which is UNKNOWN if the block has a bad
 * sector.  Sets *IS_LOST if the data is wrong, or the error may be temporary: then the block must
 * keep its checksum (E3).
 */
static enum dm_sum_trust
read_block (struct dm_mirror *m, void *data, sector_t sector, sector_t count, bool *is_lost)
{
  const unsigned int leg = compare_choose_source (m, members_in_sync (m));
  struct dm_sum_entry entry;

  if (verify_count_trusted (m, sector, count, DM_SUM_SURE) == count &&
      leg_io_read (m, leg, data, sector, count, NULL) == 0 &&
      verify_count_right (m, data, sector, count) == count)
    return DM_SUM_SURE;
  dm_sum_get (m->sums, sector / DM_SUM_SECTORS, 1, &entry);
  const int r = entry.unread ? -EIO : repair_read (m, data, sector, count, true);
  *is_lost = r < 0 && r != -ENODATA;
  dm_sum_get (m->sums, sector / DM_SUM_SECTORS, 1, &entry);
  return r == 0 && entry.sum == dm_sum_of (data, count) ? entry.trust : DM_SUM_UNKNOWN;
}

/* Set RUN and *SUM to the checksum that the block of SECTOR has after the write, which covers only
 * a part of it.  False if the rest of the block is wrong: with a new checksum that would seem
 * right.
 */
static bool
merge (struct dm_mirror *m, const struct write_sums *w, sector_t sector, struct dm_sum_run *run,
       uint64_t *sum)
{
  unsigned char block[DM_SUM_BYTES];
  sector_t count = 1;
  const uint64_t begun = clock_now ();
  bool is_lost = false;

  verify_whole_blocks (m, &sector, &count);
  *run = (struct dm_sum_run){ sector / DM_SUM_SECTORS, 1, sum,
                              read_block (m, block, sector, count, &is_lost) };
  slow_legs_note_reading (m, clock_now () - begun);
  const sector_t from = MAX (w->sector, sector), to = MIN (w->end, sector + count);

  if (w->data == NULL)
    memset (block + BYTES (from - sector), 0, BYTES (to - from));
  else
    memcpy (block + BYTES (from - sector), w->data + BYTES (from - w->sector), BYTES (to - from));
  *sum = run->trust != DM_SUM_UNKNOWN ? dm_sum_of (block, count) : 0;
  return !is_lost;
}

/* Find the checksums that the blocks will have.  False if the write must not be done. */
static bool
prepare_sums (struct dm_mirror *m, struct write_sums *w)
{
  struct dm_sum_run *runs = w->write.runs;
  const sector_t end = w->end, whole = MIN (dm_sum_blocks (w->sector) * DM_SUM_SECTORS, end);
  const sector_t whole_end =
    MAX (end == mirror_sectors (m) ? end : end - end % DM_SUM_SECTORS, whole);
  const uint64_t n = dm_sum_blocks (whole_end - whole);

  if (w->data != NULL) {
    w->values = n <= FEW_SUMS ? w->few : g_try_new (uint64_t, n);
    if (w->values == NULL) {
      g_warning ("no memory for the checksums of a write");
      return false;
    }
    verify_sum_blocks (w->data + BYTES (whole - w->sector), whole_end - whole, w->values);
  }
  runs[0].n = runs[2].n = 0;
  runs[1] = (struct dm_sum_run){ whole / DM_SUM_SECTORS, n, w->values, DM_SUM_SURE };
  return (whole == w->sector || merge (m, w, w->sector, &runs[0], &w->head)) &&
         (whole_end == end || merge (m, w, end - 1, &runs[2], &w->tail));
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
  if (mirror_count (m, members_in_sync (m)) >= mirror_quorum (m))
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

/* DONE: the legs that have done the request, if it has succeeded; REFUSED: none has begun it. */
static bool
end_sums (struct dm_mirror *m, struct write_sums *sums, unsigned long done, bool refused, bool fua)
{
  const enum dm_sum_outcome outcome = refused                     ? DM_SUM_REFUSED :
                                      members_in_sync (m) & ~done ? DM_SUM_FAILED :
                                      fua                         ? DM_SUM_DURABLE :
                                                                    DM_SUM_DONE;

  sums->write.is_missed = (members_all (m) & ~done) != 0;
  return dm_sum_end_write (m->sums, &sums->write, outcome) == 0;
}

/* A write may have waited long for the journal.  On a leg that has left meanwhile, its mtime would
 * hide an outside write (S4).  Its chunks were dirty then, so they are out of sync there.
 */
static unsigned long
without_dropped (struct dm_mirror *m, unsigned long legs)
{
  if (m->log == NULL || (legs & ~members_written (m)) == 0)
    return legs;
  const unsigned long written = members_snapshot (m).written;
  return dm_log_await_drops (m->log) == 0 ? preferably_not (legs, ~written) : legs;
}

/* dm_log_begin and dm_log_keep_lease leave more than this of the mtime window. */
#define WINDOW_LEFT_NSEC (3 * NSEC_PER_SEC)

/* A write under its range lock.  Its thread may be blocked in the log, in the journal or on a leg
 * that hangs (P2).  Then the takeover handler goes on from that step in another thread, and unlocks
 * the range; the blocked thread only answers late.
 */
struct write {
  struct timeout_handler handler;
  struct dm_mirror *mirror;
  const struct dm_io_request *request;
  sector_t sector, count;
  struct write_sums *sums; /* NULL if there are no checksums */
  struct range_lock range;
  bool is_lone; /* see slow_legs_wants_lone_write */
  unsigned int losses;
  unsigned long legs, absent;
  unsigned long in_sync;      /* when it began: another request may drop a leg first */
  uint64_t window_checked_at; /* clock_date when the mtime window was last checked */
  enum { STEP_LOG, STEP_JOURNAL, STEP_LEGS } step;
  bool ok;
  bool is_refused; /* for want of room: it is not tried again */
  struct dm_io_result *results;
};

/* No other leg than these is written, since the log has all others as absent. */
static int
begin_sums (const struct write *w)
{
  const struct dm_io_request *req = w->request;
  const bool may_batch =
    req->op == DM_IO_WRITE && req->flags == 0 && BYTES (w->count) <= BATCH_MOST_WRITE;

  leg_io_describe (w->mirror, (w->legs | members_all (w->mirror)) & ~w->absent, may_batch,
                   &w->sums->legs);
  w->sums->write.legs = &w->sums->legs;
  w->sums->write.is_missed = w->absent != 0;
  return dm_sum_begin_write (w->mirror->sums, &w->sums->write);
}

/* Record what is about to be written (W1, E4).  False if this thread must not write it. */
static bool
begin_write (struct write *w)
{
  struct dm_mirror *m = w->mirror;

  if (w->step == STEP_LOG) {
    if ((w->sums != NULL ? dm_log_begin_journalled : dm_log_begin) (m->log, w->sector, w->count,
                                                                    &w->absent) < 0)
      return false;
    if (w->handler.has_taken_over) { /* the handler has begun the write again */
      dm_log_end (m->log, w->sector, w->count);
      return false;
    }
    w->window_checked_at = clock_date ();
    w->step = STEP_JOURNAL;
  }
  const bool ok = w->sums == NULL || begin_sums (w) == 0;

  if (!ok && !w->handler.has_taken_over)
    dm_log_end (m->log, w->sector, w->count);
  w->step = STEP_LEGS;
  return ok && !w->handler.has_taken_over;
}

/* Returns the LEGS that had no room for the write, if the quorum needs them (E10); else none.  A
 * write that all legs refuse with various errors is a common failure instead (W4).
 */
static unsigned long
find_needed_full (const struct write *w, unsigned long legs, unsigned long failed)
{
  struct dm_mirror *m = w->mirror;
  const unsigned long in_sync = members_in_sync (m) & legs;
  unsigned long full = 0, broken = 0;

  FOR_EACH_LEG (i, m->log != NULL ? failed : 0)
    if (bdev_lacks_room (w->results[i].error))
      full |= 1UL << i;
    else if (w->results[i].error != ENOTCONN && w->results[i].error != ETIMEDOUT)
      broken |= 1UL << i;
  if ((full & in_sync) == 0 || ((in_sync & ~failed) == 0 && in_sync & broken) ||
      members_have_quorum (m, legs & ~failed & ~members_offline (m), w->sector, w->count))
    return 0;
  return full;
}

/* The FULL legs stay, and the other FAILED legs are dropped.  False if the write cannot be undone:
 * then it has not ended.
 */
static bool
refuse_write (const struct write *w, unsigned long full, unsigned long failed)
{
  struct dm_mirror *m = w->mirror;
  const struct dm_io_request *req = w->request;

  space_note_full (m, full);
  if ((failed != full && !drop (m, req, w->sector, w->count, failed & ~full, w->results)) ||
      !undo_write (m, req->op == DM_IO_WRITE ? req->mem.ptr.vm : NULL, w->sector, w->count,
                   w->sums != NULL ? w->sums->write.runs : NULL))
    return false;
  if (w->sums != NULL)
    end_sums (m, w->sums, 0, true, false);
  if (w->sums != NULL && w->losses != members_losses (m))
    dm_sum_doubt (m->sums);
  dm_log_end (m->log, w->sector, w->count);

  struct leg_failure failure = { req->op, w->sector, .count = w->count };
  FOR_EACH_LEG (i, failed) {
    if (full & 1UL << i)
      leg_failure_add (&failure, i, w->results[i].error);
    w->results[i].error = full & 1UL << i ? ENOSPC : 0;
  }
  members_log_full (m, &failure);
  return true;
}

/* A leg that the quorum needs has gone away during the write, which will be tried again.  If that
 * leg came back without room for what the others have taken, nothing could be written any more, not
 * even a trim.  So the write is withdrawn from those that have DONE it (E10).  True if so: this
 * try must not succeed.
 */
static bool
withdraw (const struct write *w, unsigned long done)
{
  struct dm_mirror *m = w->mirror;
  const unsigned long missing = w->in_sync & ~done;

  return missing != 0 && m->has_majority && w->sums != NULL && w->request->op == DM_IO_WRITE &&
         space_may_run_out (m, missing) &&
         !members_have_quorum (m, done & ~members_offline (m), w->sector, w->count) &&
         undo_first_writes (m, done, w->sector, w->count);
}

/* The write was sent to LEGS, and has FAILED on some of them. */
static bool
end_write (const struct write *w, unsigned long legs, unsigned long failed)
{
  struct dm_mirror *m = w->mirror;
  const struct dm_io_request *req = w->request;
  const bool refused = req->flags & BDEV_FAST_ZERO && excuse (&failed, w->results, BDEV_REFUSED);
  const bool slow = req->flags & BDEV_FAST_ZERO && excuse (&failed, w->results, BDEV_DONE_SLOWLY);
  const bool is_withdrawn = withdraw (w, legs & ~failed);
  bool ok = conclude (m, req, w->sector, w->count, legs, failed, w->results) && !is_withdrawn;

  if (req->op == DM_IO_WRITE)
    slow_legs_note (m, w->is_lone ? TIMED_LONE_WRITE : TIMED_WRITE, w->count, legs & ~failed,
                    w->results);
  if (w->sums != NULL)
    ok = end_sums (m, w->sums, refused || !ok ? 0 : legs & ~failed, refused && failed == 0,
                   req->flags & DM_IO_FUA) &&
         ok;
  if (w->sums != NULL && w->losses != members_losses (m)) /* the loss may have missed this write */
    dm_sum_doubt (m->sums);
  if (ok && !refused) {
    ok = mirror_damage_cure (m, w->sector, w->count, w->losses);
    unverified_forget (m, w->sector, w->count);
  }
  if (m->log != NULL)
    dm_log_end (m->log, w->sector, w->count);
  if (ok && req->op == DM_IO_WRITE_ZEROES && (refused || slow)) {
    w->results[FIRST (legs)].error = BDEV_REFUSED;
    return false;
  }
  return ok && w->losses == members_losses (m);
}

/* Returns the legs to write.  Returns none if the write has waited long, and the mtime window
 * cannot be extended: the next start would take it for an outside write (S4).  Also none if a leg
 * is needed whose own log copy would not know of the write (E6).
 */
static unsigned long
find_legs (struct write *w)
{
  struct dm_mirror *m = w->mirror;
  uint64_t since = 0;

  for (;;) {
    /* A leg that has joined before dm_log_begin is not absent, and must not miss this write. */
    const unsigned long legs = without_dropped (m, (w->legs | members_written (m)) & ~w->absent);

    const enum lapse_verdict lapse =
      m->log != NULL ? lapse_before_write (m, legs, &since) : LAPSE_NONE;

    if (m->log == NULL ||
        (lapse == LAPSE_NONE && clock_date () - w->window_checked_at < WINDOW_LEFT_NSEC))
      return legs;
    if (lapse == LAPSE_REFUSED || dm_log_keep_lease (m->log) < 0)
      return 0;
    w->window_checked_at = clock_date ();
  }
}

/* WAS_SENT: some legs may have been written. */
static void
abandon_write (const struct write *w, bool was_sent)
{
  if (was_sent)
    members_unreconcile (w->mirror, w->sector, w->count);
  if (w->sums != NULL) {
    dm_sum_end_batches (w->mirror->sums, &w->sums->legs, 0);
    end_sums (w->mirror, w->sums, 0, !was_sent, false);
  }
  dm_log_end (w->mirror->log, w->sector, w->count);
}

/* Send the write to *LEGS, and return those that have failed.  A leg that gives its batch back gets
 * the write after its lead has the journal, which shows which of the two fails.  If that is not
 * possible, the failed legs are dropped and *LEGS becomes empty.
 */
static unsigned long
send_write (struct write *w, unsigned long *legs, struct dm_io_result *results)
{
  struct dm_mirror *m = w->mirror;
  unsigned long repeat = 0;
  const unsigned long failed = w->sums == NULL ?
                                 leg_io_run (m, w->request, *legs, w->sector, w->count, results) :
                                 leg_io_run_batched (m, w->request, *legs, w->sector, w->count,
                                                     &w->sums->legs, &repeat, results);

  if (repeat == 0)
    return failed;

  const unsigned long left = dm_sum_write_leads (m->sums, &w->sums->write) == 0 ? find_legs (w) : 0;

  *legs = left != 0 ? *legs & ~(repeat & ~left) : 0;
  if (*legs != 0)
    return failed | leg_io_repeat (m, w->request, repeat & left, w->sector, w->count, results);
  if (failed != 0)
    drop (m, w->request, w->sector, w->count, failed, results);
  return 0;
}

/* Do the steps that are left, and unlock the range. */
static void
go_on (struct write *w)
{
  struct dm_mirror *m = w->mirror;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const bool is_resumed = w->step == STEP_LEGS, has_begun = is_resumed || begin_write (w);
  unsigned long legs = has_begun ? find_legs (w) : 0;
  const bool was_sent = is_resumed || legs != 0;
  const unsigned long failed = legs != 0 ? send_write (w, &legs, results) : 0;

  timeout_set_handler (NULL);
  if (w->handler.has_taken_over)
    return;
  memset (w->results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  FOR_EACH_LEG (i, legs)
    w->results[i] = results[i];
  if (has_begun && legs == 0)
    abandon_write (w, was_sent);
  const unsigned long full = failed != 0 ? find_needed_full (w, legs, failed) : 0;
  w->is_refused = full != 0 && refuse_write (w, full, failed);
  w->ok = legs != 0 && !w->is_refused && end_write (w, legs, failed);
  range_unlock (m->ranges, &w->range);
}

static void
report_end (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (m->options.track_write != NULL)
    m->options.track_write (m->options.context, sector, count, false);
}

static void
take_over (struct timeout_handler *handler)
{
  struct write *w = (struct write *)handler;

  if (w->step == STEP_JOURNAL)
    dm_sum_end_write (w->mirror->sums, &w->sums->write, DM_SUM_REFUSED);
  go_on (w);
  report_end (w->mirror, w->sector, w->count);
}

/* Called with the range locked, and unlocks it.  With a majority log the thread also holds its
 * range in m->held, so there is no takeover handler.
 */
static void
write_legs (struct write *w)
{
  struct dm_mirror *m = w->mirror;

  w->losses = members_losses (m);
  w->legs = members_all (m);
  w->in_sync = members_in_sync (m);
  w->step = m->log != NULL ? STEP_LOG : STEP_LEGS;
  if (m->log != NULL && (!members_have_quorum (m, ~0UL, w->sector, w->count) ||
                         (w->sums != NULL && !prepare_sums (m, w->sums)) ||
                         !mirror_damage_may_write (m, w->sector, w->count))) {
    memset (w->results, 0, dm_mirror_num_legs (m) * sizeof w->results[0]);
    range_unlock (m->ranges, &w->range);
    return;
  }
  timeout_set_handler (m->has_majority ? NULL : &w->handler);
  go_on (w);
}

/* Lock the range once none of its chunks is in doubt on all legs in sync (S5).  The lock is not
 * held during the wait, so that reconcile_rewrite can write there.  Returns true if there are
 * checksums: then whole blocks are locked.  If checksums are turned on later, nobody computes those
 * of this range before it is unlocked.
 */
static bool
lock_range (struct write *w)
{
  struct dm_mirror *m = w->mirror;
  const sector_t sector = w->sector, count = w->count;

  for (;;) {
    members_await_doubt (m, sector, count);
    regain_quorum (m, sector, count);
    const bool sums = dm_sum_is_on (m->sums);
    const sector_t first = sums ? sector - sector % DM_SUM_SECTORS : sector;
    const sector_t end = sums ? dm_sum_blocks (sector + count) * DM_SUM_SECTORS : sector + count;

    w->is_lone = w->request->op == DM_IO_WRITE && slow_legs_wants_lone_write (m);
    range_lock (m->ranges, &w->range, w->is_lone ? 0 : first,
                w->is_lone ? UINT64_MAX : end - first);
    if (sums == dm_sum_is_on (m->sums) && !members_must_await_doubt (m, sector, count) &&
        (!w->is_lone || slow_legs_wants_lone_write (m)))
      return sums;
    range_unlock (m->ranges, &w->range);
  }
}

/* The rest of a block that is written in part is read first, so its chunk has to be reconciled
 * (R2).  If that fails, the read finds out what can be known.
 */
static void
reconcile_ends (struct dm_mirror *m, sector_t sector, sector_t end)
{
  members_await_doubt (m, sector, end - sector);
  if (sector % DM_SUM_SECTORS != 0)
    reconcile_chunks (m, sector, 1);
  if (end % DM_SUM_SECTORS != 0)
    reconcile_chunks (m, end - 1, 1);
}

/* Sets *IS_REPORTED if the takeover handler has called report_end, and *IS_REFUSED as in struct
 * write.
 */
static bool
write_once (struct dm_mirror *m, enum dm_io_op op, unsigned int flags, const void *data,
            sector_t sector, sector_t count, struct dm_io_result *results, bool *is_reported,
            bool *is_refused)
{
  JOBS_VISIT (m);
  /* A discard has to say if it does nothing, for the checksums and the list of damage. */
  const struct dm_io_request req =
    leg_io_request (op, op == DM_IO_DISCARD ? flags | BDEV_FAST_ZERO : flags, data, count);
  struct write w = { { .take_over = take_over }, m, &req, sector, count, .results = results };
  struct write_sums sums;

  jobs_note_request (m);
  /* This trim would only make chunks dirty, whose holes are written as zeroes after a crash. */
  if (op == DM_IO_DISCARD && m->log != NULL && !dm_mirror_fast_zero (m)) {
    memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
    return true;
  }
  if (members_may_differ (m) && dm_sum_is_on (m->sums))
    reconcile_ends (m, sector, sector + count);
  const bool with_sums = lock_range (&w);
  sums.data = op == DM_IO_WRITE ? data : NULL;
  sums.sector = sector;
  sums.end = sector + count;
  sums.values = NULL;
  sums.legs.batched = 0;
  w.sums = with_sums ? &sums : NULL;
  write_legs (&w);
  /* A thread that was blocked answers long after its write, and a loss may have come since (F1). */
  const bool ok = w.ok && w.losses == members_losses (m);
  *is_reported = w.handler.has_taken_over;
  *is_refused = w.is_refused;
  if (with_sums && sums.values != sums.few)
    g_free (sums.values);
  /* FUA has not covered the rest of a block, so its checksum would not be sure after a crash. */
  if (ok && with_sums && flags & DM_IO_FUA && sums.write.runs[0].n + sums.write.runs[2].n > 0)
    leg_io_flush_with_sums (m, members_written (m));
  if (with_sums && dm_sum_wants_maintenance (m->sums))
    jobs_wake (m, JOB_FILL_SUMS);
  /* Else a block that this has cured would be lost again after a crash (H3). */
  return ok && mirror_damage_record (m);
}

static bool
flush_once (struct dm_mirror *m, struct dm_io_result *results)
{
  JOBS_VISIT (m);
  const struct dm_io_request req = { .op = DM_IO_FLUSH };
  const unsigned int losses = members_losses (m);
  struct leg_flush f;

  jobs_note_request (m);
  regain_quorum (m, 0, 0);
  const bool with_sums = dm_sum_is_on (m->sums);
  if (with_sums)
    leg_io_begin_flush (m, members_written (m), &f);
  const unsigned long legs = m->log != NULL ? members_written (m) : members_all (m);
  const unsigned long failed =
    with_sums ? leg_io_run_flush (m, legs, &f, results) : leg_io_run (m, &req, legs, 0, 0, results);
  bool ok = conclude (m, &req, 0, 0, legs, failed, results);
  slow_legs_note (m, TIMED_FLUSH, 0, legs & ~failed, results);
  if (m->log == NULL)
    return ok;
  /* A leg that another thread is just dropping was not flushed: that has to be durable first. */
  ok = ok && members_await_drops (m) == 0 && !dm_log_is_short (m->log) &&
       members_adopt_cached_writes (m, members_in_sync (m)) && losses == members_losses (m);
  if (with_sums)
    ok = dm_sum_end_flush (m->sums, &f.sums, ok && members_unflushed (m) == 0) == 0 && ok;
  return ok;
}

/* True if a write with FUA had better be a plain write and a flush.  Its legs would flush for it
 * anyway, and the checksums would need another flush after theirs.
 */
static bool
flushes_for_fua (const struct dm_mirror *m)
{
  JOBS_VISIT (m);
  FOR_EACH_LEG (i, members_written (m))
    if (!members_bdev (m, i)->fua_by_flush && members_bdev (m, i)->leg_server == NULL)
      return false;
  return dm_sum_is_on (m->sums);
}

/* As write_once.  A loss between the write and its flush may have taken the write. */
static bool
try_write (struct dm_mirror *m, enum dm_io_op op, unsigned int flags, const void *data,
           sector_t sector, sector_t count, struct dm_io_result *results, bool *is_reported,
           bool *is_refused)
{
  if (!(flags & DM_IO_FUA) || !flushes_for_fua (m))
    return write_once (m, op, flags, data, sector, count, results, is_reported, is_refused);

  const unsigned int losses = members_losses (m);

  return write_once (m, op, flags & ~DM_IO_FUA, data, sector, count, results, is_reported,
                     is_refused) &&
         flush_once (m, results) && losses == members_losses (m);
}

bool
dm_mirror_write (struct dm_mirror *m, enum dm_io_op op, unsigned int flags, const void *data,
                 sector_t sector, sector_t count, struct dm_io_result *results)
{
  struct hold hold = { m, op, sector, count, .results = results };
  struct range_lock turn;
  bool ok = false, is_reported = false, is_refused = false;

  if (m->options.track_write != NULL)
    m->options.track_write (m->options.context, sector, count, true);
  if (!m->has_majority)
    ok = try_write (m, op, flags, data, sector, count, results, &is_reported, &is_refused);
  else {
    range_lock (m->held, &turn, sector, count);
    while (!ok && !is_refused && hold_next_try (&hold))
      ok = try_write (m, op, flags, data, sector, count, results, &is_reported, &is_refused);
    range_unlock (m->held, &turn);
  }
  if (!is_reported)
    report_end (m, sector, count);
  return ok;
}

bool
dm_mirror_flush (struct dm_mirror *m, struct dm_mirror_client *client, struct dm_io_result *results)
{
  struct hold hold = { m, DM_IO_FLUSH, .results = results };
  bool ok = false;

  while (!ok && hold_next_try (&hold))
    ok = flush_once (m, results);
  /* A client that has stopped waiting gets no answer, so it has not been notified of the loss. */
  return (ok || !hold.is_excused) && !members_report_loss (m, client) && ok;
}

void
dm_mirror_check_caches (struct dm_mirror *m)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  flush_once (m, results);
}

bool
dm_mirror_fast_zero (const struct dm_mirror *m)
{
  JOBS_VISIT (m);
  FOR_EACH_LEG (i, members_written (m))
    if (!leg_io_can_punch (m, i))
      return false;
  return true;
}
