/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "block-device/file/timeout/timeout.h"
#include "block-device/hangs.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/slots.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"

/* The time between two rounds: normally, and while a device stalls or there is a witness. */
#define ROUND_NSEC (NSEC_PER_SEC / 2)
#define ALERT_NSEC (NSEC_PER_SEC / 10)
/* If a round is so late, the process or its machine was stopped, or the mirror was idle. */
#define SLEPT_NSEC NSEC_PER_SEC
/* A witness that has timed out is tried in quick rounds for so long, and later by checkpoints. */
#define PAUSE_NSEC (5 * NSEC_PER_SEC)

struct watchdog {
  uint64_t due;
  unsigned long hung; /* legs that this job has abandoned, as opposed to the start */
  bool needs_voter;   /* in the last round, the majority was lost while a voter was left out */
};

struct watchdog *
watchdog_new (void)
{
  return g_new0 (struct watchdog, 1);
}

void
watchdog_free (struct watchdog *w)
{
  g_free (w);
}

/* An abandoned write may change a file until it has ended.  That is no outside write (S4, S6). */
static void
watch_legs (struct dm_mirror *m, struct hang_watch *watch)
{
  struct hang_group legs = { .in_use = members_written (m),
                             .whole = members_in_sync (m) & ~members_unflushed (m) };

  for (unsigned int i = 0; i < dm_mirror_num_legs (m); i++) {
    const struct member_state leg = members_get (m, i);

    legs.bdevs[i] = leg.is_open && !slots_is_retired (m, i) ? members_bdev (m, i) : NULL;
    legs.unwanted |= leg.by_user || leg.state == DM_MIRROR_REMOVED ? 1UL << i : 0;
  }
  const struct hang_verdict verdict = hangs_find (watch, &legs);

  memcpy (watch->leg_stalls, verdict.stalls, sizeof verdict.stalls);
  outside_writes_begin_own (m, verdict.hung);
  FOR_EACH_LEG (i, verdict.hung)
    if (members_drop_hung (m, i, verdict.answering)) {
      m->watchdog->hung |= 1UL << i;
      slow_legs_demand_probation (m, i);
      jobs_wake (m, JOB_COMMIT);
    }
    else
      outside_writes_end_own (m, 1UL << i);
  outside_writes_begin_own (m, verdict.drained & ~m->watchdog->hung);
  m->watchdog->hung &= ~verdict.drained;
  outside_writes_end_own (m, verdict.drained);
  FOR_EACH_LEG (i, verdict.drained)
    if (outside_writes_is_changing (m, i) ||
        members_awaits_stamp (m, i)) /* else its stamp still holds */
      members_note_changed (m, i, 0);
  hangs_take_back (&legs, verdict.drained);
}

/* While clients wait for another device, a leg gets no request that would show that it hangs, too.
 */
static void
probe_legs (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_in_sync (m))
    timeout_probe (bdev_whole (members_bdev (m, i)));
}

/* A witness that is getting the checksums is busy, and would have to begin again.  True if the next
 * round should be soon. */
static bool
watch_witnesses (struct dm_mirror *m, bool has_slept)
{
  return m->has_majority && m->options.slow != DM_MIRROR_SLOW_KEEP &&
         dm_log_watch_witnesses (m->log,
                                 has_slept || !jobs_clients_may_wait (m) ||
                                   (m->sums != NULL && dm_sum_is_short_of_copies (m->sums)));
}

static bool
has_pausing_witness (struct dm_mirror *m)
{
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (!copy.in_use && !copy.is_slow && copy.timed_out_at != 0 &&
        clock_now () < copy.timed_out_at + PAUSE_NSEC)
      return true;
  return false;
}

static bool
has_slow_voter (struct dm_mirror *m)
{
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (copy.is_slow || copy.timed_out_at != 0)
      return true;
  return false;
}

/* True if the next round should be soon. */
static bool
watch_voters (struct dm_mirror *m)
{
  unsigned int all;
  const bool has_slow = has_slow_voter (m);
  const bool needs_voter = has_slow && dm_log_copies (m->log, &all) == 0;

  if (has_pausing_witness (m) || (needs_voter && !m->watchdog->needs_voter))
    jobs_wake (m, JOB_VOTERS);
  m->watchdog->needs_voter = needs_voter;
  return has_slow;
}

uint64_t
watchdog_job (struct dm_mirror *m)
{
  struct hang_watch watch = { m->watcher.timeout,
                              .has_slept = clock_now () > m->watchdog->due + SLEPT_NSEC };

  watch_legs (m, &watch);
  if (dm_log_watch_hangs (m->log, &watch))
    jobs_wake (m, JOB_COMMIT);
  if (m->sums != NULL)
    dm_sum_watch_hangs (m->sums, &watch);
  if (watch.wants_probes)
    probe_legs (m);
  if (watch.is_alert)
    dm_mirror_rouse (m);
  const bool has_slow = m->has_majority && watch_voters (m);
  const bool has_witness = watch_witnesses (m, watch.has_slept);

  m->watchdog->due =
    clock_now () + (watch.is_alert || has_slow || has_witness ? ALERT_NSEC : ROUND_NSEC);
  return m->watchdog->due;
}

uint64_t
watchdog_commit_job (struct dm_mirror *m)
{
  dm_log_commit (m->log);
  return JOB_NEVER;
}

uint64_t
watchdog_voters_job (struct dm_mirror *m)
{
  monitor_restore_log (m);
  return has_pausing_witness (m) ? clock_now () + ALERT_NSEC : JOB_NEVER;
}
