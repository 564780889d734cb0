/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The first sectors of a disk that holds a leg with its own copy of the log and of the checksums:
 * see dmio-log(5).  They never change, and tell this disk from all others under any device name.
 * Any thread can call these functions.  PATH is that of a block device; no file has such a label.
 */

#ifndef DMIO_VOLUME_DISK_LABEL_H
#define DMIO_VOLUME_DISK_LABEL_H

#include <stdbool.h>

#include <glib.h>

#include "dm-io.h"

#define DISK_LABEL_MAGIC "DMIO LEG"
/* Where the copy of the log begins.  Nobody would choose this for a log= of their own. */
#define DISK_LABEL_LOG_SECTOR 2056
/* So much of a disk is overwritten when it gets a label. */
#define DISK_LABEL_HEAD_BYTES ((size_t)4 << 20)

struct disk_label {
  char id[37];          /* a random UUID */
  sector_t data_sector; /* where the leg begins; the log and the checksums end there */
  bool is_unreadable;   /* why disk_label_read has failed: the disk may have one */
};

extern bool disk_is_block_device (const char *path);

/* False if PATH is no block device, cannot be read, or has no valid label.  Takes no lock. */
extern bool disk_label_read (const char *path, struct disk_label *label);

/* Where the leg would begin on a disk of so many SECTORS. */
extern sector_t disk_label_data_sector (sector_t sectors);

/* Give the disk a new label, and a blank place for the log; or only zero its head.  Durable if they
 * return true.  disk_label_write sets *OLD to what was there, which disk_label_undo writes back.
 */
extern bool disk_label_write (const char *path, GBytes **old, char **error);
extern bool disk_label_wipe (const char *path, char **error);
extern bool disk_label_undo (const char *path, GBytes *old, char **error);

/* The paths of all block devices of this machine that have a label, to be freed with g_strfreev. */
extern char **disk_label_scan (void);

#endif /* DMIO_VOLUME_DISK_LABEL_H */
