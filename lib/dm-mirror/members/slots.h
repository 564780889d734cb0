/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The slots of removed legs are used again once nothing refers to them.  Only one thread at a time
 * may call dm_mirror_free_slot.
 */

#ifndef DMIO_MIRROR_MEMBERS_SLOTS_H
#define DMIO_MIRROR_MEMBERS_SLOTS_H

#include "dm-mirror/mirror-private.h"

extern struct slots *slots_new (void);
extern void slots_free (struct slots *s);

/* True for the slot of a removed leg whose device may be gone: see JOBS_VISIT. */
extern bool slots_is_retired (const struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_MEMBERS_SLOTS_H */
