/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs that copy chunks to recovering legs (S1), reconcile chunks in the background (R2), and
 * let a leg join when it has everything.  Owns their position.
 */

#ifndef DMIO_MIRROR_REPAIR_RESYNC_H
#define DMIO_MIRROR_REPAIR_RESYNC_H

#include "dm-mirror/mirror-private.h"

extern struct resync *resync_new (void);
extern void resync_free (struct resync *r);

/* A job.  Several may run at once. */
extern uint64_t resync_job (struct dm_mirror *m);

/* Called with no range locked, before a write to these sectors or, with COUNT 0, a flush.  If there
 * is no quorum only because chunks in doubt are out of sync on legs that are used in part, wait for
 * them to be copied.
 */
extern void resync_await_quorum (struct dm_mirror *m, sector_t sector, sector_t count);
/* True if the last pass has failed to copy some chunks. */
extern bool resync_is_stuck (struct dm_mirror *m);

/* Bytes per second that were compared lately.  One job calls resync_measure_rate every INTERVAL. */
extern uint64_t resync_rate (const struct dm_mirror *m);
extern void resync_measure_rate (struct dm_mirror *m, uint64_t interval);

#endif /* DMIO_MIRROR_REPAIR_RESYNC_H */
