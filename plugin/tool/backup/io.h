/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* I/O to a backup and its label.  These functions exit with a message if it fails. */

#ifndef DMIO_TOOL_BACKUP_IO_H
#define DMIO_TOOL_BACKUP_IO_H

#include "dm-mirror/extents.h"

/* AT counts from the start of REGION. */
extern void backup_io (const struct io_region *region, enum dm_io_op op, sector_t at,
                       sector_t count, void *data);
extern void backup_io_flush (const struct io_region *region);

/* Write each struct piece of BATCH, several at a time. */
extern void backup_io_write (const struct io_region *image, struct extents extents,
                             const GPtrArray *batch);

/* The digest of what IMAGE has there; DIGEST_UNKNOWN if that is a bad sector, or beyond its end. */
extern uint64_t backup_io_digest (const struct io_region *image, struct extents extents,
                                  uint64_t index);

/* Give the file of REGION at least that size, and make REGION all of it. */
extern void backup_io_resize (struct io_region *region, sector_t sectors);

#endif /* DMIO_TOOL_BACKUP_IO_H */
