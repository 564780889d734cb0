/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See members-private.h. */

#include <config.h>

#include <stdbool.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-mirror/members/members-private.h"

#define REMEMBERED_NSEC (UINT64_C (24) * 3600 * NSEC_PER_SEC)
/* Within a range that was overwritten, some blocks may be right by chance, such as zeroes. */
#define GAP_SECTORS (32 * 1024 / DM_IO_SECTOR_SIZE)

struct place {
  sector_t begin, end;
  uint64_t forget_at; /* 0: the entry is free */
};

struct wrong_ranges {
  struct place places[WRONG_RANGES_LIMIT];
};

struct wrong_ranges *
wrong_ranges_new (void)
{
  return g_new0 (struct wrong_ranges, 1);
}

void
wrong_ranges_free (struct wrong_ranges *places)
{
  g_free (places);
}

static bool
are_near (const struct place *a, const struct place *b)
{
  return a->begin <= b->end + GAP_SECTORS && b->begin <= a->end + GAP_SECTORS;
}

/* The new place takes in its neighbours, and gets a free entry or else the oldest. */
void
wrong_ranges_add (struct wrong_ranges *places, sector_t sector, sector_t count, uint64_t now)
{
  struct place added = { sector, sector + count, now + REMEMBERED_NSEC };
  struct place *oldest = &places->places[0];

  for (struct place *p = places->places; p < places->places + WRONG_RANGES_LIMIT; p++) {
    if (now < p->forget_at && are_near (p, &added)) {
      added.begin = MIN (added.begin, p->begin);
      added.end = MAX (added.end, p->end);
      p->forget_at = 0;
    }
    if (p->forget_at < oldest->forget_at)
      oldest = p;
  }
  *oldest = added;
}

unsigned int
wrong_ranges_count (const struct wrong_ranges *places, uint64_t now)
{
  unsigned int n = 0;

  for (unsigned int i = 0; places != NULL && i < WRONG_RANGES_LIMIT; i++)
    n += now < places->places[i].forget_at;
  return n;
}
