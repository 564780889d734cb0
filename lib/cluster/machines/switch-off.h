/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Can a machine be switched off now?  Only what has been seen to work counts, so the answer is no
 * wherever something cannot be judged.  This does no I/O.
 */

#ifndef DMIO_CLUSTER_MACHINES_SWITCH_OFF_H
#define DMIO_CLUSTER_MACHINES_SWITCH_OFF_H

#include "cluster/inventory.h"

struct objection {
  char *volume;      /* its name, or NULL */
  const char *cause; /* "unreachable", "served", "needed" or "unknown" */
  char *text;        /* for people */
};

/* The quorum= that a start of V on this host would have; 0 if its configuration has none. */
typedef unsigned int switch_off_quorum (const struct inventory_volume *v);

/* Returns the reasons against it, as an array of struct objection that frees them. */
extern GPtrArray *switch_off_check (const struct inventory *all,
                                    const struct inventory_machine *machine,
                                    switch_off_quorum *configured_quorum);
/* The same if all machines in OFF, which include it, are switched off together. */
extern GPtrArray *switch_off_check_with (const struct inventory *all,
                                         const struct inventory_machine *machine,
                                         const GPtrArray *off,
                                         switch_off_quorum *configured_quorum);

#endif /* DMIO_CLUSTER_MACHINES_SWITCH_OFF_H */
