/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that loses its cache loses only writes that were not flushed.  If the journal knows those,
 * the other checksums of dirty chunks stay sure (E4).  The list is sorted and has no overlaps; NULL
 * stands for all blocks.  A leg whose flush has failed may lose them later, so the list is kept
 * until no chunk is dirty.
 */

#include <config.h>

#include "dm-sum/sum-private.h"

struct extent {
  uint64_t first, end;
};

void
sum_suspects_free (struct dm_sum *s)
{
  g_clear_pointer (&s->suspects, g_array_unref);
}

void
sum_suspects_reset (struct dm_sum *s)
{
  if (s->suspects == NULL)
    s->suspects = g_array_sized_new (FALSE, FALSE, sizeof (struct extent), 1);
  g_array_set_size (s->suspects, 0);
}

static void
add_change (struct dm_sum *s, const struct sum_change *change)
{
  const struct extent extent = { change->run.first, change->run.first + change->run.n };

  g_array_append_val (s->suspects, extent);
}

static int
compare_extents (const void *a, const void *b)
{
  const struct extent *x = a, *y = b;

  return (x->first > y->first) - (x->first < y->first);
}

static void
join_extents (GArray *list)
{
  struct extent *all = &g_array_index (list, struct extent, 0);
  guint n = 0;

  g_array_sort (list, compare_extents);
  for (guint i = 0; i < list->len; i++)
    if (n > 0 && all[i].first <= all[n - 1].end)
      all[n - 1].end = MAX (all[n - 1].end, all[i].end);
    else
      all[n++] = all[i];
  g_array_set_size (list, n);
}

void
sum_suspects_add (struct dm_sum *s, bool unflushed_only)
{
  if (s->suspects != NULL && unflushed_only && sum_journal_unflushed (s, add_change))
    join_extents (s->suspects);
  else
    sum_suspects_free (s);
}

bool
sum_suspects_next (const struct dm_sum *s, uint64_t *first, uint64_t *n, uint64_t end)
{
  if (s->suspects != NULL) {
    const struct extent *all = &g_array_index (s->suspects, struct extent, 0);
    guint low = 0;

    for (guint high = s->suspects->len; low < high;) {
      const guint middle = low + (high - low) / 2;

      if (all[middle].end <= *first)
        low = middle + 1;
      else
        high = middle;
    }
    if (low == s->suspects->len)
      return false;
    *first = MAX (*first, all[low].first);
    end = MIN (end, all[low].end);
  }
  *n = end - MIN (*first, end);
  return *n > 0;
}

bool
dm_sum_was_doubted (struct dm_sum *s, uint64_t block)
{
  uint64_t n;

  pthread_mutex_lock (&s->lock);
  const bool is_suspect = sum_suspects_next (s, &block, &n, block + 1);
  pthread_mutex_unlock (&s->lock);
  return is_suspect;
}
