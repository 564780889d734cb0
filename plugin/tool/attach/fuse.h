/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A file by nbdfuse, and a loop device on it.  Functions that can fail exit with a message. */

#ifndef DMIO_TOOL_ATTACH_FUSE_H
#define DMIO_TOOL_ATTACH_FUSE_H

#include "tool/attach/upstream.h"

/* Exits unless this user can run nbdfuse. */
extern void fuse_require (void);

/* Returns NBD's greeting for a volume, which nbdfuse has to read from its socket first. */
extern GBytes *fuse_greeting (const struct export_shape *shape, bool for_loop);

/* Starts nbdfuse on SOCKET, and mounts it on DIRECTORY, which is made.  Returns the path of the one
 * file there, by which udev can tell the mirror's NAME; to be freed with g_free.
 */
extern char *fuse_mount_volume (const char *name, int socket, const char *directory);

/* Unmounts DIRECTORY, if it is mounted.  nbdfuse ends when its file's last user closes it. */
extern void fuse_unmount_volume (const char *directory);

/* Returns an open descriptor of a new loop device on FILE, and its path, to be freed with g_free.
 * The device lets go of FILE when its last user closes it.  Returns -1 with errno if that fails.
 */
extern int loop_open_device (const char *file, const struct export_shape *shape, char **path);

/* True if the device at PATH is one of these, for the mirror NAME. */
extern bool loop_is_device (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int loop_resize (const char *path, uint64_t size);

#endif /* DMIO_TOOL_ATTACH_FUSE_H */
