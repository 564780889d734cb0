/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks data of the volume against the checksums and the list of damage, without reading a leg
 * (I3).  Has no state.  A block is one of DM_SUM_BYTES; the last of the volume may be shorter.
 */

#ifndef DMIO_MIRROR_IO_VERIFY_H
#define DMIO_MIRROR_IO_VERIFY_H

#include "dm-mirror/mirror-private.h"

/* Widen a range to whole blocks. */
extern void verify_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count);
/* True if there are checksums, and these sectors are whole blocks. */
extern bool verify_has_sums (const struct dm_mirror *m, sector_t sector, sector_t count);

/* How many of COUNT sectors, aligned or not, come before the first block that has a checksum other
 * than that of zeroes, or is listed as damaged.
 */
extern sector_t verify_count_zero (struct dm_mirror *m, sector_t sector, sector_t count);
/* How many sectors of DATA, which are whole blocks, come before the first block for which the legs
 * have to be compared: it does not match its checksum, the checksum is from before a crash or a
 * failed write, or the legs are known to differ there.
 */
extern sector_t verify_count_right (struct dm_mirror *m, const void *data, sector_t sector,
                                    sector_t count);
/* How many sectors of whole blocks come before the first checksum with less trust than LEAST. */
extern sector_t verify_count_trusted (struct dm_mirror *m, sector_t sector, sector_t count,
                                      enum dm_sum_trust least);

/* How many sectors, at least one block, come before the first checksum that is sure. */
extern sector_t verify_count_unsure (struct dm_mirror *m, sector_t sector, sector_t count);

/* dm_sum_ticket, for checksums of what is about to be read from the legs in sync; DM_SUM_NO_TICKET
 * if these sectors can have none, or an old write may still change them (S5).
 */
extern uint64_t verify_ticket (struct dm_mirror *m, sector_t sector, sector_t count);
/* Set SUMS to the stored checksums of at most COMPARE_BLOCKS blocks.  False unless all are sure,
 * and the legs in sync are known to be equal there.
 */
extern bool verify_get_sure_sums (struct dm_mirror *m, sector_t sector, sector_t count,
                                  uint64_t *sums);
/* Set SUMS to the checksums of the blocks of DATA. */
extern void verify_sum_blocks (const void *data, sector_t count, uint64_t *sums);

/* True if all checksums have been taken, and not from one leg alone.  Does not wait. */
extern bool verify_decides_all (const struct dm_mirror *m);

#endif /* DMIO_MIRROR_IO_VERIFY_H */
