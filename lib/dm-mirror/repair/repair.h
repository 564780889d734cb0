/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one operation on a range of the volume (E1): compare the legs, write the blocks that differ,
 * and keep the findings in the checksums and the list of damage.
 */

#ifndef DMIO_MIRROR_REPAIR_H
#define DMIO_MIRROR_REPAIR_H

#include "dm-mirror/repair/repair-io.h"

extern struct repair_counts *repair_counts_new (void);
extern void repair_counts_free (struct repair_counts *counts);

/* Bytes that resync, reconcile and rewrite have gone through since the start, holes left out. */
extern uint64_t repair_compared (const struct dm_mirror *m);
/* Report the blocks for which a leg had to be chosen since the last call (E2). */
extern void repair_report_chosen (struct dm_mirror *m);

/* The purpose of a repair.  Each kind rewrites a leg that cannot be read, or fails a checksum. */
enum repair_kind {
  REPAIR_READ,      /* a client needs the data */
  REPAIR_SCRUB,     /* repairs wrong legs only if the user says so */
  REPAIR_FILL,      /* checksums are missing */
  REPAIR_RESYNC,    /* recovering legs are to get the data (S1) */
  REPAIR_RECONCILE, /* all written legs are to have the same on their media (R2) */
  REPAIR_REWRITE,   /* the same for dirty chunks after a failed flush (F1) */
};

/* The caller sets the fields up to the results, as far as they apply, and the others to zero. */
struct repair {
  struct dm_mirror *mirror;
  enum repair_kind kind;
  unsigned long targets;               /* RESYNC */
  const struct dm_mirror_scrub *scrub; /* SCRUB */
  unsigned char *data;                 /* READ: NULL, or memory for the sectors of the call */
  unsigned long unreadable;            /* READ: see repair_unreadable */
  unsigned long leaving;               /* READ: a leg that is about to be removed */

  unsigned long sources; /* the legs in sync that were read are added */
  GArray *differences;   /* SCRUB: NULL, or of struct dm_mirror_difference, for scrub->found */
  bool needs_leaving;    /* that leg is still the only one with some block */
  sector_t undecided;    /* the sectors that differ without a remedy are added */
  sector_t failed_at;    /* SCRUB and FILL end with the first block that fails: its sector */

  sector_t first, end; /* of the call */
  struct comparison comparison;
  struct resync_piece piece; /* RESYNC */
};

/* Repair the blocks of these sectors, as far as they are in the volume.  They are locked piece by
 * piece, and what is only copied is not flushed.  Returns 0, also if a target has failed and is
 * dropped; -ENODATA if some blocks cannot be read from any leg, nor be skipped (S7); -EBADMSG if a
 * client needs a block that no leg has right; -EAGAIN if SCRUB or FILL have to wait; -EIO for all
 * other failures. repair_clear frees the memory of any number of calls.
 */
extern int repair_range (struct repair *r, sector_t sector, sector_t count);
extern void repair_clear (struct repair *r);
/* Both, for REPAIR_READ.  DATA may be NULL.  IS_LOCKED: the caller has locked the blocks. */
extern int repair_read (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
                        bool is_locked);
/* The same after LEGS have failed to read these sectors: they are written again there (R1), even if
 * the next try succeeds. */
extern void repair_unreadable (struct dm_mirror *m, unsigned long legs, sector_t sector,
                               sector_t count);

/* How many of these sectors, from the beginning of a block on, need no repair, in whole blocks:
 * they are holes on all legs concerned, and no checksum contradicts that; or, for a RECONCILE, they
 * are not in the recent set.  Locks them meanwhile.
 */
extern sector_t repair_skip_holes (struct repair *r, sector_t sector, sector_t count);

/* The legs that SCRUB or FILL compare; 0 if that has to wait. */
extern unsigned long repair_comparable (const struct dm_mirror *m, enum repair_kind kind);

#endif /* DMIO_MIRROR_REPAIR_H */
