/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The header of a backup, and its table of digests (B2).  Errors go to the task (offline.h). */

#ifndef DMIO_BACKUP_TARGET_METADATA_H
#define DMIO_BACKUP_TARGET_METADATA_H

#include "inspect/backup-header.h"
#include "offline/offline.h"

/* They are in the sidecar of a file, or at the end of any other region. */
struct backup_metadata {
  struct task *task;
  struct io_region region; /* all of the sidecar, or of the target; bdev NULL: there is none */
  bool is_sidecar;
  bool is_leg;            /* so backup_find has not looked for a header */
  sector_t leg_end;       /* of the leg behind its disk label, which may be a backup's data; or 0 */
  sector_t ambiguous_leg; /* where that leg begins, if the disk may also be a damaged backup */
  const struct spec *spec; /* from backup_find */
  struct backup_header header;
  uint64_t *digests;      /* one for each extent; changed by backup_set_digest */
  bool *unsaved;          /* for each block of the digests */
  struct folder *machine; /* takes the digests of an image that is there; or NULL */
  bool has_point;         /* the table, as loaded, was that of the last consistent image */
  bool has_differed;      /* the image was verified, and does not have all its digests */
  bool is_damage_told;
};

extern sector_t backup_metadata_sectors (struct extents extents);
/* The size of an image with its metadata at the end. */
extern uint64_t backup_least_bytes (struct extents extents);
/* True if the leg server of IMAGE knows it as a member of a mirror (Q1). */
extern bool backup_is_replica (const struct io_region *image);
/* Why the image is not consistent. */
extern const char *backup_flaw (const struct backup_header *h);

/* Read the header of the backup at SPEC, which is open as IMAGE.  False if there is no valid
 * header, or SPEC is a leg, whatever its volume holds.  *M is to be closed in any case.
 */
extern bool backup_find (struct backup_metadata *m, struct task *task, struct spec *spec,
                         const struct io_region *image);
/* After it has failed: fails the task if nothing tells whether SPEC is a leg or a backup. */
extern bool backup_check_unambiguous (const struct backup_metadata *m);
/* After it has failed: backup_find for a disk or export that was smaller when it got a backup of
 * the volume UUID, or with NULL of any.  BLOCKS is from struct backup_hints.  The region of M then
 * has the former size.
 */
extern bool backup_find_in_enlarged (struct backup_metadata *m, const char *uuid, uint32_t blocks);
/* Move such metadata to the end of IMAGE. */
extern bool backup_move_to_end (struct backup_metadata *m, const struct io_region *image);
extern void backup_close (struct backup_metadata *m);

/* If the table is damaged, the state becomes BACKUP_NEW. */
extern bool backup_load_table (struct backup_metadata *m);
/* Load the table, and correct the state in memory.  All of IMAGE is compared with the digests if
 * FULL is set, or if a quick check suggests an outside write (B5).
 */
extern bool backup_is_consistent (struct backup_metadata *m, const struct io_region *image,
                                  bool full);

/* True if the first extents of IMAGE, by which blkid names a disk, do not have their digests. */
extern bool backup_start_differs (const struct backup_metadata *m, const struct io_region *image);
/* Tell the task, once, that the backup is damaged (B12). */
extern void backup_tell_damage (struct backup_metadata *m);

/* From here on the metadata is written to the sidecar of the file at PATH, which is made large
 * enough; or, with NULL, to the end of IMAGE.  All writes need this first, and are durable.
 */
extern bool backup_attach (struct backup_metadata *m, const char *path,
                           const struct io_region *image);
/* Write the header and the whole table, where other metadata or none may have been. */
extern bool backup_rewrite (struct backup_metadata *m, enum backup_state state);
extern bool backup_erase (struct backup_metadata *m);

/* True if the image has failed a verification, and this extent has a bad sector. */
extern bool backup_is_unreadable (const struct backup_metadata *m, const struct io_region *image,
                                  uint64_t index);

/* AT counts from the start of REGION.  Returns 0 or an errno. */
extern int backup_io_run (const struct io_region *region, enum dm_io_op op, sector_t at,
                          sector_t count, void *data);

#endif /* DMIO_BACKUP_TARGET_METADATA_H */
