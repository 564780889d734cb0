/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* E10: a resync goes from the beginning of the volume to its end.  A leg that has found no room for
 * that may still have data further on which the volume has given up.  So it sheds that first.
 */

#ifndef DMIO_MIRROR_REPAIR_RECLAIM_H
#define DMIO_MIRROR_REPAIR_RECLAIM_H

#include "dm-mirror/mirror-private.h"

/* Called by each job of the resync before it copies.  One does it, and the others wait. */
extern void reclaim_trimmed (struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_RECLAIM_H */
