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

#include "block-device/batch.h"
#include "block-device/poll-devices.h"

/* A window on REGION, whose device must stay open until the window is closed with dm_bdev_close.
 * NULL: no memory.
 */
extern struct block_device *window_open (const struct io_region *region);

/* Grow to SECTORS of the parent, if that is more. */
extern void window_enlarge (struct block_device *window, sector_t sectors);

/* WHERE, a part of a window, on its parent. */
extern struct io_region window_locate (const struct io_region *where);

/* True if BDEV is a window, and its parent takes batches. */
extern bool window_takes_batches (const struct block_device *bdev);

/* A synchronous write with results to N windows, as one request to their parents. */
extern void window_write_all (const struct dm_io_request *request, unsigned int n,
                              const struct io_region *where);

/* The memory of window_start, which alone uses the fields. */
struct window_io {
  struct bdev_io io;
  struct block_device *window;
  struct dm_io_request request;
  unsigned int generation; /* see request_age_begin */
  uint64_t begun;
};

/* An asynchronous dm_io, with results, that needs no worker: this thread sends it.  That is for a
 * window on a server, and a plain write or a flush with a BATCH.  Otherwise this does nothing and
 * returns false.  BATCH and ATTENDANCE may be NULL: see struct bdev_io.
 *
 * The callback has to keep the rules of bdev_start.  IO must stay valid until the callback was
 * called and this function, and bdev_attend, have returned.
 */
extern bool window_start (struct window_io *io, const struct dm_io_request *request,
                          const struct io_region *where, const struct bdev_batch *batch,
                          struct bdev_attendance *attendance);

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
