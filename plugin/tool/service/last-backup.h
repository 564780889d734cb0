/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files by which dmio-backup@.service knows that a stopped volume needs one more backup. */

#ifndef DMIO_TOOL_SERVICE_LAST_BACKUP_H
#define DMIO_TOOL_SERVICE_LAST_BACKUP_H

#include "host/mirrors.h"

/* The mirror is started without dmio@.service, which does the same. */
extern void last_backup_request (const struct mirror *mirror);
/* The mirror is destroyed, or another host serves it and makes its backups. */
extern void last_backup_cancel (const struct mirror *mirror);

#endif /* DMIO_TOOL_SERVICE_LAST_BACKUP_H */
