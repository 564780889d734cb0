/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares legs on leg servers by digests that these compute, so that equal blocks do not cross the
 * network, and are not written (E9).  Owns the connections for that.
 */

#ifndef DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H
#define DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H

#include "dm-mirror/mirror-private.h"

/* The kinds of digests that a leg server exports. */
enum digest_scope { ALL_BLOCKS, RECENT_BLOCKS, AS_WRITTEN, DIGEST_SCOPES };

struct remote_compare {
  pthread_mutex_t lock; /* owns the rest; held while a connection is made */
  unsigned int users;   /* threads that may use the connections */
  bool is_closing;      /* the last user closes them */
  unsigned long tried[DIGEST_SCOPES];
  struct block_device *digests[DIGEST_SCOPES][DM_IO_MAX_REGIONS]; /* or NULL */
};

/* For each block of a piece: the targets that lack what its checksum says, or else what all legs in
 * sync have; or, if these do not agree or something cannot be read, REMOTE_COMPARE_UNKNOWN. */
#define REMOTE_COMPARE_UNKNOWN (~0UL)

/* With the range locked, which has whole blocks, at most COMPARE_BLOCKS.  What the caches of
 * TARGETS show does not count.  False if some leg has no digests. */
extern bool remote_compare_run (struct dm_mirror *m, unsigned long targets, sector_t sector,
                                sector_t count, unsigned long *lacking);

/* The same for the legs in sync, which are LEGS.  Sets DIGESTS to the one that all have for each
 * block, or to 0.  With ONLY_RECENT, blocks that their servers have not written lately may get 0.
 */
extern bool remote_compare_agree (struct dm_mirror *m, unsigned long legs, bool only_recent,
                                  sector_t sector, sector_t count, uint64_t *digests);

/* Set SUMS for N blocks to the checksum with which the servers of all LEGS remember having written
 * each last, or to 0.  False if one of them does not tell.
 */
extern bool remote_compare_written (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                    unsigned int n, uint64_t *sums);

/* As leg_io_uncache, for a piece on leg servers. */
extern unsigned long remote_compare_uncache (struct dm_mirror *m, unsigned long legs,
                                             sector_t sector, sector_t count);

/* Those of LEGS whose servers can tell their media from their caches. */
extern unsigned long remote_compare_legs (struct dm_mirror *m, unsigned long legs);

/* End the connections, as soon as nobody uses them. */
extern void remote_compare_disconnect (struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_REMOTE_COMPARE_H */
