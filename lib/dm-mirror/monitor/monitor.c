/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/members/lapse.h"
#include "dm-mirror/monitor/leg-probes.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/unverified.h"

#define ROUND_NSEC NSEC_PER_SEC
/* How long a leg that has only lost its connection gets to be the first back after an outage. */
#define OUTAGE_NSEC (5 * NSEC_PER_SEC)
/* How long the return of a leg waits for a copy of the log that cannot be reached. */
#define UNREACHED_NSEC (30 * NSEC_PER_SEC)
/* The delay between two checks of a leg that another program uses. */
#define IN_USE_NSEC (3 * NSEC_PER_SEC)

/*----------------------------------------------------------------------
 * Legs in use
 */

struct monitor {
  uint64_t outage_since; /* when the watch job saw an outage begin; or 0 */
  /* The rest belongs to the retry job. */
  unsigned long in_use_elsewhere;            /* legs that another program was using */
  uint64_t waiting_since[DM_IO_MAX_REGIONS]; /* for a copy of the log */
  unsigned int reported[DM_IO_MAX_REGIONS];  /* a hash of why the leg does not return; or 0 */
};

struct monitor *
monitor_new (void)
{
  return g_new0 (struct monitor, 1);
}

void
monitor_free (struct monitor *monitor)
{
  g_free (monitor);
}

/* In an outage: true if a leg that may have lost writes may go on.  A leg that has only lost its
 * connection has all acknowledged writes, so it gets some time to come back first.
 */
static bool
may_resume (const struct dm_mirror *m)
{
  const uint64_t since = m->monitor->outage_since;

  FOR_EACH_LEG (i, members_in_sync (m))
    if (!members_device_has_failed (m, i))
      return since != 0 && clock_now () - since >= OUTAGE_NSEC;
  return true;
}

/* The same for a leg that was dropped, but that the log keeps in sync (Q2, Q15). */
static bool
may_reinstate (const struct dm_mirror *m, unsigned int leg)
{
  const uint64_t since = LOAD (m->monitor->outage_since);

  return since != 0 && dm_log_kept (m->log) & 1UL << leg &&
         (members_has_same_cache (m, leg) || clock_now () - since >= OUTAGE_NSEC);
}

static void
watch_legs (struct dm_mirror *m)
{
  members_end_doubts (m);
  members_notice_pulls (m);
  FOR_EACH_LEG (i, members_in_sync (m))
    if (members_is_outage (m) && bdev_has_returned (members_bdev (m, i)))
      members_resume_unverified (m, i);
  if (!members_is_outage (m))
    STORE (m->monitor->outage_since, 0);
  else if (m->monitor->outage_since == 0)
    STORE (m->monitor->outage_since, clock_now ());
  FOR_EACH_LEG (i, members_written (m))
    if (!(members_written (m) & 1UL << i) || !members_device_has_failed (m, i))
      continue;
    else if (bdev_is_pulled (members_bdev (m, i)) && !members_is_outage (m))
      leg_probes_displace (m, i, BDEV_PULLED);
    else if (members_recovering (m) & 1UL << i || !members_is_outage (m))
      members_drop_unflushed (m, i, ENOTCONN);
    /* A file that has replaced the leg's file has none of its data. */
    else if (may_resume (m) && bdev_place (members_bdev (m, i)) == BDEV_IN_PLACE &&
             members_begin_resume (m, i))
      members_end_resume (m, i);
  FOR_EACH_LEG (i, members_recovering (m))
    if (may_reinstate (m, i))
      members_resume_kept (m, i);
}

/* Kept legs are recorded as out of sync only when the others have shown that they work (Q15). */
static void
confirm_legs (struct dm_mirror *m)
{
  const uint64_t number = dm_log_unconfirmed (m->log);

  if (number == 0 || members_is_outage (m) || !dm_log_may_read (m->log, 0, 0))
    return;

  const unsigned long legs = members_in_sync (m) & ~members_unflushed (m);

  if (legs != 0 && leg_io_flush (m, legs) == 0)
    dm_log_confirm_drops (m->log, number);
}

