/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that leave the sets, and legs that stay in sync though they may have lost writes.  Nothing
 * here takes the admission lock, so a leg can be dropped while any commit hangs.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "base/failure-log.h"
#include "dm-mirror/members/members-private.h"

/*----------------------------------------------------------------------
 * Which legs are dropped when a request has failed.  Called with the lock.
 */

static bool
is_change (enum dm_io_op op)
{
  return op != DM_IO_READ && op != DM_IO_FLUSH;
}

static void
set_unflushed (struct members *ms, unsigned long legs)
{
  FOR_EACH_LEG (i, legs & ~ms->unflushed)
    members_mark_changed (ms, i);
  STORE (ms->unflushed, ms->unflushed | legs);
  if (legs != 0)
    members_set_partial (ms, 0);
}

/* LEGS stay in sync; returns true if they may have lost writes (F1).  After a failed flush no later
 * one can prove that writes are durable: a kernel that fails to write back a page reports that
 * once, and still shows the page.
 */
static bool
note_losses (struct dm_mirror *m, unsigned long legs, const struct leg_failure *f)
{
  unsigned long unflushed = 0;
  bool lost = false;

  FOR_EACH_LEG (i, legs & f->legs) {
    if (f->op == DM_IO_FLUSH || (f->fua && f->errors[i] == EIO))
      unflushed |= 1UL << i;
    lost = lost || unflushed != 0 || members_device_has_failed (m, i);
  }
  if (lost)
    members_note_loss (m);
  set_unflushed (m->members, unflushed);
  return lost;
}

/* True if no leg in sync can be reached, and this request has caused no difference between the legs
 * that will come back by themselves.  Those legs lost their connections with nothing in flight, so
 * their devices have not failed; ENOTCONN says that they were not sent the request.
 */
static bool
all_are_lost (const struct dm_mirror *m, const struct leg_failure *f)
{
  if (!members_is_outage (m))
    return false;
  FOR_EACH_LEG (i, members_in_sync (m))
    if (!members_device_has_failed (m, i) && f->errors[i] != ENOTCONN)
      return false;
  return true;
}

static void
unreconcile (struct dm_mirror *m, sector_t sector, sector_t count)
{
  dm_log_unreconcile (m->log, sector, count);
  STORE (m->members->may_differ, true);
  jobs_wake (m, JOB_RESYNC);
}

/* The legs in sync may have done a part of this write, so its chunks are reconciled before they are
 * read (W4, R2).  If the legs may have LOST other writes, so are all dirty chunks.
 */
static void
note_difference (struct dm_mirror *m, const struct leg_failure *f, bool lost)
{
  const uint64_t end = mirror_chunks (m);

  for (uint64_t i = 0; lost && (i = dm_log_next_dirty (m->log, i)) < end; i++)
    dm_log_unreconcile (m->log, i * dm_log_chunk (m->log), 1);
  unreconcile (m, f->sector, f->count);
  STORE (m->members->differences, m->members->differences + 1);
}

/* If a flush has failed on all legs in sync that can be reached, returns the others that have lost
 * nothing.  Either side may be dead, so neither is dropped in favour of the other (Q15).  That
 * still holds when the unflushed legs are tried again alone.
 */
static unsigned long
find_spared (const struct dm_mirror *m, const struct leg_failure *f)
{
  const unsigned long reachable = members_reachable (m);
  const bool is_repeated = (reachable & ~members_unflushed (m)) == 0;
  unsigned long spared = 0;

  if (f->op != DM_IO_FLUSH || reachable == 0 || reachable & ~f->legs)
    return 0;
  FOR_EACH_LEG (i, members_in_sync (m) & ~reachable & ~members_unflushed (m))
    if (!members_device_has_failed (m, i) &&
        (f->legs & 1UL << i ? f->errors[i] == ENOTCONN : is_repeated))
      spared |= 1UL << i;
  return spared;
}

/* Returns the legs that have to leave the sets:
 * - if a leg in sync has done the request: the legs that failed;
 * - if all legs in sync are lost in an outage, or all have failed a write or flush: no leg in sync
 *   (W4).  After an outage the first that is back goes on; after a failure no leg is better;
 * - if the only leg in sync has failed anything: all but that leg, and those of find_spared;
 * - if all have refused data that was read from one of them: all but that source.
 * If no leg in sync has done a request with new data, recovering legs leave too: they may have done
 * it, or may have data that the legs in sync have lost.
 */
