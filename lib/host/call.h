/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls methods of dmio-control(7) on the server of a volume on machines, wherever that is.
 *
 * A server on this host is reached by its control socket, and one on another host through the leg
 * servers.  A volume whose last server is dead (Q12) gets a server of this process, which serves no
 * client, and gives way to any other.  These functions may wait a minute for the last server to
 * return or to count as dead.  One thread at a time uses a callee.
 */

#ifndef DMIO_HOST_CALL_H
#define DMIO_HOST_CALL_H

#include "cluster/inventory.h"
#include "host/host.h"

struct callee;

/* V must outlive the result.  NULL with a message in *ERROR, which does not name the volume. */
extern struct callee *callee_open (const struct host *host, const struct inventory_volume *v,
                                   char **error);
/* Ends a server that callee_open has started, as the end of this process does.  C may be NULL. */
extern void callee_close (struct callee *c);

typedef struct callee Callee;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Callee, callee_close)

extern const struct host *callee_host (const struct callee *c);

/* True if the server is that of this process.  A call can change that. */
extern bool callee_is_own (const struct callee *c);
/* The control socket of the server; NULL if that is on another host. */
extern const char *callee_control (const struct callee *c);

/* Returns the result of METHOD, an object; or NULL with a message in *ERROR.  PARAMS, an object,
 * may be floating or NULL.  A server on another host takes only what control/other-hosts.c allows.
 * After a failure, C can only be closed.
 */
extern GVariant *callee_call (struct callee *c, const char *method, GVariant *params, char **error);

/* As callee_call, for the server that V has, through the leg servers.  These start no server. */
extern GVariant *callee_remote_call (const struct inventory_volume *v, const char *method,
                                     GVariant *params, char **error);
extern GVariant *callee_remote_status (const struct inventory_volume *v, char **error);

/* Call METHOD with KEY=VALUE, and with to=TO unless that is NULL. */
extern bool callee_change (struct callee *c, const char *method, const char *key, const char *value,
                           const char *to, char **error);

/* What the user is told of the ERROR object of an answer, to be freed with g_free.  NULL if ERROR
 * is NULL, or has no message.
 */
extern char *callee_refusal (GVariant *error);
extern enum refusal callee_refusal_kind (GVariant *error);

#endif /* DMIO_HOST_CALL_H */
