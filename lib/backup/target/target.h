/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The target of a backup: an image of the volume, with a backup header and a table of digests (B2).
 * dmio-backup(5) has the format.  Errors go to the task (offline.h).
 */

#ifndef DMIO_BACKUP_TARGET_H
#define DMIO_BACKUP_TARGET_H

#include "backup/hints.h"
#include "backup/target/history.h"

/* clone.c: Complete or remove the clone that an earlier backup to the file at PATH has left. */
extern bool clone_tidy (struct task *task, const char *path);

/* target-location.c: L is locked, and gets another use.  Fails if it has a backup with a reader. */
extern bool target_check_unread (const struct location *l);

/*----------------------------------------------------------------------
 * target.c: making a backup
 */

#define TARGET_VANISHED                                                                            \
  "the backup that was there has vanished; mount its disk, or say --overwrite to make a new one"

struct target;

struct target_options {
  const char *uuid, *name; /* of the volume; name may be NULL */
  struct extents extents;  /* for a new backup */
  unsigned int timeout;    /* seconds */
  bool has_4k_sectors, full, overwrite;
  bool keeps_reserve; /* its file system has legs, which get the last room (Q17) */
  uint64_t recorded;  /* the time of the backup that the mirror has recorded there, or 0 */
  struct backup_hints hints;
  const char *history;            /* for backups_history_has; NULL if the server keeps none */
  const struct backup_keep *keep; /* NULL: as the header says */
  /* True if the mirror has recorded a backup with that snapshot TIME. */
  bool (*has_made) (void *context, uint64_t time);
  /* True if a reader has found damage, so that all of IMAGE is to be verified.  Called once. */
  bool (*is_reported) (void *context, const struct backup_header *image);
  /* Called at once when rot is found, since the update may fail before it has mended that. */
  void (*rotted) (void *context, const struct backup_header *image);
  /* Called before the last consistent image is lost, or when there turns out to be none.  HINTS are
   * for the next update, in case this one fails.
   */
  void (*broken) (void *context, const struct backup_hints *hints);
  /* Called before anything is taken that may not be the last backup.  False refuses the target. */
  bool (*may_take) (void *context, char **error);
  /* Called before a rule that is new to the target removes so many points. */
  void (*narrowing) (void *context, unsigned int points);
  void *context;
  struct history_listener listener;
};

/* TEXT is a SPEC.  *T is set also after a failure, perhaps to NULL: closing a target that hangs
 * takes time, so that is left to the caller.
 */
extern bool target_open (struct target **t, struct task *task, const char *text,
                         const struct target_options *options);
extern void target_close (struct target *t);
/* As target_open, with the same refusals, but nothing is written, and *T can only be closed.
 * Returns the struct history_entry that the update would remove; NULL after an error.
 */
extern GArray *target_preview (struct target **t, struct task *task, const char *text,
                               const struct target_options *options);
/* After a failure: tidy up the clone, if this backup has made one. */
extern bool target_undo (struct target *t);

extern const struct backup_metadata *target_metadata (const struct target *t);
/* The bytes of data that the target has got. */
extern uint64_t target_sent (const struct target *t);
/* For the next update.  Their damage_reports are 0. */
extern struct backup_hints target_hints (const struct target *t);
/* What this host would find on a target that is a disk, to be freed with g_free; or NULL. */
extern char *target_visible_contents (const struct target *t);

/* True if the update may give up the last image.  It does that only if the new one fits, so it has
 * to know first by how many BYTES the image may grow. */
extern bool target_needs_growth (const struct target *t);
extern void target_expect_growth (struct target *t, uint64_t bytes);

/* Extents will follow.  May be repeated. */
extern bool target_begin (struct target *t);
/* Takes EXTENT.  No extent may come twice between two calls of target_flush. */
extern bool target_put (struct target *t, struct extent *extent);
extern bool target_flush (struct target *t);

/* The target has got all of the volume as of that snapshot TIME. */
extern bool target_seal (struct target *t, uint64_t time);
/* After that: prune the older points.  Returns NULL, or what is wrong with the target although its
 * image is consistent (B9), to be freed with g_free.
 */
extern char *target_finish (struct target *t);

/*----------------------------------------------------------------------
 * target-remove.c.  TEXT is a SPEC.
 */

struct target_pruning {
  const struct backup_keep *keep;                          /* the new rule, or NULL */
  bool (*is_reported) (const struct backup_header *image); /* as in struct target_options */
  struct history_listener listener;
  GArray *preview; /* if set, nothing is changed, and this gets each struct history_entry to go */
};

/* Unless it is a preview, *IMAGE gets the header. */
extern bool target_prune (struct task *task, const char *text, const struct target_pruning *p,
                          unsigned int *removed, struct backup_header *image);

struct target_deletion {
  bool force; /* also if the image is not what its label says */
  /* Called before anything is changed.  IMAGE is all zero if it is damaged. */
  void (*confirm) (void *context, const struct backup_header *image);
  struct history_listener listener; /* has the context of both */
  GArray *preview;                  /* as above */
};

extern bool target_delete (struct task *task, const char *text, const struct target_deletion *d);

#endif /* DMIO_BACKUP_TARGET_H */