static unsigned long
choose_dropped (struct dm_mirror *m, const struct leg_failure *f)
{
  const unsigned long spared = find_spared (m, f), in_sync = members_in_sync (m) & ~spared;
  const unsigned long written = members_written (m) & ~spared, failed = f->legs & written;

  if (all_are_lost (m, f))
    return members_recovering (m);
  if ((in_sync & ~f->legs) != 0)
    return failed;
  if (is_change (f->op) && COUNT (in_sync) > 1 && (f->source == 0 || members_is_outage (m))) {
    note_difference (m, f, note_losses (m, in_sync, f));
    return members_recovering (m);
  }
  if (f->op == DM_IO_FLUSH && COUNT (in_sync) > 1 && f->source == 0) {
    /* Any of them may be dead.  The reconcile shows which ones still work. */
    if ((in_sync & ~members_unflushed (m)) == 0) /* the same loss again */
      return failed & ~in_sync;
    note_difference (m, f, note_losses (m, in_sync, f));
    return written & ~in_sync;
  }
  /* The source is a leg used in part: the legs in sync have the same data, so they stay. */
  if (f->source & ~in_sync)
    return failed & ~in_sync;
  unsigned long last = preferably_not (in_sync, members_offline (m));
  last = 1UL << FIRST (preferably_not (last & f->source ? f->source : last, members_unflushed (m)));
  /* If a flush of this leg had failed before, the leg has since only been rewritten, so this is the
   * same loss again.  Recovering legs stay: if this leg has lost data that was copied from it, the
   * rewrite has that copied again.
   */
  if (f->source != 0 || (members_unflushed (m) & last && f->op == DM_IO_FLUSH))
    return failed & ~last;
  note_losses (m, last, f);
  return written & ~last;
}

/* When the connection to a leg ends, its server may still carry out writes that were in flight.  So
 * their chunks are in doubt on that leg (S5).  When the doubt ends they are copied to the leg if it
 * was dropped, and reconciled if it stayed in sync.  The range of the write is still locked, so
 * nobody copies them earlier.
 */
static void
note_doubt (struct dm_mirror *m, const struct leg_failure *f)
{
  struct members *ms = m->members;

  FOR_EACH_LEG (i, f->legs)
    if (clock_now () < members_late_until (&ms->legs[i])) {
      dm_log_doubt (m->log, i, f->sector, f->count);
      STORE (ms->in_doubt, ms->in_doubt | 1UL << i);
    }
}

/* LEGS are not in sync, or are about to leave.  A connection that ends loses no cache. */
static void
note_failed_flush (struct dm_mirror *m, const struct leg_failure *f, unsigned long legs)
{
  struct members *ms = m->members;

  STORE (ms->failed_flush, ms->failed_flush | legs);
  FOR_EACH_LEG (i, legs)
    if (!bdev_is_away (members_bdev (m, i)) && f->errors[i] != ENOTCONN &&
        f->errors[i] != ETIMEDOUT && f->errors[i] != ESHUTDOWN &&
        (f->op == DM_IO_FLUSH || f->errors[i] == EIO))
      STORE (ms->refused_flush, ms->refused_flush | 1UL << i);
}

/*----------------------------------------------------------------------
 * Requests that fail
 */

static void
log_failures (struct dm_mirror *m, const struct leg_failure *f, unsigned long dropped)
{
  const unsigned long in_sync = members_in_sync (m);

  FOR_EACH_LEG (i, f->legs) {
    const char *consequence = "it is out of sync already";

    if (dropped & 1UL << i)
      consequence = m->log != NULL ? "it is out of sync from now on" : "it is now out of sync";
    else if (in_sync & 1UL << i && COUNT (in_sync) > 1)
      consequence = "it stays in sync, since this failed on all legs in sync";
    else if (in_sync & 1UL << i)
      consequence = "it is the last one in sync, and stays so";
    members_log_failure (m, f, i, consequence);
  }
}

