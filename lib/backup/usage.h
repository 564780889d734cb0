/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the restore points beside a file take of its file system (Q17). */

#ifndef DMIO_BACKUP_USAGE_H
#define DMIO_BACKUP_USAGE_H

#include <stdint.h>

/* In bytes, as in struct survey_export. */
struct usage {
  uint64_t points, full_points, shared;
};

/* True if files in the directory PATH can share blocks. */
extern bool usage_can_clone (const char *path);

/* On such a file system this reads the extents of all files, which can take long.  It ends early,
 * with too large a result, when the atomic *IS_CANCELLED is set.
 */
extern struct usage usage_measure (const char *base, const bool *is_cancelled);

#endif /* DMIO_BACKUP_USAGE_H */
