/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A digest stands for a range of the volume that begins at a block.  It is made of the checksums of
 * its blocks, so a mirror that has these need not read the range.  Digests are little endian, as
 * they are stored (dmio-backup(5)).  Has no state.
 */

#ifndef DMIO_DIGEST_H
#define DMIO_DIGEST_H

#include "dm-mirror/dm-mirror.h"

#define DIGEST_UNKNOWN 0
#define DIGEST_MAX_SECTORS 2048

/* Returns the digest of DATA, or of zeroes if DATA is NULL. */
extern uint64_t digest_of (const void *data, sector_t count);

/* Returns the digest of what a read would return, or DIGEST_UNKNOWN if a checksum is not sure. */
extern uint64_t digest_by_sums (struct dm_mirror *m, sector_t sector, sector_t count);

/* Grows when digests may have changed because writes were lost (F1). */
extern unsigned int digest_losses (const struct dm_mirror *m);

/* DATA and OTHER are two versions of COUNT sectors.  True if DATA has got that DIGEST by taking
 * blocks of OTHER; else it is unchanged.  All choices are tried if up to 16 blocks differ.
 */
extern bool digest_merge (uint64_t digest, char *data, const char *other, sector_t count);

#endif /* DMIO_DIGEST_H */
