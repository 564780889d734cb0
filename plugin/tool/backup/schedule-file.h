/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The syntax of NAME.backup and NAME.snapshot: that of NAME.conf, and also that of systemd's
 * EnvironmentFile=, as which 0.2.0 had NAME.backup read.
 */

#ifndef DMIO_TOOL_BACKUP_SCHEDULE_FILE_H
#define DMIO_TOOL_BACKUP_SCHEDULE_FILE_H

#include "config/config-file.h"

/* As config_file_read, but this exits after an error.  A key keeps its letter case, and is NULL in
 * a line without one.
 */
extern GPtrArray *schedule_file_read (const char *path);

#endif /* DMIO_TOOL_BACKUP_SCHEDULE_FILE_H */
