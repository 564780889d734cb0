/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which machines fail together (Q18).  These functions do no I/O. */

#ifndef DMIO_CLUSTER_MACHINES_ZONES_H
#define DMIO_CLUSTER_MACHINES_ZONES_H

#include "cluster/inventory.h"

/* A machine that has no survey, or does not tell, shares nothing with another. */
extern bool zones_same_computer (const struct survey *a, const struct survey *b);
extern bool zones_same_zone (const struct survey *a, const struct survey *b);

/* A warning if two of the SURVEYS, which are those of the voters of the volume NAME, are in one
 * zone; else NULL.  To be freed with g_free.
 */
extern char *zones_warning (const char *name, const GPtrArray *surveys);
extern char *zones_volume_warning (const struct inventory_volume *v);

#endif /* DMIO_CLUSTER_MACHINES_ZONES_H */
