/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checkpoints: flush the legs and the checksums, record the stamps of the legs, and mark dirty
 * chunks clean that are idle (W2, I1).  And the lease, during which legs may be written (S4).
 */

#ifndef DMIO_MIRROR_MONITOR_CHECKPOINT_H
#define DMIO_MIRROR_MONITOR_CHECKPOINT_H

#include "dm-mirror/mirror-private.h"

#define CHECKPOINT_NSEC (2 * NSEC_PER_SEC)

extern struct checkpoint *checkpoint_new (void);
extern void checkpoint_free (struct checkpoint *c);

/* A job.  It also notices files of legs and of log copies that are deleted or replaced while they
 * are in use, restores copies of the log that have failed, and finds out when the mirror is idle.
 */
extern uint64_t checkpoint_job (struct dm_mirror *m);
/* A job of its own, so that it never waits for a leg. */
extern uint64_t checkpoint_lease_job (struct dm_mirror *m);

/* One checkpoint.  It leaves dirty what was written since the last. */
extern void checkpoint_clean (struct dm_mirror *m);
/* Only record the stamps.  False if a leg cannot be flushed, the log cannot be written, or legs
 * have changed meanwhile.
 */
extern bool checkpoint_stamp (struct dm_mirror *m);
/* The last, when no job runs and no client writes any more. */
extern void checkpoint_final (struct dm_mirror *m);

#endif /* DMIO_MIRROR_MONITOR_CHECKPOINT_H */
