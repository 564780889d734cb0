/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl label repair' and 'label clear', for disks that no server has open. */

#ifndef DMIO_TOOL_DISKS_RELABEL_H
#define DMIO_TOOL_DISKS_RELABEL_H

extern void command_label_repair (char **arguments);
extern void command_label_clear (char **arguments);

#endif /* DMIO_TOOL_DISKS_RELABEL_H */
