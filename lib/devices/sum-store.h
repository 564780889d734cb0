/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the copies of the checksums are.  A copy of the log in a regular file has them as a
 * sidecar. One on a block device or an NBD server has them in its own region, from SUM_STORE_OFFSET
 * on, if there is room.  No log reaches that far, so neither ever has to move for the other.
 *
 * Any thread can call these functions.
 */

#ifndef DMIO_VOLUME_SUM_STORE_H
#define DMIO_VOLUME_SUM_STORE_H

#include "dm-sum/dm-sum.h"
#include "devices/devices.h"

#define SUM_STORE_OFFSET DM_LOG_MAX_SECTORS

struct sum_store;

/* The arguments must live as long as the result. */
extern struct sum_store *sum_store_new (struct devices *devices, struct dm_log *log);
/* After dm_sum_free.  S may be NULL. */
extern void sum_store_free (struct sum_store *s);
/* For dm_sum_new. */
extern struct dm_sum_store sum_store_interface (struct sum_store *s);

/* The size of a region that has room for the log and the checksums of VOLUME. */
static inline sector_t
sum_store_sectors (sector_t volume)
{
  return SUM_STORE_OFFSET + dm_sum_sectors (volume);
}

/* The copy of the log at PLACE, which is no regular file, is in REGION, all of which may be
 * written. To be called again when that changes.
 */
extern void sum_store_offer (struct sum_store *s, const char *place,
                             const struct io_region *region);
/* That copy is about to be closed.  False if requests to its checksums are still under way: then
 * its device has to stay open as long as S.
 */
extern bool sum_store_withdraw (struct sum_store *s, const char *place);

/* Remove the checksums of the copy of the log at PLACE, of any kind, unless they are open. */
extern void sum_store_remove (struct sum_store *s, const char *place);

#endif /* DMIO_VOLUME_SUM_STORE_H */
