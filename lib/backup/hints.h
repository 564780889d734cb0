/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the log keeps about a backup target for its next update, as far as it has room (B12).  Zero
 * means that nothing is known.  dmioctl and the server exchange this struct as it is.
 */

#ifndef DMIO_BACKUP_HINTS_H
#define DMIO_BACKUP_HINTS_H

#include "inspect/backup-header.h"

struct backup_hints {
  uint64_t instant;        /* of the last consistent image */
  uint64_t damage_reports; /* by readers, since an update has verified all of the image */
  union {
    uint32_t mount_depth; /* of a file: how many levels above it its file system was mounted */
    uint32_t blocks;      /* of a disk or plain export: the low bits of its size in BACKUP_BLOCK */
  };
  struct backup_keep keep;
};

#endif /* DMIO_BACKUP_HINTS_H */
