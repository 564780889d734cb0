/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The backup header (dmio-backup(5)), by which a server, too, recognises a backup.  It is the first
 * block of a sidecar, or the last block of any other region.  Any thread can call these functions.
 */

#ifndef DMIO_BACKUP_HEADER_H
#define DMIO_BACKUP_HEADER_H

#include "base/path.h"
#include "dm-mirror/extents.h"
#include "config/spec.h"

#define BACKUP_BLOCK 4096
#define BACKUP_SECTORS ((sector_t)BACKUP_BLOCK / DM_IO_SECTOR_SIZE)

/* The format stores these numbers. */
enum backup_state {
  BACKUP_NEW = 1, /* the table means nothing */
  BACKUP_WRITING, /* each digest is true, or DIGEST_UNKNOWN */
  BACKUP_CONSISTENT,
  BACKUP_CHANGED, /* somebody else has written to the image */
};

enum backup_flag {
  BACKUP_IS_RECORDED = 1, /* the volume's log has the snapshot time in its history (B8) */
  BACKUP_HAS_UNDO = 2,    /* the last consistent image is among the older points (B7) */
  BACKUP_IS_SNAPSHOT = 4,
  BACKUP_HAS_POINTS = 8,      /* some stay for their readers, whatever the rule says */
  BACKUP_HAS_4K_SECTORS = 16, /* as the clients of the volume saw it */
  BACKUP_HAS_ROTTED = 32,     /* of an older point: it has failed a verification */
};

/* How many points are kept: the last ones; and one for so many hours, days, weeks, months, years.
 */
#define BACKUP_PERIODS 6
struct backup_keep {
  uint16_t counts[BACKUP_PERIODS];
};

/* What the volume did not have right (B9), in sorted ranges. */
#define BACKUP_DAMAGED_RANGES 224
struct backup_damage {
  uint64_t n;
  struct backup_range {
    uint64_t sector, count;
  } ranges[BACKUP_DAMAGED_RANGES];
};

/* Hashes of a sector in which file systems have their signatures, before and after the last write
 * of an update.  Both are 0 if nothing is known.
 */
#define BACKUP_SIGNATURES 12
struct backup_signature {
  uint32_t before, after;
};

struct backup_header {
  enum backup_state state;
  struct extents extents;
  uint64_t instant; /* snapshot time of the last consistent image, in nsec since 1970; or 0 */
  uint64_t mtime;   /* of a consistent image with a sidecar */
  uint64_t writer;  /* random, for each backup */
  uint64_t table_hash;
  char uuid[40], name[184]; /* of the volume */

  /* All zero in a header of an earlier release. */
  uint64_t number;   /* counts the consistent images */
  uint64_t flags;    /* a set of enum backup_flag */
  uint64_t verified; /* the extent at which the next update goes on verifying */
  uint64_t undo_at;  /* on a disk or export: the sector of the older point; or 0 */
  struct backup_keep keep;
  struct backup_damage damage;
  bool has_utc_offset;
  int32_t utc_offset; /* of the local time at INSTANT, in seconds */
  struct backup_signature signatures[BACKUP_SIGNATURES];
};

enum backup_found { BACKUP_NOT_FOUND, BACKUP_FOUND, BACKUP_DAMAGED, BACKUP_OF_LATER_RELEASE };

extern sector_t backup_header_at (const struct io_region *region, bool is_sidecar);
extern enum backup_found backup_header_read (const struct io_region *region, bool is_sidecar,
                                             struct backup_header *h);
extern enum backup_found backup_header_decode (const char block[BACKUP_BLOCK],
                                               struct backup_header *h);
extern void backup_header_encode (const struct backup_header *h, char block[BACKUP_BLOCK]);

extern bool backup_keeps_points (const struct backup_header *h);

/* Add the damaged blocks of EXTENT.  If the list is full, the closest ranges become one. */
extern void backup_damage_add (struct backup_damage *d, struct extents extents,
                               const struct extent *extent);
/* How many of these sectors are listed. */
extern sector_t backup_damage_count (const struct backup_damage *d, sector_t sector,
                                     sector_t count);

/* True if the file at the canonical PATH has the sidecar of a backup, and none of a leg. */
extern bool backup_header_in_sidecar (const char *path, struct backup_header *h);
/* True if REGION ends with a backup header, or holds data of a backup whose header is at the end of
 * the device.
 */
extern bool backup_header_behind (const struct io_region *region, struct backup_header *h);

/* True if the file SIDECAR has a backup header. */
extern bool backup_header_in_file (const char *sidecar, struct backup_header *h);

#endif /* DMIO_BACKUP_HEADER_H */
