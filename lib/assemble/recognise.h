/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which region is which leg of the mirror: by what its label says, then by what it is, then by its
 * name, then by its place.  These functions do no I/O, and any thread can call them.
 */

#ifndef DMIO_RECOGNISE_H
#define DMIO_RECOGNISE_H

#include "inspect/identity.h"

/* A leg that the log knows. */
struct known_leg {
  unsigned int number;
  const char *name;  /* for messages, and to be compared with those that are given */
  const char *place; /* spec_id */
  const struct identity *identity;
};

/* A region that the user names. */
struct given_region {
  const char *text;  /* as given, for messages */
  const char *name;  /* of name=; NULL: none was given */
  const char *place; /* spec_id */
  const struct identity *identity;
  bool missing; /* it is not open */
  bool is_told; /* its label or its directory says that it is the leg with this number: */
  unsigned int told;
};

struct recognised {
  int leg;       /* its number, or -1: the region is no leg, or must not be used */
  bool moved;    /* the leg is not where the log says */
  bool ignored;  /* the region is missing, and the leg that was there has been found
                  * elsewhere: so another leg is missing, perhaps, but no name is
                  * wrong */
  char *message; /* one line that has to be reported: that the leg has moved; or why
                  * the region must not be used; NULL: nothing.  To be freed with
                  * g_free */
};

/* Set RESULTS, one for each region.  No two regions are the same leg.  The order of legs and
 * regions does not matter.  There can be up to DM_IO_MAX_REGIONS of each.
 */
extern void recognise (unsigned int num_legs, const struct known_leg *legs,
                       unsigned int num_regions, const struct given_region *regions,
                       struct recognised *results);

#endif /* DMIO_RECOGNISE_H */
