/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>

#include "dm-io/reserve.h"

#define PAGE_SECTORS ((sector_t)DM_IO_PAGE_SIZE / DM_IO_SECTOR_SIZE)
#define MOST_SECTORS (256 * PAGE_SECTORS)

/* Returns 0 or a positive errno.  The range is read first, since some servers call data a hole. */
static int
rewrite (const struct io_region *where)
{
  const size_t length = where->count * DM_IO_SECTOR_SIZE;
  void *data = g_malloc (length);
  struct dm_io_result result = { 0 };
  struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = { .type = DM_IO_VM, .length = length, .ptr.vm = data },
    .results = &result,
  };
  int error = EIO;

  if (dm_io (&request, 1, where, NULL) == 0) {
    request.op = DM_IO_WRITE;
    error = dm_io (&request, 1, where, NULL) == 0 ? 0 : result.error != 0 ? result.error : EIO;
  }
  g_free (data);
  return error;
}

/* How many sectors at the start of WHERE, in whole pages, are all hole (*IS_HOLE) or all data. */
static sector_t
count_alike (const struct io_region *where, bool *is_hole)
{
  struct bdev_extent extent;

  if (bdev_extents (where->bdev, where->sector * DM_IO_SECTOR_SIZE,
                    where->count * DM_IO_SECTOR_SIZE, &extent, 1) < 1) {
    *is_hole = false;
    return where->count;
  }
  *is_hole = extent.hole || extent.length < DM_IO_PAGE_SIZE;
  return MIN (MAX (extent.length / DM_IO_PAGE_SIZE, 1) * PAGE_SECTORS, where->count);
}

sector_t
region_reserve (const struct io_region *region)
{
  sector_t most = MOST_SECTORS;

  for (sector_t done = 0; region->bdev->may_fill && done < region->count;) {
    struct io_region where = { region->bdev, region->sector + done, region->count - done };
    bool is_hole;

    where.count = count_alike (&where, &is_hole);
    if (is_hole)
      where.count = MIN (where.count, most);

    const int error = is_hole ? rewrite (&where) : 0;
    if (error == 0)
      done += where.count;
    else if (!bdev_lacks_room (error))
      break;
    else if (where.count > PAGE_SECTORS)
      most = PAGE_SECTORS;
    else
      return done;
  }
  return region->count;
}
