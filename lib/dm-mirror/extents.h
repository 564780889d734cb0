/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A backup divides the volume into extents of one size; the last may be shorter.  It compares and
 * sends whole extents.  Nothing here has state.
 */

#ifndef DMIO_MIRROR_EXTENTS_H
#define DMIO_MIRROR_EXTENTS_H

#include "dm-mirror/digest.h"

#define EXTENT_MIN_SECTORS 128
#define EXTENT_MAX_SECTORS DIGEST_MAX_SECTORS
#define EXTENT_MAX_BYTES ((size_t)EXTENT_MAX_SECTORS * DM_IO_SECTOR_SIZE)

struct extents {
  sector_t volume, each;
};

/* To be freed with g_free. */
struct extent {
  uint64_t index, digest;
  size_t bytes; /* of data; 0: the extent is all zero */
  unsigned char data[];
};

static inline uint64_t
extents_count (struct extents p)
{
  return (p.volume + p.each - 1) / p.each;
}

static inline sector_t
extents_sectors (struct extents p, uint64_t index)
{
  return MIN (p.each, p.volume - index * p.each);
}

/* Choose the size of the extents for a new backup. */
extern struct extents extents_choose (sector_t volume, sector_t chunk);
extern bool extents_are_valid (struct extents p);

/* The caller fills in the data. */
extern struct extent *extent_new (uint64_t index, uint64_t digest, size_t bytes);
extern struct extent *extent_of_zeroes (struct extents p, uint64_t index);

/* Reads as a client does, so the data is verified (I3).  NULL with a message in *ERROR. */
extern struct extent *extent_read (struct dm_mirror *m, struct extents p, uint64_t index,
                                   char **error);

#endif /* DMIO_MIRROR_EXTENTS_H */
