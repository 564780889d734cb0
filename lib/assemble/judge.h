/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one place that decides whether a region is a leg (L3): at a start, when a leg returns, and
 * for add, move and replace.  Times and samples can only take trust away, which the mirror does
 * after this (examine.h).  Only reads, and any thread can call it.
 */

#ifndef DMIO_VOLUME_JUDGE_H
#define DMIO_VOLUME_JUDGE_H

#include "dm-mirror/dm-mirror.h"
#include "config/spec.h"

struct candidate {
  const struct spec *spec;
  const struct block_device *bdev; /* NULL, or what has it open, or had until it failed */
  int slot;                        /* of the leg that it is meant to be; -1: a new one */
  bool is_moving;                  /* the user says that the leg is there now */
  bool has_labels;                 /* the log is beside the legs, not where log= says */
  bool is_upgrade;      /* the log is of a release to which a file at its place was the leg */
  bool is_at_old_place; /* which a leg has left: that may have had the same identity */
  /* If both are given, samples are compared: the region, open; and a leg in sync. */
  const struct io_region *region, *source;
};

struct judgement {
  struct dm_mirror_verdict verdict;
  bool is_claimed;    /* foreign by a label or the log, and not only by its data */
  bool needs_samples; /* it may be foreign: that could not be decided */
  bool is_ahead;      /* claimed by a label that the log takes for outdated, and would overwrite */
  bool is_copy;       /* another file, but its label shows that it is a copy of the leg */
  enum dm_mirror_add consent; /* with which a command may overwrite it */
  char *foreign;              /* a message with the remedy, or NULL */
};

/* COMMAND is that of dmioctl which the message advises.  The result is to be cleared. */
extern struct judgement judge_region (struct dm_log *log, const struct candidate *c,
                                      const char *command);

static inline void
judgement_clear (struct judgement *j)
{
  g_free (j->foreign);
}

#define AUTO_JUDGEMENT __attribute__ ((cleanup (judgement_clear))) struct judgement

#endif /* DMIO_VOLUME_JUDGE_H */
