/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmio.c needs beyond the interface of nbdkit. */

#ifndef DMIO_PLUGIN_PRIVATE_H
#define DMIO_PLUGIN_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include "control/clients.h"

/* peer.c: What is known of the program at the other end of a connection. */

/* When its process began, at the earliest, in nsec of CLOCK_BOOTTIME; 0 unless it is on a Unix
 * socket, and this process can see it.  For the thread of the connection.
 */
extern uint64_t peer_birth (void);

/* Who it is.  Likewise for that thread. */
extern struct client peer_describe (void);

/* shutdown.c: A server with a majority log answers no request with an error because it ends or has
 * to wait: it hangs up (Q6), so that clients send their requests to the next server.  nbdkit would
 * answer them with ESHUTDOWN after SIGTERM, and run until they leave.
 */

/* For .after_fork.  If the process is told to end while HAS_CLIENTS is true, END is called once no
 * request is under way, and the process ends.  Returns 0 or an errno. */
extern int shutdown_prepare (bool (*has_clients) (void), void (*end) (void));

/* For .cleanup: nbdkit ends by itself.  Does not return if the above has begun. */
extern void shutdown_cancel (void);

/* Around all that uses the volume for a client.  They do not return once the process is ending; the
 * second only if the request has not SUCCEEDED. */
extern void shutdown_enter (void);
extern void shutdown_leave (bool succeeded);

/* For pause of struct volume_owner.  False if the process is ending, or the client has gone. */
extern bool shutdown_pause (void *unused);

#endif /* DMIO_PLUGIN_PRIVATE_H */
