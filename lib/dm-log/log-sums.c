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
  copies = log->dead ? log->before_death : log->current;
  for (i = 0; i < LOG_MAX_COPIES; i++)
    places[i] = copies & 1UL << i ? log->copies[i].place : NULL;
  pthread_mutex_unlock (&log->lock);
}
