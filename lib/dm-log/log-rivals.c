/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "dm-log/log-rivals.h"

uint64_t
dm_log_last_term (const struct dm_log *log)
{
  return log->term.number + __atomic_load_n (&log->reserved, __ATOMIC_ACQUIRE);
}

static void
raise_to (uint64_t *highest, uint64_t number) /* NOLINT(readability-non-const-parameter) */
{
  uint64_t old = __atomic_load_n (highest, __ATOMIC_RELAXED);

  while (old < number && !__atomic_compare_exchange_n (highest, &old, number, false,
                                                       __ATOMIC_RELEASE, __ATOMIC_RELAXED))
    continue;
}

void
log_rivals_note (struct log_rivals *r, uint64_t number, bool is_voter)
{
  raise_to (&r->highest, number);
  if (is_voter)
    raise_to (&r->of_voters, number);
}

static bool
have_a_voter (const struct log_rivals *r, const struct dm_log *log)
{
  return __atomic_load_n (&r->of_voters, __ATOMIC_ACQUIRE) >= dm_log_last_term (log);
}

bool
dm_log_is_fenced (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const bool is_fenced = log_is_fenced (log);
  pthread_mutex_unlock (&log->lock);
  return is_fenced;
}

bool
log_rivals_have_won (const struct log_rivals *r, struct dm_log *log)
{
  return have_a_voter (r, log) && dm_log_is_fenced (log);
}

/* Reserve this many term numbers after the server's own. */
static bool
reserve (struct dm_log *log, uint32_t count)
{
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  if (!log->dead) {
    log->super.reserved = count;
    log->super_wanted++;
    log_run_commit (log);
  }
  const bool ok = !log->dead;
  if (ok)
    __atomic_store_n (&log->reserved, count, __ATOMIC_RELEASE);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return ok;
}

enum log_contest
log_rivals_settle (struct log_rivals *r, struct dm_log *log, uint64_t timeout)
{
  const uint64_t highest = __atomic_load_n (&r->highest, __ATOMIC_ACQUIRE), now = clock_now ();

  if (highest < dm_log_last_term (log))
    return LOG_CONTEST_NONE;
  if (log_rivals_have_won (r, log))
    return LOG_CONTEST_LOST;

  const bool is_cut_off = !dm_log_may_read (log, 0, 0);
  if (r->since == 0 || r->is_cut_off != is_cut_off)
    r->since = now;
  r->is_cut_off = is_cut_off;
  if (now - r->since < timeout)
    return LOG_CONTEST_OPEN;
  if (is_cut_off)
    return have_a_voter (r, log) ? LOG_CONTEST_LOST : LOG_CONTEST_OPEN;
  if (highest >= TERM_MAX - 1 || highest - log->term.number >= UINT32_MAX)
    return LOG_CONTEST_DRAW;
  if (!reserve (log, highest + 1 - log->term.number))
    return LOG_CONTEST_OPEN;
  r->since = 0;
  return LOG_CONTEST_WON;
}
