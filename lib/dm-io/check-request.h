/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks of a request before any I/O.  Inline, as every request passes here. */

#ifndef DMIO_CHECK_REQUEST_H
#define DMIO_CHECK_REQUEST_H

#include <errno.h>
#include <stdbool.h>

#include <glib.h>

#include "base/memory.h"
#include "block-device/block-device.h"

static inline unsigned int
dm_io_valid_flags (enum dm_io_op op)
{
  switch (op) {
  case DM_IO_WRITE: return DM_IO_FUA | DM_IO_PREFLUSH;
  case DM_IO_DISCARD: return DM_IO_FUA | BDEV_FAST_ZERO;
  case DM_IO_WRITE_ZEROES: return DM_IO_FUA | DM_IO_NO_UNMAP | BDEV_FAST_ZERO | BDEV_SPARSE;
  default: return 0;
  }
}

/* True if the operation moves data. */
static inline bool
dm_io_has_data (enum dm_io_op op)
{
  return op == DM_IO_READ || op == DM_IO_WRITE;
}

/* The largest count of the regions, in sectors. */
static inline sector_t
dm_io_largest_count (unsigned int num_regions, const struct io_region *where)
{
  sector_t largest = 0;
  unsigned int i;

  for (i = 0; i < num_regions; i++)
    largest = MAX (largest, where[i].count);
  return largest;
}

/* 0, or -EINVAL if the arguments are wrong: then no region may be touched. */
static inline int
dm_io_check_request (const struct dm_io_request *req, unsigned int num_regions,
                     const struct io_region *where)
{
  const sector_t most = INT64_MAX / DM_IO_SECTOR_SIZE;
  unsigned int i;

  if ((unsigned int) req->op > DM_IO_WRITE_ZEROES ||
      req->flags & ~dm_io_valid_flags (req->op))
    return -EINVAL;
  if (num_regions < 1 || num_regions > DM_IO_MAX_REGIONS || where == NULL ||
      (req->op == DM_IO_READ && num_regions > 1))
    return -EINVAL;

  for (i = 0; i < num_regions; i++) {
    if (where[i].bdev == NULL)
      return -EINVAL;
    if (req->op == DM_IO_FLUSH)
      continue;
    if (where[i].sector > most || where[i].count > most - where[i].sector)
      return -EINVAL;
  }
  if (!dm_io_has_data (req->op))
    return 0;
  return memory_check (&req->mem, dm_io_largest_count (num_regions, where) *
                       DM_IO_SECTOR_SIZE);
}

/* 0, or a positive errno if this region cannot be transferred: then none of its bytes may be
 * touched.
 */
static inline int
dm_io_check_region (const struct dm_io_request *req, const struct io_region *where)
{
  sector_t size = dm_bdev_sectors (where->bdev);
  sector_t unit = where->bdev->block_size / DM_IO_SECTOR_SIZE;

  if (req->op == DM_IO_FLUSH || where->count == 0)
    return 0;
  if (((where->sector | where->count) & (unit - 1)) != 0)
    return EINVAL;
  if (req->op != DM_IO_READ && where->bdev->read_only)
    return EROFS;
  if (where->sector > size || where->count > size - where->sector)
    return EIO;
  return 0;
}

#endif /* DMIO_CHECK_REQUEST_H */