/* After an outage clients wait for confirm_legs, so the checksums of the voter are not hurried. */
void
monitor_restore_log (struct dm_mirror *m)
{
  if (!dm_log_restore (m->log) || !m->has_majority)
    return;
  if (dm_log_unconfirmed (m->log) != 0)
    jobs_wake (m, JOB_WATCH);
  else if (dm_sum_is_on (m->sums)) {
    dm_sum_retry_now (m->sums);
    jobs_wake (m, JOB_FILL_SUMS);
  }
}

#define ROLLED_BACK "was set back to an older state while it was in use, as its log copy was"

/* The only leg in sync was set back.  The OTHERS may differ from it anywhere, and may have the only
 * copy of what it has lost, so only the user's command lets it overwrite them (L8).
 */
static void
set_aside (struct dm_mirror *m, unsigned long others)
{
  FOR_EACH_LEG (i, others) {
    members_reject (m, i, REJECT_UNTIL_ADDED,
                    "it may have data that the leg in sync has lost; copy it with "
                    "'dmioctl create --from' before 'dmioctl add' overwrites it");
    if (members_get (m, i).by_user)
      members_write_off (m, i);
  }
}

/* Such a leg is unverified (L3).  The last leg in sync has to stay. */
void
monitor_reject_rolled_back (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, dm_log_rolled_back (m->log)) {
    if (members_reject (m, i, REJECT_DATA, "it " ROLLED_BACK))
      members_report (m, i, NOTICE_LEG_FAILED, ROLLED_BACK ": all of it is compared");
    else if (members_in_sync (m) & 1UL << i) {
      members_report (m, i, NOTICE_WRITES_LOST,
                      ROLLED_BACK
                      ", and no other is in sync: what was written since is lost there; "
                      "copy the other legs before 'dmioctl add' overwrites them");
      set_aside (m, members_all (m) & ~(1UL << i));
    }
    dm_log_end_rollback (m->log, i);
  }
}

/* A leg server may have been restarted while it had nothing to lose. */
static void
watch_caches (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, m->options.read_only ? 0 : members_reachable (m))
    if (members_has_other_cache (m, i)) {
      members_accept_cache (m, i);
      jobs_wake (m, JOB_LEASE);
    }
}

/* However wrong or slow a leg is, it stays while it may have a block that the others lack. */
static void
watch_quality (struct dm_mirror *m)
{
  struct damage_range found;
  const bool may_drop =
    !mirror_damage_find (m, 0, mirror_sectors (m), DAMAGE_ANY & ~(1U << DAMAGE_LOST), &found);

  if (may_drop)
    members_fail_wrong (m);
  slow_legs_review (m, may_drop);
  if (m->has_majority && m->options.slow != DM_MIRROR_SLOW_KEEP)
    dm_log_rest_slow (m->log);
}

void
monitor_report_health (struct dm_mirror *m)
{
  members_report_refusal (m);
  if (m->watcher.look != NULL)
    m->watcher.look (m->watcher.context);
}

uint64_t
monitor_watch_job (struct dm_mirror *m)
{
  if (m->log != NULL) {
    monitor_reject_rolled_back (m);
    watch_legs (m);
    confirm_legs (m);
    watch_caches (m);
    watch_quality (m);
    unverified_report (m);
  }
  monitor_report_health (m);
  return clock_now () + ROUND_NSEC;
}

/*----------------------------------------------------------------------
 * Is a leg that returns what it was?
 */

/* A leg is tried again and again, but each reason why it stays out is reported once (H4). */
static bool
is_news (struct dm_mirror *m, unsigned int leg, const char *why)
{
  const unsigned int before = m->monitor->reported[leg];

  m->monitor->reported[leg] = g_str_hash (why);
  return m->monitor->reported[leg] != before;
}

