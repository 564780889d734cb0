/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each operation of a window is a request to its parent.  There are no locks. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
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
window_renew_cache_id (struct block_device *bdev)
{
  bdev_renew_cache_id (window_of (bdev)->parent);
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
  .renew_cache_id = window_renew_cache_id,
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

struct io_region
window_locate (const struct io_region *where)
{
  const struct window *w = window_of (where->bdev);

  return (struct io_region){ w->parent, w->start / DM_IO_SECTOR_SIZE + where->sector,
                             where->count };
}

bool
window_takes_batches (const struct block_device *bdev)
{
  return bdev->ops == &window_ops && bdev_takes_batches (bdev->whole);
}

void
window_write_all (const struct dm_io_request *request, unsigned int n,
                  const struct io_region *where)
{
  struct io_region behind[DM_IO_MAX_REGIONS];
  unsigned long refused = 0;

  g_assert (n > 0);
  for (unsigned int i = 0; i < n; i++) {
    behind[i] = window_locate (&where[i]);
    if (window_is_stale (where[i].bdev) || dm_io_check_region (request, &where[i]) != 0) {
      behind[i].count = 0;
      refused |= 1UL << i;
    }
  }

  const int r = dm_io (request, n, behind, NULL);

  g_assert (r == 0 || r == -EIO);
  for (unsigned int i = 0; i < n; i++) {
    int *error = &request->results[i].error;

    *error = take_result (where[i].bdev, DM_IO_WRITE, refused & 1UL << i ? EIO : *error);
  }
}

static void
started_io_done (struct bdev_io *parents, int error)
{
  const struct window_io *io = (struct window_io *)parents;

  request_age_end (&parents->bdev->age, parents->generation);
  request_age_end (&io->window->age, io->generation);
  error = take_result (io->window, parents->op, error == BDEV_REPEAT ? EIO : error);
  *io->request.results = (struct dm_io_result){ error, clock_now () - io->begun };
  io->request.fn (error != 0, io->request.context);
}

static bool
can_start (const struct dm_io_request *request, const struct io_region *where, bool has_batch)
{
  if (where->bdev->ops != &window_ops || where->bdev->whole->ops->attend == NULL ||
      request->flags != 0 || (request->op != DM_IO_WRITE && !has_batch))
    return false;

  const struct io_region behind = window_locate (where);

  return dm_io_check_region (request, where) == 0 && dm_io_check_region (request, &behind) == 0 &&
         !window_is_stale (where->bdev);
}

bool
window_start (struct window_io *io, const struct dm_io_request *request,
              const struct io_region *where, const struct bdev_batch *batch,
              struct bdev_attendance *attendance)
{
  if (!can_start (request, where, batch != NULL))
    return false;

  const struct io_region behind = window_locate (where);
  const bool was_examining = bdev_examining;

  *io = (struct window_io){
    .io = { .bdev = behind.bdev,
            .op = request->op,
            .offset = behind.sector * DM_IO_SECTOR_SIZE,
            .length = behind.count * DM_IO_SECTOR_SIZE,
            .data = memory_begin (&request->mem),
            .generation = request_age_begin (&behind.bdev->age),
            .done = started_io_done,
            .attendance = attendance,
            .batch = batch },
    .window = where->bdev,
    .request = *request,
    .generation = request_age_begin (&where->bdev->age),
    .begun = clock_now (),
  };
  /* A thread that examines one device may not write to another that has yet to be examined. */
  bdev_examining = false;
  bdev_start (&io->io);
  bdev_examining = was_examining;
  return true;
}
