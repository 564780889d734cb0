/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The search for new histories that fail. */

#ifndef DMIO_SIM_SEARCH_H
#define DMIO_SIM_SEARCH_H

#include "play.h"

struct search {
  struct play how; /* with the first seed */
  uint64_t histories;
  double seconds;        /* after so long, no more histories are begun */
  double shrink_seconds; /* for each finding */
  unsigned int jobs;
  const char *store; /* NULL, or the directory of the open histories, which gets the new ones */
};

/* Returns false if something new was found. */
extern bool search_histories (const struct search *order);

#endif /* DMIO_SIM_SEARCH_H */
