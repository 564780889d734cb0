/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the log keeps about the volume (M1, M2): its settings, spares and restore points, and the
 * locations where its legs are or were.  dmio-log(5) describes the text, which only record_parse
 * reads and only record_format writes.  Lines that were not changed keep their bytes and their
 * order, also those with unknown keys.
 *
 * These functions do no I/O.  A const record may be NULL.  A const string that they return lasts
 * as long as its record; other results are to be freed.
 */

#ifndef DMIO_LOG_RECORD_H
#define DMIO_LOG_RECORD_H

#include <stdint.h>

#include <glib.h>

enum record_key {
  RECORD_UNKNOWN,

  /* The settings. */
  RECORD_NAME,
  RECORD_QUORUM,
  RECORD_READ,
  RECORD_TIMEOUT,
  RECORD_RESYNC_RATE,
  RECORD_INTEGRITY_CACHE,
  RECORD_SPARE_AFTER,
  RECORD_LABEL_DISKS,
  RECORD_DEAD_AFTER,
  RECORD_REBUILD_AFTER,
  RECORD_RECONNECT_WINDOW,
  RECORD_SLOW,
  RECORD_OWNER,

  RECORD_SPARE,    /* the SPEC of each */
  RECORD_MACHINE,  /* for record_identity: the id of the machine of a spare */
  RECORD_COPY,     /* each labelled disk with only a log copy, and each file of 'dmioctl log add' */
  RECORD_REMOVED,  /* a location of log= whose copy the user has removed; heeded with state= (M2) */
  RECORD_DISK,     /* see record_hardware */
  RECORD_LOCATION, /* see record_has_location */
  RECORD_RETIRED,  /* see retired.h */
  RECORD_OWED,     /* each leg that gets its vote back if it stays (Q4) */
  RECORD_COPIED,   /* see record_disinherit */

  RECORD_SECTOR_SIZE, /* in bytes: the largest that any labelled disk has had (L10) */
  RECORD_COUNTED,     /* only legs on leg servers count for the quorum (Q10) */
  RECORD_THICK,       /* legs are allocated when they are added or grow */
  RECORD_SHORT,       /* while legs may have missed a growth: "LEAST WANTED", in bytes */
  RECORD_CREATE,      /* from 'dmioctl create' until the first start */
  RECORD_SOURCE,      /* see record_has_source */
  RECORD_SCRUB,       /* on machines: see scrub-record.h */

  RECORD_RUN,        /* see run.h */
  RECORD_RUN_QUORUM, /* the quorum= of the last server of a majority log, from whatever source */
  RECORD_INCOMING,   /* the id of a guest's device that has been announced (G4) */
  RECORD_HAD_GUEST,  /* since the first run of a guest's device */
  RECORD_STOPPED,
  RECORD_RESTARTING,
  RECORD_NO_CLIENTS, /* the term of a server that has ended when no client could return */

  RECORD_BACKUP,
  RECORD_BACKUP_HISTORY,
  RECORD_SNAPSHOT,     /* see catalog.h */
  RECORD_SNAPSHOT_DIR, /* a folder for snapshots that belongs to no leg */
  RECORD_ROLLBACK,     /* the snapshot to which the volume is being rolled back (B10) */

  RECORD_KEYS
};

#define RECORD_COUNTED_SERVERS "leg-servers"
#define RECORD_CREATE_BEGUN "begun"
#define RECORD_CREATE_DONE "done"
/* For record_location_with: the file there has had a duplicate id, that of another leg. */
#define RECORD_DUPLICATE_ID "twin"

typedef struct record Record;

extern struct record *record_new (void);
/* NULL if TEXT is. */
extern struct record *record_parse (const char *text);
extern char *record_format (const struct record *record);
/* Never NULL. */
extern struct record *record_copy (const struct record *record);
extern void record_free (struct record *record);
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Record, record_free)

/* The bytes of its text; and those of the lines with KEY, identities included. */
extern size_t record_length (const struct record *record);
extern size_t record_length_of (const struct record *record, enum record_key key);
/* True if they have the same lines, in any order. */
extern bool record_is_equivalent (const struct record *a, const struct record *b);

/* The key of a line that begins with TEXT, which ends there or at '='. */
extern enum record_key record_key_of (const char *text);

/* The first value of KEY, or NULL. */
extern const char *record_get (const struct record *record, enum record_key key);
/* The decimal number that this value begins with, or FALLBACK if there is no value. */
extern uint64_t record_number (const struct record *record, enum record_key key, uint64_t fallback);
/* True if KEY has this VALUE; any, if that is NULL. */
extern bool record_has (const struct record *record, enum record_key key, const char *value);
extern char **record_values (const struct record *record, enum record_key key);
/* True if a leg is or was at the location ID, a spec_id. */
extern bool record_has_location (const struct record *record, const char *id);
/* An id for these functions that stands for the location ID with that IDENTITY at it. */
extern char *record_location_with (const char *id, const char *identity);

extern void record_add (struct record *record, enum record_key key, const char *value);
/* Take out the lines with KEY; only those with VALUE, unless it is NULL. */
extern void record_remove (struct record *record, enum record_key key, const char *value);
/* For a KEY that has one value.  With NULL it has none. */
extern void record_set (struct record *record, enum record_key key, const char *value);
extern void record_add_location (struct record *record, const char *id);
extern void record_remove_location (struct record *record, const char *id);
/* The identity that is recorded for the copy of the log or the spare at LOCATION, or NULL; and set
 * it, or with NULL forget it.  KIND is RECORD_COPY, RECORD_SPARE, RECORD_MACHINE or RECORD_REMOVED.
 */
extern const char *record_identity (const struct record *record, enum record_key kind,
                                    const char *location);
extern void record_set_identity (struct record *record, enum record_key kind, const char *location,
                                 const char *identity);

/* True if any of that KIND is recorded. */
extern bool record_has_identities (const struct record *record, enum record_key kind);
/* Forget all of that KIND, which can also be RECORD_DISK. */
extern void record_forget_identities (struct record *record, enum record_key kind);

/* Is the disk with this disk LABEL on the HARDWARE that it was last used on?  Both are identities,
 * and may be NULL.  A clone has the label of its disk, but other hardware.
 */
enum record_hardware { HARDWARE_NOT_KNOWN, HARDWARE_SAME, HARDWARE_OTHER };

extern enum record_hardware record_hardware (const struct record *record, const char *label,
                                             const char *hardware);
extern void record_set_hardware (struct record *record, const char *label, const char *hardware);

/* True if A and B record some disk label on different hardware. */
extern bool record_hardware_differs (const struct record *a, const struct record *b);

/* The text of only the lines about hardware. */
extern char *record_all_hardware (const struct record *record);

/* SNAPSHOT is the MIRROR@NAME from which the volume was made; NULL if it was made from none.  A
 * volume of an earlier release passes for any source. */
extern void record_set_source (struct record *record, const char *snapshot);
extern bool record_has_source (const struct record *record, const char *snapshot);

/* This is a copy of a mirror: forget the locations, spares and backups of the original, and mark it
 * as a copy called NAME, which may be NULL.
 */
extern void record_disinherit (struct record *record, const char *name);

/* True if RECORD is marked as a copy, and OURS is not marked, or as another copy. */
extern bool record_is_of_other_copy (const struct record *record, const struct record *ours);

#endif /* DMIO_LOG_RECORD_H */
