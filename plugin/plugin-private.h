/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmio.c needs beyond the interface of nbdkit. */

#ifndef DMIO_PLUGIN_PRIVATE_H
#define DMIO_PLUGIN_PRIVATE_H

#include <stdint.h>

#include "backup/point.h"
#include "control/clients.h"

/* peer.c: What is known of the program at the other end of a connection. */

/* The earliest time at which the client's process can have begun, in nsec of CLOCK_BOOTTIME; 0
 * unless it is on a Unix socket, and visible to this process.  For the thread of the connection.
 */
extern uint64_t peer_birth (void);

/* The client's process, user or address.  Likewise for the thread of the connection. */
extern struct client peer_describe (void);

/* shutdown.c: A server with a majority log that is shutting down hangs up instead of
 * failing requests, so that clients send them to the next server (Q6).  nbdkit would answer them
 * with ESHUTDOWN after SIGTERM, and run until the clients leave.
 */

/* For .after_fork.  If the process is told to end while it has clients, END is called once no
 * request is under way, and the process ends.  Returns 0 or an errno. */
extern int shutdown_prepare (void (*end) (void));

/* For .open and .close.  The first returns 0 or an errno. */
extern int shutdown_add_client (void);
extern void shutdown_remove_client (void);

/* For .cleanup: nbdkit ends by itself.  Does not return if that shutdown has begun. */
extern void shutdown_cancel (void);

/* Call these around every use of the volume for a client.  Once the process is ending, the first
 * never returns, and the second returns only if the request has SUCCEEDED.
 */
extern void shutdown_enter (void);
extern void shutdown_leave (bool succeeded);

/* For pause of struct volume_owner.  False if the process is ending, or the client has gone. */
extern bool shutdown_pause (void *unused);

/* points.c: Exports of restore points.  Errors are reported, and returned as nbdkit wants them. */

struct nbdkit_extents;

/* TEXT is the value of backup=.  To be called once. */
extern struct point *points_open_backup (const char *text);
extern int points_pread (struct point *p, void *data, uint32_t count, uint64_t offset);
extern int points_extents (const struct point *p, uint32_t count, uint64_t offset,
                           struct nbdkit_extents *extents);

#endif /* DMIO_PLUGIN_PRIVATE_H */
