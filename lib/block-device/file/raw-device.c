/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Block devices, and the memory devices /dev/zero and /dev/full. */

#include <config.h>

#include <errno.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <glib.h>

#include "block-device/file/direct.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/storage.h"

/* Punching and zeroing drop pages from the page cache of the device.  If the device is claimed
 * (O_EXCL), the kernel allows that only on the descriptor that has the claim.
 */
static int
device_punch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  if (bdev_is_released (bdev))
    return -EBADF;              /* another device may use the file still */
  return fd_allocate (f->file->fd, FALLOC_FL_PUNCH_HOLE, offset, length);
}

static bool
device_try_punch (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  return direct_queue_attribute (__atomic_load_n (&f->rdev, __ATOMIC_RELAXED),
                                 "write_zeroes_max_bytes") > 0;
}

static int
device_zero (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  uint64_t range[2] = { offset, length };

  if (bdev_is_released (bdev))
    return -EBADF;
  return fd_supported (ioctl (f->file->fd, BLKZEROOUT, range));
}

/* The kernel leaves a disk that is taken out open, but without a size. */
static enum bdev_place
device_place (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  if (storage_disk_size (f->fd) == 0 && !__atomic_exchange_n (&bdev->pulled, true, __ATOMIC_ACQ_REL)) {
    __atomic_add_fetch (&f->pulls, 1, __ATOMIC_RELAXED);
    __atomic_store_n (&bdev->failed, true, __ATOMIC_RELAXED);
  }
  return bdev_is_pulled (bdev) ? BDEV_PULLED : BDEV_IN_PLACE;
}

static int
device_revive (struct block_device *bdev)
{
  return device_place (bdev) == BDEV_PULLED || bdev_is_released (bdev) ? -EAGAIN : 0;
}

/* A disk loses its own cache when it is taken out. */
static uint64_t
device_cache_id (struct block_device *bdev)
{
  const uint64_t id = fd_cache_id (bdev);
  const unsigned int pulls = __atomic_load_n (&((struct file_bdev *) bdev)->pulls, __ATOMIC_RELAXED);

  return id != 0 ? (id - 1 + pulls) % BDEV_MAX_CACHE_ID + 1 : 0;
}

static ssize_t
device_ring_result (struct block_device *bdev, enum dm_io_op op, ssize_t r)
{
  return r;
}

static int
nothing_to_flush (struct block_device *bdev)
{
  return 0;
}

static int
cannot (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return -EOPNOTSUPP;
}

#define DEVICE_OPS                                                      \
  .readv = fd_readv, .writev = fd_writev, .flush = fd_flush,            \
  .try_punch = device_try_punch, .punch = device_punch,                 \
  .zero = device_zero,                                                  \
  .grown = file_grown,                                                  \
  .uncache = fd_uncache, .cache_id = device_cache_id,                   \
  .place = device_place, .revive = device_revive,                       \
  .locked_out = file_locked_out,                                        \
  .release = file_release, .reopen = file_reopen, .close = fd_close

/* Without the page cache there is nothing to prefetch into. */
const struct bdev_ops raw_device_ops[] = {
  [false] = { DEVICE_OPS, .prefetch = fd_prefetch },
  [true] = {
    DEVICE_OPS,
    .ring_prepare = fd_ring_prepare, .ring_result = device_ring_result,
    .quiesce = fd_quiesce,
  },
};

const struct bdev_ops memory_device_ops = {
  .readv = fd_readv, .writev = fd_writev, .flush = nothing_to_flush,
  .punch = cannot, .zero = cannot, .close = fd_close,
};
