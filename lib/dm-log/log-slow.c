/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Voters that hold up commits and flushes (P3).  A voter on the machine of a leg in use stays as
 * long as that leg does.  Any other voter is excluded while it is much slower than the rest, and
 * the rest is a majority.  It comes back when it has passed its probation (log-probation.c), or the
 * log cannot be written without it.
 *
 * log->lock owns the field pace of each copy.
 */

#include <config.h>

#include "base/notice.h"
#include "dm-log/log-private.h"

/* This leaves time for a round of the watchdog and a commit within half a second. */
#define SILENT_NSEC (NSEC_PER_SEC * 3 / 10)

/* What a timeout of a witness costs clients at most. */
#define TIMEOUT_COST_NSEC (NSEC_PER_SEC / 2)

#define FOR_EACH_COPY(copy, log)                                                                   \
  for (struct log_copy * (copy) = (log)->copies; (copy) < (log)->copies + (log)->num_copies;       \
       (copy)++)

void
dm_log_pair (struct dm_log *log, unsigned int leg, const char *place)
{
  pthread_mutex_lock (&log->lock);
  FOR_EACH_COPY (copy, log)
    if (place != NULL && g_strcmp0 (copy->place, place) == 0)
      copy->pace.legs |= 1UL << leg;
    else
      copy->pace.legs &= ~(1UL << leg);
  pthread_mutex_unlock (&log->lock);
}

unsigned long
log_votes_of (const struct dm_log *log, unsigned long legs)
{
  unsigned long copies = 0;

  for (unsigned int i = 0; i < log->num_copies; i++)
    copies |= log->copies[i].pace.legs & legs & log_all_legs (log) ? 1UL << i : 0;
  return copies;
}

void
dm_log_note_times (struct dm_log *log, unsigned long set, const char *const *places,
                   const uint64_t *nsec)
{
  if (log->voters != 0 && __builtin_popcountl (set) > 1)
    __atomic_store_n (&log->usual_nsec, lag_median (set, nsec), __ATOMIC_RELAXED);
  for (unsigned long left = log->voters != 0 ? set : 0; left != 0; left &= left - 1) {
    const unsigned int i = __builtin_ctzl (left);
    const uint64_t others = lag_median (set & ~(1UL << i), nsec);

    if (places[i] == NULL || !lag_is_far (nsec[i], others))
      continue;
    pthread_mutex_lock (&log->lock);
    FOR_EACH_COPY (copy, log)
      if (copy->first_place == places[i] && lag_meter_note (&copy->pace.meter, nsec[i] - others)) {
        copy->pace.lags = true;
        copy->pace.limit = lag_limit (others);
      }
    pthread_mutex_unlock (&log->lock);
  }
}

static void
begin_rest (struct log_pace *pace)
{
  pace->rests = true;
  pace->ban = lag_next_backoff (pace->ban, pace->back_since, LAG_BACKOFF_NSEC);
  pace->not_before = clock_now () + pace->ban;
}

unsigned long
log_choose_slow (struct dm_log *log)
{
  const unsigned long bound = log_votes_of (log, ~log->absent);
  unsigned long chosen = 0;

  FOR_EACH_COPY (copy, log) {
    const unsigned long bit = 1UL << (copy - log->copies);
    struct log_pace *pace = &copy->pace;

    pace->rests = pace->rests && !((log->current | bound) & bit);
    if (pace->lags && log->seats != 0 && log->current & ~bound & bit &&
        log_can_do_without (log, chosen | bit)) {
      chosen |= bit;
      begin_rest (pace);
      notice (&log->sink, NOTICE_LOG_COPY_FAILED, -1, copy->name,
              "log copy %s: it is much slower than the others, and is not used until it is quick "
              "again, or is needed (slow=keep keeps it)",
              copy->name);
    }
    pace->lags = false;
  }
  return chosen;
}

/* The voters in use that have left a command unanswered for NSEC. */
static unsigned long
find_silent (const struct dm_log *log, uint64_t nsec)
{
  unsigned long silent = 0;

  for (unsigned long left = log->current; left != 0; left &= left - 1)
    if (bdev_unanswered (log->copies[__builtin_ctzl (left)].region.bdev) >= nsec)
      silent |= left & -left;
  return silent;
}

/* The witness may come back as soon as it answers, unless its timeouts add up to being slow. */
static void
time_out (struct dm_log *log, struct log_copy *copy)
{
  struct log_pace *pace = &copy->pace;

  if (lag_meter_note (&pace->meter, TIMEOUT_COST_NSEC) && !pace->rests)
    begin_rest (pace);
  pace->timed_out_at = clock_now ();
  pace->limit = SILENT_NSEC + __atomic_load_n (&log->usual_nsec, __ATOMIC_RELAXED);
  bdev_time_out (copy->region.bdev);
}

bool
dm_log_watch_witnesses (struct dm_log *log, bool is_excused)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long witnesses = log->seats != 0 ? log->current & ~log_votes_of (log, ~0UL) : 0;
  const unsigned long waiting = witnesses != 0 ? find_silent (log, SILENT_NSEC / 3) : 0;
  const unsigned long silent = waiting != 0 ? find_silent (log, SILENT_NSEC) : 0;
  const uint64_t now = clock_now ();

  for (unsigned long left = witnesses; left != 0; left &= left - 1) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (is_excused || (waiting & ~witnesses) != 0 || !log_can_do_without (log, waiting | silent))
      copy->pace.excused_at = now;
    else if (silent & left & -left && now >= copy->pace.excused_at + SILENT_NSEC)
      time_out (log, copy);
  }
  pthread_mutex_unlock (&log->lock);
  return witnesses != 0;
}

bool
log_can_do_without (const struct dm_log *log, unsigned long copies)
{
  unsigned long others =
    log->current & ~copies & ~log->unwanted & ~__atomic_load_n (&log->stumbled, __ATOMIC_RELAXED);

  for (unsigned long left = others; left != 0; left &= left - 1)
    if (bdev_is_away (log->copies[__builtin_ctzl (left)].region.bdev))
      others &= ~(left & -left);
  return log_are_enough (log, others);
}
