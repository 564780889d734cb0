/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Events for changes of the mirror's health (H1).  There is one mirror, as there is one list of
 * events.
 */

#ifndef DMIO_HEALTH_EVENTS_H
#define DMIO_HEALTH_EVENTS_H

#include "dm-mirror/dm-mirror.h"

/* Before dm_mirror_start.  TIMEOUT is timeout=, in seconds. */
extern void health_events_start (struct dm_mirror *mirror, unsigned int timeout);

/* After dm_mirror_free. */
extern void health_events_end (void);

#endif /* DMIO_HEALTH_EVENTS_H */
