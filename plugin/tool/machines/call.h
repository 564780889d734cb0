/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls methods of dmio-control(7) on the server of a volume on machines, wherever that is.
 *
 * A server on this host is reached by its control socket, and one on another host through the leg
 * servers.  A volume that is served nowhere gets a server of this process, which serves no client
 * and never takes over.  The main thread alone calls these functions.
 */

#ifndef DMIO_TOOL_MACHINES_CALL_H
#define DMIO_TOOL_MACHINES_CALL_H

#include "cluster/inventory.h"

struct callee;

/* V must outlive the result.  NULL with a message in *ERROR, which does not name the volume. */
extern struct callee *callee_open (const struct inventory_volume *v, char **error);
/* Ends a server that callee_open has started, as the end of this process does.  C may be NULL. */
extern void callee_close (struct callee *c);

typedef struct callee Callee;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Callee, callee_close)

/* True if callee_open has started the server. */
extern bool callee_is_own (const struct callee *c);

/* Returns the result of METHOD, an object; or NULL with a message in *ERROR.  PARAMS, an object,
 * may be floating.  A server on another host takes only what control/other-hosts.c allows.
 */
extern GVariant *callee_call (struct callee *c, const char *method, GVariant *params, char **error);

#endif /* DMIO_TOOL_MACHINES_CALL_H */
