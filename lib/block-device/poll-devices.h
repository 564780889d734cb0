/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Waiting for operations that were started.  A thread that only waits for them may poll their
 * devices itself, which saves waking the thread of each device.  All devices are polled together,
 * so a slow one delays no other.
 */

#ifndef DMIO_POLL_DEVICES_H
#define DMIO_POLL_DEVICES_H

#include <poll.h>

#include "block-device/block-device.h"

/* The devices to poll.  N is 0 at first; in bdev_start a device may add itself and two fds. */
struct bdev_attendance {
  size_t n;
  struct block_device *bdevs[DM_IO_MAX_REGIONS];
  struct pollfd fds[2 * DM_IO_MAX_REGIONS];
};

/* Call this right after bdev_start of the operations that point to A.  They have to stay valid
 * until it returns, and need not have ended then.  It returns by UNTIL (clock_now; UINT64_MAX: no
 * limit), and leaves the rest to the threads of the devices.
 */
extern void bdev_attend (struct bdev_attendance *a, uint64_t until);

/* Pass a copy of IO to START, such as bdev_start, and sleep until it has ended.  Returns 0 or a
 * positive errno.
 */
extern int bdev_start_and_wait (const struct bdev_io *io, void (*start) (struct bdev_io *io));

#endif /* DMIO_POLL_DEVICES_H */
