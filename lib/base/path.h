/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Paths that users give. */

#ifndef DMIO_PATH_H
#define DMIO_PATH_H

/* Returns an absolute path that leads where PATH leads from DIRECTORY, which is absolute; to be
 * freed with g_free.  If DIRECTORY is NULL it is the current one, and "~/" stands for the home
 * directory unless the current one has a directory of that name.
 *
 * Symbolic links keep their names, except where ".." follows one.  PATH need not exist; if the
 * kernel cannot follow it, neither can it follow the result.  Any thread can call this.
 */
extern char *path_absolute (const char *path, const char *directory);

#endif /* DMIO_PATH_H */