#define DIFFERS_FROM_PEER                                                                          \
  "it differs from a leg that was away at the same time: see the log of the server"

/* Compare samples of a leg that has no stamps with a leg in sync.  Returns 0 if they are equal; 1
 * if they differ or a block cannot be read, so that all of the leg has to be compared; or a
 * negative errno, -ESTALE if nothing shows which of the two legs is right.  If the leg is IN_USE,
 * bad sectors are no difference.
 */
static int
find_difference (struct dm_mirror *m, unsigned int leg, bool in_use)
{
  const uint64_t version = members_snapshot (m).version;
  const unsigned long sources = members_reachable (m);
  sector_t at;

  if (sources == 0)
    return -ENOTCONN;
  const unsigned int source = FIRST (sources), number = dm_mirror_leg_number (m, source);
  const int r = examine_samples (m, source, leg, &members_leg (m, leg)->region, 0, &at);
  /* If the source was lost meanwhile, its samples were skipped like bad sectors. */
  if (bdev_is_away (members_bdev (m, source)) || members_changed_since (m, version) & 1UL << source)
    return -ENOTCONN;
  if (in_use && (r == -EIO || r == -ENXIO))
    return 0;
  if (r >= 0 && !members_trust_source (m, source, leg, r == 0) &&
      !examine_checksums_decide (m, source, leg, at)) {
    members_notify (
      m, leg, NOTICE_LEG_CHANGED,
      " differs from region %u in the block at offset %" PRIu64 ", for one, and both "
      "were away at the same time, so nobody knows which is another disk or an old "
      "copy: 'dmioctl add --full' copies region %u to it; or, to keep what it has, end "
      "the server, remove the copies of the log, and start with init=sync and this "
      "region first",
      number, BYTES (at), number);
    return -ESTALE;
  }
  if (r == -EIO)
    members_notify (m, leg, NOTICE_LEG_CHANGED,
                    " has blocks that cannot be read: all of it is compared");
  else if (r > 0)
    members_notify (m, leg, NOTICE_LEG_CHANGED,
                    " is not what it was when it was used last: it differs in the block at offset "
                    "%" PRIu64 ", for one; all of it is compared",
                    BYTES (at));
  return r == -EIO ? 1 : r;
}

/* Neither a replica label nor samples say anything about dirty chunks.  A plain NBD server does not
 * even show that its disk was set back, so only checksums can vouch for those chunks.
 */
static bool
may_lack_dirty_chunks (struct dm_mirror *m, unsigned int leg)
{
  if (!dm_log_is_dirty (m->log))
    return false;
  if (members_bdev (m, leg)->leg_server == NULL && !verify_decides_all (m))
    return true;
  return m->has_majority && members_has_other_cache (m, leg);
}

/* If the server of a written leg was away and is back, use the leg again or drop it.  In an outage
 * there is nothing to compare it with, and the watch job accepts it, perhaps at this very moment.
 */
static void
check_reconnected (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);

  STORE (bdev_whole (bdev)->check_return, (members_in_sync (m) & ~(1UL << leg)) != 0);
  if (!bdev_has_returned (bdev) || (members_reachable (m) & ~(1UL << leg)) == 0)
    return;
  if (may_lack_dirty_chunks (m, leg)) {
    if (members_reject (m, leg, REJECT_FOR_NOW, "its server was restarted"))
      members_report (m, leg, NOTICE_LEG_FAILED, "is recovered, as its server was restarted");
    bdev_revive (bdev);
    return;
  }

  bdev_examining = true;
  const int r = find_difference (m, leg, true);
  bdev_examining = false;
  if (r == -ENOTCONN) /* one of the two is away again */
    return;
  if (r == -ESTALE ? members_reject (m, leg, REJECT_UNTIL_ADDED, DIFFERS_FROM_PEER) :
                     r != 0 && members_reject (m, leg, r > 0 ? REJECT_DATA : REJECT_FOR_NOW,
                                               "it is not what it was when it was used last"))
    members_report (m, leg, NOTICE_LEG_FAILED, "has failed");
  bdev_revive (bdev);
}

