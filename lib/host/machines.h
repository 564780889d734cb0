/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The machines that a host knows (Q8): those in its list, and those that the configurations of its
 * mirrors name.
 */

#ifndef DMIO_HOST_MACHINES_H
#define DMIO_HOST_MACHINES_H

#include "cluster/inventory.h"
#include "cluster/known-machines.h"
#include "host/mirrors.h"

/* Call this before known_machines_read to change the list.  Returns a descriptor, which keeps
 * others from that until it is closed; or -1.
 */
extern int host_lock_machines (const struct host *host, char **error);
extern bool host_write_machines (const struct host *host, const GPtrArray *list, char **error);
/* Add MACHINES, of struct inventory_machine, to the list.  This takes the lock itself. */
extern bool host_remember_machines (const struct host *host, const GPtrArray *machines,
                                    char **error);

/* The addresses of all known machines, and MORE, which may be NULL; each once, to be freed with
 * g_strfreev.
 */
extern char **host_addresses (const struct host *host, const char *const *more, char **error);
/* The addresses in LIST, which may be NULL, and those that the configurations of MIRRORS name. */
extern char **host_addresses_of (const GPtrArray *list, const GPtrArray *mirrors);

/* The UUIDs of the volumes that those configurations name. */
extern char **host_uuids_of (const GPtrArray *mirrors);

/* Of the machines at host_addresses, and of those to which the volumes of this host have moved. */
extern struct inventory *host_inventory (const struct host *host, const char *const *more,
                                         unsigned int timeout, char **error);

/* The machine that the user means by TEXT, an address or an id.  *FOUND is NULL if ALL has none. */
extern bool host_find_machine (const struct host *host, const struct inventory *all,
                               const char *text, const struct inventory_machine **found,
                               char **error);
/* Likewise the volume that the configuration of MIRROR names; without one, the only of that name.
 */
extern bool host_find_volume (const struct inventory *all, const struct mirror *mirror,
                              const struct inventory_volume **found, char **error);

/* Fails if ALL has seen clones of the volume UUID; if that is NULL, of any volume. */
extern bool host_check_clones (const struct inventory *all, const char *uuid, char **error);

#endif /* DMIO_HOST_MACHINES_H */
