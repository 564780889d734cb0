/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of a client's request that only the mirror uses. */

#ifndef DMIO_IO_PRIVATE_H
#define DMIO_IO_PRIVATE_H

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/mirror-private.h"
#include "dm-mirror/repair/compare.h"

/* hold.c: with a majority log, a client's request waits while the server lacks the majority, the
 * quorum or the read lease, and is tried again if it has failed for such a reason (Q2, Q6).
 * Without a majority log it is tried once.
 *
 * A write that waits holds no range in m->ranges, so it does not hold up a resync.  It holds its
 * range in m->held, which is taken first, so that no other write comes between two of its tries.
 */

/* The caller sets the fields up to the empty line, and the others to zero. */
struct hold {
  struct dm_mirror *mirror;
  enum dm_io_op op;
  sector_t sector, count;
  struct dm_io_result *results; /* of the last try */

  unsigned int tries;
  bool is_excused;              /* the last try has failed for a temporary reason */
  uint64_t version, generation; /* of the legs and the log before that try */
  uint64_t sums_version;
};

/* Call this before the first try, and after each failed try.  False: the request has failed. */
extern bool hold_next_try (struct hold *h);

/* True if the request would not have to wait now.  A read checks this once it has its data. */
extern bool hold_is_ready (struct hold *h);

/* undo.c, which has no state, handles a client's write for which too few legs had room (E10).  No
 * leg is at fault, but each may have taken a different part.  The parts that not all legs have are
 * undone, which needs no room.  So each block ends up old or new on all legs alike, with the
 * matching checksum.
 */

/* Called with the blocks locked, after DATA (NULL: zeroes) was sent to the legs.  RUNS, or NULL,
 * are the checksums of the write, for which dm_sum_begin_write was called.  They are set for the
 * blocks that end up new, and the caller takes back the rest.  False if the legs may still differ.
 */
extern bool undo_write (struct dm_mirror *m, const void *data, sector_t sector, sector_t count,
                        const struct dm_sum_run *runs);

/* Called in the same way, for a write that LEGS have done.  Its blocks that were surely zero before
 * become holes again on these legs.  True if there are any.
 */
extern bool undo_first_writes (struct dm_mirror *m, unsigned long legs, sector_t sector,
                               sector_t count);

/* Like undo_write, after a crash.  A finding is undone if it is of a write that may not have ended,
 * and legs that the quorum needs have no room for it.  True if so: the comparison has to be made
 * again.
 */
extern bool undo_unfinished (const struct comparison *s);

/* leg-io.c: requests that take the journal of the checksums along (E4). */

/* Set the fields of *WHICH that the checksums need for a request to LEGS. */
extern void leg_io_describe (struct dm_mirror *m, unsigned long legs, bool may_batch,
                             struct dm_sum_legs *which);
/* As leg_io_run, with the batches of WHICH, which it ends.  Sets *REPEAT to the legs that need the
 * request again, without a batch.
 */
extern unsigned long leg_io_run_batched (struct dm_mirror *m, const struct dm_io_request *request,
                                         unsigned long legs, sector_t sector, sector_t count,
                                         struct dm_sum_legs *which, unsigned long *repeat,
                                         struct dm_io_result *results);
/* As leg_io_run, but the RESULTS of other legs stay. */
extern unsigned long leg_io_repeat (struct dm_mirror *m, const struct dm_io_request *request,
                                    unsigned long legs, sector_t sector, sector_t count,
                                    struct dm_io_result *results);

/* A flush of LEGS with the checksums.  The second function returns as leg_io_run does, and
 * dm_sum_end_flush has to follow.
 */
struct leg_flush {
  struct dm_sum_legs which;
  struct dm_sum_flush sums;
};
extern void leg_io_begin_flush (struct dm_mirror *m, unsigned long legs, struct leg_flush *f);
extern unsigned long leg_io_run_flush (struct dm_mirror *m, unsigned long legs, struct leg_flush *f,
                                       struct dm_io_result *results);

/* For leg-io*.c alone: what comes before and after each request to legs. */

/* Sets the regions for dm_io, and returns their number. */
extern unsigned int leg_io_begin (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                  sector_t sector, sector_t count, struct io_region *where);
/* SOME are the results of dm_io.  Sets RESULTS, and returns what leg_io_run does. */
extern unsigned long leg_io_end (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                 const struct dm_io_result *some, struct dm_io_result *results);
/* The copy that FAILURE describes has FAILED on these legs.  Returns as leg_io_write_copy does. */
extern int leg_io_end_copy (struct dm_mirror *m, struct leg_failure *failure, unsigned long failed,
                            const struct dm_io_result *results, bool is_counted);

#endif /* DMIO_IO_PRIVATE_H */
