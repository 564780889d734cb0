/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that return: when they are tried, the start and the end of their resync (S1), the end of
 * doubts (S5), and the stamps that show outside writes (S4).
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/members/members-private.h"

/*----------------------------------------------------------------------
 * Tries
 */

bool
members_begin_retry (struct dm_mirror *m, unsigned int leg)
{
  const bool is_needed =
    m->has_majority && mirror_count (m, members_reachable (m)) < mirror_quorum (m);
  struct leg *l = &members_lock (m)->legs[leg];

  if (is_needed && l->retry_at != JOB_NEVER)
    l->retry_at = MIN (l->retry_at, clock_now () + RETRY_NEEDED_DELAY);
  if (l->awaits_log && l->retry_at != JOB_NEVER &&
      dm_log_copies (m->log, &(unsigned int){ 0 }) > 0) {
    l->awaits_log = false;
    l->retry_at = JOB_NOW;
  }

  const bool is_due = clock_now () >= l->retry_at && members_may_return (l);

  if (is_due)
    l->retry_at = JOB_NEVER;
  members_unlock (m);
  return is_due;
}

bool
members_hold (struct dm_mirror *m, unsigned int leg, const char *reason)
{
  const struct leg *l = &members_lock (m)->legs[leg];
  const bool is_news =
    l->retry_at == JOB_NEVER && members_may_return (l) && g_strcmp0 (l->reason, reason) != 0;

  if (is_news)
    members_set_state (m, leg, DM_MIRROR_FAILED, reason);
  members_unlock (m);
  return is_news;
}

void
members_retry_later (struct dm_mirror *m, unsigned int leg, uint64_t delay)
{
  struct leg *l = &members_lock (m)->legs[leg];

  if (l->retry_at == JOB_NEVER) {
    l->stuck = delay == JOB_NEVER;
    l->retry_at = l->stuck ? JOB_NEVER : clock_now () + delay;
  }
  members_unlock (m);
}

/*----------------------------------------------------------------------
 * Resync
 */

/* The leg enters the set before the log lets clients write to it: so each flush that covers such a
 * write includes the leg.
 */
bool
members_recover (struct dm_mirror *m, unsigned int leg, uint64_t version,
                 const struct bdev_stamp *stamp, bool paused)
{
  const uint64_t cache = bdev_cache_id (members_bdev (m, leg));
  struct leg *l = &members_admit (m)->legs[leg];
  const uint64_t to_copy = dm_log_out_of_sync (m->log, leg);

  if (members_may_return (l) && l->changed_at <= version &&
      !bdev_is_given_up (members_bdev (m, leg))) {
    l->to_copy = to_copy;
    l->tenths = 0;
    members_set_state (m, leg, DM_MIRROR_RECOVERING, NULL);
    dm_log_recover (m->log, leg, stamp);
    if (members_commit (m) < 0 && l->state == DM_MIRROR_RECOVERING) {
      members_set_failed (m, 1UL << leg, "the log cannot be written");
      l->awaits_log = true;
    }
  }
  const bool recovers = l->state == DM_MIRROR_RECOVERING;
  if (recovers)
    dm_log_set_away (m->log, leg, false);
  /* Only once it is recorded as out of sync: else a start would believe what that cache has. */
  if (recovers && !(dm_log_kept (m->log) & 1UL << leg))
    dm_log_set_cache (m->log, leg, cache);
  members_end_admit (m);
  if (recovers) {
    members_notify (m, leg, NOTICE_LEG_RECOVERING,
                    " is being recovered: %" PRIu64 " bytes may differ and are compared; "
                    "blocks that differ are copied to it%s",
                    mirror_chunk_bytes (m, to_copy),
                    paused ? " when recovery goes on, which is paused" : "");
    jobs_wake (m, JOB_RESYNC);
  }
  return recovers;
}

/* A leg whose device has failed may have lost what was copied (W6).  Clients may write to the leg
 * after it has been stamped.  The old stamp does no harm while their chunks are dirty; but if a
 * checkpoint has stamped all legs since, these chunks may be clean.  Nor does a leg join across a
 * rewrite.
 */
