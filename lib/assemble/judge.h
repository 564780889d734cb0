/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides whether a region is a verified leg, an unverified one or a foreign device (L3): at a
 * start, when a leg returns, and for add, move and replace.  The mirror then checks mtimes and
 * samples, which can only lower the trust (examine.h).  These functions only read, and any thread
 * can call them.
 */

#ifndef DMIO_ASSEMBLE_JUDGE_H
#define DMIO_ASSEMBLE_JUDGE_H

#include "dm-mirror/dm-mirror.h"
#include "inspect/inspect.h"

struct candidate {
  const struct spec *spec;
  int slot;                /* of the leg that it is meant to be; -1: a new one */
  bool is_open;            /* the mirror has had it open since it was last judged */
  bool is_at_start;        /* the mirror compares it if its age is unknown (choice.h) */
  bool is_accepted;        /* the user or the plan has taken it, on whatever hardware it is */
  bool is_moving;          /* the user says that the leg is there now */
  bool in_sidecars;        /* files have their own copies of the log */
  bool is_upgrade;         /* the release that wrote the log took any file at a leg's location */
  bool is_at_old_location; /* a leg with the same identity may have left this location */

  /* If both are given, samples are compared: the region, open; and a leg in sync. */
  const struct io_region *region, *source;
};

#define JUDGE_LOG_UNREAD "its copy of the log cannot be read"

struct judgement {
  struct dm_mirror_verdict verdict;
  bool is_claimed;            /* foreign by a log or replica label, not only by its data */
  bool needs_samples;         /* it may be foreign: that could not be decided */
  bool is_ahead;              /* its own log copy is ahead, but looks outdated to the log */
  bool is_log_unread;         /* it is unverified because its own log copy cannot be read */
  bool is_copy;               /* another file, whose own log copy shows it as a copy of the leg */
  enum dm_mirror_add consent; /* what a command needs to overwrite it */
  char *foreign;              /* a message with the remedy, or NULL */
};

/* COMMAND is the dmioctl command that the message advises.  The result is to be cleared. */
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

/* Whether a disk with the disk label of a leg may be written without asking (L8).  Any other device
 * gets DISK_IS_LEG.
 */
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

/* The identity that LOG records for a copy at LOCATION that is no leg's own. */
extern struct identity judge_recorded_copy (const struct membership *log,
                                            const struct spec *location);

/* True if the disk that is SEEN has a disk label for which RECORD, which may be NULL, lists other
 * hardware.
 */
extern bool judge_is_clone (const struct record *record, const struct inspection *seen);

/* Find the copy or spare that was at LOCATION: it is on the only one of DISKS that has the identity
 * KNOWN and is no clone according to RECORD.  To be released; or NULL.
 */
extern struct spec *judge_find_disk (inspector *look, struct inspections *all,
                                     const GPtrArray *disks, const struct spec *location,
                                     const struct identity *known, const struct record *record);

/* True if another server has used the copy OWN since the running server of LOG has started. */
extern bool judge_was_served_since (const struct membership *log, const struct membership *own);

/* True if the copy OLD contradicts LOG, but describes no data any more: each file that it has in
 * sync has since been written as a leg in sync of LOG (S2).  Either may be NULL.
 */
extern bool judge_is_superseded (struct inspections *all, const struct membership *old,
                                 const struct membership *log);

/* NULL if what is SEEN may be written as the copy at LOCATION, whose recorded identity is KNOWN
 * (L7).  Otherwise the reason, to be freed with g_free.  A disk without a recorded identity must
 * hold the log, unless it IS_NAMED by the user.
 */
extern char *judge_copy (const struct membership *log, const struct spec *location,
                         const struct identity *known, const struct inspection *seen, bool is_clone,
                         bool is_named);

#endif /* DMIO_ASSEMBLE_JUDGE_H */
