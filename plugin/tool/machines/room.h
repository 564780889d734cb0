/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The figures of a machine that 'machine list', 'status --check' and the metrics show. */

#ifndef DMIO_TOOL_MACHINES_ROOM_H
#define DMIO_TOOL_MACHINES_ROOM_H

#include "cluster/inventory.h"
#include "cluster/room.h"

/* M must have answered. */
extern struct room room_of (const struct inventory *all, const struct inventory_machine *m);

/* By the rule for the health problem space-low. */
extern bool room_is_low (const struct room *room);

#endif /* DMIO_TOOL_MACHINES_ROOM_H */