/* Without a log no leg returns.  One leg stays, if possible a leg that can be reached. */
static void
drop_for_good (struct dm_mirror *m, const struct leg_failure *f)
{
  struct members *ms = members_lock (m);
  unsigned long dropped = ms->in_sync & f->legs;

  if (dropped == ms->in_sync)
    dropped &= ~(1UL << FIRST (preferably_not (dropped, members_offline (m))));
  FOR_EACH_LEG (i, dropped) {
    members_set_state (m, i, DM_MIRROR_OUT_OF_SYNC,
                       "a request has failed, and without a log nothing records what it lacks");
    ms->legs[i].stuck = true;
  }
  members_unlock (m);
  log_failures (m, f, dropped);
  FOR_EACH_LEG (i, dropped)
    members_notify (
      m, i, NOTICE_LEG_OUT_OF_SYNC,
      ": is now out of sync, and stays so until restart: reads do not use it; %u of %u "
      "regions in sync",
      COUNT (members_in_sync (m)), dm_mirror_num_legs (m));
}

void
members_notice_pulls (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_in_sync (m))
    if (bdev_whole (members_bdev (m, i))->gate != NULL)
      bdev_place (members_bdev (m, i));
}

int
members_drop (struct dm_mirror *m, const struct leg_failure *f)
{
  if (m->log == NULL) {
    drop_for_good (m, f);
    return -EIO;
  }
  members_notice_pulls (m);

  const bool differ = (members_lock (m)->in_sync & f->legs) != 0 && is_change (f->op);
  if (is_change (f->op))
    note_doubt (m, f);
  const unsigned long dropped = choose_dropped (m, f);
  /* Of those that stay in sync, choose_dropped has noted what may have lost writes. */
  if (f->op == DM_IO_FLUSH || f->fua)
    note_failed_flush (m, f, f->legs & (dropped | ~members_in_sync (m)));
  FOR_EACH_LEG (i, dropped) {
    g_autofree char *reason =
      bdev_is_pulled (members_bdev (m, i)) ?
        g_strdup (MEMBERS_PULLED) :
      f->errors[i] == 0 ?
        g_strdup ("it may have writes that the leg in sync does not have") :
        g_strdup_printf ("%s failed: %s", failure_log_op_name (f->op), g_strerror (f->errors[i]));

    members_set_failed (m, 1UL << i, reason);
  }
  members_unlock (m);

  const int r = dm_log_await_drops (m->log);
  if (r < 0 && differ) { /* after a restart another leg may be the source */
    members_lock (m);
    note_difference (m, f, false);
    members_unlock (m);
  }
  log_failures (m, f, dropped);
  members_report_failed (m, dropped);
  return r;
}

void
members_drop_unflushed (struct dm_mirror *m, unsigned int leg, int error)
{
  struct leg_failure failure = { .op = DM_IO_FLUSH };

  leg_failure_add (&failure, leg, error);
  members_drop (m, &failure);
}

/* A thread that takes a leg out of the sets updates the log before it releases the lock. */
int
members_await_drops (struct dm_mirror *m)
{
  members_snapshot (m);
  return dm_log_await_drops (m->log);
}

/*----------------------------------------------------------------------
 * Other causes
 */

/* The leg's own log copies are left out of commits meanwhile: its disk may hang, and a commit with
 * it.  If the log cannot be written, the leg is resynced when that is possible again.
 */
int
members_fail (struct dm_mirror *m, unsigned int leg, bool lasting)
{
  struct leg *l = &members_lock_now (m)->legs[leg];
  int r = l->state == DM_MIRROR_MISSING ? -ENODEV : l->state == DM_MIRROR_REMOVED ? -ENOENT : 0;

  if (m->has_majority && lasting && l->state == DM_MIRROR_IN_SYNC &&
      mirror_count (m, 1UL << leg) != 0 &&
      mirror_count (m, members_reachable (m) & ~(1UL << leg)) < mirror_quorum (m))
    r = -EDOM;
  if (members_is_last (m, leg))
    r = -EBUSY;
  if (r < 0) {
    members_unlock (m);
    return r;
  }
  members_set_state (m, leg, DM_MIRROR_FAILED, "failed by the user");
  l->fails++;
  l->failing++;
  dm_log_leave_out (m->log, leg, true);
  dm_log_drop (m->log, 1UL << leg);
  if (lasting)
    dm_log_set_failed (m->log, leg, true);
  members_unlock (m);

  r = dm_log_commit (m->log);

  members_mark_changed (members_lock_now (m), leg); /* it may be closed from now on */
  l->by_user = l->by_user || r == 0;
  if (!l->by_user)
    dm_log_set_failed (m->log, leg, false);
  if (--l->failing == 0)
    dm_log_leave_out (m->log, leg, false);
  members_unlock (m);
  if (r == 0)
    members_report (m, leg, NOTICE_LEG_FAILED_BY_USER, "is not used any more, as the user wishes");
  return r;
}