/* If a leg had an outside write while it was not used, or is another disk now, all chunks become
 * out of sync on it.  False if the leg cannot be used now; or if it has changed since VERSION,
 * since it may have been closed, and then the check proves nothing.
 */
static bool
check_returning (struct dm_mirror *m, unsigned int leg, uint64_t version)
{
  if (dm_log_out_of_sync (m->log, leg) == mirror_chunks (m))
    return true;
  const int r = bdev_shows_changes (members_bdev (m, leg)) ? examine_has_outside_write (m, leg) :
                                                             find_difference (m, leg, false);
  if (r == -ENOTCONN || members_changed_since (m, version) & 1UL << leg)
    return false;
  if (r == -ESTALE)
    members_reject (m, leg, REJECT_UNTIL_ADDED, DIFFERS_FROM_PEER);
  else if (r < 0 &&
           members_reject (m, leg, REJECT_FOR_NOW, "it cannot be compared with what it was") &&
           is_news (m, leg, "unreadable"))
    members_report (
      m, leg, NOTICE_LEG_STUCK,
      "cannot be compared with what it was (%s), so it is not used until it can; if its "
      "disk is dead, use 'dmioctl replace'",
      g_strerror (-r));
  if (r > 0)
    dm_log_set_all_out_of_sync (m->log, leg);
  return r == 0 || (r > 0 && dm_log_commit (m->log) == 0);
}

/*----------------------------------------------------------------------
 * Legs that are not used
 */

/* Returns 0 if the leg may be written, and its bitmap now shows what it lacks; else the delay. */
static uint64_t
follow_verdict (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_admission *a)
{
  const struct dm_mirror_verdict verdict = a->verdict;

  if (verdict.kind == DM_MIRROR_FOREIGN) {
    members_hold (m, leg, a->reason ?: "something else is in its place: see the log of the server");
    if (a->foreign != NULL && is_news (m, leg, a->foreign))
      notice (&m->options.sink, NOTICE_LEG_STUCK, dm_mirror_leg_number (m, leg),
              members_leg (m, leg)->name, "%s", a->foreign);
    return IN_USE_NSEC;
  }
  if (verdict.kind == DM_MIRROR_VOUCHED)
    return 0;
  if (dm_log_out_of_sync (m->log, leg) < mirror_chunks (m))
    members_notify (m, leg, NOTICE_LEG_CHANGED, " is unverified (%s): all of it is compared",
                    verdict.why);
  /* Even if all its bits are set: with dirty chunks alone the log would keep it in sync (Q2). */
  dm_log_set_all_out_of_sync (m->log, leg);
  return dm_log_commit (m->log) == 0 ? 0 : ROUND_NSEC;
}

/* The leg is examined before bdev_stamp, which forgets that bdev_revive has opened another file;
 * and again afterwards, so that the stamp hides no outside write.
 */
static bool
begin_resync (struct dm_mirror *m, unsigned int leg, uint64_t version)
{
  const struct member *l = members_leg (m, leg);
  struct bdev_stamp stamp;

  /* A probation would hide an outside write in a file's mtime, so files are checked first.  It
   * hides nothing from samples, which take long.
   */
  if (!bdev_shows_changes (l->region.bdev) && probation_begin (m, leg, version))
    return false;
  if (!check_returning (m, leg, version) || probation_begin (m, leg, version))
    return false;
  if (bdev_stamp (l->region.bdev, &stamp) < 0) {
    if (members_reject (m, leg, REJECT_FOR_NOW, "it cannot be flushed") &&
        is_news (m, leg, "unflushed"))
      members_report (m, leg, NOTICE_LEG_FAILED, "cannot be flushed, so it is not used");
    return false;
  }
  outside_writes_restart (m, leg, dm_log_out_of_sync (m->log, leg) == mirror_chunks (m));
  if (stamp.valid && !check_returning (m, leg, version))
    return false;
  const unsigned long sources = members_reachable (m);
  const bool all = sources != 0 && dm_log_out_of_sync (m->log, leg) == mirror_chunks (m);
  if (m->options.before_recovery != NULL)
    m->options.before_recovery (m->options.context, l->id, &l->region,
                                all ? &members_leg (m, FIRST (sources))->region : NULL);
  bdev_renew_cache_id (l->region.bdev);
  return lapse_allows_recovery (m, leg) &&
         members_recover (m, leg, version, &stamp, dm_mirror_is_paused (m));
}

