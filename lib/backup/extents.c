/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "base/memory.h"
#include "backup/extents.h"

/* Each backup reads the digests from its target: so many have 2 MiB. */
#define FEW_PIECES (UINT64_C (1) << 18)

struct pieces
pieces_choose (sector_t volume, sector_t chunk)
{
  struct pieces p = { volume, PIECE_MIN_SECTORS };

  while (p.each < MIN (chunk, PIECE_MAX_SECTORS) && pieces_count (p) > FEW_PIECES)
    p.each *= 2;
  return p;
}

bool
pieces_are_valid (struct pieces p)
{
  return p.volume > 0 && p.volume <= INT64_MAX / DM_IO_SECTOR_SIZE && p.each >= PIECE_MIN_SECTORS &&
         p.each <= PIECE_MAX_SECTORS && (p.each & (p.each - 1)) == 0;
}

struct piece *
piece_new (uint64_t index, uint64_t digest, size_t bytes)
{
  struct piece *piece = g_malloc (sizeof *piece + bytes);

  *piece = (struct piece){ index, digest, bytes };
  return piece;
}

struct piece *
piece_of_zeroes (struct pieces p, uint64_t index)
{
  return piece_new (index, digest_of (NULL, pieces_sectors (p, index)), 0);
}

struct piece *
piece_read (struct dm_mirror *m, struct pieces p, uint64_t index, char **error)
{
  const sector_t sector = index * p.each, count = pieces_sectors (p, index);
  g_autofree struct piece *piece = piece_new (index, DIGEST_UNKNOWN, count * DM_IO_SECTOR_SIZE);
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (!dm_mirror_read (m, piece->data, sector, count, results)) {
    *error = g_strdup_printf ("the volume cannot be read in the %zu bytes from offset %" PRIu64
                              "; 'dmioctl status' shows why",
                              piece->bytes, sector * DM_IO_SECTOR_SIZE);
    return NULL;
  }
  if (memory_is_zero (piece->data, piece->bytes))
    return piece_of_zeroes (p, index);
  piece->digest = digest_of (piece->data, count);
  return g_steal_pointer (&piece);
}
