/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A list that is sorted has no extents that overlap or touch. */

#include <config.h>

#include "base/block-list.h"

struct extent {
  uint64_t first, end;
};

GArray *
block_list_new (void)
{
  return g_array_sized_new (FALSE, FALSE, sizeof (struct extent), 1);
}

void
block_list_add (GArray *list, uint64_t first, uint64_t end)
{
  const struct extent extent = { first, end };

  if (first < end)
    g_array_append_val (list, extent);
}

static int
compare_extents (const void *a, const void *b)
{
  const struct extent *x = a, *y = b;

  return (x->first > y->first) - (x->first < y->first);
}

void
block_list_sort (GArray *list)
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

bool
block_list_next (const GArray *list, uint64_t *first, uint64_t *n, uint64_t end)
{
  const struct extent *all = &g_array_index (list, struct extent, 0);
  guint low = 0;

  for (guint high = list->len; low < high;) {
    const guint middle = low + (high - low) / 2;

    if (all[middle].end <= *first)
      low = middle + 1;
    else
      high = middle;
  }
  if (low == list->len || MAX (*first, all[low].first) >= end)
    return false;
  *first = MAX (*first, all[low].first);
  *n = MIN (end, all[low].end) - *first;
  return true;
}
