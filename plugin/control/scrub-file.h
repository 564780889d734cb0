/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is kept of the scrub over a restart: a text file beside each copy of the log that is a file.  It
 * is called like that, with .dmscrub instead of .dmlog.  A file that is lost, or damaged, costs no
 * more than to begin anew.
 */

#ifndef DMIO_SCRUB_FILE_H
#define DMIO_SCRUB_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include <glib.h>

#include "dm-mirror/dm-mirror.h"

/* How many differences are kept. */
#define SCRUB_KEPT 1000

/* Legs are sets of their numbers. */
struct scrub_difference {
  uint64_t offset, length;      /* bytes */
  uint64_t legs, wrong;         /* see struct dm_mirror_difference */
  bool by_sum, repaired;
};

/* What one scrub has found. */
struct scrub_result {
  uint64_t began, ended;        /* clock_date; 0: not yet */
  uint64_t done;                /* bytes of the volume that were dealt with, */
  uint64_t size;                /* and all, when it ended */
  uint64_t differences;         /* how many places */
  uint64_t different, unread;   /* bytes */
  uint64_t repaired;            /* of those that are different */
};

enum scrub_state { SCRUB_NONE, SCRUB_RUNNING, SCRUB_PAUSED };

struct scrub_record {
  uint64_t date;                /* clock_date: the latest of several files counts */
  enum scrub_state state;
  uint64_t rate;                /* bytes per second at most; 0: no limit */
  bool repair;
  int from;                     /* number of the leg that is right, or -1 */
  struct scrub_result now;      /* if it is running or paused */
  struct scrub_result last;     /* of the last one that has ended */
  unsigned int n;               /* differences in the list, which are the last ones */
  struct scrub_difference list[SCRUB_KEPT];
};

struct scrub_files {
  GPtrArray *names;             /* where the record was read from, or written to last */
  bool told;                    /* one could not be written, and that was logged */
};

/* Set *RECORD to what was kept of this mirror.  False if there is nothing. */
extern bool scrub_files_read (struct scrub_files *files, struct dm_mirror *mirror,
                              struct scrub_record *record);

/* Keep RECORD durably beside the copies of the log that there are now, and remove the files beside those
 * that there are no more.
 */
extern void scrub_files_write (struct scrub_files *files, struct dm_mirror *mirror,
                               const struct scrub_record *record);
extern void scrub_files_clear (struct scrub_files *files);

#endif /* DMIO_SCRUB_FILE_H */
