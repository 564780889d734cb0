/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Paths that users give, and the names of the files that dmio keeps next to them. */

#ifndef DMIO_PATH_H
#define DMIO_PATH_H

#include <stddef.h>

/* A sidecar has the name of its owner, the stem, with one of these suffixes. */
#define SIDECAR_LOG ".dmlog"
#define SIDECAR_SUMS ".dmsum"
#define SIDECAR_SCRUB ".dmscrub"
#define SIDECAR_TERM ".dmterm"
#define SIDECAR_REPLICA ".dmlabel"
#define BACKUP_SIDECAR ".dmbackup"
#define BACKUP_CLONE ".dmnew"
/* The directory with the restore points of a leg or a backup. */
#define POINTS_FOLDER ".dmpoints"

/* The length of PATH without such a suffix. */
extern size_t path_stem_length (const char *path);

/* True if the absolute PATH is where device nodes are.  A mistyped name there would make a file in
 * memory.
 */
extern bool path_is_among_devices (const char *path);

/* Returns an absolute path that leads where PATH leads from DIRECTORY, which is absolute; to be
 * freed with g_free.  If DIRECTORY is NULL it is the current one, and "~/" stands for the home
 * directory unless the current one has a directory of that name.
 *
 * Symbolic links keep their names, except where ".." follows one.  PATH need not exist; if the
 * kernel cannot follow it, neither can it follow the result.  Any thread can call this.
 */
extern char *path_absolute (const char *path, const char *directory);

#endif /* DMIO_PATH_H */
