/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Deletes leftovers, for 'dmioctl machine prune' (Q13).  The program asks the user between the two
 * steps.
 */

#ifndef DMIO_HOST_COMMANDS_PRUNE_H
#define DMIO_HOST_COMMANDS_PRUNE_H

#include "cluster/leftovers.h"
#include "host/host.h"

typedef struct prune_plan {
  struct inventory *all;
  GArray *leftovers;   /* struct inventory_place */
  unsigned int unseen; /* machines and replicas that may hide more; each was named */
  unsigned int kept;   /* replicas that have left their volumes, and were named as staying */
} PrunePlan;

extern void prune_plan_clear (struct prune_plan *plan);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (PrunePlan, prune_plan_clear)

/* Find the leftovers on MACHINE, an address or an id; if that is NULL, on all.  This changes
 * nothing. *PLAN is to be cleared in any case.
 */
extern bool prune_prepare (const struct host *host, const char *machine, struct prune_plan *plan,
                           char **error);

/* Delete those that have not changed since, and tell the LISTENER of each that is gone. */
typedef void prune_listener (void *context, const struct inventory *all, struct inventory_place at);
extern void prune_run (const struct host *host, const struct prune_plan *plan,
                       prune_listener *listener, void *context);

#endif /* DMIO_HOST_COMMANDS_PRUNE_H */
