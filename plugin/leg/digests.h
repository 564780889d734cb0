/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The export REPLICA_DIGESTS: by it a mirror finds the blocks that differ without reading them. */

#ifndef DMIO_DIGESTS_H
#define DMIO_DIGESTS_H

#include "block-device/block-device.h"
#include "leg/recent-writes.h"
#include "leg/written-sums.h"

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
extern int digests_read_written (struct written_sums *written, void *data, uint32_t count,
                                 uint64_t offset);

/* These bytes of BDEV are about to be written with DATA, or with zeroes if that is NULL.  A block
 * that is written in part is read for that.
 */
extern void digests_note_write (struct block_device *bdev, struct written_sums *written,
                                const void *data, uint32_t count, uint64_t offset);
/* They may hold anything, as after a write that has failed. */
extern void digests_note_unknown (struct written_sums *written, uint32_t count, uint64_t offset);

#endif /* DMIO_DIGESTS_H */
