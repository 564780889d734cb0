/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See salvage.h. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-io/salvage.h"

#define BLOCK_SECTORS (SALVAGE_BLOCK / DM_IO_SECTOR_SIZE)
#define FILLER 0xbd
/* A device whose reads fail at random passes one round in four at most. */
#define ROUNDS 5

static int
read_once (struct block_device *bdev, sector_t sector, sector_t count, void *buffer)
{
  const struct io_region where = { bdev, sector, count };
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = { .type = DM_IO_VM, .length = count * DM_IO_SECTOR_SIZE, .ptr.vm = buffer },
    .results = &result,
  };

  return dm_io (&request, 1, &where, NULL) == -EINVAL ? EINVAL : result.error;
}

/* A device that does not answer would take its timeout for each block. */
static bool
has_answered (const struct block_device *bdev, int error)
{
  return error != ETIMEDOUT && !bdev_is_away (bdev) && !bdev_is_given_up (bdev);
}

int
salvage_read (const struct io_region *where, void *buffer)
{
  const size_t n = where->count / BLOCK_SECTORS;
  int error = read_once (where->bdev, where->sector, where->count, buffer);
  int result = 0;

  if (error == 0)
    return 0;
  for (size_t i = 0; i < n; i++) {
    unsigned char *block = (unsigned char *)buffer + i * SALVAGE_BLOCK;

    if (n > 1 && (error == 0 || has_answered (where->bdev, error)))
      error = read_once (where->bdev, where->sector + i * BLOCK_SECTORS, BLOCK_SECTORS, block);
    if (error != 0) {
      memset (block, FILLER, SALVAGE_BLOCK);
      result = error;
    }
  }
  return result;
}

bool
salvage_is_unread (const unsigned char *block)
{
  return block[0] == FILLER && memcmp (block, block + 1, SALVAGE_BLOCK - 1) == 0;
}

int
salvage_only_unread (const void *buffer, size_t n)
{
  int found = -1;

  for (size_t i = 0; i < n; i++) {
    if (!salvage_is_unread ((const unsigned char *)buffer + i * SALVAGE_BLOCK))
      continue;
    if (found >= 0)
      return -1;
    found = (int)i;
  }
  return found;
}

bool
salvage_is_bad_sector (struct block_device *bdev, sector_t bad, sector_t good)
{
  unsigned char block[SALVAGE_BLOCK];

  for (unsigned int i = 0; i < ROUNDS; i++) {
    if (read_once (bdev, bad, BLOCK_SECTORS, block) != EIO)
      return false;
    bdev_uncache (bdev, good * DM_IO_SECTOR_SIZE, SALVAGE_BLOCK);
    if (read_once (bdev, good, BLOCK_SECTORS, block) != 0)
      return false;
  }
  return true;
}
