/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Claims and deletes the votes of a volume that is to be destroyed (Q12, Q13, tombstone.h). */

#ifndef DMIO_HOST_COMMANDS_VOTES_H
#define DMIO_HOST_COMMANDS_VOTES_H

#include "cluster/inventory.h"
#include "host/host.h"

/* True if a majority of the votes of V is deleted, or can be. */
extern bool votes_can_delete (const struct inventory *all, const struct inventory_volume *v);

/* True if a majority of the voters says that the last server of V is dead. */
extern bool votes_say_dead (const struct inventory *all, const struct inventory_volume *v);
/* A survey has the silence only of a voter that was opened since its leg server began: open all. */
extern void votes_open (const struct inventory_volume *v);
/* Have the voters that say so take a term for maintenance.  False if one has heard a server
 * meanwhile. */
extern bool votes_claim (const struct inventory *all, const struct inventory_volume *v);

/* Failures go to host_fail. */
extern void votes_delete (const struct host *host, const struct inventory *all,
                          const struct inventory_volume *v);

/* True if the last server of V is gone and dead, and has recorded no stop (Q12). */
extern bool votes_show_crash (const struct inventory_volume *v);

#endif /* DMIO_HOST_COMMANDS_VOTES_H */
