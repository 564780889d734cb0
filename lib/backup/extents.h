/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A backup divides the volume into pieces of one size; the last may be shorter.  It compares and
 * sends whole pieces.  Nothing here has state.
 */

#ifndef DMIO_BACKUP_EXTENTS_H
#define DMIO_BACKUP_EXTENTS_H

#include "dm-mirror/digest.h"

#define PIECE_MIN_SECTORS 128
#define PIECE_MAX_SECTORS DIGEST_MAX_SECTORS
#define PIECE_MAX_BYTES ((size_t)PIECE_MAX_SECTORS * DM_IO_SECTOR_SIZE)

struct pieces {
  sector_t volume, each;
};

/* To be freed with g_free. */
struct piece {
  uint64_t index, digest;
  size_t bytes; /* of data; 0: the piece is all zero */
  unsigned char data[];
};

static inline uint64_t
pieces_count (struct pieces p)
{
  return (p.volume + p.each - 1) / p.each;
}

static inline sector_t
pieces_sectors (struct pieces p, uint64_t index)
{
  return MIN (p.each, p.volume - index * p.each);
}

/* For a new backup of a volume with chunks of that size. */
extern struct pieces pieces_choose (sector_t volume, sector_t chunk);
extern bool pieces_are_valid (struct pieces p);

/* The caller fills in the data. */
extern struct piece *piece_new (uint64_t index, uint64_t digest, size_t bytes);
extern struct piece *piece_of_zeroes (struct pieces p, uint64_t index);

/* Reads as a client does, so the data is verified (I3).  NULL with a message in *ERROR. */
extern struct piece *piece_read (struct dm_mirror *m, struct pieces p, uint64_t index,
                                 char **error);

#endif /* DMIO_BACKUP_EXTENTS_H */
