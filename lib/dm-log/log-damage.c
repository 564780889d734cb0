/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The summary of damage that the log records for the mirror.  log->lock owns it. */

#include <config.h>

#include "dm-log/log-private.h"

void
dm_log_get_damage (struct dm_log *log, struct damage_summary *damage)
{
  pthread_mutex_lock (&log->lock);
  *damage = log->damage;
  pthread_mutex_unlock (&log->lock);
}

int
dm_log_set_damage (struct dm_log *log, const struct damage_summary *damage, uint64_t version)
{
  pthread_mutex_lock (&log->lock);
  if (version > log->damage_version) {
    log->damage = *damage;
    log->damage_version = version;
    log->super_wanted++;
  }
  const int r = log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
  return r;
}
