/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a backup holds, as text or, with --json, as JSON. */

#ifndef DMIO_TOOL_BACKUP_SHOW_H
#define DMIO_TOOL_BACKUP_SHOW_H

#include "tool/backup/header.h"

/* For 'backup'. */
extern void backup_show_result (const char *target, const struct backup_header *h, uint64_t sent);
/* For 'examine'. */
extern void backup_show_label (const char *target, const struct backup_header *h);

#endif /* DMIO_TOOL_BACKUP_SHOW_H */
