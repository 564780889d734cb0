/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the export REPLICA_DIGESTS of a leg server. */

#ifndef DMIO_DM_IO_DIGESTS_H
#define DMIO_DM_IO_DIGESTS_H

#include "block-device/block-device.h"

/* Set DIGESTS to those that BDEV, such an export, has for N blocks from FIRST on: as the server
 * would serve them, or OF_MEDIUM.  False if they cannot be read.
 */
extern bool digests_fetch (struct block_device *bdev, bool of_medium, uint64_t first, uint64_t n,
                           uint64_t *digests);

#endif /* DMIO_DM_IO_DIGESTS_H */
