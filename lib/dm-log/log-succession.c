/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a server with a majority owes to its predecessor, and leaves to its successor: the read
 * lease (Q6), and the date of a loss of writes (Q3).
 *
 * A leg server answers a request only while it obeys the request's term.  So if a majority of the
 * voters has answered requests that were sent after some time, nobody had taken over by then; and a
 * server that does so later writes nothing for the length of the lease, or until this one has
 * given it up.
 */

#include <config.h>

#include "base/clock.h"
#include "dm-log/log-private.h"

/* Locked.  A local copy is under a file lock, so no other server has it. */
static bool
has_lease (const struct dm_log *log, uint64_t now)
{
  unsigned long heard = 0;

  for (unsigned long left = log->current; left != 0; left &= left - 1) {
    struct block_device *bdev = log->copies[__builtin_ctzl (left)].region.bdev;

    if (bdev->leg_server != NULL ? now < bdev_heard_at (bdev) + DM_LOG_READ_LEASE :
                                   !bdev_is_away (bdev))
      heard |= left & -left;
  }
  return !log->dead && !log->has_yielded && log_are_enough (log, heard);
}

bool
dm_log_may_read (struct dm_log *log, sector_t sector, sector_t count)
{
  uint64_t first = 0, end = 0;

  if (log->voters == 0)
    return true;
  if (count > 0)
    log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  const bool may = has_lease (log, clock_since_boot ()) &&
                   (log_kept (log) == 0 || log_next_bit (log->dirty.wanted, first, end) == end);
  pthread_mutex_unlock (&log->lock);
  return may;
}

uint64_t
dm_log_old_lease_ends (const struct dm_log *log)
{
  return __atomic_load_n (&log->old_lease_ends, __ATOMIC_ACQUIRE);
}

void
dm_log_end_old_lease (struct dm_log *log)
{
  log->old_lease_ends = 0;
}

uint64_t
dm_log_last_sign (const struct dm_log *log)
{
  return log->last_sign;
}

uint64_t
dm_log_previous_term (const struct dm_log *log)
{
  return log->predecessor.number;
}

uint64_t
dm_log_loss (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const uint64_t date = log->loss;
  pthread_mutex_unlock (&log->lock);
  return date;
}

void
dm_log_date_loss (struct dm_log *log, uint64_t date)
{
  pthread_mutex_lock (&log->lock);
  if (log->loss == DM_LOG_LOSS_PENDING) {
    log->loss = date;
    log->super_wanted++;
  }
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_loss (struct dm_log *log, uint64_t date)
{
  pthread_mutex_lock (&log->lock);
  log->super_wanted += date > log->loss;
  log->loss = MAX (log->loss, date);
  pthread_mutex_unlock (&log->lock);
}
