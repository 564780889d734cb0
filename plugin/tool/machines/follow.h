/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the files of this host in step with where machines and members are now (Q8).  ALL must be
 * of all known machines, after inventory_ask_recorded.  These functions exit with a message if they
 * cannot write.
 */

#ifndef DMIO_TOOL_MACHINES_FOLLOW_H
#define DMIO_TOOL_MACHINES_FOLLOW_H

#include "cluster/inventory.h"
#include "tool/service/register.h"

/* Add the SPECs of the present members of V to R. */
extern void follow_members (const struct inventory *all, const struct inventory_volume *v,
                            struct registration *r);

/* Make each configuration of a volume of ALL name its present members, and the list of machines
 * their present addresses.  All other lines stay.  The caller has known_lock.
 */
extern void follow_all (const struct inventory *all);

/* Why the members of V are not known, as a constant or a part of V; NULL if they are. */
extern const char *follow_obstacle (const struct inventory_volume *v);

/* Give the spares of the volumes of ALL the present addresses of their machines.  These are in the
 * logs, so this calls servers.  False after a message.
 */
extern bool follow_spares (const struct inventory *all);

#endif /* DMIO_TOOL_MACHINES_FOLLOW_H */
