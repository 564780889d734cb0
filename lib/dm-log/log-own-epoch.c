/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The epoch of a server that starts without the copy of some leg (L2).
 *
 * A copy joins without a new epoch.  So if this server has started from images that were taken
 * while that leg was away, the leg may have the present epoch, with other writes than this server
 * is going to make.  A new epoch tells the two apart.
 */

#include <config.h>

#include <string.h>

#include "dm-log/log-private.h"

/* Locked.  True if some legs have their own copies in use, and an absent one has not. */
static bool
misses_own_copy (const struct dm_log *log)
{
  unsigned long having = 0;

  for (unsigned long left = log->current; left != 0; left &= left - 1) {
    const int leg = log_leg_of (log, &log->copies[__builtin_ctzl (left)]);

    having |= leg >= 0 ? 1UL << leg : 0;
  }
  return having != 0 && (log_all_legs (log) & log->absent & ~having) != 0;
}

/* Locked.  The present epoch then stands for the last one, too. */
static int
forget_last_epoch (struct dm_log *log)
{
  struct log_super *super = &log->super;

  super->num_history--;
  memmove (super->history, super->history + 1, super->num_history * sizeof super->history[0]);
  super->history[super->num_history] = 0;
  super->quiet -= super->quiet > 0;
  log->super_wanted++;
  return log_commit (log, false);
}

/* Each start would otherwise push the epoch of the absent leg further out of the history.  So when
 * room gets short, the new epoch replaces the old one, once all copies that had that have left it.
 */
int
log_begin_own_epoch (struct dm_log *log)
{
  const uint64_t generation = log->super.generation;
  const bool replaces = log->super.num_history >= LOG_HISTORY / 2;

  if (log->voters != 0 || !misses_own_copy (log))
    return 0;
  log->replaces_epoch = replaces;
  log->copy_missing = true;
  log->super_wanted++;

  const int r = log_commit (log, false);
  const bool has_kept_all_copies = r == 0 && log->super.generation == generation + 1;

  return replaces && has_kept_all_copies ? forget_last_epoch (log) : r;
}
