/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/leftovers.h"
#include "cluster/room.h"
#include "dm-mirror/monitor/low-space.h"

struct room
room_of (const struct inventory *all, const struct inventory_machine *m)
{
  const struct survey *s = m->survey;
  g_autoptr (GArray) leftovers = leftovers_find (all, m);
  struct room room = {
    .has_sizes = s->capacity > 0,
    .capacity = s->capacity,
    .free = s->free,
    .leftovers = leftovers->len,
  };

  for (unsigned int i = 0; i < s->replicas->len; i++) {
    const struct survey_replica *r = s->replicas->pdata[i];

    room_add_replica (&room, &r->leg, &r->log, r->hangs);
  }
  return room;
}

bool
room_is_low (const struct room *room)
{
  return space_is_low (
    &(struct bdev_space){ .size = room->capacity, .free = room->free, .wanted = room->promised },
    false);
}
