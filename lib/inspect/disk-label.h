/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The stored format of a disk label: see dmio-log(5).  The disk label identifies a disk under any
 * device name, and says where its copy of the log and its leg are.  A disk has two copies of it,
 * and a partition table (L10).  Without the feature disk-labels it has only the first copy.  These
 * functions do no I/O.
 */

#ifndef DMIO_INSPECT_DISK_LABEL_H
#define DMIO_INSPECT_DISK_LABEL_H

#include "dm-io.h"

#define DISK_LABEL_MAGIC "DMIO LEG"
/* The partition begins with the second copy, which must not pass for a disk of its own. */
#define DISK_LABEL_SECOND_MAGIC "DMIO LG2"
#define DISK_LABEL_BYTES 4096

/* In sectors.  The log's sector is one that no user would choose for a log= of their own. */
#define DISK_LABEL_SCRUB_SECTOR 1024
#define DISK_LABEL_SECOND_SECTOR 2048
#define DISK_LABEL_LOG_SECTOR 2056

/* This text replaces the scrub record until 'dmioctl create' has finished. */
#define DISK_LABEL_UNFINISHED "dmio: create has not finished\n"
/* This text replaces it from 'dmioctl label repair --overwrite' until the disk's leg is in sync
 * again.
 */
#define DISK_LABEL_SUSPECT "dmio: another program has written to this disk\n"

enum disk_label_flags {
  DISK_LABEL_GPT = 1,    /* the end of the disk is kept free for a GPT; else the table is of DOS */
  DISK_LABEL_NO_LEG = 2, /* the disk has only a copy of the log */
};

struct disk_label {
  char id[37];          /* a random UUID; empty: there is no disk label */
  sector_t data_sector; /* where the leg begins; the log and the checksums end there */
  unsigned int flags;
};

/* A new disk label for a disk of so many SECTORS.  If possible the leg has room for a VOLUME of
 * that size, even if that leaves the checksums less room to grow.
 */
extern struct disk_label disk_label_new (sector_t sectors, sector_t volume, unsigned int flags);

/* How many sectors at the end of the disk are no part of its leg. */
extern sector_t disk_label_tail (const struct disk_label *label);

/* The size of the leg on a disk of so many SECTORS, or 0; and that of a volume on such a LEG, which
 * leaves slack for a slightly smaller replacement.
 */
extern sector_t disk_label_leg_sectors (const struct disk_label *label, sector_t sectors);
extern sector_t disk_label_volume_sectors (sector_t leg);

/* False if BLOCK is not the first copy of a disk label, or with IS_SECOND the second. */
extern bool disk_label_decode (const void *block, bool is_second, struct disk_label *label);

/* What a disk has to hold, in whole blocks. */
#define DISK_LABEL_PARTS 3
#define DISK_LABEL_PART_BYTES (6 * 4096)

struct disk_label_part {
  const char *name;
  sector_t sector, count; /* count 0: this disk has no such part */
  unsigned char data[DISK_LABEL_PART_BYTES];
};

/* Returns DISK_LABEL_PARTS parts, to be freed with g_free.  Unless IS_COMPLETE, it is only the
 * first copy.  BLOCK_SIZE is that of the disk, in bytes.
 */
extern struct disk_label_part *disk_label_encode (const struct disk_label *label, bool is_complete,
                                                  sector_t sectors, unsigned int block_size);

#endif /* DMIO_INSPECT_DISK_LABEL_H */
