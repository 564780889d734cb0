/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The former machines of volumes (Q16): those on which the record lists a retired replica, and
 * those that the tombstones of a destroyed volume list.  No volume needs them, so only the commands
 * that deal with leftovers or keys wait for them.  A UUID that is NULL means all volumes.
 */

#ifndef DMIO_HOST_FORMER_H
#define DMIO_HOST_FORMER_H

#include "cluster/inventory.h"
#include "host/host.h"

/* Their present addresses, to be freed with g_strfreev.  A machine may be a member again. */
extern char **former_addresses (const struct inventory *all, const char *uuid);
/* Likewise those that V will have once it is destroyed. */
extern char **former_and_members (const struct inventory *all, const struct inventory_volume *v);
/* The tombstone for the deletion of the voter with this NUMBER on the machine ON, to be freed with
 * g_free. */
extern char *former_tombstone (const struct inventory *all, const struct inventory_volume *v,
                               const struct inventory_machine *on, int number);

/* Add them to ALL, whose volumes are made anew. */
extern void former_ask (struct inventory *all, const char *uuid);
/* The same for each volume called NAME that has left a tombstone. */
extern void former_ask_called (struct inventory *all, const char *name);

/* Name those that answer, and show neither the replica nor its deletion.  This looks ONLY at that
 * machine, unless it is NULL.  Returns their number.
 */
extern unsigned int former_report_blank (const struct host *host, const struct inventory *all,
                                         const char *uuid, const struct inventory_machine *only);

/* Have all hosts forget the former machines that BEFORE lists, and whose replicas the later
 * inventory NOW shows as deleted.
 */
extern void former_forget_deleted (const struct host *host, const struct inventory *before,
                                   const struct inventory *now);
/* The same for the machine at ADDRESS, whatever it has. */
extern void former_give_up (const struct host *host, const struct inventory *all,
                            const char *address);

#endif /* DMIO_HOST_FORMER_H */
