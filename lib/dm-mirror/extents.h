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
  size_t bytes;                                             /* of data; 0: the extent is all zero */
  uint8_t damaged[EXTENT_MAX_SECTORS / DM_SUM_SECTORS / 8]; /* a bit for each block (B9) */
  uint64_t right_digest; /* if any is set: what digest_by_sums gives */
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

static inline uint64_t
extents_offset (struct extents p, uint64_t index)
{
  return index * p.each * DM_IO_SECTOR_SIZE;
}

static inline uint64_t
extents_bytes (struct extents p, uint64_t index)
{
  return extents_sectors (p, index) * DM_IO_SECTOR_SIZE;
}

/* SECTOR counts from the start of the extent. */
static inline bool
extent_is_damaged_at (const struct extent *extent, sector_t sector)
{
  return extent->damaged[sector / DM_SUM_SECTORS / 8] >> (sector / DM_SUM_SECTORS % 8) & 1;
}

extern bool extent_is_damaged (const struct extent *extent);

/* Choose the size of the extents for a new backup. */
extern struct extents extents_choose (sector_t volume, sector_t chunk);
extern bool extents_are_valid (struct extents p);

/* The caller fills in the data. */
extern struct extent *extent_new (uint64_t index, uint64_t digest, size_t bytes);
extern struct extent *extent_of_zeroes (struct extents p, uint64_t index);

/* Reads as a client does, so the data is verified (I3).  Blocks that no leg is known to have right
 * are marked as damaged, and are zero if they cannot be read.  NULL with a message in *ERROR. */
extern struct extent *extent_read (struct dm_mirror *m, struct extents p, uint64_t index,
                                   char **error);

/* The legs whose files have what a read of these sectors returns, while nobody writes there. */
extern unsigned long extents_sources (struct dm_mirror *m, sector_t sector, sector_t count);
/* True if some of these sectors are listed as damaged on all legs, or as undecided. */
extern bool extents_have_damage (struct dm_mirror *m, sector_t sector, sector_t count);
/* True if dm_mirror_give_up has room for so many RANGES, once no others are listed. */
extern bool extents_can_give_up (struct dm_mirror *m, uint64_t ranges);
extern bool extents_are_hole (struct dm_mirror *m, sector_t sector, sector_t count);

#endif /* DMIO_MIRROR_EXTENTS_H */
