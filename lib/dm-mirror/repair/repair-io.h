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

/* A resync has copied these sectors to TARGETS.  Where its source has holes, punch them in files
 * and on leg servers, too (E9).  Returns what repair_io_write does.
 */
extern int repair_io_make_holes (struct dm_mirror *m, unsigned long targets, sector_t sector,
                                 sector_t count);

/* The same where SOURCE and TARGETS all show holes, which may hide allocated zeroes. */
extern int repair_io_free_zeroes (struct dm_mirror *m, unsigned int source, unsigned long targets,
                                  sector_t sector, sector_t count);
/* How many of at most COMPARE_SECTORS the source of a resync shows as holes. */
extern sector_t repair_io_sum_holes (struct dm_mirror *m, sector_t sector, sector_t count);
/* Those of LEGS that are on leg servers, and on which a plain write of zeroes is to make a hole. */
extern unsigned long repair_io_thin_servers (struct dm_mirror *m, unsigned long legs);

#endif /* DMIO_MIRROR_REPAIR_IO_H */
