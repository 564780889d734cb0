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

static void
put_digest (unsigned char *digests, uint64_t block, const void *data)
{
  const uint64_t sum = GUINT64_TO_LE (dm_sum_of (data, DM_SUM_SECTORS));

  memcpy (digests + block * sizeof sum, &sum, sizeof sum);
}

/* Holes are not read.  Those of blocks that cannot be read stay 0: the mirror finds out why when it
 * reads them.
 */
static void
digest (struct block_device *bdev, uint64_t offset, uint64_t length, bool of_medium,
        unsigned char *buffer, unsigned char *digests)
{
  const uint64_t blocks =
    (MIN (offset + length, bdev_size (bdev)) - MIN (offset, bdev_size (bdev))) / DM_SUM_BYTES;

  if (blocks == 0 || (of_medium && !bdev_uncache (bdev, offset, blocks * DM_SUM_BYTES)))
    return;
  for (uint64_t at = 0, n; at < blocks; at += n) {
    struct bdev_extent extent = { .length = 0 };

    n = blocks - at;
    if (n > 1 && bdev_extents (bdev, offset + at * DM_SUM_BYTES, n * DM_SUM_BYTES, &extent, 1) == 1)
      n = CLAMP (extent.length / DM_SUM_BYTES, 1, n);

    const bool is_hole = extent.zero && extent.length >= n * DM_SUM_BYTES;
    struct io_region where = { bdev, offset / DM_IO_SECTOR_SIZE + at * DM_SUM_SECTORS,
                               n * DM_SUM_SECTORS };

    if (is_hole || dm_io_sync_vm (1, &where, READ, buffer, NULL) == 0)
      for (uint64_t i = 0; i < n; i++)
        put_digest (digests, at + i, is_hole ? NULL : buffer + i * DM_SUM_BYTES);
  }
}

/* Of the blocks of one unit that have these BITS. */
static void
digest_some (struct block_device *bdev, uint64_t unit, uint64_t bits, bool of_medium,
             unsigned char *buffer, unsigned char *digests)
{
  for (uint64_t at = 0, end; at < REPLICA_DIGEST_UNIT; at = end + 1) {
    for (end = at; end < REPLICA_DIGEST_UNIT && bits >> end & 1;)
      end++;
    digest (bdev, unit * UNIT + at * DM_SUM_BYTES, (end - at) * DM_SUM_BYTES, of_medium, buffer,
            digests + at * sizeof (uint64_t));
  }
}

int
digests_read (struct block_device *bdev, struct recent_writes *only, void *data, uint32_t count,
              uint64_t offset)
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
    unsigned char *digests = (unsigned char *)data + (at - first) * DM_IO_SECTOR_SIZE;

    n = only != NULL ? 1 : MIN (MIN (STEP, end - at), half - at % half);
    if (only != NULL)
      digest_some (bdev, at % half, recent_writes_word (only, at % half), at >= half, buffer,
                   digests);
    else
      digest (bdev, at % half * UNIT, n * UNIT, at >= half, buffer, digests);
  }
  g_free (buffer);
  return 0;
}

void
digests_read_written (const struct recent_writes *recent, void *data, uint32_t count,
                      uint64_t offset)
{
  for (uint32_t at = 0; at < count; at += sizeof (uint64_t)) {
    const uint64_t sum = GUINT64_TO_LE (recent_writes_sum (recent, (offset + at) / sizeof sum));

    memcpy ((unsigned char *)data + at, &sum, sizeof sum);
  }
}
