/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The figures of a machine, which its leg server and the hosts work out in the same way. */

#ifndef DMIO_CLUSTER_ROOM_H
#define DMIO_CLUSTER_ROOM_H

#include "cluster/survey-format.h"

struct room {
  bool has_sizes; /* an earlier leg server tells none */
  /* In bytes.  Its replicas have USED so much, and writes to them can still take what is PROMISED.
   */
  uint64_t capacity, free, used, promised;
  uint64_t replicas, hanging;
  uint64_t leftovers; /* only a host can tell */
};

static inline void
room_add_replica (struct room *room, const struct survey_export *leg,
                  const struct survey_export *log, bool hangs)
{
  room->used += leg->used + log->used;
  room->promised += leg->size - MIN (leg->used, leg->size);
  room->replicas++;
  room->hanging += hangs;
}

struct inventory;
struct inventory_machine;

/* M must have answered. */
extern struct room room_of (const struct inventory *all, const struct inventory_machine *m);

/* By the rule for the health problem space-low. */
extern bool room_is_low (const struct room *room);

#endif /* DMIO_CLUSTER_ROOM_H */
