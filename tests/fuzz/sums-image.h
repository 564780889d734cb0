/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the checksums after a crash, of either version, and edits of them (sums-input.h).  They
 * are made from the byte tables of dmio-sum(5), not by lib/dm-sum.
 */

#ifndef DMIO_SUMS_IMAGE_H
#define DMIO_SUMS_IMAGE_H

#include "dm-sum/dm-sum.h"
#include "sparse-device.h"
#include "sums-input.h"

/* As in the log IMAGE_CRASHED: the volume, and its first blocks, which are dirty. */
#define SUMS_BLOCKS 1600
#define SUMS_DIRTY 64
#define SUMS_TOKEN 2000

struct sums_copy {
  struct sparse_device *device;
  bool is_old;    /* of version 1 */
  bool edited;    /* at all; */
  bool forged;    /* and sealed again; */
  bool exhausted; /* and hardly a run or a sequence is left */
  bool blanked;   /* a sector may have become zero, which version 1 takes for a statement */
  bool lost_end;  /* the last record of its journal may not be found */
};

/* Copy 0 is the lead.  The device is to be closed with dm_bdev_close. */
extern struct sums_copy sums_image_make (const struct sums_input *input, unsigned int copy,
                                         const char *uuid);

/* What the copies say of a block without any edits, if the lead has kept its cache. */
extern struct dm_sum_entry sums_image_entry (bool is_old, uint64_t block);
/* True if a write has replaced this checksum of a dirty block. */
extern bool sums_image_had (uint64_t block, uint64_t sum);

#endif /* DMIO_SUMS_IMAGE_H */
