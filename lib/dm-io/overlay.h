/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An overlay is a writable device on top of one that is open read-only, its parent.  What is
 * written stays in memory, and hides the data of the parent until the overlay is closed.  In all
 * else, such as mtime, locks and whether it can be reached, it is like the parent.  Any thread can
 * call these functions.
 */

#ifndef DMIO_OVERLAY_H
#define DMIO_OVERLAY_H

#include "block-device/block-device.h"

/* Takes PARENT, which dm_bdev_close of the overlay closes.  Writes fail with ENOSPC once it holds
 * LIMIT bytes; zeroes take no room.  NULL: no memory, and PARENT is closed.
 */
extern struct block_device *overlay_open (struct block_device *parent, uint64_t limit);

/* Grow to SECTORS, if that is more.  The sectors beyond the parent read as zero. */
extern void overlay_enlarge (struct block_device *overlay, sector_t sectors);

#endif /* DMIO_OVERLAY_H */
