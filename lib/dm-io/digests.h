/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the export REPLICA_DIGESTS of a leg server. */

#ifndef DMIO_DM_IO_DIGESTS_H
#define DMIO_DM_IO_DIGESTS_H

#include "block-device/block-device.h"

/* Read the checksums of N blocks from FIRST on into DIGESTS.  BDEV is such an export.  They are
 * those of the data that the server would serve, or with OF_MEDIUM of its medium.  False after an
 * error.
 */
extern bool digests_fetch (struct block_device *bdev, bool of_medium, uint64_t first, uint64_t n,
                           uint64_t *digests);

#endif /* DMIO_DM_IO_DIGESTS_H */
