/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The successor gets its superblock last, with a new epoch and with all that the start has decided.
 * After a crash before that, the old copies still rule, and the next start decides the same.
 */

#include <config.h>

#include "dm-log/log-handover.h"
#include "dm-log/log-private.h"

const char *
log_read_only_copy (const struct dm_log *log)
{
  const char *name = NULL;

  for (unsigned long left = log->voters == 0 ? log->current : 0; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (!copy->region.bdev->read_only)
      return NULL;
    name = copy->name;
  }
  return name;
}

void
log_allow_handover (struct dm_log *log)
{
  log->may_hand_over = log->voters == 0;
}

/* The successor is erased before anything is recorded.  So it must not be all that shows a leg to
 * be an old image (L2).
 */
static bool
may_succeed (struct dm_log *log, const struct log_copy *copy)
{
  const int leg = log_leg_of (log, copy);

  return !copy->set_back && (leg < 0 || !(log->absent & 1UL << leg));
}

/* An erased copy with the number of a missing one would hide that from the next start. */
static bool
avoid_missing_numbers (struct dm_log *log, struct log_copy *copy)
{
  uint64_t taken = log->super.copies;

  if (!(log->unaccounted & UINT64_C (1) << copy->number))
    return true;
  for (unsigned int i = 0; i < log->num_copies; i++)
    taken |= UINT64_C (1) << log->copies[i].number;
  if (taken == UINT64_MAX)
    return false;
  copy->number = __builtin_ctzll (~taken);
  return true;
}

bool
log_hand_over (struct dm_log *log)
{
  const unsigned long failed = log->dead ? log->last : 0;

  if (!log->may_hand_over)
    return false;
  log->dirty_use = LOG_DIRTY_OWN; /* the copy that takes over is overwritten */
  log->copy_missing = true;
  log->last = ~failed; /* any other copy may revive the log */
  for (unsigned long left = log_unused_copies (log) & ~log->unread; left != 0; left &= left - 1) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (!may_succeed (log, copy) || !avoid_missing_numbers (log, copy))
      continue;
    if (log_bring_in (log, left & -left, LOG_LABEL_USED) != 0) {
      g_message ("log copy %s: it takes over, since the newest copy %s", copy->name,
                 failed != 0 ? "cannot be written" : "is read-only");
      return true;
    }
    if (log->last == (left & -left)) /* its commit has failed, but it may have the superblock */
      break;
  }
  log->last = failed;
  if (!log->dead)
    log_died (log);
  return false;
}
