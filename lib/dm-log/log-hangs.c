/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that hang (P2).  An abandoned copy fails the next commit, and so goes out of
 * use like any other copy that fails.
 */

#include <config.h>

#include "block-device/hangs.h"
#include "dm-log/log-exact.h"
#include "dm-log/log-private.h"

static bool
belongs_to_failed_leg (const struct dm_log *log, const struct log_copy *copy)
{
  const int leg = log_leg_of (log, copy);

  return leg >= 0 && log->legs[leg].info.state == DM_LOG_FAILED;
}

bool
dm_log_watch_hangs (struct dm_log *log, struct hang_watch *watch)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long stumbled = __atomic_load_n (&log->stumbled, __ATOMIC_RELAXED);
  struct hang_group copies = { .in_use = log->current,
                               .whole = log->current & ~log->unwanted & ~stumbled };

  for (unsigned int i = 0; i < log->num_copies; i++) {
    copies.bdevs[i] = log->copies[i].region.bdev;
    if (copies.bdevs[i] != NULL && belongs_to_failed_leg (log, &log->copies[i]))
      copies.unwanted |= 1UL << i & ~log->current;
  }
  const struct hang_verdict verdict = hangs_find (watch, &copies);
  const bool needs_commit = (verdict.hung & log->current) != 0;

  hangs_abandon (&copies, verdict.hung);
  hangs_take_back (&copies, verdict.drained);
  log->super_wanted += needs_commit;
  log_exact_end_on (log, verdict.hung);
  pthread_mutex_unlock (&log->lock);
  return needs_commit;
}
