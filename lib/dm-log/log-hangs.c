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

/* With checksums, a disk is written only while its own copy is in use (E6).  So any other copy can
 * stand in for that one only if a leg in sync answers that is no such disk.
 */
static void
find_dependent (const struct dm_log *log, const struct hang_watch *watch, struct hang_group *copies)
{
  unsigned long own = 0, disks = 0;

  for (unsigned long left = log->sums != 0 ? copies->whole : 0; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];
    const int leg = log_leg_of (log, copy);

    if (leg >= 0 && log->legs[leg].info.state == DM_LOG_IN_SYNC &&
        !bdev_shows_changes (copy->region.bdev) && !bdev_is_on_server (copy->region.bdev)) {
      own |= left & -left;
      disks |= 1UL << leg;
    }
  }
  copies->dependent = own != 0 ? copies->whole & ~own : 0;
  copies->outside_stall = UINT64_MAX;
  for (unsigned int leg = 0; leg < log->num_legs; leg++)
    if (log->legs[leg].info.state == DM_LOG_IN_SYNC && !(disks & 1UL << leg))
      copies->outside_stall = MIN (copies->outside_stall, watch->leg_stalls[leg]);
}

bool
dm_log_watch_hangs (struct dm_log *log, struct hang_watch *watch)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long stumbled = __atomic_load_n (&log->stumbled, __ATOMIC_RELAXED);
  struct hang_group copies = { .in_use = log->current,
                               .whole = log->current & ~log->unwanted & ~stumbled };

  find_dependent (log, watch, &copies);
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
