/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Changes of legs in a log, each with its commit, as dm-log.h asks them to be made.  They return 0
 * or a negative errno.
 */

#ifndef DMIO_LOG_CHANGES_H
#define DMIO_LOG_CHANGES_H

#include <errno.h>

#include "dm-log/dm-log.h"

static inline int
commit_drop (struct dm_log *log, unsigned long legs)
{
  dm_log_drop (log, legs);
  return dm_log_await_drops (log);
}

static inline int
commit_stamp (struct dm_log *log, const struct bdev_stamp *stamps)
{
  dm_log_stamp (log, stamps);
  return dm_log_commit (log);
}

static inline int
commit_recover (struct dm_log *log, unsigned int leg, const struct bdev_stamp *stamp)
{
  dm_log_recover (log, leg, stamp);
  const int r = dm_log_commit (log);
  if (r < 0)
    dm_log_drop (log, 1UL << leg);
  return r;
}

static inline int
commit_join (struct dm_log *log, unsigned int leg, const struct bdev_stamp *stamp)
{
  if (!dm_log_join (log, leg, stamp))
    return -EAGAIN;
  const int r = dm_log_commit (log);
  if (r < 0)
    dm_log_set_failed (log, leg, false);
  return r;
}

static inline int
commit_set_failed (struct dm_log *log, unsigned int leg, bool failed)
{
  dm_log_set_failed (log, leg, failed);
  return dm_log_commit (log);
}

static inline int
commit_set_all_out_of_sync (struct dm_log *log, unsigned int leg)
{
  dm_log_set_all_out_of_sync (log, leg);
  return dm_log_commit (log);
}

#endif /* DMIO_LOG_CHANGES_H */
