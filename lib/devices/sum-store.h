/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the copies of the checksums are.  A copy of the log in a regular file has them as a sidecar
 * (sum-files.c).  One on a block device or an NBD server has them in its own area, if there is
 * room: see sidecar.h.  Any thread can call these functions.
 */

#ifndef DMIO_DEVICES_SUM_STORE_H
#define DMIO_DEVICES_SUM_STORE_H

#include "devices/devices.h"
#include "dm-sum/dm-sum.h"

/* Both have to live as long as the checksums. */
struct sum_store {
  struct devices *devices;
  struct dm_log *log;
};

/* For dm_sum_new. */
extern struct dm_sum_store sum_store_interface (struct sum_store *s);

/* Remove the checksums of the copy of the log D, of any kind, unless they are open. */
extern void sum_store_remove (struct device *d);

/* sum-files.c: The stores of checksums for copies of the log that are files.  The context of open
 * is NULL, or the open_file of the copy, which then has to be the one beside the checksums.
 */
extern const struct dm_sum_store sum_files;
/* With overlays on the files that exist (M4). */
extern const struct dm_sum_store sum_files_to_read;

/* Remove the checksums of the copy of the log at LOCATION, even if a symbolic link has replaced
 * that copy.
 */
extern void sum_files_remove (const char *location);

#endif /* DMIO_DEVICES_SUM_STORE_H */
