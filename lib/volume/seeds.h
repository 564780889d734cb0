/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which volume a command line means: reads the logs that its regions, log=, state= and volume= lead
 * to (M1).  Opens nothing for writing, and no NBD server.  For the one thread of a start.
 */

#ifndef DMIO_VOLUME_SEEDS_H
#define DMIO_VOLUME_SEEDS_H

#include "volume/finds.h"
#include "config/params.h"
#include "inspect/state-file.h"

struct seeds {
  struct finds *finds;
  GPtrArray *regions; /* those that are named; for a labelled disk, the region on it */
  GPtrArray *logs;    /* of log= */
  struct state_file state;
  const char *uuid; /* NULL: no log was found, or logs of several mirrors and none fits */
};

/* COPIES: N further copies of the log, which are open.  *SEEDS is to be cleared in any case. */
extern bool seeds_read (struct seeds *seeds, const struct params *params,
                        const struct dm_log_copy *copies, unsigned int n, char **error);

enum seeds_certainty {
  SEEDS_OWN_SIDE,   /* state= shows which history is this machine's */
  SEEDS_ONE_SIDE,   /* else all seeds are of one */
  SEEDS_BOTH_SIDES, /* or they are not */
};

/* A copy of the log of s->uuid that stands for the history which is to be started. */
extern const struct log_description *seeds_side (struct seeds *s, enum seeds_certainty *certainty);
extern void seeds_clear (struct seeds *seeds);

/* True if LOG says that a leg is or was at the place of REGION. */
extern bool seeds_is_known_place (const struct log_description *log, const struct spec *region);

#endif /* DMIO_VOLUME_SEEDS_H */
