/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Gives whole disks their labels (label-disks=yes), takes that back if they do not become members
 * after all, and keeps labels whole (L10).  Any thread can call these functions.
 */

#ifndef DMIO_DEVICES_LABELLING_H
#define DMIO_DEVICES_LABELLING_H

#include "devices/devices.h"

/* What was overwritten; all zero at first. */
struct labelling {
  GPtrArray *undo;
  char *lost;         /* what labelling_add has recognised there, or NULL */
  bool is_unfinished; /* set by the caller: see DISK_LABEL_UNFINISHED */
};

/* True if SPEC, which is SEEN, is all of a block device. */
extern bool labelling_is_whole_disk (const struct inspection *seen, const struct spec *spec);

/* At a first start: label the whole disks among the N SPECS, regions or copies of the log, which
 * have to be empty or labelled.  Each is replaced by the part of it that is meant.  VOLUME: its
 * size, or 0.
 */
extern bool labelling_first (struct labelling *l, struct devices *devices, struct spec **specs,
                             unsigned int n, sector_t volume, char **error);

/* The leg, or the copy of the log, on the whole disk SPEC.  That is labelled for the mirror of LOG,
 * unless it is already.  To be released; NULL with a message.
 */
extern struct spec *labelling_add (struct labelling *l, struct devices *devices, struct dm_log *log,
                                   struct spec *spec, struct command_context *cmd, char **error);

/* Unless they are KEPT, the disks, which must be closed, get back what they had. */
extern void labelling_end (struct labelling *l, bool kept, const struct volume_owner *owner);

/* Read LABEL back from the disk BDEV, and write again what is wrong; see disk_label_encode for
 * IS_COMPLETE.  *WRONG is set to the name of the first such part, or NULL.  False if one cannot be
 * written.
 */
extern bool labelling_repair (struct block_device *bdev, const struct disk_label *label,
                              bool is_complete, const char **wrong);

/* False if the disk BDEV has become too small for a VOLUME of so many sectors.  Then
 * labelling_repair would put the end of its partition table into the data.
 */
extern bool labelling_has_room (struct block_device *bdev, const struct disk_label *label,
                                sector_t volume);

/* Put TEXT, or nothing for "", in the place of the last scrub of the disk BDEV, durably. */
extern bool labelling_write_text (struct block_device *bdev, const char *text);

/* Zero both ends of the disk BDEV, durably.  Then it has no label, log or signature. */
extern bool labelling_clear (struct block_device *bdev);

#endif /* DMIO_DEVICES_LABELLING_H */
