/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A device in memory for fuzz targets.  Unlike a mock it costs only as much as the blocks that are
 * used, and ends each request at once.
 */

#ifndef DMIO_SPARSE_DEVICE_H
#define DMIO_SPARSE_DEVICE_H

#include "block-device/block-device.h"

#define SPARSE_BLOCK 4096
#define SPARSE_BLOCKS 1056

struct sparse_device {
  struct block_device bdev;             /* its size can be set, up to SPARSE_BLOCKS */
  unsigned char *blocks[SPARSE_BLOCKS]; /* NULL: a hole */
  bool unreadable[SPARSE_BLOCKS];       /* until it is written */
  unsigned int changes;                 /* how many requests have written or zeroed */
  uint64_t cache_id;                    /* see bdev_cache_id */
};

/* All holes.  To be closed with dm_bdev_close.  Requests have to be of whole blocks. */
extern struct sparse_device *sparse_open (const char *name, unsigned int blocks);

/* A block to look at or to change; it is no hole from now on. */
extern unsigned char *sparse_block (struct sparse_device *device, unsigned int block);
/* What a read of the block would give; NULL if it would fail. */
extern const unsigned char *sparse_peek (const struct sparse_device *device, unsigned int block);

/* All of the device. */
extern struct io_region sparse_region (struct sparse_device *device);

#endif /* DMIO_SPARSE_DEVICE_H */
