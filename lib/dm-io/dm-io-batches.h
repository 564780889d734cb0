/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests that take a batch (block-device/batch.h) along to their leg servers. */

#ifndef DMIO_DM_IO_BATCHES_H
#define DMIO_DM_IO_BATCHES_H

#include "block-device/batch.h"
#include "block-device/block-device.h"

/* A synchronous dm_io of a valid REQUEST with results.  BATCHES has an element for each region: see
 * batch in struct bdev_io.  The result of a region with a batch can be BDEV_REPEAT.
 */
extern void dm_io_with_batches (const struct dm_io_request *request, unsigned int num_regions,
                                const struct io_region *where,
                                const struct bdev_batch *const *batches);

#endif /* DMIO_DM_IO_BATCHES_H */
