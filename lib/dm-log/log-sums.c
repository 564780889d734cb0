/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the log records for the checksums, and tells them.  log->lock owns the tokens. */

#include <config.h>

#include "dm-log/log-private.h"

uint64_t
dm_log_sums (struct dm_log *log)
{
  uint64_t token;

  pthread_mutex_lock (&log->lock);
  token = log->sums;
  pthread_mutex_unlock (&log->lock);
  return token;
}

int
dm_log_set_sums (struct dm_log *log, uint64_t token)
{
  int r = 0;

  pthread_mutex_lock (&log->lock);
  log->sums = token;
  log->next_sums = 0;
  log->super_wanted++;
  if (!log->starting)
    r = log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
  return r;
}

void
dm_log_clean_sums (struct dm_log *log, uint64_t token)
{
  pthread_mutex_lock (&log->lock);
  log->next_sums = token;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_current_places (struct dm_log *log, const char **places)
{
  unsigned long copies;
  unsigned int i;

  pthread_mutex_lock (&log->lock);
  copies = log->dead ? log->before_death : log->current | log_rejoining (log);
  for (i = 0; i < LOG_MAX_COPIES; i++)
    places[i] = copies & 1UL << i ? log->copies[i].first_place : NULL;
  pthread_mutex_unlock (&log->lock);
}

const char *
dm_log_place_now (struct dm_log *log, const char *first_place)
{
  const char *place = NULL;

  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (log->copies[i].first_place == first_place)
      place = log->copies[i].place;
  pthread_mutex_unlock (&log->lock);
  return place;
}

/* While this thread leads, all that the log has written to a copy in use is durable. */
void
dm_log_mend_copy (struct dm_log *log, struct block_device *bdev)
{
  bool in_use = false;

  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  for (unsigned int i = 0; i < log->num_copies; i++)
    in_use = in_use || (log->current & 1UL << i && log->copies[i].region.bdev == bdev);
  if (in_use && !log->starting && __atomic_load_n (&bdev->failed, __ATOMIC_RELAXED)) {
    log->super_wanted++;
    log_run_commit (log);
  }
  else if (in_use && !log->starting) {
    pthread_mutex_unlock (&log->lock);
    bdev_flush_again (bdev);
    pthread_mutex_lock (&log->lock);
  }
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
}
