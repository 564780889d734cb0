/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The backup targets of a volume: what the record in the log says of each, and which are being
 * brought up to date.  A target is only a name here, and is never opened (B1).  Any thread can call
 * these functions.  False or NULL comes with a message in *ERROR.
 */

#ifndef DMIO_VOLUME_BACKUP_TARGETS_H
#define DMIO_VOLUME_BACKUP_TARGETS_H

#include "backup/tracker.h"
#include "volume/events.h"
#include "volume/registry.h"

/* backup-delta.c: Finds the pieces in which a backup target differs from the volume (B1).  Digests
 * decide that. From one backup to the next, a tracker saves comparing the pieces that were not
 * written.
 *
 * One thread at a time.  A backup is delta_begin, any number of sweeps, delta_freeze, delta_drain
 * and delta_end; the last may come at any time.  False comes with a message in *ERROR.
 */
struct delta;
struct volume;

/* Gets each piece that differs, which the target is then taken to have; and NULL for others that
 * were looked at.  Returns false, with a message, to stop. */
typedef bool delta_sink (void *context, const struct extent *extent, char **error);

extern struct delta *delta_new (struct volume *v);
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

struct backups;
struct backup;

extern struct backups *backups_new (struct volume *v);
/* None may be running.  ALL may be NULL. */
extern void backups_free (struct backups *all);

struct backup_status {
  char *target;
  uint64_t instant; /* of its last whole image, in nsec since 1970; 0: there was none */
  uint64_t age;     /* of that, in seconds */
  bool is_whole;    /* it still has that image */
  bool is_running;
  char *failure; /* of the last attempt with this server, or NULL */
};

/* Of struct backup_status, to be freed with g_array_unref.  ALL may be NULL.  Waits for no I/O. */
extern GArray *backups_list (struct backups *all);

extern bool backups_forget (struct backups *all, const char *target, char **error);

/* One backup.  Its thread has the delta until backup_end; FAILURE is NULL if it has succeeded. */
extern struct backup *backup_begin (struct backups *all, const char *target, char **error);
extern struct delta *backup_delta (const struct backup *b);
extern void backup_end (struct backup *b, const char *failure);

/* Record, durably, that the target has a whole image of INSTANT; 0: that it has none any more. */
extern bool backup_record (struct backup *b, uint64_t instant, char **error);

#endif /* DMIO_VOLUME_BACKUP_TARGETS_H */
