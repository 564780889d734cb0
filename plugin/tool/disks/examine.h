/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl examine FILE-OR-DEVICE: whose leg is this?  It needs no server, and writes nothing. */

#ifndef DMIO_TOOL_DISKS_EXAMINE_H
#define DMIO_TOOL_DISKS_EXAMINE_H

extern void command_examine (char **arguments);

#endif /* DMIO_TOOL_DISKS_EXAMINE_H */
