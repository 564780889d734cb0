/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares a backup with the digests in its label (B5).  Exits with a message if I/O fails. */

#ifndef DMIO_TOOL_BACKUP_VERIFY_H
#define DMIO_TOOL_BACKUP_VERIFY_H

#include "tool/backup/header.h"

/* A quick look, by its stamp and by samples: true if somebody else may have written to IMAGE. */
extern bool backup_is_suspect (const struct backup_label *l, const struct io_region *image);
extern bool backup_samples_differ (const struct backup_label *l, const struct io_region *image);

/* Read all of it.  Returns the bytes of the pieces that differ, whose digests become unknown. */
extern uint64_t backup_verify (struct backup_label *l, const struct io_region *image);

/* Load the table, and correct the state in memory: by all of the image if FULL or if suspect. */
extern bool backup_is_whole (struct backup_label *l, const struct io_region *image, bool full);

#endif /* DMIO_TOOL_BACKUP_VERIFY_H */
