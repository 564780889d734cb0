/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The slots of removed legs are used again once nothing refers to them.  One thread at a time may
 * call the last two functions.
 */

#ifndef DMIO_MIRROR_MEMBERS_SLOTS_H
#define DMIO_MIRROR_MEMBERS_SLOTS_H

#include "dm-mirror/mirror-private.h"

extern struct slots *slots_new (void);
extern void slots_free (struct slots *s);

/* True of the slot of a removed leg whose device may be gone: see JOBS_VISIT. */
extern bool slots_is_retired (const struct dm_mirror *m, unsigned int leg);

/* The slot of a removed leg, not one of KEPT, that nothing refers to any more; or -1.  And let a
 * new leg have that slot.
 */
extern int slots_find_unused (struct dm_mirror *m, unsigned long kept);
extern void slots_recycle (struct dm_mirror *m);

#endif /* DMIO_MIRROR_MEMBERS_SLOTS_H */
