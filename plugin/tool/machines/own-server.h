/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A server that dmioctl runs for a job on a stopped volume.  It listens for no NBD client: its only
 * connection is its standard input, so it ends in order when this process does.  It writes no data,
 * so it ends no run (D1), and it leaves no trace in this host's configuration.
 */

#ifndef DMIO_TOOL_MACHINES_OWN_SERVER_H
#define DMIO_TOOL_MACHINES_OWN_SERVER_H

#include "cluster/inventory.h"

struct own_server;

/* NULL with the reason in *ERROR.  It *IS_FOR_NOW if the last server is not known to be dead (Q12),
 * or another is just starting.
 */
extern struct own_server *own_server_start (const struct inventory_volume *v, bool *is_for_now,
                                            char **error);
/* Returns when it has ended.  S may be NULL. */
extern void own_server_stop (struct own_server *s);

extern const char *own_server_control (const struct own_server *s);

/* The address by which such a server knows the machine of M: the recorded one while that leads
 * there, as other hosts may know no other (Q8).  This may wait for that address.
 */
extern const char *own_server_address (const struct inventory_member *m);

/* If it has ended by itself: its last message, to be freed with g_free.  Else NULL. */
extern char *own_server_failure (struct own_server *s);

#endif /* DMIO_TOOL_MACHINES_OWN_SERVER_H */
