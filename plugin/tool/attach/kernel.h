/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A block device by the kernel's NBD client. */

#ifndef DMIO_TOOL_ATTACH_KERNEL_H
#define DMIO_TOOL_ATTACH_KERNEL_H

#include <stdbool.h>

#include "tool/attach/upstream.h"

/* Whether the kernel has that client; its module is loaded unless it is blacklisted. */
extern bool kernel_has_nbd (void);

/* Gives SOCKET, in NBD's transmission phase, to a free device, by which udev can tell the mirror's
 * NAME.  Returns an open descriptor of it, and its path, to be freed with g_free.  The device is
 * disconnected when its last user closes it.  Exits with a message if that fails.
 */
extern int kernel_open_device (const char *name, int socket, const struct export_shape *shape,
                               char **path);

/* True if the device at PATH is one of these, for the mirror NAME.  The rest acts only on those. */
extern bool kernel_is_device (const char *name, const char *path);

/* Let all its requests fail.  Those that a dead relay has not answered would wait for ever. */
extern void kernel_disconnect (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int kernel_resize (const char *name, const char *path, uint64_t size);

#endif /* DMIO_TOOL_ATTACH_KERNEL_H */
