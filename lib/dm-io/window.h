/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A window is a device that is a range of another one, its parent.  It lets a second user share the
 * parent, such as one connection to an NBD server, without missing a loss of writes: a device
 * reports that until it is revived, and the parent's owner may revive it before the second user has
 * asked.
 *
 * After window_tell_loss all I/O of a window fails.  That ends with bdev_flush_again on the window,
 * but only once a write or flush has failed, so that its user knows.  Any thread can call these
 * functions.
 */

#ifndef DMIO_WINDOW_H
#define DMIO_WINDOW_H

#include "block-device/block-device.h"

/* A window on REGION, whose device must stay open until the window is closed with dm_bdev_close.
 * NULL: no memory.
 */
extern struct block_device *window_open (const struct io_region *region);

/* Grow to SECTORS of the parent, if that is more. */
extern void window_enlarge (struct block_device *window, sector_t sectors);

/* The memory of window_start_write, which alone uses the fields. */
struct window_write {
  struct bdev_io io;
  struct block_device *window;
  struct dm_io_request request;
  unsigned int generation; /* see request_age_begin */
  uint64_t begun;
};

/* An asynchronous dm_io, with results, for a caller that is going to wait for it.  If it is a plain
 * write to a window on a server, it needs no worker: this thread sends it, and may wait for the
 * answer until UNTIL (clock_now).  Otherwise this does nothing and returns false.
 *
 * The callback has to keep the rules of bdev_start.  WRITE must stay valid until the callback was
 * called and this function has returned.
 */
extern bool window_start_write (struct window_write *write, const struct dm_io_request *request,
                                const struct io_region *where, uint64_t until);

/* For the owner of PARENT, before it revives a device that may have lost writes, or was replaced.
 */
static inline void
window_tell_loss (struct block_device *parent)
{
  __atomic_add_fetch (&parent->losses, 1, __ATOMIC_SEQ_CST);
}

/* True while a window's I/O fails: its parent has more losses than the window's user knows of. */
static inline bool
window_is_stale (const struct block_device *bdev)
{
  return bdev->whole != NULL && __atomic_load_n (&bdev->whole->losses, __ATOMIC_SEQ_CST) !=
                                  __atomic_load_n (&bdev->losses, __ATOMIC_SEQ_CST);
}

#endif /* DMIO_WINDOW_H */
