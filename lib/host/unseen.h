/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Tells the user what an inventory could not see (Q16). */

#ifndef DMIO_HOST_UNSEEN_H
#define DMIO_HOST_UNSEEN_H

#include "cluster/inventory.h"
#include "host/host.h"

/* Name each machine that does not answer, and each replica that cannot be read.  This looks ONLY at
 * that machine, unless it is NULL.  Returns their number.
 */
extern unsigned int unseen_report (const struct host *host, const struct inventory *all,
                                   const struct inventory_machine *only);

/* Call host_fail for each replica that may be a member of a volume without ALL showing that.  ONLY
 * is as above; if it does not answer, this judges by the replicas of the other machines.
 */
extern void unseen_check_members (const struct host *host, const struct inventory *all,
                                  const struct inventory_machine *only);

#endif /* DMIO_HOST_UNSEEN_H */
