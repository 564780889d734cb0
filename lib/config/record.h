/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The text that the log keeps about the volume (M1, M2): lines of KEY=VALUE with its settings, its
 * spares, and the locations where its legs are or were.  See dmio-log(5).  These functions do no
 * I/O. A RECORD may be NULL; what they return is to be freed with g_free or g_strfreev.
 */

#ifndef DMIO_VOLUME_RECORD_H
#define DMIO_VOLUME_RECORD_H

#include <stdbool.h>

#define RECORD_SPARE "spare"
/* For record_identity: the id of the machine of a spare. */
#define RECORD_MACHINE "machine"
#define RECORD_BACKUP "backup"
#define RECORD_BACKUP_HISTORY "backup-history"
#define RECORD_SNAPSHOT "snapshot"
/* A folder for snapshots that belongs to no leg. */
#define RECORD_SNAPSHOT_DIR "snapshot-dir"
/* The name of the snapshot to which the volume is being rolled back (B10). */
#define RECORD_ROLLBACK "rollback"
#define RECORD_COPY "copy"
#define RECORD_DISK "disk"
#define RECORD_RUN "run"
/* The quorum= with which the last server of a majority log was started, from whatever source. */
#define RECORD_RUN_QUORUM "run-quorum"
/* A location of log= whose copy the user has removed.  That is heeded only with state= (M2). */
#define RECORD_REMOVED "removed"
/* For record_location_with: the file there has had a duplicate id, that of another leg. */
#define RECORD_DUPLICATE_ID "twin"
/* In bytes: the largest that any labelled disk of the volume has had (L10). */
#define RECORD_SECTOR_SIZE "sector-size"
/* Only legs on leg servers count for the quorum (Q10). */
#define RECORD_COUNTED "counted"
#define RECORD_COUNTED_SERVERS "leg-servers"
/* From 'dmioctl create --thick': legs are allocated when they are added or grow. */
#define RECORD_THICK "thick"
/* From 'dmioctl create' until the first start: so the volume has never been served. */
#define RECORD_CREATE "create"
#define RECORD_CREATE_BEGUN "begun"
#define RECORD_CREATE_DONE "done"

/* The value of KEY, or NULL. */
extern char *record_get (const char *record, const char *key);
/* True if KEY has this VALUE; any, if that is NULL. */
extern bool record_has (const char *record, const char *key, const char *value);
/* The SPECs of the spares. */
extern char **record_spares (const char *record);
/* The locations of the labelled disks that have only a copy of the log, and of the files from
 * 'dmioctl log add'; also of those that are away.
 */
extern char **record_copies (const char *record);
/* All values of KEY. */
extern char **record_values (const char *record, const char *key);
/* True if a leg is or was at the location ID, a spec_id. */
extern bool record_has_location (const char *record, const char *id);
/* An id for these functions that stands for the location ID with that IDENTITY at it. */
extern char *record_location_with (const char *id, const char *identity);

/* These replace *RECORD.  record_remove takes out the lines with KEY; only that with VALUE, unless
 * it is NULL.
 */
extern void record_add (char **record, const char *key, const char *value);
extern void record_remove (char **record, const char *key, const char *value);
extern void record_add_location (char **record, const char *id);
extern void record_remove_location (char **record, const char *id);
/* The identity that is recorded for the copy of the log or the spare at LOCATION, or NULL; and set
 * it, or with NULL forget it.  KIND is RECORD_COPY, RECORD_SPARE, RECORD_MACHINE or RECORD_REMOVED.
 */
extern char *record_identity (const char *record, const char *kind, const char *location);
extern void record_set_identity (char **record, const char *kind, const char *location,
                                 const char *identity);

/* True if any of that KIND is recorded. */
extern bool record_has_identities (const char *record, const char *kind);
/* Forget all of that KIND, which can also be RECORD_DISK. */
extern void record_forget_identities (char **record, const char *kind);

/* Is the disk with this disk LABEL on the HARDWARE that it was last used on?  Both are identities,
 * and may be NULL.  A clone has the label of its disk, but other hardware.
 */
enum record_hardware { HARDWARE_NOT_KNOWN, HARDWARE_SAME, HARDWARE_OTHER };

extern enum record_hardware record_hardware (const char *record, const char *label,
                                             const char *hardware);
extern void record_set_hardware (char **record, const char *label, const char *hardware);

/* True if A and B record some disk label on different hardware. */
extern bool record_hardware_differs (const char *a, const char *b);

/* Only the lines about hardware, which begin with RECORD_DISK. */
extern char *record_all_hardware (const char *record);

/* This is a copy of a mirror: forget the locations, spares and backups of the original, and mark it
 * as a copy called NAME, which may be NULL.
 */
extern void record_disinherit (char **record, const char *name);

/* True if RECORD is marked as a copy, and OURS is not marked, or as another copy. */
extern bool record_is_of_other_copy (const char *record, const char *ours);

#endif /* DMIO_VOLUME_RECORD_H */
