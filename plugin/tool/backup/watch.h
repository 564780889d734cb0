/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Signs that another program has written to a file or disk while a backup has it (B5): its time has
 * moved between our own writes, or inotify tells of somebody else who has had it open.
 */

#ifndef DMIO_TOOL_BACKUP_WATCH_H
#define DMIO_TOOL_BACKUP_WATCH_H

#include "block-device/block-device.h"

struct watch;

/* BDEV outlives the watch.  BY_TIME: each write of ours is between watch_look and watch_resume. */
extern struct watch *watch_new (const struct block_device *bdev, bool by_time);
extern void watch_free (struct watch *w);

/* True if there has been a sign since watch_new, or one could have been missed. */
extern bool watch_look (struct watch *w);
extern void watch_resume (struct watch *w);

#endif /* DMIO_TOOL_BACKUP_WATCH_H */
