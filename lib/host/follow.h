/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the files of a host in step with where machines and members are now (Q8).  ALL must be
 * of all known machines, after inventory_ask_recorded.
 */

#ifndef DMIO_HOST_FOLLOW_H
#define DMIO_HOST_FOLLOW_H

#include "cluster/inventory.h"
#include "host/host.h"

/* Make each configuration of a volume of ALL name its present members, and the list of machines
 * their present addresses.  All other lines stay.  The caller has host_lock_machines.
 */
extern bool follow_all (const struct host *host, const struct inventory *all, char **error);

/* The same for the configuration of V alone, if this host has one. */
extern bool follow_one (const struct host *host, const struct inventory *all,
                        const struct inventory_volume *v, char **error);

/* Why the members of V are not known, as a constant or a part of V; NULL if they are. */
extern const char *follow_obstacle (const struct inventory_volume *v);

/* Give the spares of the volumes of ALL the present addresses of their machines.  These are in the
 * logs, so this calls servers.  False after a note.
 */
extern bool follow_spares (const struct host *host, const struct inventory *all);

#endif /* DMIO_HOST_FOLLOW_H */
