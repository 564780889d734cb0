/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reports and counts the blocks that are served, copied or taken although they do not match their
 * checksums (E8).  Any thread can call these functions, and none waits.
 */

#ifndef DMIO_MIRROR_REPAIR_UNVERIFIED_H
#define DMIO_MIRROR_REPAIR_UNVERIFIED_H

#include "dm-mirror/mirror-private.h"

extern struct unverified *unverified_new (void);
extern void unverified_free (struct unverified *u);

enum unverified_cause {
  UNVERIFIED_IN_DOUBT, /* a write that was not flushed, or has failed, may be the reason */
  UNVERIFIED_WEAK,     /* the checksums are weak */
  UNVERIFIED_UNREAD,   /* they cannot be read now */
};

/* Call this before the data is used.  LEGS, a set that is not empty, have the data. */
extern void unverified_add (struct dm_mirror *m, enum unverified_cause cause, unsigned long legs,
                            sector_t sector, sector_t count);

/* These sectors have been written.  If they fail their checksums again, that is reported again. */
extern void unverified_forget (struct dm_mirror *m, sector_t sector, sector_t count);

/* Call this every second.  It reports the ranges that were too many for an event each. */
extern void unverified_report (struct dm_mirror *m);

/* How many bytes have been reported. */
extern uint64_t unverified_bytes (const struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_UNVERIFIED_H */