/* If the file was deleted or replaced, all chunks are out of sync on whatever comes instead. */
bool
members_displace (struct dm_mirror *m, unsigned int leg, enum bdev_place place)
{
  const bool moved = place == BDEV_MOVED || place == BDEV_UNMOUNTED, pulled = place == BDEV_PULLED;

  members_notice_pulls (m);
  members_lock (m);
  const bool is_last = members_is_last (m, leg);
  const bool leaves = !is_last && members_written (m) & 1UL << leg;
  if (leaves) {
    members_set_failed (m, 1UL << leg,
                        pulled ? MEMBERS_PULLED :
                        moved  ? "its file was moved" :
                                 "its file was deleted or replaced");
    if (!moved && !pulled)
      dm_log_set_all_out_of_sync (m->log, leg);
  }
  members_unlock (m);
  if (!leaves)
    return !is_last;
  dm_log_set_away (m->log, leg, true);
  dm_log_commit (m->log);
  if (pulled)
    members_report (m, leg, NOTICE_LEG_FAILED, "has failed, as " MEMBERS_PULLED);
  else
    members_report (m, leg, NOTICE_LEG_FAILED,
                    "has failed, as its file was %s while it was in use%s",
                    moved ? "moved" : "deleted or replaced",
                    moved ? " ('dmioctl move' uses it where it is now)" : "");
  return true;
}

bool
members_reject (struct dm_mirror *m, unsigned int leg, enum rejection how, const char *reason)
{
  struct members *ms = members_lock (m);
  struct leg *l = &ms->legs[leg];
  const bool fails =
    members_written (m) & 1UL << leg ? ms->in_sync != 1UL << leg : members_may_return (l);

  if (fails)
    members_set_failed (m, 1UL << leg, reason);
  if (fails && how == REJECT_DATA)
    dm_log_set_all_out_of_sync (m->log, leg);
  if (fails && how == REJECT_UNTIL_ADDED) {
    l->stuck = l->by_user = true;
    dm_log_set_failed (m->log, leg, true);
  }
  members_unlock (m);
  dm_log_commit (m->log);
  return fails;
}

bool
members_write_off (struct dm_mirror *m, unsigned int leg)
{
  struct members *ms = members_lock (m);
  const bool is_unused = members_all (m) & ~members_written (m) & 1UL << leg;

  if (is_unused) {
    dm_log_drop (m->log, 1UL << leg);
    dm_log_set_all_out_of_sync (m->log, leg);
    members_mark_changed (ms, leg);
  }
  members_unlock (m);
  return is_unused && dm_log_commit (m->log) == 0;
}

void
members_stop_recovering (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_lock (m)->recovering)
    if (bdev_shows_changes (members_bdev (m, i))) {
      members_set_state (m, i, DM_MIRROR_OUT_OF_SYNC, "the server ends");
      dm_log_drop (m->log, 1UL << i);
    }
  members_unlock (m);
  dm_log_await_drops (m->log);
}

/*----------------------------------------------------------------------
 * Outages (W4)
 */

#define MAY_HAVE_LOST " (a flush of each client will fail, since writes may have been lost)"

static bool
compare_caches (const struct dm_mirror *m, unsigned int leg, bool same)
{
  const uint64_t cache = bdev_cache_id (members_bdev (m, leg));
  struct dm_log_leg known;

  dm_log_get_leg (m->log, leg, &known);
  return members_bdev (m, leg)->leg_server != NULL && cache != 0 && (cache == known.cache) == same;
}

