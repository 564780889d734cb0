/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl backup SPEC, and dmioctl backup forget TARGET. */

#ifndef DMIOCTL_BACKUP_H
#define DMIOCTL_BACKUP_H

extern void command_backup (char **arguments);
extern void command_backup_forget (char **arguments);

#endif /* DMIOCTL_BACKUP_H */