/* If another program uses the leg, the leg is FAILED until a later try.  That is reported once. */
static bool
is_used_elsewhere (struct dm_mirror *m, unsigned int leg, const char *how)
{
  unsigned long *in_use = &m->monitor->in_use_elsewhere;

  if (how == NULL) {
    if (*in_use & 1UL << leg)
      members_hold (m, leg, "it was in use elsewhere");
    *in_use &= ~(1UL << leg);
    return false;
  }
  g_autofree char *reason = g_strconcat ("in use elsewhere: it ", how, NULL);
  *in_use |= 1UL << leg;
  if (members_hold (m, leg, reason))
    members_report (m, leg, NOTICE_LEG_FAILED,
                    "is not used while it %s (it is overwritten when that ends, unless 'dmioctl "
                    "fail' or 'dmioctl remove' comes first)",
                    how);
  return true;
}

/* Returns 0 if the copies of the log that belong to the leg let it return; else the delay. */
static uint64_t
ask_log_copies (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_admission *a)
{
  uint64_t *since = &m->monitor->waiting_since[leg];
  g_autofree char *error = g_strdup (a->no_copy);
  enum leg_return verdict =
    error == NULL ? examine_log_copies (m, leg, members_bdev (m, leg), &error) : RETURN_LATER;

  if (verdict == RETURN_NOW && a->copies != 0)
    verdict = RETURN_LATER;

  const bool is_split = verdict == RETURN_SPLIT_BRAIN;

  if (verdict == RETURN_LATER && error == NULL) {
    *since = *since != 0 ? *since : clock_now ();
    if (clock_now () - *since < UNREACHED_NSEC)
      return ROUND_NSEC;
  }
  if (error == NULL || is_split)
    *since = 0;
  if (error == NULL)
    return 0;
  members_hold (m, leg, is_split ? "split brain" : "its copy of the log cannot be looked at");
  if (is_split || is_news (m, leg, error))
    notice (&m->options.sink, is_split ? NOTICE_SPLIT_BRAIN : NOTICE_LEG_STUCK,
            dm_mirror_leg_number (m, leg), members_leg (m, leg)->name, "%s", error);
  return is_split ? JOB_NEVER : RETRY_LAST_DELAY;
}

/* A file is short for a while when another is copied over it, and a leg server may be back with
 * another disk.  The admission check sees both.  Returns what bdev_revive does.
 *
 * A flush that has failed for the leg's own log copy fails the leg's next flush, too.  That flush
 * is made now: after a resync with nothing to copy it would fail a leg that is in sync.
 */
static int
revive (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);

  bdev_untruncate (bdev);
  if (bdev_has_met_other (bdev) && !bdev_is_released (bdev))
    bdev_welcome (bdev, false);
  int r = bdev_revive (bdev);
  if (r == 0 && bdev_shares_failure (bdev) && leg_io_flush (m, 1UL << leg) < 0)
    r = bdev_revive (bdev);
  if (r == 0 || !bdev_is_truncated (bdev))
    return r;
  members_hold (m, leg, "its file was truncated: it is compared in full when it has its size back");
  return -EAGAIN;
}

