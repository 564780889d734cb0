/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Turns changes of the mirror's health into events (H1), and has the scrub save a list of damage
 * that has changed.
 */

#ifndef DMIO_VOLUME_HEALTH_EVENTS_H
#define DMIO_VOLUME_HEALTH_EVENTS_H

#include "volume/events.h"
#include "volume/scrub/scrub.h"

struct health_events;

/* Before dm_mirror_start.  TIMEOUT is timeout=, in seconds. */
extern struct health_events *health_events_new (struct dm_mirror *mirror, struct events *events,
                                                struct scrub *scrub, unsigned int timeout);
/* After dm_mirror_free. */
extern void health_events_free (struct health_events *h);

#endif /* DMIO_VOLUME_HEALTH_EVENTS_H */
