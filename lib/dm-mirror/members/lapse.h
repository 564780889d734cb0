/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the checksums that are stored with a leg as current as the leg (E6): a leg is not written
 * unless its own log copy knows of that, or its mtime shows it.  Has no state.
 */

#ifndef DMIO_MIRROR_MEMBERS_LAPSE_H
#define DMIO_MIRROR_MEMBERS_LAPSE_H

#include "dm-mirror/mirror-private.h"

enum lapse_verdict {
  LAPSE_NONE,    /* the legs may be written */
  LAPSE_CHANGED, /* something was done about it, or time has passed: ask again */
  LAPSE_REFUSED, /* a leg that is needed must not be written */
};

/* Call this before a client's write is sent to LEGS.  May wait for I/O or the mtime window.  *SINCE
 * is 0 in the first call for a write, and keeps the time at which it began to wait.
 */
extern enum lapse_verdict lapse_before_write (struct dm_mirror *m, unsigned long legs,
                                              uint64_t *since);

/* False if the resync of the leg must not begin yet. */
extern bool lapse_allows_recovery (struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_MEMBERS_LAPSE_H */
