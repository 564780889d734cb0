/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes disk labels to whole disks (label-disks=yes), undoes that if the disks do not become
 * members after all, and repairs damaged disk labels (L10).  Any thread can call these functions.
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

/* As permit_of_user, for a new member.  If the command LABELS_DISKS, this covers no whole disk:
 * that has appeared since the command looked, and would have no disk label.  After labelling_add it
 * covers only the disk of CMD, which may be NULL.
 */
extern struct permit labelling_permit (const struct inspection *seen, const struct spec *spec,
                                       bool labels_disks, const struct command_context *cmd);

/* True if what is SEEN is not the disk for which labelling_add was called with CMD. */
extern bool labelling_is_other_disk (const struct inspection *seen,
                                     const struct command_context *cmd);

/* At a first start: label the whole disks among the N SPECS, which are legs or copies of the log.
 * Each such disk must be empty or labelled already.  The spec of a newly labelled disk is replaced
 * by that of the leg or copy on it.  VOLUME is the size of the volume, or 0.
 */
extern bool labelling_first (struct labelling *l, struct devices *devices, struct spec **specs,
                             unsigned int n, sector_t volume, char **error);

/* Label the whole disk SPEC for the mirror of LOG, unless it has a suitable disk label.  Returns
 * the leg or the copy of the log on it, to be released; or NULL with a message.
 */
extern struct spec *labelling_add (struct labelling *l, struct devices *devices, struct dm_log *log,
                                   struct spec *spec, struct command_context *cmd, char **error);

/* False, with a message, if SPEC is the log's part of a disk whose label is not fit for a new copy
 * of LOG.  SPEC may be NULL.
 */
extern bool labelling_allows_log (struct dm_log *log, const struct spec *spec, char **error);

/* Unless the disk labels are KEPT, restore the old contents.  The disks must be closed. */
extern void labelling_end (struct labelling *l, bool kept, const struct volume_owner *owner);

/* Read LABEL back from the disk BDEV, and rewrite any wrong part; see disk_label_encode for
 * IS_COMPLETE.  *WRONG is set to the name of the first wrong part, or NULL.  Returns 0, or the
 * errno of a part that cannot be written.  ETIMEDOUT: the disk hangs, which says nothing of its
 * label.
 */
extern int labelling_repair (struct block_device *bdev, const struct disk_label *label,
                             bool is_complete, const char **wrong);

/* False if the disk BDEV has become too small for a VOLUME of so many sectors.  Then
 * labelling_repair would put the end of its partition table into the data.
 */
extern bool labelling_has_room (struct block_device *bdev, const struct disk_label *label,
                                sector_t volume);

/* Store TEXT durably where the disk BDEV keeps its scrub record. "" erases the record. */
extern bool labelling_write_text (struct block_device *bdev, const char *text);

/* Zero both ends of the disk BDEV, durably.  Then it has no disk label, log or signature. */
extern bool labelling_clear (struct block_device *bdev);

#endif /* DMIO_DEVICES_LABELLING_H */
