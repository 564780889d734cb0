/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The scripted cases and the stored histories as tests, with TAP output. */

#ifndef DMIO_SIM_SUITE_H
#define DMIO_SIM_SUITE_H

#include "play.h"

struct suite {
  GPtrArray *paths;   /* of stored histories */
  int first_case;     /* of the scripted ones, */
  unsigned int cases; /* and how many */
  int64_t schedule;   /* the first; -1: the history's own */
  uint64_t schedules; /* 0: the history's own */
  uint64_t cut_at;    /* 0, or the only event at which all power is cut */
  uint64_t most_cuts; /* of a history that is cut everywhere; with a limit, deaths are sampled */
  unsigned int jobs;
};

/* Returns false if one fails.  An open history that shows its finding does not.  Only under its own
 * schedules does it have to show that, and do the acts of the others have to strike.
 */
extern bool suite_run (const struct suite *order);

#endif /* DMIO_SIM_SUITE_H */
