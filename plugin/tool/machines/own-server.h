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

#include "host/host.h"

/* See struct host_ops. */
extern struct own_server *own_server_start (void *unused, const GPtrArray *parameters,
                                            bool *is_for_now, char **error);
extern void own_server_stop (struct own_server *s);
extern const char *own_server_control (const struct own_server *s);
extern char *own_server_failure (struct own_server *s);

/* From now on the warnings of such a server are printed when it is stopped. */
extern void own_server_show_warnings (void);

#endif /* DMIO_TOOL_MACHINES_OWN_SERVER_H */
