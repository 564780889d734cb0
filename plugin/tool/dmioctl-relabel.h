/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl label repair' and 'label clear', for disks that no server has open. */

#ifndef DMIOCTL_RELABEL_H
#define DMIOCTL_RELABEL_H

extern void command_label_repair (char **arguments);
extern void command_label_clear (char **arguments);

#endif /* DMIOCTL_RELABEL_H */
