/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "base/memory.h"
#include "dm-mirror/extents.h"

/* Each backup reads all digests from its target.  This many take 2 MiB. */
#define FEW_EXTENTS (UINT64_C (1) << 18)

struct extents
extents_choose (sector_t volume, sector_t chunk)
{
  struct extents p = { volume, EXTENT_MIN_SECTORS };

  while (p.each < MIN (chunk, EXTENT_MAX_SECTORS) && extents_count (p) > FEW_EXTENTS)
    p.each *= 2;
  return p;
}

bool
extents_are_valid (struct extents p)
{
  return p.volume > 0 && p.volume <= INT64_MAX / DM_IO_SECTOR_SIZE &&
         p.each >= EXTENT_MIN_SECTORS && p.each <= EXTENT_MAX_SECTORS &&
         (p.each & (p.each - 1)) == 0;
}

struct extent *
extent_new (uint64_t index, uint64_t digest, size_t bytes)
{
  struct extent *extent = g_malloc (sizeof *extent + bytes);

  *extent = (struct extent){ index, digest, bytes };
  return extent;
}

struct extent *
extent_of_zeroes (struct extents p, uint64_t index)
{
  return extent_new (index, digest_of (NULL, extents_sectors (p, index)), 0);
}

struct extent *
extent_read (struct dm_mirror *m, struct extents p, uint64_t index, char **error)
{
  const sector_t sector = index * p.each, count = extents_sectors (p, index);
  g_autofree struct extent *extent = extent_new (index, DIGEST_UNKNOWN, count * DM_IO_SECTOR_SIZE);
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (!dm_mirror_read (m, extent->data, sector, count, results)) {
    *error = g_strdup_printf ("the volume cannot be read in the %zu bytes from offset %" PRIu64
                              "; 'dmioctl status' shows why",
                              extent->bytes, sector * DM_IO_SECTOR_SIZE);
    return NULL;
  }
  if (memory_is_zero (extent->data, extent->bytes))
    return extent_of_zeroes (p, index);
  extent->digest = digest_of (extent->data, count);
  return g_steal_pointer (&extent);
}