static bool
may_join (const struct dm_mirror *m, unsigned int leg, uint64_t version)
{
  const struct leg *l = &m->members->legs[leg];

  return l->state == DM_MIRROR_RECOVERING && l->changed_at <= version &&
         m->members->join_barrier <= version && !members_device_has_failed (m, leg);
}

/* The leg had all data when the log recorded it as in sync, and is written all the time.  So no
 * harm is done if something happens during the commit, and the log has to take the change back.
 *
 * Unflushed legs are dropped when the leg has joined.  They may have lost data since it was copied
 * from them, so the new leg may differ from them, and so may other recovering legs.
 */
void
members_join (struct dm_mirror *m, unsigned int leg, uint64_t version,
              const struct bdev_stamp *stamp)
{
  struct members *ms = members_admit (m);
  struct leg *l = &ms->legs[leg];
  const bool is_recorded = may_join (m, leg, version) && dm_log_join (m->log, leg, stamp);
  const bool joins = is_recorded && members_commit (m) == 0 && may_join (m, leg, version);
  const unsigned long dropped = joins ? ms->unflushed : 0;

  if (joins) {
    members_set_state (m, leg, DM_MIRROR_IN_SYNC, NULL);
    ms->absent_peers &= ~(1UL << leg);
    ms->unverified = ms->absent_peers != 0 ? ms->unverified | 1UL << leg : 0;
    l->is_new = false;
    l->delay = RETRY_FIRST_DELAY;
    members_set_failed (m, dropped, "it could not be flushed, and another is in sync");
    if (dropped != 0)
      members_copy_again (m);
  }
  else if (is_recorded && l->state == DM_MIRROR_RECOVERING)
    dm_log_set_failed (m->log, leg, false);
  if (is_recorded)
    members_commit (m);
  members_end_admit (m);
  if (joins) {
    members_report (m, leg, NOTICE_LEG_IN_SYNC, "is in sync");
    members_report_failed (m, dropped);
    jobs_wake (m, JOB_FILL_SUMS);
  }
}

void
members_use_in_part (struct dm_mirror *m, unsigned int leg)
{
  struct members *ms = members_lock (m);
  const bool used = ms->recovering & ~ms->partial & 1UL << leg && ms->unflushed == 0 &&
                    dm_log_is_partial (m->log, leg);

  if (used)
    members_set_partial (ms, ms->partial | 1UL << leg);
  members_unlock (m);
  if (used)
    members_report (m, leg, NOTICE_LEG_USED,
                    "is used again, except for chunks where older writes may still land");
}

/* An old write may have landed on what was copied during the doubt, so that does not count. */
void
members_end_doubts (struct dm_mirror *m)
{
  struct members *ms = members_lock (m);

  FOR_EACH_LEG (i, ms->in_doubt)
    if (clock_now () >= members_late_until (&ms->legs[i])) {
      if (ms->in_sync & 1UL << i)
        STORE (ms->may_differ, true);
      dm_log_end_doubt (m->log, i);
      ms->doubt_ended = clock_now ();
      members_mark_changed (ms, i);
      STORE (ms->in_doubt, ms->in_doubt & ~(1UL << i));
      pthread_cond_broadcast (&ms->changed);
      jobs_wake (m, JOB_RESYNC);
    }
  members_unlock (m);
}

uint64_t
members_begin_copy (struct dm_mirror *m)
{
  const uint64_t version = members_admit (m)->version;

  members_end_admit (m);
  return version;
}

/* A source that has changed may have returned data that other legs do not have; a target may have
 * lost what was copied to it.
 */
void
members_end_copy (struct dm_mirror *m, uint64_t version, unsigned long sources,
                  const struct chunk_run *run)
{
  const struct members *ms = members_admit (m);
  const unsigned long changed = members_changed (ms, version);

  if ((sources & (changed | ~ms->in_sync)) == 0) {
    for (uint64_t i = run->first; run->targets == 0 && i < run->end; i++)
      dm_log_reconciled (m->log, i, run->differs);
    FOR_EACH_LEG (i, run->targets & ms->recovering & ~changed)
      dm_log_copied (m->log, i, run->first, run->end);
  }
  members_end_admit (m);
}

