/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls methods of dmio-control(7) on the server of a volume on machines, wherever that is.
 *
 * A server on this host is reached by its control socket, and one on another host through the leg
 * servers.  A volume whose last server is dead (Q12) gets a server of this process, which serves no
 * client, and gives way to any other.  These functions may wait a minute for the last server to
 * return or to count as dead.  The main thread alone calls them.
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

/* True if the server is that of this process.  A call can change that. */
extern bool callee_is_own (const struct callee *c);

/* Returns the result of METHOD, an object; or NULL with a message in *ERROR.  PARAMS, an object,
 * may be floating.  A server on another host takes only what control/other-hosts.c allows.  After a
 * failure, C can only be closed.
 */
extern GVariant *callee_call (struct callee *c, const char *method, GVariant *params, char **error);

#endif /* DMIO_TOOL_MACHINES_CALL_H */
