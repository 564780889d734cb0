/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'snapshot create --keep' (B11).  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_BACKUP_SNAPSHOT_RULE_H
#define DMIO_TOOL_BACKUP_SNAPSHOT_RULE_H

#include <glib.h>

/* Calls METHOD, and returns the status; or NULL with *ERROR. */
struct server;
typedef GVariant *snapshot_ask (const struct server *s, const char *method, GVariant *params,
                                char **error);

/* True if the server knows the parameters of revision 1 (dmio-control(7)). */
extern bool snapshot_server_is_revised (snapshot_ask *ask, const struct server *s);
/* True if the snapshot has a device on this host.  A server of 0.6.0 does not look for that. */
extern bool snapshot_has_device (const char *name);

/* Check the ARGUMENT of 'snapshot create', which may be NULL.  Returns it with FALLBACK in the
 * place of a missing name, to be freed with g_free.
 */
extern char *snapshot_rule_complete (const char *argument, const char *fallback);

/* Prune, or with --dry-run show what would be.  Returns the name for the new snapshot, to be freed
 * with g_free.  From then on the volume hears why dmioctl dies.
 */
extern char *snapshot_rule_begin (snapshot_ask *ask, const struct server *s);
/* True if the rule will prune another once that snapshot is made. */
extern bool snapshot_rule_frees_room (snapshot_ask *ask, const struct server *s, const char *name);
/* That snapshot is made: prune again. */
extern void snapshot_rule_end (snapshot_ask *ask, const struct server *s, const char *name);

#endif /* DMIO_TOOL_BACKUP_SNAPSHOT_RULE_H */
