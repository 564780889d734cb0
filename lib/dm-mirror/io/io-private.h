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

/* hold.c: With a majority log, a client's request waits while the server lacks the majority, the
 * quorum or the lease, and is tried again if it has failed for that (Q2, Q6).  Without one it is
 * tried once.
 *
 * A write that waits holds no range in m->ranges, so it holds up no recovery.  It has its range in
 * m->held, which is taken first: no other write comes between two of its tries.
 */

/* The caller sets the fields up to the empty line, and the others to zero. */
struct hold {
  struct dm_mirror *mirror;
  enum dm_io_op op;
  sector_t sector, count;
  struct dm_io_result *results; /* of the last try */

  unsigned int tries;
  bool is_excused;              /* the last try has failed for a reason that passes */
  uint64_t version, generation; /* of the legs and the log before it */
  uint64_t sums_version;
};

/* Call this before the first try, and after each that has failed.  False: the request has failed.
 */
extern bool hold_next_try (struct hold *h);

/* True if the request would not have to wait now.  A read asks that when it has its data. */
extern bool hold_is_ready (struct hold *h);

/* undo.c: E10: too few legs had room for a client's write.  None of them is to blame, but each has
 * taken another part.  What not all have is undone, which needs no room: so each block ends as it
 * was, or as the client wanted it, on all legs and with the checksum of that.  Has no state.
 */

/* Called with the blocks locked, after DATA was sent to the legs; NULL: zeroes.  RUNS, or NULL, are
 * those of the write, which has begun in the checksums: they are set for the blocks that end new,
 * and the caller takes back the rest.  False if the legs may still differ.
 */
extern bool undo_write (struct dm_mirror *m, const void *data, sector_t sector, sector_t count,
                        const struct dm_sum_run *runs);

/* Called like that, for a write that LEGS have done.  Its blocks that surely were zero are made
 * holes again there.  True if there are any.
 */
extern bool undo_first_writes (struct dm_mirror *m, unsigned long legs, sector_t sector,
                               sector_t count);

/* The same as undo_write, after a crash.  If a finding is of a write that may not have ended, and
 * legs that the quorum needs have no room for it, it is undone.  True if so: the survey is to be
 * made again.
 */
extern bool undo_unfinished (const struct comparison *s);

/* For leg-io*.c alone: what comes before and after each request to legs. */

/* Sets the regions for dm_io, and returns their number. */
extern unsigned int leg_io_begin (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                  sector_t sector, sector_t count, struct io_region *where);
/* SOME are the results of dm_io.  Sets RESULTS and returns as leg_io_run does. */
extern unsigned long leg_io_end (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                 const struct dm_io_result *some, struct dm_io_result *results);
/* The copy that FAILURE describes has FAILED on these legs.  Returns as leg_io_write_copy does. */
extern int leg_io_end_copy (struct dm_mirror *m, struct leg_failure *failure, unsigned long failed,
                            const struct dm_io_result *results);

#endif /* DMIO_IO_PRIVATE_H */
