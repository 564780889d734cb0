/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares legs on leg servers by digests that the servers compute, so that equal blocks do not
 * cross the network, and are not written (E9).  Owns the connections for that.
 */

#ifndef DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H
#define DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H

#include "dm-mirror/mirror-private.h"

/* The kinds of digests that a leg server exports. */
enum digest_scope { ALL_BLOCKS, RECENT_BLOCKS, AS_WRITTEN, DIGEST_SCOPES };

extern struct remote_compare *remote_compare_new (void);
extern void remote_compare_free (struct remote_compare *remote_compare);

/* In place of a set of legs: the legs in sync disagree, or something cannot be read. */
#define REMOTE_COMPARE_UNKNOWN (~0UL)

/* Called with the range locked, which has at most COMPARE_BLOCKS whole blocks.  Sets LACKING for
 * each block to the TARGETS that differ from its checksum, or else from the legs in sync; or to
 * REMOTE_COMPARE_UNKNOWN.  A stale cache of a target does not count.  False if some leg has no
 * digests.
 */
extern bool remote_compare_run (struct dm_mirror *m, unsigned long targets, sector_t sector,
                                sector_t count, unsigned long *lacking);

/* The same for the legs in sync, which are LEGS.  Sets DIGESTS for each block to the digest that
 * all have, or to 0.  With ONLY_RECENT, blocks that their servers have not written lately may get
 * 0.
 */
extern bool remote_compare_agree (struct dm_mirror *m, unsigned long legs, bool only_recent,
                                  sector_t sector, sector_t count, uint64_t *digests);

/* Set SUMS for each of N blocks to the checksum of its last write, if those servers of LEGS that
 * remember one agree on it, or else to 0.  False if a server does not answer that.
 */
extern bool remote_compare_written (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                    unsigned int n, uint64_t *sums);

/* Like leg_io_uncache, for at most COMPARE_BLOCKS on leg servers. */
extern unsigned long remote_compare_uncache (struct dm_mirror *m, unsigned long legs,
                                             sector_t sector, sector_t count);

/* Returns the LEGS whose servers can read their media past their caches. */
extern unsigned long remote_compare_legs (struct dm_mirror *m, unsigned long legs);

/* End the connections, as soon as nobody uses them. */
extern void remote_compare_disconnect (struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H */
