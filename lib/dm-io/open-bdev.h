/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opening a device of any kind. */

#ifndef DMIO_OPEN_BDEV_H
#define DMIO_OPEN_BDEV_H

#include "dm-io.h"

/* dm_bdev_open in two steps, so that the caller can wait for several NBD servers at the same
 * time.  bdev_open_begin does not wait for a server.  Each opening is ended, and freed, either
 * by bdev_open_end, which waits and returns what dm_bdev_open does, or by bdev_open_cancel,
 * which waits for a quarter of a second at most.
 */
struct bdev_opening;
extern struct bdev_opening *
bdev_open_begin (const char *name, const struct dm_bdev_options *options);
extern struct block_device *bdev_open_end (struct bdev_opening *opening,
                                           char **error);
extern void bdev_open_cancel (struct bdev_opening *opening);

/* Do all the waiting of bdev_open_end ahead of it, in any thread.  A leg server is connected to a
 * second time, which only this begins.
 */
extern void bdev_open_wait (struct bdev_opening *opening);

#endif /* DMIO_OPEN_BDEV_H */
