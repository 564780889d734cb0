/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The recent set is the blocks that were written since the last checkpoint.  Only they can differ
 * between legs, or from their checksums, after a crash (E7).  Leg servers keep the set.  This
 * module notifies them of checkpoints, and owns the set that a start finds.
 */

#ifndef DMIO_MIRROR_REPAIR_RECENT_SET_H
#define DMIO_MIRROR_REPAIR_RECENT_SET_H

#include "dm-mirror/mirror-private.h"

extern struct recent *recent_new (void);
extern void recent_free (struct recent *r);

/* At a start after a crash: ask the servers of LEGS, which were in sync and have kept their caches.
 * Returns the legs whose servers have a set; the result is the union of these sets.
 */
extern unsigned long recent_load (struct dm_mirror *m, unsigned long legs);
/* Still at the start: the set as a block-list.h, or NULL. */
extern const GArray *recent_blocks (const struct dm_mirror *m);

/* The set is not needed any more, or a leg is in sync that has not contributed to it. */
extern void recent_forget (struct dm_mirror *m);

/* How many of these sectors come before the first chunk that has become unreconciled since the
 * start.  Does not wait.
 */
extern sector_t recent_count_inherited (struct dm_mirror *m, sector_t sector, sector_t count);

/* *COUNT sectors begin at a block, in unreconciled chunks.  Returns how many of them, from the
 * first on, are outside the set and so equal on the legs in sync.  Sets *COUNT to how many follow
 * that may differ.  Without a set these numbers are 0 and all.  Does not wait.
 */
extern sector_t recent_skip (struct dm_mirror *m, sector_t sector, sector_t *count);
/* False if there is no set that recent_skip could use. */
extern bool recent_is_known (struct dm_mirror *m);

/* If it is time, have the leg servers forget what has been written until now; while chunks are
 * dirty only if THOROUGH, as it costs a flush.  For the checkpoint job, or before that starts.
 */
extern void recent_checkpoint (struct dm_mirror *m, bool thorough);

#endif /* DMIO_MIRROR_REPAIR_RECENT_SET_H */
