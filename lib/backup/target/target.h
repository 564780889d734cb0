/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The target of a backup: an image of the volume, with a backup header and a table of digests (B2).
 * dmio-backup(5) has the format.  Errors go to the task (offline.h).
 */

#ifndef DMIO_BACKUP_TARGET_H
#define DMIO_BACKUP_TARGET_H

#include "inspect/backup-header.h"
#include "offline/offline.h"

/*----------------------------------------------------------------------
 * metadata.c: the header and the table
 */

/* They are in the sidecar of a file, or at the end of any other region. */
struct backup_metadata {
  struct task *task;
  struct io_region region; /* all of the sidecar, or of the target; bdev NULL: there is none */
  bool is_sidecar;
  struct backup_header header;
  uint64_t *digests; /* one for each extent; changed by backup_set_digest */
  bool *unsaved;     /* for each block of the digests */
};

/* The size of an image with its metadata at the end. */
extern uint64_t backup_least_bytes (struct extents extents);
/* Why the image is not consistent. */
extern const char *backup_flaw (const struct backup_header *h);

/* Read the header of the backup at SPEC, which is open as IMAGE.  False if there is no valid
 * header, or SPEC is a leg, whatever its volume holds.  *M is to be closed in any case.
 */
extern bool backup_find (struct backup_metadata *m, struct task *task, struct spec *spec,
                         const struct io_region *image);
extern void backup_close (struct backup_metadata *m);

/* Load the table, and correct the state in memory.  All of IMAGE is compared with the digests if
 * FULL is set, or if a quick check suggests an outside write (B5).
 */
extern bool backup_is_consistent (struct backup_metadata *m, const struct io_region *image,
                                  bool full);

/* From here on the metadata is written to the sidecar of the file at PATH, which is made large
 * enough; or, with NULL, to the end of IMAGE.  All writes need this first, and are durable.
 */
extern bool backup_attach (struct backup_metadata *m, const char *path,
                           const struct io_region *image);
/* Write the header and the whole table, where other metadata or none may have been. */
extern bool backup_rewrite (struct backup_metadata *m, enum backup_state state);
extern bool backup_erase (struct backup_metadata *m);

/* clone.c: Complete or remove the clone that an earlier backup to the file at PATH has left. */
extern bool clone_tidy (struct task *task, const char *path);

/*----------------------------------------------------------------------
 * target.c: making a backup
 */

struct target;

struct target_options {
  const char *uuid, *name; /* of the volume; name may be NULL */
  struct extents extents;  /* for a new backup */
  unsigned int timeout;    /* seconds */
  bool full, overwrite;
  /* True if the mirror has recorded a backup with that snapshot TIME. */
  bool (*has_made) (void *context, uint64_t time);
  /* Called before the last consistent image is lost, or when there turns out to be none. */
  void (*broken) (void *context);
  /* Called before anything is taken that may not be the last backup.  False refuses the target. */
  bool (*may_take) (void *context, char **error);
  void *context;
};

/* TEXT is a SPEC.  *T is set also after a failure, perhaps to NULL: closing a target that hangs
 * takes time, so that is left to the caller.
 */
extern bool target_open (struct target **t, struct task *task, const char *text,
                         const struct target_options *options);
extern void target_close (struct target *t);
/* After a failure: tidy up the clone, if this backup has made one. */
extern bool target_undo (struct target *t);

extern const struct backup_metadata *target_metadata (const struct target *t);
/* The bytes of data that the target has got. */
extern uint64_t target_sent (const struct target *t);

/* Extents will follow.  May be repeated. */
extern bool target_begin (struct target *t);
/* Takes EXTENT.  No extent may come twice between two calls of target_flush. */
extern bool target_put (struct target *t, struct extent *extent);
extern bool target_flush (struct target *t);

/* The target has got all of the volume as of that snapshot TIME. */
extern bool target_seal (struct target *t, uint64_t time);

#endif /* DMIO_BACKUP_TARGET_H */
