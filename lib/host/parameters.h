/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parameters with which a host starts a volume.
 *
 * A member keeps its recorded address while that is seen to lead to it, as other hosts may know no
 * other (Q8).  Otherwise it gets the address at which it was found.  The inventory ALL shows where
 * an address leads; see inventory_ask_recorded.  If ALL is NULL, these functions ask, and may wait.
 * A member that is not found gets the address at which it is expected.
 * Strings are to be freed with g_free, and the arrays that are returned free theirs.
 */

#ifndef DMIO_HOST_PARAMETERS_H
#define DMIO_HOST_PARAMETERS_H

#include "cluster/inventory.h"

/* A part of the inventory of M; NULL if M is not on a machine. */
extern const char *parameters_address (const struct inventory *all,
                                       const struct inventory_member *m);
/* The SPEC of M with its options; NULL if the log has none. */
extern char *parameters_spec (const struct inventory *all, const struct inventory_volume *v,
                              const struct inventory_member *m);
/* Add those of all members to LEGS and LOGS. */
extern void parameters_add_specs (const struct inventory *all, const struct inventory_volume *v,
                                  GPtrArray *legs, GPtrArray *logs);

/* KEY=VALUE for each member; and all that a server for maintenance needs, except for control=. */
extern GPtrArray *parameters_of_members (const struct inventory *all,
                                         const struct inventory_volume *v);
extern GPtrArray *parameters_for_maintenance (const struct inventory_volume *v);

/* The lines of a configuration.  STATE is the path of its state file; NULL if it is on machines. */
extern char *parameters_format (const char *name, const char *uuid, const char *state,
                                const GPtrArray *legs, const GPtrArray *logs);
/* Those of V for a host that has no member of its own: only members on machines are named. */
extern char *parameters_format_remote (const struct inventory *all,
                                       const struct inventory_volume *v);

#endif /* DMIO_HOST_PARAMETERS_H */
