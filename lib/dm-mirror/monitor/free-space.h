/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How much room the file systems of the legs have, and whether that is little enough for a warning
 * (E10, H2).
 */

#ifndef DMIO_MIRROR_MONITOR_FREE_SPACE_H
#define DMIO_MIRROR_MONITOR_FREE_SPACE_H

#include "dm-mirror/mirror-private.h"

extern struct space *space_new (void);
extern void space_free (struct space *space);

/* Measure the free space of the legs.  If another thread is doing that, return at once. */
extern uint64_t space_job (struct dm_mirror *m);
/* These LEGS had no room for a write.  That reveals quotas, and servers that report no space. */
extern void space_note_full (struct dm_mirror *m, unsigned long legs);
/* True if one of LEGS is known to have more holes than its file system has room. */
extern bool space_may_run_out (struct dm_mirror *m, unsigned long legs);
/* These LEGS have had no room for what was copied to them. */
extern void space_note_unfit (struct dm_mirror *m, unsigned long legs);
/* Returns the LEGS for which space_note_unfit was called since the last call.  Only one thread at a
 * time is between these two functions.
 */
extern unsigned long space_begin_reclaim (struct dm_mirror *m, unsigned long legs);
extern void space_end_reclaim (struct dm_mirror *m);
/* The slot is to get another leg. */
extern void space_forget (struct dm_mirror *m, unsigned int leg);
/* Add what is known to the status of a leg.  Does not wait. */
extern void space_get_status (struct dm_mirror *m, struct dm_mirror_leg_status *status);

#endif /* DMIO_MIRROR_MONITOR_FREE_SPACE_H */
