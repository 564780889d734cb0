/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Drives repair_range through the volume for all background jobs.  It skips holes, and leaves
 * clients their share of the time.  Owns the throttle.
 */

#ifndef DMIO_MIRROR_REPAIR_SCAN_H
#define DMIO_MIRROR_REPAIR_SCAN_H

#include "dm-mirror/repair/repair.h"

extern struct throttle *scan_throttle_new (uint64_t rate_limit);
extern void scan_throttle_free (struct throttle *throttle);

/* Deal with the first of *COUNT sectors, from the beginning of a block on, and set *COUNT to how
 * many.  Returns what repair_range does; or 1 if they were holes, and nothing had to be read.  Then
 * waits: while clients are active, for twice as long as the work took; and in a resync or a
 * reconcile until the limit of dm_mirror_set_rate allows more.
 */
extern int scan_step (struct repair *r, sector_t sector, sector_t *count);

/* End those waits: the jobs are stopping, or paused. */
extern void scan_interrupt (struct dm_mirror *m);
extern uint64_t scan_rate_limit (struct dm_mirror *m);

/* Wait as scan_step does, after other work on BYTES that has BEGUN at that clock_now. */
extern void scan_throttle (struct dm_mirror *m, uint64_t begun, uint64_t bytes);

/* Around the pause of a client's request.  If the quorum needs a recovering leg, the resync has no
 * rate limit meanwhile (Q11).  HAS_BEGUN is the result of the first function.
 */
extern bool scan_begin_wait (struct dm_mirror *m);
extern void scan_end_wait (struct dm_mirror *m, bool has_begun);

/* True while clients are active, unless their writes wait for a resync. */
extern bool scan_gives_way (struct dm_mirror *m);
/* True if the last step of the resync has copied only a part of its blocks, to leg servers.  Such a
 * step spends its time on round trips, and leaves disks and network mostly idle.
 */
extern bool scan_is_scattered (const struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_SCAN_H */
