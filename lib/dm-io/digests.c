/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>

#include "block-device/replica.h"
#include "dm-io/digests.h"

bool
digests_fetch (struct block_device *bdev, bool of_medium, uint64_t first, uint64_t n,
               uint64_t *digests)
{
  const sector_t half = bdev_size (bdev) / DM_IO_SECTOR_SIZE / 2;
  const sector_t from = first / REPLICA_DIGEST_UNIT;
  const sector_t end = (first + n + REPLICA_DIGEST_UNIT - 1) / REPLICA_DIGEST_UNIT;
  struct io_region where = { bdev, (of_medium ? half : 0) + from, end - from };
  const size_t count = where.count * REPLICA_DIGEST_UNIT;
  uint64_t *read = g_new (uint64_t, count);
  const bool ok = end <= half && dm_io_sync_vm (1, &where, READ, read, NULL) == 0;

  for (uint64_t i = 0; ok && i < n; i++)
    digests[i] = GUINT64_FROM_LE (read[first % REPLICA_DIGEST_UNIT + i]);
  g_free (read);
  return ok;
}
