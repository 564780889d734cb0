/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Within one copy of the log, the newest superblock, the label block and the descriptions have
 * duplicates (S8).  These lie in the upper half of the description blocks, which a log with few
 * legs does not need.  A duplicate is written after its original, before that write counts as done,
 * and is read only if the original is not valid.  That of the superblocks is erased before them.
 * Bitmaps need none (S3).
 */

#ifndef DMIO_LOG_DUPLICATES_H
#define DMIO_LOG_DUPLICATES_H

#include "dm-log/log-format.h"

/* Numbers of description blocks. */
#define LOG_FIRST_DUPLICATE 32
#define LOG_LABEL_DUPLICATE 62
#define LOG_SUPER_DUPLICATE 63

#define LOG_DUPLICATES_MOST_SLOTS 13

/* Each leg and the record can have an old and a new description, and the next goes into the first
 * free block.
 */
static_assert (LOG_FIRST_DUPLICATE + 2 * (LOG_DUPLICATES_MOST_SLOTS + 1) < LOG_LABEL_DUPLICATE);

/* SLOTS is how many slots the log has ever used. */
static inline bool
log_has_duplicates (uint32_t features, unsigned int slots)
{
  return features & DM_LOG_DUPLICATES && slots <= LOG_DUPLICATES_MOST_SLOTS;
}

/* Where a copy with this LAYOUT has the duplicate of BLOCK; 0 if there is none. */
static inline unsigned int
log_duplicate_at (const struct log_geometry *layout, unsigned int block)
{
  const struct log_place place = log_place (layout, block);

  if (place.type == LOG_SUPER)
    return log_leg_at (layout, LOG_SUPER_DUPLICATE);
  if (place.type == LOG_LABEL)
    return log_leg_at (layout, LOG_LABEL_DUPLICATE);
  if (place.type == LOG_LEG && LOG_FIRST_DUPLICATE + place.slot < LOG_LABEL_DUPLICATE)
    return log_leg_at (layout, LOG_FIRST_DUPLICATE + place.slot);
  return 0;
}

struct log_writer;

/* COPY is about to be erased.  Zero the duplicates that this would leave: those of an earlier
 * layout, or all if the log keeps none.  False if the copy fails.  Called without the lock.
 */
extern bool log_erase_stale_duplicates (struct dm_log *log, struct log_writer *writer,
                                        unsigned int copy);

#endif /* DMIO_LOG_DUPLICATES_H */
