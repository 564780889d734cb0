/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Machines that the user has announced as away (Q20).  All machines store the announcements.  One
 * that is off tells no id, so each announcement is stored under its id and each of its addresses.
 */

#ifndef DMIO_CLUSTER_MACHINES_AWAY_H
#define DMIO_CLUSTER_MACHINES_AWAY_H

#include "cluster/inventory.h"
#include "cluster/machines/away-format.h"

/* True if M, which need not answer, is announced as away.  *SECONDS_LEFT is then set, unless it is
 * NULL: to AWAY_FOREVER if only the user ends that.  This does no I/O.
 */
extern bool inventory_is_away (const struct inventory *all, const struct inventory_machine *m,
                               uint64_t *seconds_left);

/* The same of the machine at ADDRESS, by the SURVEYS of others. */
extern bool away_is_announced (const GPtrArray *surveys, const char *address);

/* The newest announcement for each key, as an array of struct announcement. */
extern GArray *away_collect (const struct inventory *all);

/* Change these NEWEST, so that M is away for SECONDS; 0: it is back.  LAST_ID may be NULL. */
extern void away_announce (GArray *newest, const struct inventory *all,
                           const struct inventory_machine *m, const char *last_id,
                           uint64_t seconds);

/* Have the machine TO store those of NEWEST that it lacks.  False with *ERROR. */
extern bool away_store (const GArray *newest, const struct inventory_machine *to,
                        unsigned int timeout, char **error);

#endif /* DMIO_CLUSTER_MACHINES_AWAY_H */
