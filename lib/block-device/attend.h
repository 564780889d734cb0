/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A thread that has started operations and only waits for them may poll for their devices, which
 * saves waking the thread of each.  All are polled together, so none ends later for another.
 */

#ifndef DMIO_ATTEND_H
#define DMIO_ATTEND_H

#include <poll.h>

#include "block-device/block-device.h"

/* Begins with n = 0.  In bdev_start a device may add itself, and two descriptors. */
struct bdev_attendance {
  size_t n;
  struct block_device *bdevs[DM_IO_MAX_REGIONS];
  struct pollfd fds[2 * DM_IO_MAX_REGIONS];
};

/* To be called at once after bdev_start of the operations that name A, which have to live until it
 * returns.  They need not have ended then.
 */
extern void bdev_attend (struct bdev_attendance *a);

#endif /* DMIO_ATTEND_H */
