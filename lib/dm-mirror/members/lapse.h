/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the checksums that lie with a leg as current as that leg (E6): a leg is not written behind
 * the back of its own copy of the log.  Has no state.
 */

#ifndef DMIO_MIRROR_MEMBERS_LAPSE_H
#define DMIO_MIRROR_MEMBERS_LAPSE_H

#include "dm-mirror/mirror-private.h"

enum lapse_verdict {
  LAPSE_NONE,    /* the legs may be written */
  LAPSE_CHANGED, /* something was done about it, or time has passed: ask again */
  LAPSE_REFUSED, /* one must not be written, and is needed */
};

/* Before a client's write is sent to LEGS.  May wait for I/O, and for a lease. */
extern enum lapse_verdict lapse_before_write (struct dm_mirror *m, unsigned long legs);

/* False if the recovery of the leg must not begin yet. */
extern bool lapse_allows_recovery (struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_MEMBERS_LAPSE_H */
