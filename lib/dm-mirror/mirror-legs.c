/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs, for all parts of the mirror: their names, which of them can be reached, and I/O to one leg
 * or to a set of them.  Only dm_mirror_find_leg takes a lock.
 */

#include <config.h>

#include <stdarg.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

unsigned int
dm_mirror_num_legs (struct dm_mirror *m)
{
  return __atomic_load_n (&m->num_legs, __ATOMIC_ACQUIRE);
}

unsigned int
dm_mirror_count_legs (struct dm_mirror *m)
{
  return COUNT (mirror_all_legs (m));
}

unsigned int
dm_mirror_leg_number (struct dm_mirror *m, unsigned int leg)
{
  return mirror_number (m, leg);
}

const char *
dm_mirror_leg_id (struct dm_mirror *m, unsigned int leg)
{
  return m->legs[leg].id;
}

/* Called with state_lock. */
static bool
is_called (const struct leg *leg, const char *text)
{
  guint64 number;

  if (g_ascii_string_to_unsigned (text, 10, 0, DM_IO_MAX_REGIONS, &number, NULL))
    return leg->number == number;
  return g_strcmp0 (leg->label, text) == 0 || g_strcmp0 (leg->name, text) == 0 ||
    g_strcmp0 (leg->id, text) == 0;
}

int
mirror_find_leg (const struct dm_mirror *m, const char *text)
{
  FOR_EACH_LEG (i, mirror_all_legs (m))
    if (is_called (&m->legs[i], text))
      return i;
  return -1;
}

int
dm_mirror_find_leg (struct dm_mirror *m, const char *text)
{
  int leg;

  pthread_mutex_lock (&m->state_lock);
  leg = mirror_find_leg (m, text);
  pthread_mutex_unlock (&m->state_lock);
  return leg;
}

void
mirror_give (struct dm_mirror *m, unsigned int leg)
{
  m->legs[leg].given = true;
  m->legs[leg].place = m->num_given++;
}

unsigned int
mirror_given_first (const struct dm_mirror *m, unsigned long legs)
{
  unsigned int first = FIRST (legs);

  FOR_EACH_LEG (i, legs)
    if (m->legs[i].place < m->legs[first].place)
      first = i;
  return first;
}

static const char *const state_names[DM_MIRROR_STATES] = {
  [DM_MIRROR_IN_SYNC] = "in sync",
  [DM_MIRROR_RECOVERING] = "recovering",
  [DM_MIRROR_OUT_OF_SYNC] = "out of sync",
  [DM_MIRROR_FAILED] = "failed",
  [DM_MIRROR_MISSING] = "missing",
  [DM_MIRROR_REMOVED] = "removed",
};

const char *
dm_mirror_state_name (enum dm_mirror_state state)
{
  return state_names[state];
}

struct io_region
mirror_on_leg (const struct dm_mirror *m, unsigned int i, sector_t sector,
               sector_t count)
{
  return (struct io_region) {
    .bdev = m->legs[i].region.bdev,
    .sector = m->legs[i].region.sector + sector,
    .count = count,
  };
}

void
mirror_need_size (const struct dm_mirror *m, unsigned int leg)
{
  const struct io_region *r = &m->legs[leg].region;

  __atomic_store_n (&r->bdev->needed_size, (r->sector + mirror_sectors (m)) * DM_IO_SECTOR_SIZE, __ATOMIC_RELEASE);
}

unsigned long
mirror_offline (const struct dm_mirror *m)
{
  unsigned long offline = 0;

  FOR_EACH_LEG (i, mirror_used (m))
    if (bdev_is_away (m->legs[i].region.bdev))
      offline |= 1UL << i;
  return offline;
}

bool
mirror_device_has_failed (const struct dm_mirror *m, unsigned int leg)
{
  return __atomic_load_n (&m->legs[leg].region.bdev->failed,
                          __ATOMIC_RELAXED);
}

bool
mirror_is_outage (const struct dm_mirror *m)
{
  return (mirror_in_sync (m) & ~mirror_offline (m)) == 0;
}

void
mirror_note_left (struct leg *l)
{
  __atomic_store_n (&l->left, clock_date (), __ATOMIC_RELAXED);
  __atomic_store_n (&l->unstamped, true, __ATOMIC_RELEASE);
}

