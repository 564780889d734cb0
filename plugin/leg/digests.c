/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-sum/dm-sum.h"
#include "leg/leg-private.h"

/* A sector of digests stands for so much data. */
#define UNIT ((uint64_t)REPLICA_DIGEST_UNIT * DM_SUM_BYTES)

/* So many units are read at once. */
#define STEP 4

/* The checksums of so many blocks of a write are noted at once. */
#define NOTED_BLOCKS 256

static_assert (REPLICA_DIGEST_UNIT * sizeof (uint64_t) == DM_IO_SECTOR_SIZE);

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

/* Holes are not read.  The digests of unreadable blocks stay 0: the mirror finds out why when it
 * reads those blocks.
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

/* The same for those blocks of one UNIT whose BITS are set. */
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
digests_read (struct block_device *bdev, uint64_t size, struct recent_writes *only, void *data,
              uint32_t count, uint64_t offset)
{
  const uint64_t half = size / DM_IO_SECTOR_SIZE / 2, first = offset / DM_IO_SECTOR_SIZE;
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

/*----------------------------------------------------------------------
 * What was written
 */

int
digests_read_written (struct written_sums *written, void *data, uint32_t count, uint64_t offset)
{
  const uint32_t n = count / sizeof (uint64_t);

  if (count > DIGESTS_MAX_REQUEST)
    return EINVAL;

  g_autofree uint64_t *sums = g_new (uint64_t, n);

  written_sums_get (written, offset / sizeof *sums, n, sums);
  for (uint32_t i = 0; i < n; i++)
    sums[i] = GUINT64_TO_LE (sums[i]);
  memcpy (data, sums, count);
  return 0;
}

/* The bytes from OFFSET to END are a part of one block.  Its rest is read before they are written,
 * so that a write which the disk loses does not go into the checksum.
 */
static void
note_part (struct block_device *bdev, struct written_sums *written, const unsigned char *data,
           uint64_t offset, uint64_t end)
{
  const uint64_t block = offset / DM_SUM_BYTES;
  struct io_region where = { bdev, block * DM_SUM_SECTORS, DM_SUM_SECTORS };
  unsigned char merged[DM_SUM_BYTES];
  const bool is_read = (block + 1) * DM_SUM_BYTES <= bdev_size (bdev) &&
                       dm_io_sync_vm (1, &where, READ, merged, NULL) == 0;

  if (data != NULL)
    memcpy (merged + offset % DM_SUM_BYTES, data, end - offset);
  else
    memset (merged + offset % DM_SUM_BYTES, 0, end - offset);
  written_sums_fill (written, block, 1, is_read ? dm_sum_of (merged, DM_SUM_SECTORS) : 0);
}

static void
note_blocks (struct written_sums *written, const unsigned char *data, uint64_t first, uint64_t n)
{
  uint64_t sums[NOTED_BLOCKS];

  for (uint64_t done = 0, part; done < n; done += part) {
    part = MIN (n - done, NOTED_BLOCKS);
    for (uint64_t i = 0; i < part; i++)
      sums[i] = dm_sum_of (data + (done + i) * DM_SUM_BYTES, DM_SUM_SECTORS);
    written_sums_set (written, first + done, part, sums);
  }
}

void
digests_note_write (struct block_device *bdev, struct written_sums *written, const void *data,
                    uint32_t count, uint64_t offset)
{
  const unsigned char *const bytes = data;
  const uint64_t end = offset + count;
  const uint64_t whole = MIN ((offset + DM_SUM_BYTES - 1) / DM_SUM_BYTES * DM_SUM_BYTES, end);
  const uint64_t whole_end = MAX (end - end % DM_SUM_BYTES, whole);
  const uint64_t first = whole / DM_SUM_BYTES, n = (whole_end - whole) / DM_SUM_BYTES;

  if (offset < whole)
    note_part (bdev, written, bytes, offset, whole);
  if (data != NULL)
    note_blocks (written, bytes + (whole - offset), first, n);
  else if (n > 0)
    written_sums_fill (written, first, n, dm_sum_of (NULL, 0));
  if (whole_end < end)
    note_part (bdev, written, data != NULL ? bytes + (whole_end - offset) : NULL, whole_end, end);
}

void
digests_note_unknown (struct written_sums *written, uint32_t count, uint64_t offset)
{
  const uint64_t first = offset / DM_SUM_BYTES;

  written_sums_fill (written, first, (offset + count + DM_SUM_BYTES - 1) / DM_SUM_BYTES - first, 0);
}
