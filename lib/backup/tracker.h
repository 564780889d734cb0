/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A tracker follows the writes of clients for one backup target, in memory (B1).  It has a mark for
 * each piece that was written, and can turn the marks into a snapshot.  One thread at a time uses a
 * tracker, while any number write.
 */

#ifndef DMIO_BACKUP_TRACKER_H
#define DMIO_BACKUP_TRACKER_H

#include "backup/snapshot.h"

/* All of a volume. */
struct trackers;
struct tracker;

extern struct trackers *trackers_new (void);
extern void trackers_free (struct trackers *all);

/* Around each write, by its thread, whether it succeeds or not. */
extern void trackers_begin_write (struct trackers *all, sector_t sector, sector_t count);
extern void trackers_end_write (struct trackers *all, sector_t sector, sector_t count);

/* These four wait for the writes under way, and new ones wait for them.  In a new tracker all
 * pieces are marked.  tracker_free takes NULL. */
extern struct tracker *tracker_new (struct trackers *all, struct extents extents);
extern void tracker_free (struct tracker *t);
/* A snapshot of the marked pieces, which lose their marks.  It belongs to the tracker. */
extern struct snapshot *tracker_begin_snapshot (struct tracker *t, struct dm_mirror *m);
extern void tracker_end_snapshot (struct tracker *t);

extern void tracker_mark (struct tracker *t, uint64_t index);
/* False if it had no mark.  Any write that a later read of the piece misses will mark it again. */
extern bool tracker_unmark (struct tracker *t, uint64_t index);
extern uint64_t tracker_count_marks (const struct tracker *t);

#endif /* DMIO_BACKUP_TRACKER_H */
