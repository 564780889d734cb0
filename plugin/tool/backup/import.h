/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'examine' and 'import' of a backup (B3).  Both are false if the SPEC TEXT is none, and exit with
 * a message if they fail.
 */

#ifndef DMIO_TOOL_BACKUP_IMPORT_H
#define DMIO_TOOL_BACKUP_IMPORT_H

#include <stdbool.h>

extern bool backup_examine (const char *text);

/* It becomes the only leg of a new mirror.  NAME NULL: that of the volume. */
extern bool backup_import (const char *text, const char *name);

#endif /* DMIO_TOOL_BACKUP_IMPORT_H */
