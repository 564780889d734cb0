/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* E10: too few legs had room for a client's write.  None of them is to blame, but each has taken
 * another part.  What not all have is undone, which needs no room: so each block ends as it was, or
 * as the client wanted it, on all legs and with the checksum of that.  Has no state.
 */

#ifndef DMIO_MIRROR_IO_UNDO_H
#define DMIO_MIRROR_IO_UNDO_H

#include "dm-mirror/repair/compare.h"

/* Called with the blocks locked, after DATA was sent to the legs; NULL: zeroes.  RUNS, or NULL, are
 * those of the write, which has begun in the checksums: they are set for the blocks that end new,
 * and the caller takes back the rest.  False if the legs may still differ.
 */
extern bool undo_write (struct dm_mirror *m, const void *data, sector_t sector, sector_t count,
                        const struct dm_sum_run *runs);

/* Called like that, for a write that LEGS have done.  Its blocks that surely were zero are made
 * holes again there.  True if there are any.
 */
extern bool undo_first_writes (struct dm_mirror *m, unsigned long legs, sector_t sector,
                               sector_t count);

/* The same as undo_write, after a crash.  If a finding is of a write that may not have ended, and
 * legs that the quorum needs have no room for it, it is undone.  True if so: the survey is to be
 * made again.
 */
extern bool undo_unfinished (const struct comparison *s);

#endif /* DMIO_MIRROR_IO_UNDO_H */