/* A server whose flush fails takes another cache id, but only a new connection shows that. */
bool
members_has_same_cache (const struct dm_mirror *m, unsigned int leg)
{
  return !(LOAD (m->members->refused_flush) & 1UL << leg) && compare_caches (m, leg, true);
}

bool
members_has_other_cache (const struct dm_mirror *m, unsigned int leg)
{
  return compare_caches (m, leg, false);
}

/* Takes the lock, so that members_end_resume does not see the new cache id. */
void
members_accept_cache (struct dm_mirror *m, unsigned int leg)
{
  const uint64_t cache = bdev_cache_id (members_bdev (m, leg));
  const struct members *ms = members_lock (m);

  if (ms->in_sync & ~(ms->lost_cache | ms->unflushed) & 1UL << leg &&
      !bdev_is_away (members_bdev (m, leg)))
    dm_log_set_cache (m->log, leg, cache);
  members_unlock (m);
}

/* Data that only the other legs have was neither acknowledged nor read.  The change need not wait
 * for a commit: the log has this leg as in sync already, or is short until the next confirmation.
 */
bool
members_resume_kept (struct dm_mirror *m, unsigned int leg)
{
  STORE (members_bdev (m, leg)->has_old_changes, dm_log_is_dirty (m->log));

  const bool is_complete = members_has_same_cache (m, leg) || !dm_log_is_dirty (m->log);
  struct members *ms = members_lock (m);
  const unsigned long others = members_written (m) & ~(1UL << leg);
  const bool resumes = members_is_outage (m) && !bdev_is_away (members_bdev (m, leg)) &&
                       (ms->recovering & 1UL << leg || members_may_return (&ms->legs[leg])) &&
                       dm_log_reinstate (m->log, leg);

  if (resumes) {
    members_set_state (m, leg, DM_MIRROR_IN_SYNC, NULL);
    members_set_failed (m, others, "another was back before it");
    if (m->sums != NULL)
      dm_sum_doubt (m->sums);
    if (!is_complete) {
      members_note_loss (m);
      set_unflushed (ms, 1UL << leg);
    }
  }
  members_unlock (m);
  if (!resumes)
    return false;

  dm_log_await_drops (m->log);
  members_report_failed (m, others);
  members_report (m, leg, NOTICE_LEG_USED, "is used again, as no other in sync can be reached%s",
                  is_complete ? "" : MAY_HAVE_LOST);
  return true;
}

static void
set_unverified (struct members *ms, unsigned int leg, unsigned long in_sync)
{
  ms->unverified = 1UL << leg;
  ms->absent_peers = (ms->absent_peers | in_sync) & ~ms->unverified;
}

/* The other legs leave in_sync while the device is revived, so that none of them is read if it
 * comes back just then.  No request can succeed in an outage, so requests that need the lock may as
 * well wait for the result.  A flush that has just succeeded on this leg then sees the loss (F1).
 * The status and members_fail do not wait.
 */
bool
members_begin_resume (struct dm_mirror *m, unsigned int leg)
{
  struct members *ms = members_lock (m);
  const bool resumes = members_is_outage (m) && ms->in_sync & 1UL << leg;

  if (resumes) {
    ms->resuming = true;
    ms->in_sync_before = ms->in_sync;
    ms->partial_before = ms->partial;
    STORE (ms->in_sync, 1UL << leg);
    members_set_partial (ms, 0);
  }
  members_unlock (m);
  return resumes;
}

void
members_end_resume (struct dm_mirror *m, unsigned int leg)
{
  STORE (members_bdev (m, leg)->has_old_changes, dm_log_is_dirty (m->log));
  const bool revived = bdev_revive (members_bdev (m, leg)) == 0;

  const bool is_complete = revived && members_has_same_cache (m, leg);

  struct members *ms = members_lock_now (m);
  const unsigned long in_sync = ms->in_sync_before;
  const unsigned long others = (in_sync | ms->recovering) & ~(1UL << leg);
  if (is_complete) {
    members_mark_changed (ms, leg);
    members_set_failed (m, others, "another was back before it");
  }
  else if (revived) {
    members_note_loss (m);
    set_unverified (ms, leg, in_sync);
    members_mark_changed (ms, leg); /* comparisons with this leg have to begin again */
    members_set_failed (m, others, "another was back before it");
    set_unflushed (ms, 1UL << leg); /* its flush error may have been lost with the connection */
  }
  else {
    STORE (ms->in_sync, in_sync);
    members_set_partial (ms, ms->partial_before & ms->recovering);
  }
  ms->resuming = false;
  pthread_cond_broadcast (&ms->changed);
  members_unlock (m);
  if (!revived)
    return;
  dm_log_await_drops (m->log);
  members_report_failed (m, others);
  members_report (m, leg, NOTICE_LEG_USED, "is used again, the first in sync that is back%s",
                  is_complete ? "" : MAY_HAVE_LOST);
}

