/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the instant of a snapshot while one thread, the maker, copies the volume piece by piece
 * (B13).  Until the maker has released a piece, each write to it first saves the blocks that it
 * covers, in memory.  So whatever the maker reads or clones is as at the instant, apart from the
 * blocks that old_blocks_find returns afterwards.
 */

#ifndef DMIO_BACKUP_OLD_BLOCKS_H
#define DMIO_BACKUP_OLD_BLOCKS_H

#include "dm-mirror/extents.h"

#define PIECE_SECTORS EXTENT_MAX_SECTORS
#define PIECE_BLOCKS (PIECE_SECTORS / DM_SUM_SECTORS)
#define PIECE_EXTENTS (PIECE_SECTORS / EXTENT_MIN_SECTORS)

struct old_blocks;

/* DIGESTS has room for each of the EXTENTS, and must outlive the result.  A write that has to wait
 * abandons the instant if the maker calls nothing for PATIENCE nsec.
 */
extern struct old_blocks *old_blocks_new (struct dm_mirror *m, struct extents extents,
                                          uint64_t *digests, uint64_t patience);
extern void old_blocks_free (struct old_blocks *o);

/* Before a write, by its thread.  It waits for the maker if the memory is full, if the write is too
 * large for it, or if the blocks are damaged.
 */
extern void old_blocks_save (struct old_blocks *o, sector_t sector, sector_t count);

/* From now on writes save nothing; the second function is then false, with WHY in *ERROR. */
extern void old_blocks_abandon (struct old_blocks *o, const char *why);
extern bool old_blocks_are_complete (struct old_blocks *o, char **error);

/* The rest is for the maker.  The next piece, of which written ones come first; false at the end.
 */
extern bool old_blocks_take (struct old_blocks *o, uint64_t *piece);
/* Store DIGEST, which was just taken of that extent and may be DIGEST_UNKNOWN, unless a write has
 * stored one first.  It is then the maker's.  Nothing is saved of an extent that is known as zero.
 */
extern void old_blocks_set_digest (struct old_blocks *o, uint64_t extent, uint64_t digest);
/* The saved data of N blocks of one piece, or NULL for each.  It lasts until the release. */
extern void old_blocks_find (struct old_blocks *o, uint64_t first, uint64_t n, const void **blocks);
extern void old_blocks_release (struct old_blocks *o, uint64_t piece);
/* After WORKED nsec, leave the legs to the writes for a while, unless these need the maker. */
extern void old_blocks_rest (struct old_blocks *o, uint64_t worked);

#endif /* DMIO_BACKUP_OLD_BLOCKS_H */