/* Returns 0 if the owner and the copies of the log let the leg return; else the delay. */
static uint64_t
admit (struct dm_mirror *m, unsigned int leg)
{
  const struct member *l = members_leg (m, leg);
  const unsigned long sources = members_reachable (m);
  struct dm_mirror_admission a = { .in_use = NULL };

  if (m->options.admit != NULL)
    m->options.admit (m->options.context, l->id, &l->region,
                      sources != 0 ? &members_leg (m, FIRST (sources))->region : NULL, &a);

  uint64_t delay = is_used_elsewhere (m, leg, a.in_use) ? IN_USE_NSEC : ask_log_copies (m, leg, &a);

  if (delay == 0)
    delay = follow_verdict (m, leg, &a);
  g_free (a.in_use);
  g_free (a.no_copy);
  g_free (a.foreign);
  return delay;
}

/* No request goes to a leg that waits for its resync, so none fails when its disk is pulled.  But
 * only a FAILED leg gets a spare, or a new disk at the same location.
 */
static void
fail_if_pulled (struct dm_mirror *m, unsigned int leg)
{
  if (bdev_is_pulled (members_bdev (m, leg)) &&
      members_get (m, leg).state == DM_MIRROR_OUT_OF_SYNC && members_hold (m, leg, MEMBERS_PULLED))
    members_report (m, leg, NOTICE_LEG_FAILED, "has failed, as " MEMBERS_PULLED);
}

static void
retry (struct dm_mirror *m, unsigned int leg)
{
  fail_if_pulled (m, leg);

  const int r = revive (m, leg);
  const uint64_t delay = r == 0 ? admit (m, leg) : r == -EAGAIN ? ROUND_NSEC : JOB_NEVER;
  const uint64_t version = members_snapshot (m).version;
  members_retry_later (m, leg, delay);
  if (r < 0 && r != -EAGAIN)
    members_report (
      m, leg, NOTICE_LEG_STUCK,
      "cannot be used (%s): repair it and use 'dmioctl add', or start the server again",
      g_strerror (-r));
  if (delay == 0 && may_reinstate (m, leg) && members_resume_kept (m, leg))
    return;
  if (delay == 0 && !members_get (m, leg).by_user && begin_resync (m, leg, version))
    dm_log_restore (m->log); /* the leg's own log copy may have been away with it */
}

/* A leg is not replaced by a leg whose file has just been deleted. */
unsigned long
dm_mirror_replaced (struct dm_mirror *m)
{
  JOBS_VISIT (m);
  FOR_EACH_LEG (i, members_replaced (m) == 0 ? 0 : members_in_sync (m)) {
    const enum bdev_place place = bdev_place (members_bdev (m, i));

    if (place != BDEV_IN_PLACE && !(members_replaced (m) & 1UL << i))
      leg_probes_displace (m, i, place);
  }
  return members_replaced (m);
}

uint64_t
monitor_retry_job (struct dm_mirror *m)
{
  for (unsigned int i = 0; i < dm_mirror_num_legs (m); i++) {
    if (!(members_all (m) & 1UL << i)) { /* nothing is left for the next leg in this slot */
      m->monitor->in_use_elsewhere &= ~(1UL << i);
      m->monitor->waiting_since[i] = 0;
    }
    if ((members_in_sync (m) | ~members_all (m)) & 1UL << i)
      m->monitor->reported[i] = 0;
    outside_writes_stamp_left (m, i);
    if (members_written (m) & 1UL << i)
      check_reconnected (m, i);
    else if (!m->options.read_only && !probation_is_awaited (m, i) && members_begin_retry (m, i))
      retry (m, i);
  }
  FOR_EACH_LEG (i, m->options.read_only || m->options.keeps_replaced ? 0 : dm_mirror_replaced (m)) {
    g_autofree char *error = NULL;

    dm_mirror_remove (m, i, &error);
    dm_mirror_note_not_replaced (m, i, error);
  }
  return clock_now () + ROUND_NSEC;
}
