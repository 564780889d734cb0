/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Volumes that get their copies back by themselves (Q19). */

#ifndef DMIO_SIM_REBUILDS_H
#define DMIO_SIM_REBUILDS_H

#include "world.h"

extern const struct act_kind rebuild_acts[];

extern void rebuilds_reset (void);

/* For struct volume_owner. */
extern char **rebuilds_list_machines (char **error);

/* In a fiber of a new server.  It looks for machines only once a history has set rebuild-after=. */
extern void rebuilds_start (struct server *s);

#endif /* DMIO_SIM_REBUILDS_H */
