/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the file system can clone files, the next image is made in a clone, which then takes the
 * place of the last (B2).  PATH is that of the backup, which the caller has locked.  These
 * functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_BACKUP_CLONE_H
#define DMIO_TOOL_BACKUP_CLONE_H

#include <sys/stat.h>

#include "block-device/block-device.h"

/* Exit if a file of somebody else has the name of the clone, or of its sidecar. */
extern void clone_check_names (const char *path);

/* Complete or remove what an earlier backup has left. */
extern void clone_tidy (const char *path);

/* Returns the path of a clone of IMAGE, to be freed with g_free; NULL if there can be none. */
extern char *clone_make (const char *path, const struct block_device *image);

/* The clone and its sidecar are whole.  OLD is the image whose place it takes. */
extern void clone_promote (const char *path, const struct stat *old);

#endif /* DMIO_TOOL_BACKUP_CLONE_H */
