/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include <glib.h>
#include <xxhash.h>

#include "base/damage.h"

/* An entry has the number of its blocks below DAMAGE_ENTRY_IS_LOST, and the first above. */
#define FIRST_SHIFT 13
#define MOST_BLOCKS (DAMAGE_ENTRY_IS_LOST - 1)

/* So a full list has two neighbours that may be merged. */
static_assert (2 * DAMAGE_SUMMARY_ENTRIES < DAMAGE_MAX_RANGES);

const char *
damage_kind_name (enum damage_kind kind)
{
  static const char *const names[DAMAGE_KINDS] = {
    [DAMAGE_NONE] = "none",           [DAMAGE_REPAIRABLE] = "repairable",
    [DAMAGE_UNDECIDED] = "undecided", [DAMAGE_UNREADABLE] = "unreadable",
    [DAMAGE_LOST] = "lost",           [DAMAGE_SKIPPED] = "skipped",
  };

  return names[kind];
}

static uint64_t
end_of (const struct damage_range *range)
{
  return range->sector + range->count;
}

/* The index of the first range that ends after SECTOR, or list->n. */
static unsigned int
first_after (const struct damage_list *list, uint64_t sector)
{
  unsigned int low = 0, high = list->n;

  while (low < high) {
    const unsigned int middle = low + (high - low) / 2;

    if (end_of (&list->ranges[middle]) <= sector)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

static void
insert_at (struct damage_list *list, unsigned int i, struct damage_range range)
{
  memmove (&list->ranges[i + 1], &list->ranges[i], (list->n++ - i) * sizeof range);
  list->ranges[i] = range;
}

static void
delete_at (struct damage_range *ranges, unsigned int *n, unsigned int i)
{
  memmove (&ranges[i], &ranges[i + 1], (--*n - i) * sizeof *ranges);
}

/* From RANGE to the next. */
static uint64_t
distance (const struct damage_range *range)
{
  if (range[0].kind == DAMAGE_SKIPPED || range[1].kind == DAMAGE_SKIPPED)
    return UINT64_MAX;
  return range[1].sector - end_of (range);
}

/* Make one range of the two that are closest.  There are at least two. */
static void
merge_closest (struct damage_range *ranges, unsigned int *n)
{
  unsigned int best = 0;

  for (unsigned int i = 1; i + 1 < *n; i++)
    if (distance (&ranges[i]) < distance (&ranges[best]))
      best = i;
  ranges[best].count = end_of (&ranges[best + 1]) - ranges[best].sector;
  ranges[best].kind = MAX (ranges[best].kind, ranges[best + 1].kind);
  ranges[best].exact = false;
  delete_at (ranges, n, best + 1);
}

static void
limit (struct damage_list *list)
{
  while (list->n > DAMAGE_MAX_RANGES)
    merge_closest (list->ranges, &list->n);
}

/* May split one range in two. */
static bool
cut (struct damage_list *list, uint64_t sector, uint64_t end, unsigned int kinds)
{
  unsigned int i = first_after (list, sector);
  bool changed = false;

  while (sector < end && i < list->n && list->ranges[i].sector < end) {
    struct damage_range rest = list->ranges[i];

    if (!(kinds & 1U << rest.kind)) {
      i++;
      continue;
    }
    changed = true;
    if (rest.sector < sector)
      list->ranges[i++].count = sector - rest.sector;
    else
      delete_at (list->ranges, &list->n, i);
    if (end_of (&rest) > end) {
      rest.count = end_of (&rest) - end;
      rest.sector = end;
      insert_at (list, i, rest);
    }
  }
  return changed;
}

static void
join_with_next (struct damage_list *list, unsigned int i)
{
  struct damage_range *const range = &list->ranges[i];
  const struct damage_range *const next = range + 1;

  if (i + 1 < list->n && end_of (range) == next->sector && range->kind == next->kind &&
      range->exact == next->exact) {
    range->count += next->count;
    delete_at (list->ranges, &list->n, i + 1);
  }
}

bool
damage_add (struct damage_list *list, struct damage_range range)
{
  struct damage_range known;
  unsigned int i;

  if (range.count == 0 ||
      (damage_find (list, range.sector, range.count, 1U << range.kind, &known) &&
       known.count == range.count && known.exact == range.exact))
    return false;
  cut (list, range.sector, end_of (&range), DAMAGE_ANY);
  i = first_after (list, range.sector);
  insert_at (list, i, range);
  join_with_next (list, i);
  if (i > 0)
    join_with_next (list, i - 1);
  limit (list);
  return true;
}

bool
damage_remove (struct damage_list *list, uint64_t sector, uint64_t count, unsigned int kinds)
{
  const bool changed = cut (list, sector, sector + count, kinds);

  limit (list);
  return changed;
}

bool
damage_find (const struct damage_list *list, uint64_t sector, uint64_t count, unsigned int kinds,
             struct damage_range *found)
{
  const uint64_t end = sector + count;

  for (unsigned int i = first_after (list, sector);
       count > 0 && i < list->n && list->ranges[i].sector < end; i++)
    if (kinds & 1U << list->ranges[i].kind) {
      *found = list->ranges[i];
      found->sector = MAX (found->sector, sector);
      found->count = MIN (end_of (&list->ranges[i]), end) - found->sector;
      return true;
    }
  return false;
}

bool
damage_is_valid (const struct damage_range *range, uint64_t sectors)
{
  return range->kind > DAMAGE_NONE && range->kind < DAMAGE_KINDS && range->count > 0 &&
         range->sector < sectors && range->count <= sectors - range->sector;
}

uint64_t
damage_digest (const struct damage_list *list)
{
  uint64_t digest = 0;

  for (unsigned int i = 0; i < list->n; i++) {
    const struct damage_range *const range = &list->ranges[i];
    const uint64_t words[] = {
      GUINT64_TO_LE (range->sector),
      GUINT64_TO_LE (range->count),
      GUINT64_TO_LE ((uint64_t)range->kind << 1 | range->exact),
    };

    digest = XXH3_64bits_withSeed (words, sizeof words, digest);
  }
  return digest;
}

/* Add the exact ranges of this KIND to N ENTRIES, as far as they fit.  Returns the new number. */
static unsigned int
encode (const struct damage_list *list, enum damage_kind kind, uint64_t *entries, unsigned int n)
{
  const uint64_t flag = kind == DAMAGE_LOST ? DAMAGE_ENTRY_IS_LOST : 0;

  for (const struct damage_range *range = list->ranges; range < list->ranges + list->n; range++) {
    const uint64_t end = (end_of (range) + DAMAGE_BLOCK_SECTORS - 1) / DAMAGE_BLOCK_SECTORS;

    if (range->kind != kind || !range->exact)
      continue;
    for (uint64_t at = range->sector / DAMAGE_BLOCK_SECTORS; at < end && n < DAMAGE_SUMMARY_ENTRIES;
         at += MOST_BLOCKS)
      entries[n++] = at << FIRST_SHIFT | flag | MIN (end - at, MOST_BLOCKS);
  }
  return n;
}

unsigned int
damage_count_skipped (const struct damage_list *list)
{
  uint64_t entries[DAMAGE_SUMMARY_ENTRIES];

  return encode (list, DAMAGE_SKIPPED, entries, 0);
}

void
damage_summarize (const struct damage_list *list, struct damage_summary *summary)
{
  struct damage_range ranges[DAMAGE_SUMMARY_RANGES + 1];
  unsigned int n = 0;

  for (unsigned int i = 0; i < list->n; i++) {
    if (list->ranges[i].kind != DAMAGE_SKIPPED)
      ranges[n++] = list->ranges[i];
    if (n > DAMAGE_SUMMARY_RANGES)
      merge_closest (ranges, &n);
  }
  *summary = (struct damage_summary){ .digest = damage_digest (list), .n = n };
  for (unsigned int i = 0; i < n; i++)
    summary->ranges[i] = ranges[i];
  summary->num_skipped = encode (list, DAMAGE_SKIPPED, summary->entries, 0);
  summary->num_entries = encode (list, DAMAGE_LOST, summary->entries, summary->num_skipped);
}

void
damage_add_summary (struct damage_list *list, const struct damage_summary *summary,
                    uint64_t sectors)
{
  for (unsigned int i = 0; i < summary->n; i++)
    damage_add (list, summary->ranges[i]);
  for (unsigned int i = summary->num_entries; i-- > 0;) {
    const uint64_t entry = summary->entries[i];
    const uint64_t first = MIN ((entry >> FIRST_SHIFT) * DAMAGE_BLOCK_SECTORS, sectors);
    const uint64_t count = MIN ((entry & MOST_BLOCKS) * DAMAGE_BLOCK_SECTORS, sectors - first);
    const enum damage_kind kind = entry & DAMAGE_ENTRY_IS_LOST ? DAMAGE_LOST : DAMAGE_SKIPPED;

    damage_add (list, (struct damage_range){ first, count, kind, true });
  }
}
