/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the machines show of a volume that 'create --from' has copied while it had no majority
 * (Q13).  These functions do no I/O.
 */

#ifndef DMIO_CLUSTER_MACHINES_RESCUED_H
#define DMIO_CLUSTER_MACHINES_RESCUED_H

#include "cluster/inventory.h"

/* Set what V says of its rescue.  ALL has the logs of all volumes, and V has its members. */
extern void rescued_judge (const struct inventory *all, struct inventory_volume *v);

/* True if the rescue of V is complete, and its new volume is in ALL or V was destroyed. */
extern bool rescued_is_superseded (const struct inventory *all, const struct inventory_volume *v);

/* A rescued volume with that NAME and another UUID; or NULL. */
extern const struct inventory_volume *rescued_namesake (const struct inventory *all,
                                                        const char *name, const char *uuid);

#endif /* DMIO_CLUSTER_MACHINES_RESCUED_H */
