/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The former machines of volumes: those on which the record lists a retired replica (Q16).  No
 * volume needs them, so only the commands that delete replicas wait for them.
 */

#ifndef DMIO_HOST_FORMER_H
#define DMIO_HOST_FORMER_H

#include "cluster/inventory.h"
#include "host/host.h"

/* The addresses, to be freed with g_strfreev.  A machine may have become a member again. */
extern char **former_addresses (const struct inventory_volume *v);

/* Add the former machines of the volume UUID to ALL; if that is NULL, of all volumes.  The volumes
 * of ALL are made anew.
 */
extern void former_ask (struct inventory *all, const char *uuid);

/* Have all hosts forget the former machines that BEFORE lists, and whose replicas the later
 * inventory NOW shows as deleted.
 */
extern void former_forget_deleted (const struct host *host, const struct inventory *before,
                                   const struct inventory *now);
/* The same for the machine at ADDRESS, whatever it has. */
extern void former_give_up (const struct host *host, const struct inventory *all,
                            const char *address);

#endif /* DMIO_HOST_FORMER_H */
