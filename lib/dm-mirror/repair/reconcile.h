/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reconciles the legs in sync for a request that cannot go on otherwise: the chunks that may differ
 * after a crash or after a write that all legs refused (R2, W4), and all dirty chunks after a
 * failed flush (F1).  One thread does the work, and others that need the same wait for it.
 * Functions that return int return 0 or a negative errno, and are called with no range locked.
 */

#ifndef DMIO_MIRROR_REPAIR_RECONCILE_H
#define DMIO_MIRROR_REPAIR_RECONCILE_H

#include "dm-mirror/mirror-private.h"

extern struct reconcile *reconcile_new (void);
extern void reconcile_free (struct reconcile *r);

/* Reconcile the chunks of these sectors that may differ. */
extern int reconcile_chunks (struct dm_mirror *m, sector_t sector, sector_t count);
/* Ensure that these sectors can be read from any leg in sync. */
extern int reconcile_for_read (struct dm_mirror *m, sector_t sector, sector_t count);
/* RESULT is that of a REPAIR_RECONCILE.  If the only leg in sync could not be written, it is
 * distrusted until it has been rewritten, and 0 is returned; else RESULT.  REFUSED is
 * leg_io_count_refused_copies from before the repair.
 */
extern int reconcile_excuse (struct dm_mirror *m, int result, uint64_t refused);

/* Write all dirty chunks again to the unflushed legs, from another leg in sync or with what they
 * return themselves, and flush them.  0 also if there are none; -EIO also if it is too early for
 * another try.
 */
extern int reconcile_rewrite (struct dm_mirror *m);
/* Call this before legs are reconciled.  A reconcile ends with a flush, which would fail on all
 * unflushed legs and could drop all legs but one.  So they are rewritten first, if several legs are
 * in sync.
 */
extern void reconcile_prepare (struct dm_mirror *m);
/* Flush LEGS after a reconcile.  Also true if the only leg in sync is unflushed: there is no other
 * leg from which it could differ, and the loss is reported to all clients.
 */
extern bool reconcile_flush (struct dm_mirror *m, unsigned long legs);

#endif /* DMIO_MIRROR_REPAIR_RECONCILE_H */
