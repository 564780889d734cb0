/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A tracker follows the writes of clients for one backup target, in memory (B1).  It has a mark for
 * each extent that was written, and can turn the marks into a snapshot.  One thread at a time uses
 * a tracker, while any number write.
 */

#ifndef DMIO_BACKUP_TRACKER_H
#define DMIO_BACKUP_TRACKER_H

#include "backup/old-blocks.h"

/* snapshot.c: Keeps some extents of the volume as they were at one time, until one reader has
 * taken each of them (B4).  A write first saves the extents that it would change, in memory.  If
 * that memory is full and the reader has stalled, the snapshot is abandoned.
 */
struct snapshot;

/* No write may be under way during these two.  WANTED has a byte for each extent, 0 or 1, and
 * belongs to the snapshot.  S may be NULL. */
extern struct snapshot *snapshot_new (struct dm_mirror *m, struct extents extents, uint8_t *wanted);
extern void snapshot_free (struct snapshot *s);

/* Before a write to the extent, by any thread.  May read the legs. */
extern void snapshot_preserve (struct snapshot *s, uint64_t index);

/* For the reader: the extents, in any order; then NULL.  NULL with *ERROR if it was abandoned. */
extern struct extent *snapshot_take (struct snapshot *s, char **error);
/* The reader will take no more. */
extern void snapshot_abandon (struct snapshot *s);

/* All trackers of a volume. */
struct trackers;
struct tracker;

extern struct trackers *trackers_new (void);
extern void trackers_free (struct trackers *all);

/* Around each write, by its thread, whether it succeeds or not. */
extern void trackers_begin_write (struct trackers *all, sector_t sector, sector_t count);
extern void trackers_end_write (struct trackers *all, sector_t sector, sector_t count);

/* Waits for the writes under way.  All later ones save their blocks in O, unless that is NULL. */
extern void trackers_set_old_blocks (struct trackers *all, struct old_blocks *o);

/* These four wait for the writes under way, and new ones wait for them.  In a new tracker all
 * extents are marked.  tracker_free takes NULL. */
extern struct tracker *tracker_new (struct trackers *all, struct extents extents);
extern void tracker_free (struct tracker *t);
/* A snapshot of the marked extents, which lose their marks.  It belongs to the tracker. */
extern struct snapshot *tracker_begin_snapshot (struct tracker *t, struct dm_mirror *m);
extern void tracker_end_snapshot (struct tracker *t);

extern void tracker_mark (struct tracker *t, uint64_t index);
/* False if it had no mark.  Any write that a later read of the extent misses will mark it again. */
extern bool tracker_unmark (struct tracker *t, uint64_t index);
extern bool tracker_is_marked (const struct tracker *t, uint64_t index);
extern uint64_t tracker_count_marks (const struct tracker *t);

#endif /* DMIO_BACKUP_TRACKER_H */
