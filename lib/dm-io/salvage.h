/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading metadata so that a bad sector costs one block (S8).  Any thread may call these. */

#ifndef DMIO_SALVAGE_H
#define DMIO_SALVAGE_H

#include "block-device/block-device.h"

#define SALVAGE_BLOCK ((size_t)4096)

/* Read WHERE, which consists of whole blocks; after an error, block by block.  A block that cannot
 * be read is filled so that it is neither blank nor valid in any of our formats.  Returns 0 if all
 * have been read, or else a positive errno.
 */
extern int salvage_read (const struct io_region *where, void *buffer);

/* True if salvage_read has filled BLOCK in that way. */
extern bool salvage_is_unread (const unsigned char *block);

/* Which of N blocks is unread; -1 unless it is exactly one. */
extern int salvage_only_unread (const void *buffer, size_t n);

/* True if the block at sector BAD gives EIO again and again, while the medium gives the block at
 * sector GOOD in between.  That tells a bad sector from a bad cable.
 */
extern bool salvage_is_bad_sector (struct block_device *bdev, sector_t bad, sector_t good);

#endif /* DMIO_SALVAGE_H */
