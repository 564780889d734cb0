/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scans the volume: for dm_mirror_scrub, and to take the checksums that are missing.  Owns the
 * progress of the job that fills these in.
 */

#ifndef DMIO_SCAN_H
#define DMIO_SCAN_H

#include "dm-mirror/parts.h"

extern struct sum_fill *scan_fill_new (struct dm_sum *sums, sector_t sectors);
extern void scan_fill_free (struct sum_fill *fill);

/* A job.  It sees to it that each copy of the log has a copy of the checksums, and takes the next
 * checksums that have not been filled in yet; after a restart it goes on where it was.
 */
extern uint64_t scan_fill_job (struct dm_mirror *m);
extern bool scan_sums_are_complete (const struct dm_mirror *m);
/* Checksums are on: make their copies now, so that what clients write gets them at once. */
extern void scan_make_sum_copies (struct dm_mirror *m);

/* Call this after dm_log_clean_begin.  Takes the checksums that chunks have lost: by a loss of
 * writes, or by a write to a part of a block whose rest could not be read.  A chunk for which that
 * has to wait stays dirty, so that the next server would take them (I2).  Blocks that differ
 * between legs, or have a bad sector on all, stay without.
 */
extern void scan_retake_sums (struct dm_mirror *m);

#endif /* DMIO_SCAN_H */