void
members_resume_unverified (struct dm_mirror *m, unsigned int leg)
{
  struct members *ms = members_lock (m);

  set_unverified (ms, leg, ms->in_sync);
  members_unlock (m);
  bdev_revive (members_bdev (m, leg));
}

/* If an absent peer is equal, the source is verified. */
bool
members_trust_source (struct dm_mirror *m, unsigned int source, unsigned int leg, bool equal)
{
  struct members *ms = members_lock (m);
  const bool is_peer = ms->absent_peers & 1UL << leg;
  const bool trusted = equal || !is_peer || !(ms->unverified & 1UL << source);

  if (equal && is_peer)
    ms->unverified = ms->absent_peers = 0;
  members_unlock (m);
  return trusted;
}

/*----------------------------------------------------------------------
 * Unflushed legs (F1)
 */

unsigned long
members_left_unflushed (const struct dm_mirror *m, unsigned long failed)
{
  const unsigned long reachable = members_reachable (m), unflushed = members_unflushed (m);

  if ((reachable & ~unflushed) != 0)
    return 0;
  FOR_EACH_LEG (i, failed & members_in_sync (m) & ~unflushed)
    if (!members_device_has_failed (m, i))
      return reachable & ~failed;
  return 0;
}

void
members_distrust (struct dm_mirror *m, unsigned long legs)
{
  struct members *ms = members_lock (m);

  legs &= ms->in_sync & ~ms->unflushed;
  if (legs != 0)
    members_note_loss (m);
  set_unflushed (ms, legs);
  members_unlock (m);
}

unsigned long
members_begin_rewrite (struct dm_mirror *m)
{
  struct members *ms = members_lock (m);
  const unsigned long legs = ms->unflushed;

  ms->join_barrier = ++ms->version;
  members_unlock (m);
  return legs;
}

/* Legs that stay unflushed may have lost data that was copied from them to recovering legs. */
bool
members_end_rewrite (struct dm_mirror *m, unsigned long legs, unsigned int losses, bool done,
                     const char *except)
{
  struct members *ms = members_lock (m);

  done = done && ms->losses == losses;
  legs = done ? legs & ms->unflushed : ms->unflushed;
  if (done) {
    STORE (ms->unflushed, ms->unflushed & ~legs);
    STORE (ms->failed_flush, ms->failed_flush & ~legs);
    STORE (ms->refused_flush, ms->refused_flush & ~legs);
  }
  else
    members_copy_again (m);
  members_unlock (m);
  FOR_EACH_LEG (i, legs)
    if (done)
      members_report (m, i, NOTICE_LEG_USED,
                      "can be relied on again: the writes that it may have lost have been written "
                      "again and flushed%s",
                      except);
    else
      members_report (m, i, NOTICE_WRITES_LOST,
                      "cannot be flushed, and what it may have lost cannot be written again yet");
  return done;
}

void
members_note_undone (struct dm_mirror *m, unsigned int leg, sector_t sector)
{
  members_lock (m);
  members_announce_loss (m);
  members_unlock (m);
  members_inherit_loss (m, true);
  members_notify (
    m, leg, NOTICE_WRITES_LOST,
    ": its data at offset %" PRIu64
    " was overruled after the crash, and may have been a write that was not flushed yet",
    BYTES (sector));
}

void
members_unreconcile (struct dm_mirror *m, sector_t sector, sector_t count)
{
  members_lock (m);
  unreconcile (m, sector, count);
  members_unlock (m);
}
