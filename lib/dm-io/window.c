/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each operation of a window is a request to its parent.  There are no locks. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/poll-devices.h"
#include "dm-io/check-request.h"
#include "dm-io/window.h"

struct window {
  struct block_device common;
  struct block_device *parent;
  uint64_t start;  /* bytes */
  bool has_failed; /* atomic: a change or flush has failed since bdev_flush_again */
};

static struct window *
window_of (struct block_device *bdev)
{
  return (struct window *)bdev;
}

/* The window's result, given the parent's: 0 or a positive errno.  The parent may have been revived
 * while the request was under way.
 */
static int
take_result (struct block_device *bdev, enum dm_io_op op, int error)
{
  if (error == 0 && window_is_stale (bdev))
    error = EIO;
  if (error != 0 && op != DM_IO_READ && !bdev_lacks_room (error))
    __atomic_store_n (&window_of (bdev)->has_failed, true, __ATOMIC_SEQ_CST);
  return error;
}

/* Returns 0 or a negative errno. */
static int
forward (struct block_device *bdev, struct dm_io_request request, uint64_t offset, uint64_t length)
{
  const struct window *w = window_of (bdev);
  const struct io_region where = { w->parent, (w->start + offset) / DM_IO_SECTOR_SIZE,
                                   length / DM_IO_SECTOR_SIZE };
  struct dm_io_result result = { .error = EIO };

  request.results = &result;
  if (!window_is_stale (bdev))
    dm_io (&request, 1, &where, NULL);
  return -take_result (bdev, request.op, result.error);
}

/* Only the first vector: the caller goes on with the others. */
static ssize_t
transfer (struct block_device *bdev, enum dm_io_op op, unsigned int flags, const struct iovec *iov,
          uint64_t offset)
{
  const struct dm_io_request request = {
    .op = op,
    .flags = flags,
    .mem = { .type = DM_IO_VM, .length = iov->iov_len, .ptr.vm = iov->iov_base },
  };
  const int r = forward (bdev, request, offset, iov->iov_len);

  return r < 0 ? r : (ssize_t)iov->iov_len;
}

static ssize_t
window_readv (struct block_device *bdev, const struct iovec *iov, int iovcnt, uint64_t offset)
{
  return transfer (bdev, DM_IO_READ, 0, iov, offset);
}

static ssize_t
window_writev (struct block_device *bdev, const struct iovec *iov, int iovcnt, uint64_t offset,
               bool fua)
{
  return transfer (bdev, DM_IO_WRITE, fua ? DM_IO_FUA : 0, iov, offset);
}

static int
window_flush (struct block_device *bdev)
{
  return forward (bdev, (struct dm_io_request){ .op = DM_IO_FLUSH }, 0, 0);
}

static bool
window_try_punch (struct block_device *bdev)
{
  return bdev_can_punch (window_of (bdev)->parent);
}

static int
window_punch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return forward (bdev, (struct dm_io_request){ .op = DM_IO_WRITE_ZEROES }, offset, length);
}

static int
window_zero (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  const struct dm_io_request request = { .op = DM_IO_WRITE_ZEROES, .flags = DM_IO_NO_UNMAP };

  return forward (bdev, request, offset, length);
}

static int
window_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
                struct bdev_extent *extents, int max)
{
  const struct window *w = window_of (bdev);
  const int n = bdev_extents (w->parent, w->start + offset, length, extents, max);

  return window_is_stale (bdev) ? -EIO : n;
}

static uint64_t
window_cache_id (struct block_device *bdev)
{
  return bdev_cache_id (window_of (bdev)->parent);
}

static bool
window_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return bdev_uncache (window_of (bdev)->parent, window_of (bdev)->start + offset, length);
}

static void
window_flush_again (struct block_device *bdev)
{
  struct window *w = window_of (bdev);

  if (__atomic_exchange_n (&w->has_failed, false, __ATOMIC_SEQ_CST))
    __atomic_store_n (&w->common.losses, __atomic_load_n (&w->parent->losses, __ATOMIC_SEQ_CST),
                      __ATOMIC_SEQ_CST);
}

static void
window_close (struct block_device *bdev)
{
  bdev_fini (bdev);
  g_free (bdev);
}

static const struct bdev_ops window_ops = {
  .readv = window_readv,
  .writev = window_writev,
  .flush = window_flush,
  .try_punch = window_try_punch,
  .punch = window_punch,
  .zero = window_zero,
  .flush_again = window_flush_again,
  .extents = window_extents,
  .uncache = window_uncache,
  .cache_id = window_cache_id,
  .close = window_close,
};

struct block_device *
window_open (const struct io_region *region)
{
  struct block_device *parent = region->bdev;
  struct window *w = g_new0 (struct window, 1);

  if (bdev_init (&w->common, &window_ops, parent->name, region->count * DM_IO_SECTOR_SIZE) < 0) {
    g_free (w);
    return NULL;
  }
  w->common.whole = w->parent = parent;
  w->start = region->sector * DM_IO_SECTOR_SIZE;
  w->common.losses = __atomic_load_n (&parent->losses, __ATOMIC_SEQ_CST);
  w->common.block_size = parent->block_size;
  w->common.read_only = parent->read_only;
  w->common.may_fill = parent->may_fill;
  w->common.always_waits =
    parent->always_waits || bdev_is_on_server (parent) || parent->mem_align > 1;
  w->common.can_punch = NOT_TRIED;
  return &w->common;
}

void
window_enlarge (struct block_device *window, sector_t sectors)
{
  if (sectors > dm_bdev_sectors (window))
    __atomic_store_n (&window->size, sectors * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
}

static void
write_done (struct bdev_io *io, int error)
{
  const struct window_write *write = (struct window_write *)io;

  request_age_end (&io->bdev->age, io->generation);
  request_age_end (&write->window->age, write->generation);
  error = take_result (write->window, DM_IO_WRITE, error);
  *write->request.results = (struct dm_io_result){ error, clock_now () - write->begun };
  write->request.fn (error != 0, write->request.context);
}

/* A thread that examines one device may not write to another that has yet to be examined. */
static bool
is_attendable (const struct dm_io_request *request, const struct io_region *where)
{
  return where->bdev->ops == &window_ops && window_of (where->bdev)->parent->ops->attend != NULL &&
         request->op == DM_IO_WRITE && request->flags == 0 && !bdev_examining &&
         dm_io_check_region (request, where) == 0 && !window_is_stale (where->bdev);
}

bool
window_start_write (struct window_write *write, const struct dm_io_request *request,
                    const struct io_region *where, uint64_t until)
{
  struct block_device *bdev = where->bdev;

  if (!is_attendable (request, where))
    return false;

  const struct window *w = window_of (bdev);
  const struct io_region behind = { w->parent, w->start / DM_IO_SECTOR_SIZE + where->sector,
                                    where->count };
  struct bdev_attendance attendance;

  if (dm_io_check_region (request, &behind) != 0)
    return false;
  attendance.n = 0;
  *write = (struct window_write){
    .io = { .bdev = w->parent,
            .op = DM_IO_WRITE,
            .offset = behind.sector * DM_IO_SECTOR_SIZE,
            .length = behind.count * DM_IO_SECTOR_SIZE,
            .data = memory_begin (&request->mem),
            .generation = request_age_begin (&w->parent->age),
            .done = write_done,
            .attendance = &attendance },
    .window = bdev,
    .request = *request,
    .generation = request_age_begin (&bdev->age),
    .begun = clock_now (),
  };
  bdev_start (&write->io);
  bdev_attend (&attendance, until);
  return true;
}
