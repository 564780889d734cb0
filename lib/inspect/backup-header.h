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

struct backup_header {
  enum backup_state state;
  struct extents extents;
  uint64_t instant; /* snapshot time of the last consistent image, in nsec since 1970; or 0 */
  uint64_t mtime;   /* of a consistent image with a sidecar */
  uint64_t writer;  /* random, for each backup */
  uint64_t table_hash;
  char uuid[40], name[184]; /* of the volume */
};

enum backup_found { BACKUP_NOT_FOUND, BACKUP_FOUND, BACKUP_OF_LATER_RELEASE };

extern sector_t backup_header_at (const struct io_region *region, bool is_sidecar);
extern enum backup_found backup_header_read (const struct io_region *region, bool is_sidecar,
                                             struct backup_header *h);
extern void backup_header_encode (const struct backup_header *h, char block[BACKUP_BLOCK]);

/* True if the file at the canonical PATH has the sidecar of a backup, and none of a leg. */
extern bool backup_header_in_sidecar (const char *path, struct backup_header *h);
/* True if REGION ends with a backup header, or holds data of a backup whose header is at the end of
 * the device.
 */
extern bool backup_header_behind (const struct io_region *region, struct backup_header *h);

/* True if the file SIDECAR has a backup header. */
extern bool backup_header_in_file (const char *sidecar, struct backup_header *h);

#endif /* DMIO_BACKUP_HEADER_H */
