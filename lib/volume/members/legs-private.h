/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The legs in the table of devices, one row each, for legs-open.c, legs-start.c, legs-return.c and
 * legs-change.c.  Each file calls only those named before it.
 *
 * The one thread that adds, moves or removes a leg holds change_lock, also over I/O; only another
 * change waits for it.  The other lock is a leaf, and is never held over I/O.  Rows are added and
 * dropped only with change_lock.  A job reopens missing legs without change_lock, so any thread
 * that opens or closes the device of a row must hold that row first.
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

  /* Owned by the thread that holds the row. */
  struct identity identity;         /* when it was opened; changed under the lock, too */
  bool is_copy;                     /* at the start: see struct judgement */
  struct dm_mirror_verdict verdict; /* for the mirror, from the start or a command */
  uint64_t retry_at;                /* clock_now: if it is missing, it is not tried earlier */

  /* Owned by lock. */
  bool held;
  bool discarding;         /* see legs_is_discarding */
  bool is_awaited;         /* see legs_awaited */
  bool announced;          /* it was judged, and what its next resync overwrites was reported */
  uint64_t judged_replica; /* its replica id at that time: see bdev_replica */
  char *refusal;           /* the last report that it is foreign, which is not repeated; or NULL */
  struct identity foreign; /* of a device that samples have shown to be foreign */
  bool removed;            /* from the mirror, which has not yet closed it in SLOT */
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

/* Hold change_lock until the end of the scope. */
#define LOCK_CHANGES(legs)                                                                         \
  __attribute__ ((cleanup (legs_end_change), unused)) struct legs *const locked =                  \
    legs_begin_change (legs)
extern struct legs *legs_begin_change (struct legs *legs);
extern void legs_end_change (struct legs *const *legs);

/* The row with this id; and the row whose SPEC or id is NAME.  A row stays valid while either lock
 * is held.
 */
extern struct leg_row *legs_find_id (struct legs *legs, const char *id);
extern struct leg_row *legs_find_name (struct legs *legs, const char *name);

/* With change_lock: add a row, NULL if there are too many; and close a row and take it out. */
extern struct leg_row *legs_append (struct legs *legs, struct spec *spec);
extern void legs_forget (struct legs *legs, struct leg_row *row);

/* Set a FLAG of a row under the lock.  Returns the old value. */
extern bool legs_set (struct legs *legs, bool *flag, bool value);

/* Hold ROW, waiting briefly: the job that opens missing legs seldom holds a row for long. */
extern bool legs_await_row (struct legs *legs, struct leg_row *row);

/* For a held row. legs_open_row opens it as device_end does, unless it is open. legs_claim_row
 * claims it, and closes it on failure.  In between the device can be read, but a leg server has not
 * seen our term.
 */
extern bool legs_open_row (struct legs *legs, struct leg_row *row,
                           const struct block_device *instead, char **error);
extern bool legs_claim_row (struct legs *legs, struct leg_row *row, bool overwrite, char **error);

/* If the legs are thick, allocate the new leg D.  Only whole files and replicas can be.  FILE
 * describes the file at its path, which D need not have open yet; NULL if there is none.
 */
extern bool legs_allocate (struct legs *legs, const struct device *d, const struct stat *file,
                           char **error);

/* Inspect SPEC.  For an export, BDEV is the open connection, or NULL. */
extern const struct inspection *legs_inspect (struct inspections *all, const struct spec *spec,
                                              struct block_device *bdev);

/* Set the identity of ROW to that of its open device, according to SEEN. */
extern void legs_identify (struct legs *legs, struct leg_row *row, struct inspections *seen);

/* judge_region by the log as it is now.  BDEV is as for legs_inspect. */
extern struct judgement legs_judge (const struct legs *legs, struct inspections *all,
                                    struct candidate c, struct block_device *bdev,
                                    const char *command);

/* Report the message FOREIGN for the leg of ROW, which has this NUMBER, unless it was the last one
 * reported.  NULL only forgets the last message.
 */
extern void legs_report_foreign (struct legs *legs, struct leg_row *row, unsigned int number,
                                 const char *foreign);

/* Record IDENTITY, that of the open BDEV, for the leg in SLOT.  The leg's bitmap must be true for
 * that device.
 */
extern void legs_record_identity (struct legs *legs, const struct spec *spec,
                                  struct block_device *bdev, const struct identity *identity,
                                  unsigned int slot);

/* A leg in sync that can be read now, held (devices_hold); or NULL. */
extern struct device *legs_hold_source (struct legs *legs);

/* The id that the leg with this ID and NUMBER gets when another leg takes its location. */
extern char *legs_id_nowhere (const char *id, unsigned int number);

/* For the mirror; strings belong to the row. */
extern struct dm_mirror_leg legs_describe (const struct leg_row *row);

#endif /* DMIO_VOLUME_MEMBERS_LEGS_PRIVATE_H */
