/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Rebuilds stopped volumes for 'dmioctl heal' (Q19).  STATE/absences keeps from one run to the next
 * for how long their machines have been away.
 */

#ifndef DMIO_HOST_COMMANDS_REBUILDS_H
#define DMIO_HOST_COMMANDS_REBUILDS_H

#include "cluster/inventory.h"
#include "host/host.h"

struct rebuilds_outcome {
  bool has_acted;
  bool is_overdue; /* a rebuild is due, and is blocked */
  char *rest;      /* when a rebuild will begin, or why none can; or NULL */
  char *error;     /* why a step has failed; or NULL */
};

/* Do all steps that are due for the volumes without a server, or only for NAME.  That includes
 * waiting for their turns and resyncs.  *ALL is a new inventory of the host, and is replaced by
 * later ones.  Returns struct rebuilds_outcome by UUID; or NULL.
 */
extern GHashTable *rebuilds_run (const struct host *host, struct inventory **all, const char *name,
                                 char **error);

/* True if V has rebuild-after=, and its last server has ended, so that one may be started unasked.
 */
extern bool rebuilds_may_take (const struct host *host, const struct inventory_volume *v);

/* What the file has of the volume UUID, to be freed with rebuild_free. */
extern struct rebuild *rebuilds_load (const struct host *host, const char *uuid);

/* When the stopped MIRROR will be rebuilt, or why it cannot be, to be freed with g_free; or NULL.
 * If the file has the volume and *ALL is NULL, that is set to an inventory with this TIMEOUT.
 */
extern char *rebuilds_describe (const struct host *host, const struct mirror *mirror,
                                struct inventory **all, unsigned int timeout);

#endif /* DMIO_HOST_COMMANDS_REBUILDS_H */
