/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The legs in the table of devices, for legs-open.c, legs-start.c, legs-return.c and legs-change.c.
 * Each calls only those named before it.
 *
 * change_lock is held by the one thread that adds, moves or removes a leg, over its I/O; nothing
 * but another change waits for it.  lock is a leaf, and is never held over I/O.  Rows come and go
 * only with change_lock.  A job reopens missing legs without that: so whoever opens or closes the
 * device of a row holds the row first.
 */

#ifndef DMIO_VOLUME_MEMBERS_LEGS_PRIVATE_H
#define DMIO_VOLUME_MEMBERS_LEGS_PRIVATE_H

#include <pthread.h>

#include "assemble/judge.h"
#include "volume/members/legs.h"

struct leg_row {
  struct device dev; /* first */
  char *first_path;  /* spec_canonical_path when it was named */
  char *options;     /* spec_recorded_options */
  bool named;        /* at the start */
  bool is_left_out;  /* of a command line that lists the legs */
  bool is_tried;     /* by legs_open */

  /* Owned by who holds the row. */
  struct identity identity;         /* when it was opened; changed under the lock, too */
  bool is_copy;                     /* at the start: see struct judgement */
  struct dm_mirror_verdict verdict; /* for the mirror, from the start or a command */
  uint64_t retry_at;                /* clock_now: if it is missing, it is not tried earlier */

  /* Owned by lock. */
  bool held;
  bool discarding; /* see legs_is_discarding */
  bool announced;  /* it has been judged, and what its next recovery overwrites has been named */
  uint64_t judged_replica; /* which it had then: see bdev_replica */
  char *refusal;           /* the last report that it is foreign, which is not repeated; or NULL */
  struct identity foreign; /* what samples have shown to be foreign */
  bool removed;            /* from the mirror, which has not closed it yet; it was in this slot: */
  unsigned int slot;
};

struct legs {
  const struct params *params;
  const struct volume_owner *owner;
  struct devices *devices;
  struct claim *claim;
  struct dm_log *log;
  struct dm_mirror *mirror;
  struct closing *closing;
  bool in_sidecars;

  pthread_mutex_t change_lock, lock;
  struct device *retired[DM_IO_MAX_REGIONS]; /* held, by slot, until that is free; change_lock */
};

#define FOR_EACH(row, legs) FOR_EACH_DEVICE (struct leg_row, row, (legs)->devices, DEVICE_LEG)

/* The row with this id; and the one with this text of its SPEC, or id.  It stays while either lock
 * is held.
 */
extern struct leg_row *legs_find_id (struct legs *legs, const char *id);
extern struct leg_row *legs_find_name (struct legs *legs, const char *name);

/* With change_lock: add a row, NULL if there are too many; and close a row and take it out. */
extern struct leg_row *legs_append (struct legs *legs, struct spec *spec);
extern void legs_forget (struct legs *legs, struct leg_row *row);

/* Set a FLAG of a row under the lock.  Returns what it was. */
extern bool legs_set (struct legs *legs, bool *flag, bool value);

/* Hold ROW.  The job that opens missing legs mostly has it for a moment only. */
extern bool legs_await_row (struct legs *legs, struct leg_row *row);

/* For a row that is held: open it, as device_end does, unless it is open; and then claim it, which
 * closes it if it fails.  In between it can be read, and a leg server has not heard our term.
 */
extern bool legs_open_row (struct legs *legs, struct leg_row *row,
                           const struct block_device *instead, char **error);
extern bool legs_claim_row (struct legs *legs, struct leg_row *row, bool overwrite, char **error);

/* What is at SPEC.  If that is an export, BDEV has it open, or is NULL. */
extern const struct inspection *legs_inspect (struct inspections *all, const struct spec *spec,
                                              struct block_device *bdev);

/* Set its identity from what it has open, as that was SEEN. */
extern void legs_identify (struct legs *legs, struct leg_row *row, struct inspections *seen);

/* judge_region by the log as it is now.  BDEV is as for legs_inspect. */
extern struct judgement legs_judge (const struct legs *legs, struct inspections *all,
                                    struct candidate c, struct block_device *bdev,
                                    const char *command);

/* Report once that the leg of ROW, which has this NUMBER, is foreign; with NULL, that it is not. */
extern void legs_report_foreign (struct legs *legs, struct leg_row *row, unsigned int number,
                                 const char *foreign);

/* Record IDENTITY, of what BDEV has open, for the leg in SLOT, whose bitmap is true for that. */
extern void legs_record_identity (struct legs *legs, const struct spec *spec,
                                  struct block_device *bdev, const struct identity *identity,
                                  unsigned int slot);

/* A leg in sync that can be read now, held (devices_hold); or NULL. */
extern struct device *legs_hold_source (struct legs *legs);

/* The id of a leg, which has had this ID and has this NUMBER, once its place is another's. */
extern char *legs_id_nowhere (const char *id, unsigned int number);

/* For the mirror; strings belong to the row. */
extern struct dm_mirror_leg legs_describe (const struct leg_row *row);

#endif /* DMIO_VOLUME_MEMBERS_LEGS_PRIVATE_H */
