/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one place that decides whether a region is a leg (L3): at a start, when a leg returns, and
 * for add, move and replace.  Times and samples can only take trust away, which the mirror does
 * after this (examine.h).  Only reads, and any thread can call it.
 */

#ifndef DMIO_ASSEMBLE_JUDGE_H
#define DMIO_ASSEMBLE_JUDGE_H

#include "dm-mirror/dm-mirror.h"
#include "inspect/inspect.h"

struct candidate {
  const struct spec *spec;
  int slot;                /* of the leg that it is meant to be; -1: a new one */
  bool is_open;            /* the mirror has had it open since it was last judged */
  bool is_accepted;        /* the user or the plan has taken it, on whatever hardware it is */
  bool is_moving;          /* the user says that the leg is there now */
  bool in_sidecars;        /* files have their own copies of the log */
  bool is_upgrade;         /* the log is of a release to which a file at its place was the leg */
  bool is_at_old_location; /* which a leg has left: that may have had the same identity */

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
extern struct judgement judge_region (const struct membership *log, struct inspections *all,
                                      const struct candidate *c, const char *command);

static inline void
judgement_clear (struct judgement *j)
{
  g_free (j->foreign);
}

#define AUTO_JUDGEMENT __attribute__ ((cleanup (judgement_clear))) struct judgement

/*----------------------------------------------------------------------
 * These do no I/O.  OWN is the copy of the log on the disk that is SEEN, or NULL.
 */

/* Whether a disk that has the label of a leg may be written unasked (L8); anything else IS_LEG. */
enum disk_verdict {
  DISK_IS_LEG,
  DISK_IS_OLD_IMAGE, /* older than the leg was when it left */
  DISK_IS_OVERLAID,  /* see struct medium */
};

extern enum disk_verdict judge_disk (const struct membership *log, const struct inspection *seen,
                                     const struct membership *own);

/* Why such a disk, of the leg in SLOT, is left as it is, and which command takes it.  To be freed
 * with g_free.  IS_CLONE: it is not on the recorded hardware.
 */
extern char *judge_why_left (const struct membership *log, int slot, const struct inspection *seen,
                             const struct membership *own, bool is_clone);

/* The identity that LOG records for a copy at PLACE that is no leg's own. */
extern struct identity judge_recorded_copy (const struct membership *log,
                                            const struct spec *location);

/* True if the disk that is SEEN has a label, and RECORD, which may be NULL, has other hardware for
 * it. */
extern bool judge_is_clone (const char *record, const struct inspection *seen);

/* The copy or spare that was at PLACE, on the only one of DISKS that is KNOWN, and is no clone by
 * RECORD; to be released, or NULL.
 */
extern struct spec *judge_find_disk (inspector *look, struct inspections *all,
                                     const GPtrArray *disks, const struct spec *location,
                                     const struct identity *known, const char *record);

/* True if another server has had the copy OWN since that of LOG, which is running, has started. */
extern bool judge_was_served_since (const struct membership *log, const struct membership *own);

/* NULL if what is SEEN may be written as the copy at PLACE, which is KNOWN (L7); else why not, to
 * be freed with g_free.
  Unless it IS_NAMED by the user, a disk of which nothing
 * is recorded has to have the log. */
extern char *judge_copy (const struct membership *log, const struct spec *location,
                         const struct identity *known, const struct inspection *seen, bool is_clone,
                         bool is_named);

#endif /* DMIO_ASSEMBLE_JUDGE_H */
