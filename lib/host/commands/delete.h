/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a prune and a destruction share: deleting one replica (Q13). */

#ifndef DMIO_HOST_COMMANDS_DELETE_H
#define DMIO_HOST_COMMANDS_DELETE_H

#include "cluster/inventory.h"
#include "host/host.h"

/* False if the leg server of M, which has answered, is read-only or too old. */
extern bool delete_is_possible (const struct inventory_machine *m);

/* The SPEC of the leg or the log AT, to be freed with g_free. */
extern char *delete_spec (struct inventory_place at, bool is_log);

/* A leg server deletes no export that has a connection.  Sets *SEEN for machine_delete. */
extern bool delete_end_lingering (struct inventory_place at, bool is_log, struct term_report *seen,
                                  char **error);

/* Its volume has no server, or it is a leftover.  Both return false after host_fail. */
extern bool delete_export (const struct host *host, struct inventory_place at, bool is_log,
                           const char *tombstone);
extern bool delete_leftover (const struct host *host, const struct inventory *all,
                             struct inventory_place at);

#endif /* DMIO_HOST_COMMANDS_DELETE_H */
