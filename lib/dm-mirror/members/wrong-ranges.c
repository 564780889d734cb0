/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See members-private.h. */

#include <config.h>

#include "dm-mirror/members/members-private.h"

#define REMEMBERED_NSEC (UINT64_C (24) * 3600 * NSEC_PER_SEC)
/* Within a range that was overwritten, some blocks may be right by chance, such as zeroes. */
#define GAP_SECTORS (32 * 1024 / DM_IO_SECTOR_SIZE)

static bool
are_near (const struct wrong_range *a, const struct wrong_range *b)
{
  return a->begin <= b->end + GAP_SECTORS && b->begin <= a->end + GAP_SECTORS;
}

/* The new range absorbs its neighbours, and gets a free entry or else the oldest. */
void
wrong_ranges_add (struct wrong_range *ranges, sector_t sector, sector_t count, uint64_t now)
{
  struct wrong_range added = { sector, sector + count, now + REMEMBERED_NSEC };
  struct wrong_range *oldest = ranges;

  for (struct wrong_range *p = ranges; p < ranges + WRONG_RANGES_LIMIT; p++) {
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
wrong_ranges_count (const struct wrong_range *ranges, uint64_t now)
{
  unsigned int n = 0;

  for (unsigned int i = 0; ranges != NULL && i < WRONG_RANGES_LIMIT; i++)
    n += now < ranges[i].forget_at;
  return n;
}
