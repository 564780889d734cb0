/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each write holds the gate shared.  So whoever holds the gate exclusively is between writes: each
 * write has either set its marks, or has not yet looked for a snapshot.
 */

#include <config.h>

#include <string.h>

#include "base/gate.h"
#include "backup/tracker.h"

struct trackers {
  struct gate gate; /* owns the rest, and the pointers in each tracker */
  GSList *list;
  struct old_blocks *old_blocks; /* or NULL */
};

struct tracker {
  struct trackers *all;
  struct extents extents;
  uint8_t *marks;            /* atomic */
  struct snapshot *snapshot; /* or NULL */
};

struct trackers *
trackers_new (void)
{
  struct trackers *all = g_new0 (struct trackers, 1);

  gate_init (&all->gate);
  return all;
}

void
trackers_free (struct trackers *all)
{
  gate_fini (&all->gate);
  g_free (all);
}

/* The first extent behind the sectors before END.  The volume may have grown. */
static uint64_t
extent_after (const struct tracker *t, sector_t end)
{
  return extents_count ((struct extents){ MIN (end, t->extents.volume), t->extents.each });
}

void
trackers_begin_write (struct trackers *all, sector_t sector, sector_t count)
{
  gate_enter (&all->gate);
  if (all->old_blocks != NULL)
    old_blocks_save (all->old_blocks, sector, count);
  for (const GSList *each = all->list; each != NULL; each = each->next) {
    const struct tracker *t = each->data;

    if (t->snapshot != NULL)
      for (uint64_t i = sector / t->extents.each, end = extent_after (t, sector + count); i < end;
           i++)
        snapshot_preserve (t->snapshot, i);
  }
}

void
trackers_end_write (struct trackers *all, sector_t sector, sector_t count)
{
  for (const GSList *each = all->list; each != NULL; each = each->next) {
    struct tracker *t = each->data;

    for (uint64_t i = sector / t->extents.each, end = extent_after (t, sector + count); i < end;
         i++)
      tracker_mark (t, i);
  }
  gate_leave (&all->gate);
}

void
trackers_set_old_blocks (struct trackers *all, struct old_blocks *o)
{
  gate_shut (&all->gate);
  all->old_blocks = o;
  gate_open (&all->gate);
}

struct tracker *
tracker_new (struct trackers *all, struct extents extents)
{
  struct tracker *t = g_new (struct tracker, 1);

  *t = (struct tracker){ all, extents, .marks = g_malloc (extents_count (extents)) };
  memset (t->marks, 1, extents_count (extents));
  gate_shut (&all->gate);
  all->list = g_slist_prepend (all->list, t);
  gate_open (&all->gate);
  return t;
}

void
tracker_free (struct tracker *t)
{
  if (t == NULL)
    return;
  tracker_end_snapshot (t);
  gate_shut (&t->all->gate);
  t->all->list = g_slist_remove (t->all->list, t);
  gate_open (&t->all->gate);
  g_free (t->marks);
  g_free (t);
}

struct snapshot *
tracker_begin_snapshot (struct tracker *t, struct dm_mirror *m)
{
  uint8_t *none = g_malloc0 (extents_count (t->extents));

  gate_shut (&t->all->gate);
  t->snapshot = snapshot_new (m, t->extents, t->marks);
  t->marks = none;
  gate_open (&t->all->gate);
  return t->snapshot;
}

void
tracker_end_snapshot (struct tracker *t)
{
  struct snapshot *snapshot = t->snapshot;

  if (snapshot == NULL)
    return;
  snapshot_abandon (snapshot); /* a write may be waiting for room */
  gate_shut (&t->all->gate);
  t->snapshot = NULL;
  gate_open (&t->all->gate);
  snapshot_free (snapshot);
}

void
tracker_mark (struct tracker *t, uint64_t index)
{
  __atomic_store_n (&t->marks[index], 1, __ATOMIC_SEQ_CST);
}

bool
tracker_unmark (struct tracker *t, uint64_t index)
{
  return __atomic_exchange_n (&t->marks[index], 0, __ATOMIC_SEQ_CST) != 0;
}

bool
tracker_is_marked (const struct tracker *t, uint64_t index)
{
  return __atomic_load_n (&t->marks[index], __ATOMIC_RELAXED) != 0;
}

uint64_t
tracker_count_marks (const struct tracker *t)
{
  uint64_t marks = 0;

  for (uint64_t i = 0, n = extents_count (t->extents); i < n; i++)
    marks += tracker_is_marked (t, i);
  return marks;
}
