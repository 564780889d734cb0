/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The export REPLICA_DIGESTS: by it a mirror finds the blocks that differ without reading them. */

#ifndef DMIO_DIGESTS_H
#define DMIO_DIGESTS_H

#include "block-device/block-device.h"
#include "leg/recent-writes.h"

/* The most that one request may ask for, in bytes. */
#define DIGESTS_MAX_REQUEST 65536

/* In bytes, of that export for BDEV. */
extern uint64_t digests_size (const struct block_device *bdev);

/* Read from it; with ONLY, blocks that are not recent get 0.  COUNT and OFFSET are multiples of a
 * sector.  Returns 0 or an errno.
 */
extern int digests_read (struct block_device *bdev, struct recent_writes *only, void *data,
                         uint32_t count, uint64_t offset);

/* The same for REPLICA_WRITTEN. */
extern void digests_read_written (const struct recent_writes *recent, void *data, uint32_t count,
                                  uint64_t offset);

#endif /* DMIO_DIGESTS_H */
