/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The header and the table of digests that each restore point has (dmio-backup(5)). */

#ifndef DMIO_BACKUP_LABEL_H
#define DMIO_BACKUP_LABEL_H

#include "backup/folder.h"
#include "backup/byte-reader.h"
#include "inspect/backup-header.h"

/* A backup header with its table, as in the sidecar of a backup. */
struct label {
  struct backup_header header;
  uint64_t *digests; /* to be freed with g_free */
};

extern uint64_t label_bytes (struct extents extents);
extern bool label_is_zero (const struct label *l, uint64_t index);
extern bool label_matches (const struct label *l, uint64_t index, const void *data);

/* At OFFSET of the file NAME.  They return 0 or an errno: EBADMSG if the label is damaged. */
extern int label_read (struct label *l, struct folder *f, const char *name, uint64_t offset);
extern int label_write (const struct label *l, struct folder *f, const char *name, uint64_t offset);
extern int label_read_header (struct backup_header *h, struct folder *f, const char *name,
                              uint64_t offset);

/* For a table that need not follow its header.  It is stored in whole blocks, for which DIGESTS has
 * room.  After EBADMSG they were read, but do not have the hash that H says.
 */
extern uint64_t label_table_blocks (struct extents extents);
extern int label_read_table (const struct backup_header *h, uint64_t *digests, struct byte_reader r,
                             uint64_t offset);
/* Give H the hash of DIGESTS, if its state has one. */
extern void label_hash_table (struct backup_header *h, const uint64_t *digests);

#endif /* DMIO_BACKUP_LABEL_H */
