/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a region holds, going by signatures.  These functions only read, through the device, so they
 * work for every kind of region.  Any thread can call them.
 */

#ifndef DMIO_CONTENTS_H
#define DMIO_CONTENTS_H

#include "dm-io.h"

/* Signatures are this near to the start or the end. */
#define CONTENTS_END_SECTORS ((sector_t)4096)

/* Such as "a file system (ext4, label 'home', UUID ...)", to be freed with g_free.  NULL if nothing
 * is recognised, or the region cannot be read.
 */
extern char *contents_describe (const struct io_region *region);

/* True if a log or a disk label begins there. */
extern bool contents_are_of_mirror (const struct io_region *region);

/* As contents_describe, but ignores a log or disk label; and if the region IS_LABELLED, the
 * partition table that goes with the disk label.
 */
extern char *contents_besides_label (const struct io_region *region, bool is_labelled);

/* If a disk image that is not raw begins at SECTOR: its format, as qemu calls it.  Else NULL. */
extern const char *contents_image_format (struct block_device *bdev, sector_t sector);

/* True if the region reads as zero.  Of more than 64 MiB that are not holes, samples are read. */
extern bool contents_are_blank (const struct io_region *region);

/* Read COUNT sectors from sector AT of the region on.  BUFFER is valid only after CONTENTS_DATA. */
enum contents_read { CONTENTS_ZERO, CONTENTS_DATA, CONTENTS_UNREADABLE };
extern enum contents_read contents_read (const struct io_region *region, sector_t at,
                                         sector_t count, void *buffer);

/* All whole blocks of a device. */
extern struct io_region contents_whole (struct block_device *bdev);

#endif /* DMIO_CONTENTS_H */
