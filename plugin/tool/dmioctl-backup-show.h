/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a backup holds, as text or, with --json, as JSON. */

#ifndef DMIOCTL_BACKUP_SHOW_H
#define DMIOCTL_BACKUP_SHOW_H

#include "tool/dmioctl-backup-label.h"

/* For 'backup'. */
extern void backup_show_result (const char *target, const struct backup_header *h, uint64_t sent);
/* For 'examine'. */
extern void backup_show_label (const char *target, const struct backup_header *h);

#endif /* DMIOCTL_BACKUP_SHOW_H */
