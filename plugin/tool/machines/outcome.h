/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What 'machine drain' and 'heal' print for each volume. */

#ifndef DMIO_TOOL_MACHINES_OUTCOME_H
#define DMIO_TOOL_MACHINES_OUTCOME_H

#include "host/commands/resync.h"

/* An error also sets the exit status.  LIST is a GVariantBuilder, which collects for --json. */
extern void outcome_print (void *list, const struct resync_outcome *outcome);

#endif /* DMIO_TOOL_MACHINES_OUTCOME_H */
