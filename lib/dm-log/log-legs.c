/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that are dropped, added, failed or distrusted.  log->lock owns their states. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"

/* Writes sent to a leg before it was dropped may land for this long afterwards. */
#define LATE NSEC_PER_SEC

void
log_set_state (struct dm_log *log, unsigned int leg, enum dm_log_state state)
{
  if (log->legs[leg].info.state == state)
    return;
  log->legs[leg].info.state = state;
  log->legs[leg].info.condemned = log->legs[leg].info.foreign = false;
  if (state == DM_LOG_IN_SYNC) {
    log->legs[leg].info.is_new = false;
    log->lacking &= ~(1UL << leg);
  }
  log->super_wanted++;
}

/* Locked. */
static void
drop_leg (struct dm_log *log, unsigned int leg)
{
  struct log_super_leg *info = &log->legs[leg].info;

  if (!(log->absent & 1UL << leg) && info->until > clock_date () + LATE) {
    info->until = clock_date () + LATE;
    log->super_wanted++;
  }
  log->absent |= 1UL << leg;
  log_set_dirty_out_of_sync (log, leg);
  if (info->state != DM_LOG_IN_SYNC)
    return;
  log_set_state (log, leg, DM_LOG_OUT_OF_SYNC);
  if (info->stamp.valid && !log_has_dirty (log))
    info->until = 0;            /* nothing was written to it since the stamp */
}

/* Locked. */
void
log_drop_legs (struct dm_log *log, unsigned long legs)
{
  legs &= log_all_legs (log);
  log->drops_wanted += legs != 0;
  for (; legs != 0; legs &= legs - 1)
    drop_leg (log, __builtin_ctzl (legs));
  if (log->dead)
    log_defer_drops (log);
  log_recompute_lease (log);
}

void
dm_log_drop (struct dm_log *log, unsigned long legs)
{
  pthread_mutex_lock (&log->lock);
  log_drop_legs (log, legs);
  pthread_mutex_unlock (&log->lock);
}

static int
commit_if_needed (struct dm_log *log, bool only_for_drops)
{
  pthread_mutex_lock (&log->lock);
  int r = only_for_drops ? log_claim_dirty (log) : 0;

  if (log->drops_durable != log->drops_wanted ||
      (!only_for_drops && log->super_durable != log->super_wanted))
    r = log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
  return r;
}

int
dm_log_await_drops (struct dm_log *log)
{
  return commit_if_needed (log, true);
}

int
dm_log_commit (struct dm_log *log)
{
  return commit_if_needed (log, false);
}

uint64_t
dm_log_unconfirmed (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const uint64_t number = log->unconfirmed;
  pthread_mutex_unlock (&log->lock);
  return number;
}

/* The log stays short until the commit has ended, so nothing is acknowledged before that (W3).  A
 * leg that is dropped meanwhile is kept, and needs another confirmation.
 */
void
dm_log_confirm_drops (struct dm_log *log, uint64_t number)
{
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  if (!log->dead && log->unconfirmed == number) {
    log->is_confirming = true;
    log->super_wanted++;
    log->legs_changed = true;
    log_run_commit (log);
    log->is_confirming = false;
    if (!log->dead && log->drops_durable == log->drops_wanted)
      log->unconfirmed = 0;
  }
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_all_out_of_sync (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log->legs_changed = true;
  log->super_wanted++;
  log_set_all_out_of_sync (log, leg);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_failed (struct dm_log *log, unsigned int leg, bool failed)
{
  pthread_mutex_lock (&log->lock);
  log->legs_changed = true;
  if (log_all_legs (log) & 1UL << leg) /* it may just be removed */
    log_set_state (log, leg, failed ? DM_LOG_FAILED : DM_LOG_OUT_OF_SYNC);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_condemn (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log->legs_changed = true;
  log->super_wanted++;
  log_set_all_out_of_sync (log, leg);
  log_set_state (log, leg, DM_LOG_FAILED);
  log->legs[leg].info.condemned = true;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_disown (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log_drop_legs (log, 1UL << leg);
  log->legs_changed = true;
  log->super_wanted++;
  log_set_all_out_of_sync (log, leg);
  log_set_state (log, leg, DM_LOG_FAILED);
  log->legs[leg].info.foreign = true;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_distrust (struct dm_log *log, unsigned long legs)
{
  struct log_super_leg *info;

  pthread_mutex_lock (&log->lock);
  for (legs &= log_all_legs (log); legs != 0; legs &= legs - 1) {
    info = &log->legs[__builtin_ctzl (legs)].info;
    /* Any change since the stamp is another server's.  Without a stamp, until still tells the next start
     * that old writes may land (S5).
     */
    if (info->stamp.valid)
      info->until = 0;
    else
      log_set_all_out_of_sync (log, __builtin_ctzl (legs));
    log->super_wanted++;
  }
  pthread_mutex_unlock (&log->lock);
}
