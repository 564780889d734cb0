/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The volumes of one machine.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_MACHINES_IMPORT_H
#define DMIO_TOOL_MACHINES_IMPORT_H

#include "cluster/inventory.h"
#include "tool/service/register.h"

/* For 'import'.  If TEXT is a machine, register its volume NAME; all if NAME is NULL. */
extern bool machines_import (const char *text, const char *name);

/* Register the volume V of ALL, and say nothing unless that fails. */
extern void machines_import_volume (const struct inventory *all, const struct inventory_volume *v);

/* For 'start --all'.  Name the known machines that do not answer, and their volumes that this host
 * has not imported.  With --import, register those, and set aside mirrors of destroyed volumes.
 */
extern void machines_find_unserved (void);

/* For 'list'. */
extern void machines_list (const char *text);

#endif /* DMIO_TOOL_MACHINES_IMPORT_H */
