/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes the data of one leg to others: repairs what is wrong or cannot be read (I3, R1), and
 * copies ranges (S1, R2, F1).  Has no state.
 */

#ifndef DMIO_REPAIR_H
#define DMIO_REPAIR_H

#include "dm-mirror/compare.h"

/* How many sectors are copied at once, under one range lock. */
#define REPAIR_PIECE 2048

/* With the range of the survey still locked.  repair_finding writes the data to LEGS and reads it
 * back; true if none stays in use without it.  repair_settle does what needs no word of the user:
 * it repairs the legs that cannot be read or are proved to be wrong, or reports that the blocks are
 * lost; true if the data can be given to a client.
 */
extern bool repair_finding (const struct survey *s, const struct finding *f, unsigned long legs);
extern bool repair_settle (const struct survey *s, const struct finding *f);

/* With the blocks of these sectors locked, of which the first begins at SECTOR: survey them, settle
 * what is found, and copy the right data to DATA.  Returns 0 or a negative errno.  If LAST is not
 * NULL it is set to the last finding, whose data is gone.
 */
extern int repair_read (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
                        struct finding *last);

/* Rewrite on LEGS what could not be read there (R1). */
extern void repair_unreadable (struct dm_mirror *m, unsigned long legs, sector_t sector,
                               sector_t count);

enum copy_kind {
  COPY_RESYNC,         /* to recovering legs */
  COPY_RECONCILE,      /* one chunk to all written legs, the source too, unless it is reconciled */
  COPY_RECONCILE_PART, /* the same for any sectors, whatever the log says */
  COPY_REWRITE,        /* the same, but to the source only if its flush has failed */
};

struct copy {
  enum copy_kind kind;
  unsigned long targets; /* of a resync */
  unsigned long sources; /* the legs that are read are added */
  void *buffer;          /* for one piece */
};

/* Copy these sectors, as far as they are in the volume, without a flush.  Returns 0, also if a
 * target has failed, as that is dropped; -ENODATA if some could not be read from any leg in sync;
 * -EIO if others were not copied, or no target is left.  If the only leg in sync cannot be written
 * to reconcile it, that leg is distrusted until it has been rewritten, and the result is 0.
 */
extern int repair_copy (struct dm_mirror *m, struct copy *copy, sector_t sector, sector_t count);

/* For a resync: the first chunk in [FIRST, END) that does not read as zero on both the source and
 * the targets, or END.  Those before it need no copying, so a thin volume is recovered quickly.
 */
extern uint64_t repair_skip_zeroes (struct dm_mirror *m, struct copy *copy, uint64_t first,
                                    uint64_t end);

/* The leg of LEGS, which are in sync, that is copied from. */
extern unsigned int repair_choose_source (const struct dm_mirror *m, unsigned long legs);

#endif /* DMIO_REPAIR_H */
