/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the blocks that a resync has to copy between leg servers by digests that these compute, so
 * that equal blocks do not cross the network.  Owns the connections for that. */

#ifndef DMIO_SIEVE_H
#define DMIO_SIEVE_H

#include "dm-mirror/compare.h"

extern struct sieve *sieve_new (void);
extern void sieve_free (struct sieve *sieve);

/* For each block of a piece: the targets that lack what its checksum says, or else what all legs in
 * sync have; or, if these do not agree or something cannot be read, SIEVE_UNKNOWN. */
#define SIEVE_UNKNOWN (~0UL)

/* With the range locked, which has whole blocks, at most SURVEY_BLOCKS.  What the caches of TARGETS
 * show does not count.  False if some leg has no digests. */
extern bool sieve_run (struct dm_mirror *m, unsigned long targets, sector_t sector, sector_t count,
                       unsigned long *lacking);

/* End the connections.  Nobody may be in sieve_run. */
extern void sieve_rest (struct dm_mirror *m);

#endif /* DMIO_SIEVE_H */
