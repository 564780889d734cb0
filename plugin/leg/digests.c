/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-sum/dm-sum.h"
#include "leg/digests.h"

/* A sector of digests stands for so much data. */
#define UNIT ((uint64_t)REPLICA_DIGEST_UNIT * DM_SUM_BYTES)

/* So many of these are read at once. */
#define STEP 4

G_STATIC_ASSERT (REPLICA_DIGEST_UNIT * sizeof (uint64_t) == DM_IO_SECTOR_SIZE);

static uint64_t
count_units (const struct block_device *bdev)
{
  return (bdev_size (bdev) + UNIT - 1) / UNIT;
}

uint64_t
digests_size (const struct block_device *bdev)
{
  return 2 * count_units (bdev) * DM_IO_SECTOR_SIZE;
}

/* Those of blocks that cannot be read stay 0: the mirror finds out why when it reads them. */
static void
digest (struct block_device *bdev, uint64_t offset, uint64_t length, bool of_medium,
        unsigned char *buffer, unsigned char *digests)
{
  const uint64_t blocks = MIN (length, bdev_size (bdev) - offset) / DM_SUM_BYTES;
  struct io_region where = { bdev, offset / DM_IO_SECTOR_SIZE, blocks * DM_SUM_SECTORS };

  if (blocks == 0 || (of_medium && !bdev_uncache (bdev, offset, blocks * DM_SUM_BYTES)) ||
      dm_io_sync_vm (1, &where, READ, buffer, NULL) != 0)
    return;
  for (uint64_t i = 0; i < blocks; i++) {
    const uint64_t sum = GUINT64_TO_LE (dm_sum_of (buffer + i * DM_SUM_BYTES, DM_SUM_SECTORS));

    memcpy (digests + i * sizeof sum, &sum, sizeof sum);
  }
}

int
digests_read (struct block_device *bdev, void *data, uint32_t count, uint64_t offset)
{
  const uint64_t half = count_units (bdev), first = offset / DM_IO_SECTOR_SIZE;
  const uint64_t end = first + count / DM_IO_SECTOR_SIZE;

  if (count > DIGESTS_MAX_REQUEST)
    return EINVAL;
  unsigned char *buffer = g_try_malloc (STEP * UNIT);
  if (buffer == NULL)
    return ENOMEM;
  memset (data, 0, count);
  for (uint64_t at = first, n; at < end; at += n) {
    n = MIN (MIN (STEP, end - at), half - at % half);
    digest (bdev, at % half * UNIT, n * UNIT, at >= half, buffer,
            (unsigned char *)data + (at - first) * DM_IO_SECTOR_SIZE);
  }
  g_free (buffer);
  return 0;
}
