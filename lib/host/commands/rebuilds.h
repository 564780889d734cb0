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

#endif /* DMIO_HOST_COMMANDS_REBUILDS_H */
