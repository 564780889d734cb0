/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Discards and fast zeroes on devices with zeroes_may_fill.  All functions wait for the server, and
 * return 0 or a negative errno.
 */

#ifndef DMIO_SPARSE_ZERO_H
#define DMIO_SPARSE_ZERO_H

#include "block-device/block-device.h"

/* Is the operation one for sparse_zero? */
static inline bool
sparse_zero_is_for (const struct bdev_io *io)
{
  return io->bdev->zeroes_may_fill &&
         (io->op == DM_IO_DISCARD || io->flags & (BDEV_FAST_ZERO | BDEV_SPARSE));
}

/* Make the range read as zero, whether or not the server can do that fast, and write nothing where
 * it is zero already.  A fast zero may return -BDEV_DONE_SLOWLY.
 */
extern int sparse_zero (const struct bdev_io *io);

/* A part of an operation that was tried, and what was there before. */
struct sparse_zero_trial {
  struct block_device *bdev;
  uint64_t offset, length;
  unsigned char *saved; /* twice length bytes, or NULL: nothing was changed */
};

/* Find out whether the server would do this discard or fast zero fast; -BDEV_REFUSED if not.  That
 * may zero a part of the range.  Whatever it returns, sparse_zero_end_trial has to follow, which
 * writes the old data back if UNDO is set.
 */
extern int sparse_zero_try (const struct bdev_io *io, struct sparse_zero_trial *trial);
extern int sparse_zero_end_trial (struct sparse_zero_trial *trial, bool undo);

#endif /* DMIO_SPARSE_ZERO_H */