static bool
is_reconciled (const struct dm_mirror *m)
{
  return dm_log_next_unreconciled (m->log, 0, mirror_chunks (m)) == mirror_chunks (m);
}

/* Only now does the log record the new cache id of a leg that has lost its old cache.  The mirror
 * is not complete before that is durable, since the next crash would leave all dirty chunks in
 * doubt.
 */
void
members_end_reconcile (struct dm_mirror *m)
{
  const unsigned long lost = members_lost_cache (m) & members_written (m);
  uint64_t caches[DM_IO_MAX_REGIONS];

  FOR_EACH_LEG (i, lost)
    caches[i] = bdev_cache_id (members_bdev (m, i));
  members_lock (m);
  const bool has_ended = is_reconciled (m);
  FOR_EACH_LEG (i, has_ended ? lost & ~members_unflushed (m) : 0)
    if (!bdev_is_away (members_bdev (m, i))) /* it may have lost the new cache, too */
      dm_log_set_cache (m->log, i, caches[i]);
  members_unlock (m);
  if (has_ended && lost != 0)
    dm_log_commit (m->log);

  struct members *ms = members_lock (m);

  if (has_ended && is_reconciled (m)) {
    STORE (ms->may_differ, false);
    STORE (ms->differ_since_start, false);
    STORE (ms->lost_cache, 0);
    STORE (ms->kept_cache, ms->in_sync == ms->all ? 0 : ms->kept_cache);
  }
  members_unlock (m);
  if (has_ended && lost != 0) /* a leg server has no recent set before its first checkpoint (E7) */
    jobs_wake (m, JOB_CHECKPOINT);
}

/*----------------------------------------------------------------------
 * Stamps
 */

/* A leg that has joined since must not get an older stamp than it has. */
bool
members_record_stamps (struct dm_mirror *m, const struct members_snapshot *since,
                       const struct bdev_stamp *stamps)
{
  struct members *ms = members_admit (m);
  bool ok = (members_changed (ms, since->version) & (since->written | members_written (m))) == 0;

  if (ok) {
    dm_log_stamp (m->log, stamps);
    ms->join_barrier = ++ms->version;
    ok = members_commit (m) == 0;
  }
  members_end_admit (m);
  return ok;
}

static bool
has_left (enum dm_mirror_state state)
{
  return state == DM_MIRROR_FAILED || state == DM_MIRROR_OUT_OF_SYNC;
}

bool
members_awaits_stamp (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &members_lock_now (m)->legs[leg];
  const bool awaits = has_left (l->state) && LOAD (l->unstamped);

  members_unlock (m);
  return awaits;
}

/* Once a leg has left, a change of its file is an outside write.  A request that was sent earlier
 * may still change the file: then the leg is stamped again.  The leg is not flushed, since what it
 * has not made durable is out of sync on it anyway.
 */
void
members_stamp_left (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->members->legs[leg];
  const uint64_t version = members_lock_now (m)->version;
  struct block_device *bdev = has_left (l->state) ? l->member.region.bdev : NULL;
  struct bdev_stamp stamp;

  members_unlock (m);
  if (bdev == NULL || !bdev_shows_changes (bdev) || bdev_is_given_up (bdev) ||
      !__atomic_exchange_n (&l->unstamped, false, __ATOMIC_ACQUIRE))
    return;
  const uint64_t left = LOAD (l->left);
  bdev_glance (bdev, &stamp);
  if (bdev_touched (bdev, left))
    stamp.valid = false; /* it may have had an outside write */
  members_admit (m);
  const bool is_current = l->changed_at <= version;
  const bool has_outside_write = is_current && members_suspect (m) & 1UL << leg &&
                                 dm_log_out_of_sync (m->log, leg) < mirror_chunks (m);
  if (has_outside_write)
    dm_log_set_all_out_of_sync (m->log, leg);
  if (is_current)
    dm_log_left (m->log, leg, &stamp, left);
  if (!is_current || members_commit (m) < 0)
    STORE (l->unstamped, true);
  members_end_admit (m);
  if (has_outside_write)
    members_notify (m, leg, NOTICE_LEG_CHANGED,
                    " was changed by somebody else, or may have been: all of it is compared");
}
