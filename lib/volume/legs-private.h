/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of regions, for legs-open.c, legs-match.c and legs-change.c.  Each calls only
 * those named before it.
 *
 * change_lock is held by the one thread that adds, moves or removes a leg, over its I/O; nothing
 * but another change waits for it.  lock is a leaf, and is never held over I/O.  Rows come and go
 * only with both.  A job of the mirror reopens missing legs without change_lock: so whoever opens
 * or closes the device of a row holds the row first.
 */

#ifndef DMIO_VOLUME_LEGS_PRIVATE_H
#define DMIO_VOLUME_LEGS_PRIVATE_H

#include <pthread.h>

#include "assemble/judge.h"
#include "volume/legs.h"

struct leg_row {
  struct device dev; /* spec NULL: this row is free */
  char *id;          /* spec_id */
  char *first_path;  /* spec_canonical_path when it was named */
  char *options;     /* spec_recorded_options */
  bool named;        /* at the start */
  bool tried;        /* by legs_open */

  /* Owned by who holds the row. */
  char *identity;                   /* identity_of when it was opened; or NULL */
  bool is_copy;                     /* at the start: see struct judgement */
  struct dm_mirror_verdict verdict; /* for the mirror, from the start or a command */

  /* Owned by lock. */
  bool held;
  bool added;      /* after the start: the mirror uses it */
  bool discarding; /* see legs_is_discarding */
  bool announced;  /* it has been judged, and what its next recovery overwrites has been named */
  uint64_t judged_replica; /* which it had then: see bdev_replica */
  char *refusal;           /* the last report that it is foreign, which is not repeated; or NULL */
  char *stranger;          /* the identity of what samples have shown to be foreign; or NULL */
  bool removed;            /* from the mirror, which has not closed it yet; it was in this slot: */
  unsigned int slot;
};

struct legs {
  const struct params *params;
  const struct discovery *found;
  const struct volume_owner *owner;
  struct devices *devices;
  struct claim *claim;
  struct dm_log *log;
  struct dm_mirror *mirror;

  pthread_mutex_t change_lock, lock;
  unsigned int n; /* no row is in use behind these */
  struct leg_row rows[DM_IO_MAX_REGIONS];
  struct block_device *retired[DM_IO_MAX_REGIONS]; /* by slot, until that is free; change_lock */
};

#define FOR_EACH(row, legs)                                                                        \
  for (struct leg_row * (row) = (legs)->rows; (row) < (legs)->rows + (legs)->n; (row)++)           \
    if ((row)->dev.spec != NULL)

/* With either lock: the row with this id; and the one with this text of its SPEC, or id. */
extern struct leg_row *legs_find_id (struct legs *legs, const char *id);
extern struct leg_row *legs_find_name (struct legs *legs, const char *name);

/* With change_lock: take a free row, NULL if there is none; and close a row and free it. */
extern struct leg_row *legs_append (struct legs *legs, struct spec *spec);
extern void legs_forget (struct legs *legs, struct leg_row *row);

/* Set a FLAG of a row under the lock.  Returns what it was. */
extern bool legs_set (struct legs *legs, bool *flag, bool value);

/* For a row that is held: open it, as device_end does, unless it is open; and then claim it, which
 * closes it if it fails.  In between it can be read, and a leg server has not heard our term.
 */
extern bool legs_open_row (struct legs *legs, struct leg_row *row,
                           const struct block_device *instead, char **error);
extern bool legs_claim_row (struct legs *legs, struct leg_row *row, bool overwrite, char **error);
/* Set its identity. */
extern void legs_identify (struct leg_row *row);
/* What a region is for the leg in SLOT, or as a new one (-1), by label and identity alone. */
extern struct candidate legs_candidate (const struct legs *legs, const struct spec *spec,
                                        const struct block_device *bdev, int slot);
/* Report once that the leg with this NUMBER, whose row has this id, is foreign. */
extern void legs_report_foreign (struct legs *legs, const char *id, unsigned int number,
                                 const struct judgement *j);
/* Record the identity of BDEV, opened from SPEC, for the leg in SLOT, whose bitmap is true for it.
 */
extern void legs_record_identity (struct legs *legs, const struct spec *spec,
                                  struct block_device *bdev, unsigned int slot);

/* For the mirror; strings belong to the row. */
extern struct dm_mirror_leg legs_describe (const struct leg_row *row);

/* The one of SLOTS that ROW is, though it is not at its place; or -1. */
extern int legs_match_moved (struct legs *legs, const struct leg_row *row, unsigned long slots);

#endif /* DMIO_VOLUME_LEGS_PRIVATE_H */
