/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/stat.h>

#include "backup/point.h"
#include "base/clock.h"
#include "cluster/machine.h"
#include "cluster/room.h"
#include "tool/create/reserve.h"
#include "tool/task.h"

#define RENEW_NSEC (ROOM_LEASE_SECONDS / 6 * NSEC_PER_SEC)
#define TIMEOUT 2 /* seconds */

static struct {
  const char *name;
  GPtrArray *addresses; /* of the machines with legs; NULL while nothing is reserved */
  struct room_need need;
  uint64_t due; /* clock_now */
  void (*show_progress) (uint64_t done, uint64_t all);
} held;

static uint64_t
data_of_point (const struct point *from)
{
  uint64_t bytes = 0;

  for (uint64_t i = 0; from != NULL && i < extents_count (from->label.header.extents); i++)
    bytes += label_is_zero (&from->label, i) ? 0 : extents_bytes (from->label.header.extents, i);
  return bytes;
}

/* A file may have allocated zeroes, which are not copied.  A disk or an export does not tell. */
uint64_t
reserve_data_of (const struct source_image *image)
{
  struct stat st;

  if (image->point == NULL && image->spec != NULL && !image->spec->is_uri &&
      stat (image->spec->absolute, &st) == 0)
    return MIN ((uint64_t)st.st_blocks * S_BLKSIZE, image->size);
  return data_of_point (image->point);
}

static void
ask_all (bool warns)
{
  for (guint i = 0; i < held.addresses->len; i++) {
    const char *address = held.addresses->pdata[i];

    if (!room_reserve (address, held.name, held.need, true, TIMEOUT) && warns)
      note ("%s may have too little room for the image; free some space there, or name another "
            "machine",
            address);
  }
  held.due = clock_now () + RENEW_NSEC;
}

static void
on_progress (uint64_t done, uint64_t all)
{
  if (clock_now () >= held.due)
    ask_all (false);
  held.show_progress (done, all);
}

static void
undo (void *unused)
{
  reserve_end ();
}

void
reserve_begin (const struct creation *c)
{
  const uint64_t size = MAX (c->wanted, c->image.size);
  const uint64_t data = c->is_thick ? size : reserve_data_of (&c->image);

  held.name = c->name;
  held.need.leg = data + room_for_log (size, data);
  held.addresses = g_ptr_array_new_with_free_func (g_free);
  for (unsigned int i = 0; i < c->num_legs; i++) {
    const struct location *l = c->locations->pdata[i];

    g_ptr_array_add (held.addresses, machine_address_of (l->dev.spec->text, REPLICA_LEG));
  }
  held.show_progress = tool_task.progress;
  tool_task.progress = on_progress;
  die_add_undo (undo, NULL);
  ask_all (true);
}

void
reserve_end (void)
{
  if (held.addresses == NULL)
    return;
  tool_task.progress = held.show_progress;
  for (guint i = 0; i < held.addresses->len; i++)
    room_release (held.addresses->pdata[i], held.name, TIMEOUT);
  g_clear_pointer (&held.addresses, g_ptr_array_unref);
}
