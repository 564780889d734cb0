/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The backup targets of a volume: what the log's record says about each, and which backups are
 * running.  The server knows a target only by name, and never opens it (B1).  Any thread can call
 * these functions.  False or NULL comes with a message in *ERROR.
 */

#ifndef DMIO_VOLUME_BACKUP_TARGETS_H
#define DMIO_VOLUME_BACKUP_TARGETS_H

#include "backup/hints.h"
#include "backup/tracker.h"
#include "volume/events.h"
#include "volume/registry.h"

/* backup-delta.c: Compares digests to find the extents in which a backup target differs from the
 * volume (B1).  A tracker marks what is written between two backups, so other extents need no
 * comparison.
 *
 * For one thread at a time.  A backup is delta_begin, any number of sweeps, delta_freeze,
 * delta_drain and delta_end; delta_end may come at any time.  False comes with a message in *ERROR.
 */
struct delta;
struct volume;

/* Called with each extent that differs, which then counts as sent; and with NULL for any other
 * extent that was examined.  Returns false, with a message, to stop.
 */
typedef bool delta_sink (void *context, const struct extent *extent, char **error);

extern struct delta *delta_new (struct volume *v);
extern void delta_free (struct delta *d);

/* D takes over the target's DIGESTS.  True if the marks of the last backup are still valid. */
extern bool delta_begin (struct delta *d, struct extents extents, uint64_t *digests);

/* Compare the marked extents.  Any that differ go to SINK if SENT is true, or else stay marked. */
extern bool delta_sweep (struct delta *d, bool sent, delta_sink *sink, void *context, char **error);
extern uint64_t delta_marked_bytes (const struct delta *d);
/* Those of them that may be holes in the target. */
extern uint64_t delta_growth (const struct delta *d);

/* Take the snapshot; and pass to SINK every extent of the snapshot that the target lacks. */
extern bool delta_freeze (struct delta *d, char **error);
extern bool delta_drain (struct delta *d, delta_sink *sink, void *context, char **error);

extern void delta_end (struct delta *d);

struct backups;
struct backup;

extern struct backups *backups_new (struct volume *v);
/* No backup may be running. */
extern void backups_free (struct backups *all);

struct backup_status {
  char *target;
  uint64_t instant; /* snapshot time of the last consistent image, in nsec since 1970; or 0 */
  uint64_t age;     /* of that image, in seconds */
  bool is_whole;    /* the target still has that image */
  bool is_running;
  char *failure; /* of the last attempt with this server, or NULL */
};

/* Of struct backup_status, to be freed with g_array_unref.  ALL may be NULL.  Waits for no I/O. */
extern GArray *backups_list (struct backups *all);

extern bool backups_forget (struct backups *all, const char *target, char **error);
/* The same for a file that was deleted.  Another disk may take its turn, so its hints stay until it
 * is forgotten, or another file is deleted.
 */
extern bool backups_report_deletion (struct backups *all, const char *target, char **error);
/* TARGET has got the rule KEEP without an update. */
extern bool backups_report_rule (struct backups *all, const char *target,
                                 const struct backup_keep *keep, char **error);

/* The caller owns the delta until backup_end.  FAILURE is NULL if the backup has succeeded. */
extern struct backup *backup_begin (struct backups *all, const char *target, char **error);
extern struct delta *backup_delta (const struct backup *b);
extern void backup_end (struct backup *b, const char *failure);

/* Record durably that the target has a consistent image with the snapshot time INSTANT; or with 0,
 * that it has none.
 */
extern bool backup_record (struct backup *b, uint64_t instant, char **error);

/* New HINTS are stored by the next backup_record.  Their damage_reports are those that the
 * update has heeded; any that have come since then stay.
 */
extern struct backup_hints backup_hints (const struct volume *v, const char *target);
extern void backup_set_hints (struct backup *b, const struct backup_hints *hints);

/* The present time, as the instant of a backup. */
extern uint64_t backup_new_instant (const struct backup *b);
/* Add INSTANT to the periods of the volume (periods.h), durably, before a target can have it. */
extern bool backup_note_instant (struct backup *b, uint64_t instant, char **error);

/* Report a backup that has failed before it began here.  WHY NULL: the reason is not known, and
 * nothing is reported if a failure just has been.
 */
extern void backups_report_failure (struct backups *all, const char *why);
/* The same for a snapshot by a rule. */
extern void backups_report_snapshot_failure (struct backups *all, const char *why);
/* A schedule goes on, but perhaps not as it was meant.  Each TEXT is an event once a day. */
extern void backups_report_warning (struct backups *all, const char *text);

/* The status of TARGET gets a failure, and its hints one more report (B12). */
extern bool backups_report_damage (struct backups *all, const char *target, char **error);

#endif /* DMIO_VOLUME_BACKUP_TARGETS_H */
