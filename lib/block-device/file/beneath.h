/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The layers that a file or block device rests on: file systems, partitions, device-mapper, md and
 * loop devices.  They are found in sysfs and in the table of mounts, so no layer has to answer.
 * Any thread can call these functions.
 */

#ifndef DMIO_BENEATH_H
#define DMIO_BENEATH_H

#include <glib.h>

struct layer {
  bool is_disk;
  char *path; /* of a whole disk's directory in sysfs, or of a file */
};

/* Each returns an array of struct layer, which begins with the disk or file itself.  DIRECTORY is
 * that of a disk or partition in sysfs.  PATH is canonical, and is the only file that is asked.
 */
extern GArray *beneath_device (const char *directory);
extern GArray *beneath_path (const char *path);

/* True if LAYER is a device of 'dmioctl attach', or may be. */
extern bool beneath_is_attached (const struct layer *layer);

/* The line in a disk's file NAME in sysfs, to be freed with g_free; or NULL. */
extern char *beneath_attribute (const char *directory, const char *name);

#endif /* DMIO_BENEATH_H */
