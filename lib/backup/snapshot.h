/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps some pieces of the volume as they were at one instant, until one reader has taken each of
 * them (B4).  A write first saves the pieces that it would change, in memory.  If that is full and
 * the reader has stalled, the snapshot is given up.
 */

#ifndef DMIO_BACKUP_SNAPSHOT_H
#define DMIO_BACKUP_SNAPSHOT_H

#include "backup/extents.h"

struct snapshot;

/* No write may be under way during these two.  WANTED has a byte for each piece, 0 or 1, and
 * belongs to the snapshot.  S may be NULL. */
extern struct snapshot *snapshot_new (struct dm_mirror *m, struct extents extents, uint8_t *wanted);
extern void snapshot_free (struct snapshot *s);

/* Before a write to the piece, by any thread.  May read the legs. */
extern void snapshot_preserve (struct snapshot *s, uint64_t index);

/* For the reader: the pieces, in any order; then NULL.  NULL with *ERROR if it was given up. */
extern struct extent *snapshot_take (struct snapshot *s, char **error);
/* It will take no more. */
extern void snapshot_abandon (struct snapshot *s);

#endif /* DMIO_BACKUP_SNAPSHOT_H */
