/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* With a majority log, a client's request waits while the server lacks the majority, the quorum or
 * the lease, and is tried again if it has failed for that (Q2, Q6).  Without one it is tried once.
 *
 * A write that waits holds no range in m->ranges, so it holds up no recovery.  It has its range in
 * m->held, which is taken first: no other write comes between two of its tries.
 */

#ifndef DMIO_MIRROR_IO_HOLD_H
#define DMIO_MIRROR_IO_HOLD_H

#include "dm-mirror/mirror-private.h"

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

#endif /* DMIO_MIRROR_IO_HOLD_H */
