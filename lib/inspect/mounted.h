/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whether the kernel, or a program, uses the sectors of a region by another way.  Locks do not show
 * that: a loop device takes none on its file.  Any thread can call these functions.
 */

#ifndef DMIO_MOUNTED_H
#define DMIO_MOUNTED_H

#include "config/spec.h"

/* How COUNT sectors of SPEC are in use, such as "is mounted on /mnt", to be freed with g_free; NULL
 * if they are not.  *IDLE is set to a loop device that has them and is not in use, to be freed
 * likewise, or to NULL.
 */
extern char *mounted_how (const struct spec *spec, sector_t count, char **idle);

/* The same for LENGTH bytes of the file or device at PATH, from OFFSET on. */
extern char *mounted_how_path (const char *path, uint64_t offset, uint64_t length, char **idle);

/* The file behind SPEC, if that is a loop device or a partition of one, to be freed with g_free. */
extern char *mounted_backing_file (const struct spec *spec);

/* Add to SOCKETS, which frees them, those of the mirrors on whose devices the file or disk at PATH
 * lies. */
extern void mounted_find_mirrors (const char *path, GPtrArray *sockets);

#endif /* DMIO_MOUNTED_H */
