/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The summary of damage that the log records for the mirror.  log->lock owns it. */

#include <config.h>

#include <errno.h>

#include "dm-log/log-private.h"

void
dm_log_get_damage (struct dm_log *log, struct damage_summary *damage)
{
  pthread_mutex_lock (&log->lock);
  *damage = log->damage;
  pthread_mutex_unlock (&log->lock);
}

unsigned int
dm_log_room_for_skipped (struct dm_log *log)
{
  return dm_log_features (log) & DM_LOG_LOST_BLOCKS ? log_room_for_skipped (dm_log_num_legs (log)) :
                                                      0;
}

int
dm_log_set_damage (struct dm_log *log, const struct damage_summary *damage, uint64_t version)
{
  pthread_mutex_lock (&log->lock);
  const bool fits = damage->num_skipped <= log_room_for_skipped (log->num_legs);

  if (fits && version > log->damage_version) {
    log->damage = *damage;
    log->damage_version = version;
    log->super_wanted++;
  }
  const int r = fits ? log_commit (log, false) : -ENOSPC;
  pthread_mutex_unlock (&log->lock);
  return r;
}
