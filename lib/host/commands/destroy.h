/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Deletes a volume on machines, for 'dmioctl destroy --data' (Q13).  Between the two steps the
 * program asks the user, and stops the server of this host.
 */

#ifndef DMIO_HOST_COMMANDS_DESTROY_H
#define DMIO_HOST_COMMANDS_DESTROY_H

#include "cluster/inventory.h"
#include "host/mirrors.h"

typedef struct destroy_plan {
  struct inventory *all;
  char *uuid;
  char *name;  /* of its replicas */
  char *where; /* " on ADDRESS and ADDRESS", or empty */
} DestroyPlan;

extern void destroy_plan_clear (struct destroy_plan *plan);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (DestroyPlan, destroy_plan_clear)

/* Check that the volume of MIRROR can be destroyed.  CONFIGURED is its UUID; NULL if MIRROR is not
 * known.  This changes nothing.  *PLAN is to be cleared in any case.
 */
extern bool destroy_prepare (const struct host *host, const struct mirror *mirror,
                             const char *configured, struct destroy_plan *plan, char **error);

/* True if the volume is destroyed.  Unless that *IS_COMPLETE, some of its data may be left.  This
 * waits for up to dead-after= if the last server has not stopped in order (Q12).
 */
extern bool destroy_run (const struct host *host, const struct destroy_plan *plan,
                         bool *is_complete, char **error);

#endif /* DMIO_HOST_COMMANDS_DESTROY_H */
