/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the pieces in which a backup target differs from the volume (B1).  Digests decide that.
 * From one backup to the next, a tracker saves comparing the pieces that were not written.
 *
 * One thread at a time.  A backup is delta_begin, any number of sweeps, delta_freeze, delta_drain
 * and delta_end; the last may come at any time.  False comes with a message in *ERROR.
 */

#ifndef DMIO_VOLUME_BACKUP_DELTA_H
#define DMIO_VOLUME_BACKUP_DELTA_H

#include "volume/events.h"
#include "backup/tracker.h"

struct delta;

/* Gets each piece that differs, which the target is then taken to have; and NULL for others that
 * were looked at.  Returns false, with a message, to stop. */
typedef bool delta_sink (void *context, const struct extent *extent, char **error);

extern struct delta *delta_new (struct dm_mirror *m, struct trackers *trackers,
                                struct events *events);
extern void delta_free (struct delta *d);

/* DIGESTS are those of the target, and belong to D.  True if the marks of the last backup hold. */
extern bool delta_begin (struct delta *d, struct extents extents, uint64_t *digests);

/* Compare the marked pieces as they are now.  Those that differ are SENT, or else stay marked. */
extern bool delta_sweep (struct delta *d, bool sent, delta_sink *sink, void *context, char **error);
extern uint64_t delta_marked_bytes (const struct delta *d);

/* The instant; and all that the target lacks of it. */
extern bool delta_freeze (struct delta *d, char **error);
extern bool delta_drain (struct delta *d, delta_sink *sink, void *context, char **error);

extern void delta_end (struct delta *d);

#endif /* DMIO_VOLUME_BACKUP_DELTA_H */
