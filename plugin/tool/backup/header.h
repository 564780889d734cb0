/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The label of a backup (B2): a header, and a table with the digest of each piece.  It is the
 * sidecar of a file, or at the end of any other region; dmio-backup(5) has the format.  These
 * functions exit with a message if I/O fails.
 */

#ifndef DMIO_TOOL_BACKUP_HEADER_H
#define DMIO_TOOL_BACKUP_HEADER_H

#include "inspect/backup-header.h"

struct backup_label {
  struct io_region region; /* all of the sidecar, or of the target; bdev NULL: there is none */
  bool is_sidecar;
  struct backup_header header;
  uint64_t *digests; /* changed by backup_label_set */
  bool *unsaved;     /* for each block of them */
};

/* The size of an image with its label at the end. */
extern uint64_t backup_label_least_bytes (struct extents extents);
/* That of the label alone. */
extern uint64_t backup_label_bytes (struct extents extents);
/* Not 0 if the leg server of IMAGE knows it as a member of a mirror (Q1). */
extern uint64_t backup_label_replica (const struct io_region *image);
/* Why the image is not whole. */
extern const char *backup_label_flaw (const struct backup_header *h);

/* Read the header of the backup at SPEC, which is open as IMAGE.  False if it has no valid label,
 * or is a leg, whatever its volume holds.  *L is to be closed in any case. */
extern bool backup_label_find (struct backup_label *l, const struct spec *spec,
                               const struct io_region *image);
/* Then its table.  If that is damaged, the state becomes BACKUP_NEW. */
extern void backup_label_load (struct backup_label *l);
extern void backup_label_close (struct backup_label *l);

/* In memory.  Pieces that are new, or have another size, are not known. */
extern void backup_label_resize (struct backup_label *l, struct extents extents);
extern void backup_label_set (struct backup_label *l, uint64_t index, uint64_t digest);

/* From now on it is written to the sidecar of the file at PATH, which is made large enough; or,
 * with NULL, to the end of IMAGE.  All that follows needs this, and is durable. */
extern void backup_label_attach (struct backup_label *l, const char *path,
                                 const struct io_region *image);
extern void backup_label_write_header (struct backup_label *l, enum backup_state state);
extern void backup_label_write_table (struct backup_label *l);
/* Both, where another label or none may have been. */
extern void backup_label_rewrite (struct backup_label *l, enum backup_state state);
extern void backup_label_erase (struct backup_label *l);

/* False if another backup has written the header since. */
extern bool backup_label_is_ours (const struct backup_label *l);

/* True if a clone has taken the place of the file at PATH, but its sidecar has not followed. */
extern bool backup_label_lags (const char *path);

/* What is at the PATH of a sidecar.  A blank file is ours: a backup was killed when it had made it.
 */
enum backup_sidecar { SIDECAR_IS_ABSENT, SIDECAR_IS_OURS, SIDECAR_IS_OTHER };
extern enum backup_sidecar backup_label_look (const char *path);

#endif /* DMIO_TOOL_BACKUP_HEADER_H */
