/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The agent is the parent of a node's servers and devices, and has a pod of its own: so they
 * outlive the driver.  It does for them what systemd does on a host.
 *
 * The driver sends a line "VERB NAME".  The reply is a code of gRPC, a blank and a message.  A new
 * driver meets old agents, so that must not change.
 */

#ifndef DMIO_CSI_AGENT_H
#define DMIO_CSI_AGENT_H

#include <gio/gio.h>

#include "csi/call.h"

/* Serve the volume here, and attach it, or let its device follow its size; and undo all that. */
#define AGENT_ATTACH "attach"
#define AGENT_DETACH "detach"

/* To be freed with g_free. */
extern char *agent_socket (void);

/* Begins to serve, in the default main context.  Takes LISTENER. */
extern void agent_start (GSocket *listener);

/* For the driver. */
extern bool agent_ask (struct call *c, const char *verb, const char *name);

#endif /* DMIO_CSI_AGENT_H */
