/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the legs that must not be written, because their own log copies are out of use and would
 * not know of the write (E6).  log->lock owns the fields of the copies for that.
 */

#include <config.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

static uint64_t
last_window_end (const struct log_super *super)
{
  uint64_t until = 0;

  for (unsigned int i = 0; i < super->num_legs; i++)
    until = MAX (until, super->legs[i].until);
  return until;
}

void
log_note_leases (struct dm_log *log, unsigned long copies)
{
  const uint64_t until = last_window_end (&log->super);

  for (; copies != 0; copies &= copies - 1) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (copies)];

    copy->lease_end = MAX (copy->lease_end, until);
    copy->has_sums = copy->has_sums || log->super.sums != 0;
    copy->lapse_recorded = false;
  }
}

void
log_note_found (struct log_copy *copy, const struct log_find *found)
{
  copy->lease_end = found->what == LOG_FIND_VALID      ? last_window_end (&found->super) :
                    found->what == LOG_FIND_UNREADABLE ? clock_date () + DM_LOG_LEASE :
                                                         0;
  copy->has_sums = found->what == LOG_FIND_VALID && found->super.sums != 0;
}

/* Locked.  While no copy can be written, no leg is, so the copies last in use still know all. */
static unsigned long
find_in_use (const struct dm_log *log)
{
  return log->dead ? log->before_death : log->current;
}

/* Locked.  The leg whose own copy this is, as a set. */
static unsigned long
leg_of (const struct dm_log *log, const struct log_copy *copy)
{
  const int leg = log_leg_of (log, copy);

  return leg >= 0 ? 1UL << leg : 0;
}

/* Locked. */
static unsigned long
find_legs_with_copies (const struct dm_log *log)
{
  unsigned long legs = 0;

  for (unsigned long left = find_in_use (log); left != 0; left &= left - 1)
    legs |= leg_of (log, &log->copies[__builtin_ctzl (left)]);
  return legs;
}

bool
dm_log_has_own_copy (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  const bool has = find_legs_with_copies (log) & 1UL << leg;
  pthread_mutex_unlock (&log->lock);
  return has;
}

unsigned long
dm_log_lapsed_legs (struct dm_log *log, unsigned long legs, uint64_t *until)
{
  unsigned long lapsed = 0;

  *until = 0;
  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_copies; i++) {
    const struct log_copy *copy = &log->copies[i];

    if (find_in_use (log) & 1UL << i || copy->lapse_recorded || copy->too_small ||
        (log->sums == 0 && !copy->has_sums) ||
        !(leg_of (log, copy) & legs & ~find_legs_with_copies (log)))
      continue;
    lapsed |= leg_of (log, copy);
    *until = MAX (*until, copy->lease_end);
  }
  pthread_mutex_unlock (&log->lock);
  return lapsed;
}

void
dm_log_note_lapse (struct dm_log *log, unsigned long legs, uint64_t until)
{
  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (leg_of (log, &log->copies[i]) & legs && log->copies[i].lease_end <= until)
      log->copies[i].lapse_recorded = true;
  pthread_mutex_unlock (&log->lock);
}
