/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of copies share. */

#ifndef DMIO_COPIES_PRIVATE_H
#define DMIO_COPIES_PRIVATE_H

#include <pthread.h>
#include <sys/types.h>

#include "volume/copies.h"

struct copy {
  struct spec *spec;
  char *place;                  /* spec_absolute_text */
  char *leg;                    /* id of the leg beside which it is, or NULL */
  mode_t mode;                  /* permissions to create it with; 0: do not */
  struct bdev_opening *opening; /* from copies_begin_one to copies_end_one */
  struct io_region region;      /* bdev NULL: it is not open */
  bool created;                 /* by this start */
  char *lost;                   /* what this start overwrites there, or NULL */
};

struct copies {
  struct claim *claim;
  struct legs *legs;
  struct dm_sum *sums;
  unsigned int timeout; /* of NBD servers, seconds */
  bool are_beside;      /* each is beside a leg: there was no log= */
  pthread_mutex_t lock; /* owns the rest after the start; see copies-open.c */
  uint64_t not_before;  /* clock_now: no copy that log= names is tried earlier */
  unsigned int n;
  struct copy list[DM_IO_MAX_REGIONS];
};

/* Append a copy to the list, which must have room.  MODE: see struct copy. */
extern struct copy *copies_append (struct copies *copies, struct spec *spec, mode_t mode);
/* Close the copy if it is open, and take it out of the list. */
extern void copies_drop (struct copies *copies, struct copy *copy);
/* The copy at the path, URI and sector of SPEC, or NULL. */
extern struct copy *copies_find (struct copies *copies, const struct spec *spec);

/* copies-create.c.  While the mirror runs: open a copy, or create it if it does not exist and its
 * mode is not 0.  False with a message in *MESSAGE, to be freed with g_free; copy->created says if
 * there is a new file.  A leg server has not been told the term yet.
 */
extern bool copies_open_new (struct copies *copies, struct copy *copy, struct dm_log *log,
                             char **message);

/* While the mirror runs: create the file that the start could not create, if that is possible now.
 */
extern void copies_create_later (struct copy *copy, struct dm_log *log);

/* May there be a new copy at SPEC?  False with a message in *ERROR, which must be NULL before, if
 * it would be a sidecar of a leg or of another copy, or another copy would be one of its sidecars.
 */
extern bool copies_check_name (const struct copies *copies, const struct spec *spec, char **error);

/* The message for an open copy with HAS sectors where NEEDED are, to be freed with g_free. */
extern char *copies_too_small (const struct copy *copy, sector_t has, sector_t needed);

/* While the mirror runs: open a copy and give it to LOG.  Returns 0, or a positive errno and a
 * message. */
extern int copies_open_one_later (struct copies *copies, struct dm_log *log, struct copy *copy,
                                  char **message);

/* copies-elsewhere.c.  At a start without log=: open the copies that are not beside a region, but
 * to which a link there leads, or which the other copies record as in use.  What cannot be opened
 * is reported.  False if that can never be a copy.
 */
extern bool copies_open_elsewhere (struct copies *copies);
/* Report a copy that cannot be opened.  LINK: the region beside which a link leads to it, or NULL.
 */
extern void copies_report (const struct spec *link, const char *message);
/* While the mirror runs: the copy to which the link beside REGION leads; NULL if there is no link.
 */
extern struct copy *copies_follow (struct copies *copies, const struct spec *region);

/* Open a copy in two steps, as bdev_open_begin and bdev_open_end; DEVICE is the path or URI.
 * copies_end_one returns 0, or a positive errno and a message, to be freed with g_free.
 */
extern void copies_begin_one (const struct copies *copies, struct copy *copy, const char *device);
extern int copies_end_one (struct copy *copy, bool may_be_read_only, char **message);

/* An open copy, as the log knows it; its strings belong to COPY. */
extern struct dm_log_copy copies_describe (const struct copy *copy);

/* For a copy that has a leg: true if a symbolic link in the name of that leads to another file now,
 * so that the copy is no longer beside it.
 */
extern bool copies_is_left_behind (const struct copies *copies, const struct copy *copy);

/* Called with the lock: the copy beside the leg with this id, or NULL if there cannot be one.  If
 * the leg was added after the start, its copy is put into the list here.
 */
extern struct copy *copies_find_beside (struct copies *copies, const char *id);

#endif /* DMIO_COPIES_PRIVATE_H */
