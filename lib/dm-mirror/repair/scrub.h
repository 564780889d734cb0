/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scans legs that should be equal: for dm_mirror_scrub, and to compute missing checksums.  Owns the
 * progress of the job that fills these in.
 */

#ifndef DMIO_MIRROR_REPAIR_SCRUB_H
#define DMIO_MIRROR_REPAIR_SCRUB_H

#include "dm-mirror/mirror-private.h"

/* To be freed with g_free. */
extern struct sum_fill *fill_new (struct dm_sum *sums, sector_t sectors);

/* A job.  It maintains the copies of the checksums, and computes the next missing checksums.  After
 * a restart it goes on where it was.
 */
extern uint64_t fill_job (struct dm_mirror *m);
/* The sectors that the job has yet to go through. */
extern sector_t fill_sectors_left (const struct dm_mirror *m);
/* Checksums are on: make their copies now, so that clients' writes get checksums at once. */
extern void fill_make_sum_copies (struct dm_mirror *m);

/* Call this after dm_log_clean_begin.  Computes the checksums again that have stopped being sure,
 * by a loss of writes, or by a write to a part of a block whose rest could not be read.  A chunk
 * for which that has to wait stays dirty, so that the next server would do it.
 */
extern void fill_retake_sums (struct dm_mirror *m);

#endif /* DMIO_MIRROR_REPAIR_SCRUB_H */
