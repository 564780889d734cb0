/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The block devices of this machine.  Any thread can call this. */

#ifndef DMIO_VOLUME_DISK_LIST_H
#define DMIO_VOLUME_DISK_LIST_H

struct udev_device;

/* A search must not open DEVICE unless MAY_READ is true: it may wait for one of our servers. */
typedef bool disk_filter (struct udev_device *device, bool may_read, const void *context);

/* The nodes of those that are not empty and that IS_WANTED accepts; to be freed with g_strfreev. */
extern char **disk_list (disk_filter *is_wanted, const void *context);
/* Likewise, those that a search may read. */
extern char **disk_list_readable (void);

/* True while udev handles events, for which it and its programs open devices. */
extern bool disk_list_is_udev_busy (void);

#endif /* DMIO_VOLUME_DISK_LIST_H */
