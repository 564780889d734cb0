/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of regions, for legs-open.c, legs-known.c and legs-change.c.
 *
 * Threads: the start has only one.  After it, a thread of the mirror reopens missing legs, and
 * threads of the control socket add, move and remove legs.  change_lock is held for that, so only
 * one does so at a time; it is taken first.  lock owns the table.  It is not held while a device is
 * opened, as that can take as long as the timeout of an NBD server: the leg is marked busy instead.
 * Nor is it held when the mirror is called.
 */

#ifndef DMIO_LEGS_PRIVATE_H
#define DMIO_LEGS_PRIVATE_H

#include <pthread.h>

#include "volume/legs.h"

struct open_leg {
  struct spec *spec;            /* NULL: this row is free */
  char *id;                     /* spec_id */
  char *first_path;             /* spec_canonical_path when it was named */
  char *identity;               /* identity_of when it was opened; or NULL */
  struct bdev_opening *opening; /* from legs_begin to legs_open */
  struct io_region region;      /* bdev NULL: it is missing */
  bool busy;                    /* a thread is opening, adding or moving it */
  bool named;                   /* at the start */
  bool added;                   /* after the start: the mirror uses it */
  bool given_up;                /* the copy of a log beside it is about to be removed */
  bool refused;                 /* another disk was there: report that once */
  bool looked_at;               /* atomic: what its next recovery overwrites has been named */
  int removed;                  /* the slot that it had in the mirror, until it is closed; or -1 */
};

struct legs {
  struct claim *claim;
  unsigned int timeout;
  bool must_write; /* with a log: a read-only region counts as missing */
  pthread_mutex_t change_lock;
  pthread_mutex_t lock; /* owns the rest, after the start */
  unsigned int n;       /* rows in use */
  struct open_leg legs[DM_IO_MAX_REGIONS];
  GSList *old; /* devices of removed legs: the mirror may still refer to them */
};

extern struct open_leg *legs_find_id (struct legs *legs, const char *id);
/* By the text of its SPEC, or its id. */
extern struct open_leg *legs_find_name (struct legs *legs, const char *name);

/* Take a free row; there must be one.  And free it: its device must have been closed. */
extern struct open_leg *legs_append (struct legs *legs, struct spec *spec);
extern void legs_forget (struct open_leg *leg);

/* Mark the leg busy until legs_release.  False if another thread has done so. */
extern bool legs_hold (struct legs *legs, struct open_leg *leg);
extern void legs_release (struct legs *legs, struct open_leg *leg);

/* While the mirror runs, for a leg that is held: open it if it is not open.  INSTEAD: see
 * part_take. Returns 0, or a positive errno and a message, to be freed with g_free.
 */
extern int legs_open_later (struct legs *legs, struct open_leg *leg,
                            const struct block_device *instead, char **error);
/* The same in two steps.  In between the region can be read, and a leg server has not heard our
 * term. */
extern int legs_open_to_look (struct legs *legs, struct open_leg *leg,
                              const struct block_device *instead, char **error);
extern bool legs_claim (struct legs *legs, struct open_leg *leg, char **error);
extern void legs_close (struct legs *legs, struct open_leg *leg);

/* True with a message in *ERROR if the log knows a leg at this place that is another disk. */
extern bool legs_is_other_disk (const struct open_leg *leg, struct dm_log *log, char **error);

/* For the mirror; strings belong to the leg. */
extern struct dm_mirror_leg legs_describe (const struct open_leg *leg);

#endif /* DMIO_LEGS_PRIVATE_H */
