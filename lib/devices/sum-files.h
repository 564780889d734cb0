/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The stores of checksums for copies of the log that are files; they need no context. */

#ifndef DMIO_DEVICES_SUM_FILES_H
#define DMIO_DEVICES_SUM_FILES_H

#include "dm-sum/dm-sum.h"

extern const struct dm_sum_store sum_files;
/* With overlays on the files that exist (M4). */
extern const struct dm_sum_store sum_files_to_read;

/* Remove the checksums of the copy of the log at PLACE, where a symbolic link may be now. */
extern void sum_files_remove (const char *place);

#endif /* DMIO_DEVICES_SUM_FILES_H */
