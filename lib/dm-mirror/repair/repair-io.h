/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes the data of a finding to legs that lack it.  The caller has chosen the legs, and has
 * locked the blocks.
 */

#ifndef DMIO_MIRROR_REPAIR_IO_H
#define DMIO_MIRROR_REPAIR_IO_H

#include <errno.h>

#include "dm-mirror/repair/compare.h"

extern struct repair_io *repair_io_new (void);
extern void repair_io_free (struct repair_io *repair_io);

/* Does not flush.  Returns what leg_io_write_copy does. */
extern int repair_io_write (const struct comparison *s, const struct finding *f,
                            unsigned long legs);
/* Before only LEGS of those in sync are written, give all legs a new mtime.  Else a start after a
 * crash would take the others for old copies, and copy all dirty chunks from the leg that was
 * wrong.
 */
extern void repair_io_touch_others (struct dm_mirror *m, unsigned long legs);
/* Both steps and a flush, for LEGS that should have had the data.  The FAULTY legs are blamed, and
 * read back.  True if no leg stays in use without the data.
 */
extern bool repair_io_write_durably (const struct comparison *s, const struct finding *f,
                                     unsigned long legs, unsigned long faulty);

/* Any error is worse than -ENODATA, which says that no leg can read some sectors. */
static inline int
worse_result (int a, int b)
{
  return a == 0 || (a == -ENODATA && b != 0) ? b : a;
}

/* The sectors that a resync has locked.  The caller sets END, and the rest to zero. */
struct resync_piece {
  sector_t end;
  struct burst *burst;
  struct walk *walks[DM_IO_MAX_REGIONS]; /* the extents of each leg, or NULL */
};

/* Like repair_io_write to the stale legs, for the findings of a piece in their order.  Small writes
 * to servers are gathered, and repair_io_end_piece sends the rest.
 */
extern int repair_io_gather (struct resync_piece *piece, const struct comparison *s,
                             const struct finding *f);
extern int repair_io_end_piece (struct dm_mirror *m, struct resync_piece *piece);

/* A resync has copied these sectors to TARGETS.  Where its source has holes, punch them in files
 * and on leg servers, too (E9).  Returns what repair_io_write does.
 */
extern int repair_io_make_holes (struct dm_mirror *m, unsigned long targets, sector_t sector,
                                 sector_t count);

/* The same where SOURCE and TARGETS all show zeroes, so that nothing was copied. */
extern int repair_io_free_zeroes (struct dm_mirror *m, unsigned int source, unsigned long targets,
                                  sector_t sector, sector_t count);
/* How many of these sectors the source of a resync shows as zero. */
extern sector_t repair_io_sum_holes (struct dm_mirror *m, sector_t sector, sector_t count);

#endif /* DMIO_MIRROR_REPAIR_IO_H */
