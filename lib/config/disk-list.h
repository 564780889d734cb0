/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The block devices of this machine.  Any thread can call this. */

#ifndef DMIO_VOLUME_DISK_LIST_H
#define DMIO_VOLUME_DISK_LIST_H

#include <stdbool.h>

struct udev_device;

/* The nodes of those that are not empty and that IS_WANTED accepts; to be freed with g_strfreev. */
extern char **disk_list (bool (*is_wanted) (struct udev_device *device, const void *context),
                         const void *context);

#endif /* DMIO_VOLUME_DISK_LIST_H */
