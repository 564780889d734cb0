/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The quorum of the data (Q2): with a majority, the log never records fewer legs in sync than that.
 *
 * A leg that is dropped while too few others are left is kept: it is absent, but superblocks go on
 * saying that it is in sync.  That is true.  No write is acknowledged without a leg before a commit
 * has recorded the leg as out of sync (W3), and no chunk becomes clean meanwhile.  So the leg has
 * all that was acknowledged, and differs from the others only in dirty chunks, as after a crash.
 *
 * Such legs are also kept while the drops are unconfirmed (Q15), since the legs that are left may
 * be dead.  That begins when a drop finds no majority, or none of those legs' own voters; and when
 * the server gets its volume back from a claimant, which may have fenced the healthy legs (Q11).
 * It ends when the legs in sync have been flushed.
 */

#include <config.h>

#include "dm-log/log-private.h"

static unsigned long
with_state (const struct dm_log *log, enum dm_log_state state)
{
  unsigned long legs = 0;

  for (unsigned int i = 0; i < log->num_legs; i++)
    legs |= log->legs[i].info.state == state ? 1UL << i : 0;
  return legs;
}

static unsigned long
counted (const struct dm_log *log, unsigned long legs)
{
  for (unsigned int i = 0; log->counts != NULL && i < log->num_legs; i++)
    if (legs & 1UL << i && !log->counts (log->legs[i].names.identity))
      legs &= ~(1UL << i);
  return legs;
}

/* A leg and the one that replaces it count as one. */
static unsigned int
count (const struct dm_log *log, unsigned long legs)
{
  unsigned int n = 0;

  for (unsigned long left = legs; left != 0; left &= left - 1) {
    const int replaces = log->legs[__builtin_ctzl (left)].info.replaces;

    n += replaces < 0 || !(legs & 1UL << replaces);
  }
  return n;
}

/* A spare that replaces one of three machines does not lower the quorum to one. */
static unsigned int
quorum_of (const struct dm_log *log)
{
  unsigned long proved = 0;

  if (log->quorum != 0 || log->voters == 0)
    return MAX (log->quorum, 1);
  for (unsigned int i = 0; i < log->num_legs; i++)
    proved |= log->legs[i].info.is_new ? 0 : 1UL << i;

  proved &= ~log->vacant;
  return count (log, proved) >= 3 ? count (log, counted (log, proved)) / 2 + 1 : 1;
}

static bool
lacks_quorum (const struct dm_log *log)
{
  return log->voters != 0 &&
         count (log, counted (log, with_state (log, DM_LOG_IN_SYNC))) < quorum_of (log);
}

static unsigned long
find_keepable (const struct dm_log *log)
{
  return with_state (log, DM_LOG_OUT_OF_SYNC) & log->recorded & ~log->lacking;
}

/* A leg that can no longer be kept counts until a commit has recorded that (W3). */
bool
log_is_short (const struct dm_log *log)
{
  return lacks_quorum (log) ||
         (log->unconfirmed != 0 && (log->recorded & ~with_state (log, DM_LOG_IN_SYNC)) != 0);
}

unsigned long
log_kept (const struct dm_log *log)
{
  return lacks_quorum (log) || log->unconfirmed != 0 ? find_keepable (log) : 0;
}

unsigned long
log_still_kept (const struct dm_log *log)
{
  return log->is_confirming && !lacks_quorum (log) ? 0 : log_kept (log);
}

void
log_unconfirm (struct dm_log *log)
{
  log->unconfirmed++;
}

/* A start has just examined the legs that it goes on with. */
void
log_defer_drops (struct dm_log *log)
{
  if (log->voters != 0 && !log->starting && find_keepable (log) != 0)
    log_unconfirm (log);
}

bool
log_review_drops (struct dm_log *log, unsigned long before)
{
  const unsigned long dropped =
    before & ~log->recorded & with_state (log, DM_LOG_OUT_OF_SYNC) & ~log->lacking;

  if (dropped == 0 || log->voters == 0 || log->starting || log->is_confirming)
    return false;

  const unsigned long votes = log_votes_of (log, log->recorded);

  if (votes == 0 || votes & log->current)
    return false;
  log->recorded |= dropped;
  log->super_wanted++;
  log_unconfirm (log);
  return true;
}

void
dm_log_set_quorum (struct dm_log *log, unsigned int quorum)
{
  log->quorum = quorum;
}

unsigned int
dm_log_quorum (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const unsigned int quorum = quorum_of (log);
  pthread_mutex_unlock (&log->lock);
  return quorum;
}

void
dm_log_count_only (struct dm_log *log, bool (*counts) (const char *identity))
{
  pthread_mutex_lock (&log->lock);
  __atomic_store_n (&log->counts, counts, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&log->lock);
}

unsigned long
dm_log_counted (struct dm_log *log, unsigned long legs)
{
  if (__atomic_load_n (&log->counts, __ATOMIC_RELAXED) == NULL)
    return legs;
  pthread_mutex_lock (&log->lock);
  legs = counted (log, legs);
  pthread_mutex_unlock (&log->lock);
  return legs;
}

unsigned int
dm_log_count (struct dm_log *log, unsigned long legs)
{
  pthread_mutex_lock (&log->lock);
  const unsigned int n = count (log, counted (log, legs & log_all_legs (log)));
  pthread_mutex_unlock (&log->lock);
  return n;
}

unsigned int
dm_log_count_lasting (struct dm_log *log, unsigned long legs)
{
  unsigned long replaced = 0;

  pthread_mutex_lock (&log->lock);
  legs &= log_all_legs (log) & ~log->vacant;
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (legs & 1UL << i && log->legs[i].info.replaces >= 0)
      replaced |= 1UL << log->legs[i].info.replaces;
  legs = counted (log, legs & ~replaced);
  pthread_mutex_unlock (&log->lock);
  return __builtin_popcountl (legs);
}

bool
dm_log_can_spare (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long in_sync = counted (log, with_state (log, DM_LOG_IN_SYNC)), gone = 1UL << leg;
  const bool can =
    log->voters == 0 || !(in_sync & gone) || count (log, in_sync & ~gone) >= quorum_of (log);
  pthread_mutex_unlock (&log->lock);
  return can;
}

bool
dm_log_is_short (struct dm_log *log)
{
  if (log->voters == 0)
    return false;
  pthread_mutex_lock (&log->lock);
  const bool is_short = log_is_short (log);
  pthread_mutex_unlock (&log->lock);
  return is_short;
}

unsigned long
dm_log_kept (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long kept = log_kept (log);
  pthread_mutex_unlock (&log->lock);
  return kept;
}
