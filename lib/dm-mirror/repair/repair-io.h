/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes the data of a finding to legs that lack it.  The caller has decided which, and has locked
 * the blocks.  Owns the time when the legs were last touched for that.
 */

#ifndef DMIO_MIRROR_REPAIR_IO_H
#define DMIO_MIRROR_REPAIR_IO_H

#include <errno.h>

#include "dm-mirror/repair/compare.h"

/* When repair_io_touch_others last gave the legs a new mtime. */
struct repair_io {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  uint64_t touched_at, touched_version;
};

/* Without a flush.  Returns as leg_io_write_copy. */
extern int repair_io_write (const struct comparison *s, const struct finding *f,
                            unsigned long legs);
/* Before LEGS, which are in sync, are written alone, all get a new time.  Else a start after a
 * crash would take the others for old copies, and make all dirty chunks equal to the leg that was
 * wrong.
 */
extern void repair_io_touch_others (struct dm_mirror *m, unsigned long legs);
/* Both and a flush, for LEGS that should have had the data.  The FAULTY ones are blamed, and read
 * back.  True if none stays in use without it.
 */
extern bool repair_io_write_durably (const struct comparison *s, const struct finding *f,
                                     unsigned long legs, unsigned long faulty);

/* Any error is worse than -ENODATA, which says that no leg can read some sectors. */
static inline int
worse_result (int a, int b)
{
  return a == 0 || (a == -ENODATA && b != 0) ? b : a;
}

/* A resync has made these sectors equal on TARGETS.  Where its source has holes, let files
 * and leg servers that have zeroes there give that room back (E9).  Returns what repair_io_write
 * does.
 */
extern int repair_io_make_holes (struct dm_mirror *m, unsigned long targets, sector_t sector,
                                 sector_t count);

#endif /* DMIO_MIRROR_REPAIR_IO_H */
