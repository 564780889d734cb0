/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl backup SPEC, and dmioctl backup forget TARGET. */

#ifndef DMIO_TOOL_BACKUP_H
#define DMIO_TOOL_BACKUP_H

extern void command_backup (char **arguments);
extern void command_backup_forget (char **arguments);

#endif /* DMIO_TOOL_BACKUP_H */
