/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The target of a backup: whether it may be taken, and the order in which its image and its label
 * are written (B2).  These functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_BACKUP_TARGET_H
#define DMIO_TOOL_BACKUP_TARGET_H

#include "tool/backup/header.h"

struct target;

struct target_options {
  const char *uuid, *name; /* of the volume; name may be NULL */
  struct extents extents;  /* for a new backup */
  unsigned int timeout;    /* seconds */
  bool full, overwrite;
  /* True if the mirror has recorded a backup of that INSTANT. */
  bool (*has_made) (void *context, uint64_t instant);
  /* Called before the last whole image is given up, or when there turns out to be none. */
  void (*broken) (void *context);
  /* Called before anything is taken that may not be the last backup; exits to refuse it. */
  void (*check_place) (void *context);
  void *context;
};

/* TEXT is a SPEC.  die may use the target until die_forget_undo. */
extern struct target *target_open (const char *text, const struct target_options *options);
extern void target_close (struct target *t);

extern const struct backup_label *target_label (const struct target *t);
/* The bytes of data that it has got. */
extern uint64_t target_sent (const struct target *t);

/* Pieces will follow.  May be repeated. */
extern void target_begin (struct target *t);
/* A source_sink.  No piece may come twice between two calls of target_flush. */
extern void target_put (void *target, struct extent *extent);
extern void target_flush (struct target *t);

/* It has all of the volume at INSTANT. */
extern void target_seal (struct target *t, uint64_t instant);

#endif /* DMIO_TOOL_BACKUP_TARGET_H */
