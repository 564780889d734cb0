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

/* Those of the WHOLE copies that can stand in for one that hangs.  With checksums, a disk is
 * written only while its own copy is in use (E6).  So if all legs in sync are such disks, only
 * their copies count.
 */
static unsigned long
find_stand_ins (const struct dm_log *log, unsigned long whole)
{
  unsigned long own = 0, disks = 0, in_sync = 0;

  for (unsigned int leg = 0; leg < log->num_legs; leg++)
    in_sync |= log->legs[leg].info.state == DM_LOG_IN_SYNC ? 1UL << leg : 0;
  for (unsigned long left = log->sums != 0 ? whole : 0; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];
    const int leg = log_leg_of (log, copy);

    if (leg >= 0 && in_sync & 1UL << leg && !bdev_shows_changes (copy->region.bdev) &&
        !bdev_is_on_server (copy->region.bdev)) {
      own |= left & -left;
      disks |= 1UL << leg;
    }
  }
  return own != 0 && disks == in_sync ? own : whole;
}

bool
dm_log_watch_hangs (struct dm_log *log, struct hang_watch *watch)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long stumbled = __atomic_load_n (&log->stumbled, __ATOMIC_RELAXED);
  struct hang_group copies = { .in_use = log->current,
                               .whole =
                                 find_stand_ins (log, log->current & ~log->unwanted & ~stumbled) };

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
