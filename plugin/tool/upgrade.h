/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command "upgrade" (U1). */

#ifndef DMIO_TOOL_UPGRADE_H
#define DMIO_TOOL_UPGRADE_H

extern void command_upgrade (char **arguments);

#endif /* DMIO_TOOL_UPGRADE_H */
