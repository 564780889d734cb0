/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A machine that returns lacks only the pages of the table that were written without it (E9).  Its
 * server has a digest for each page on its medium, and a page that has the digest of what would be
 * written there is left as it is.
 */

#include <config.h>

#include "dm-sum/sum-private.h"

/* The server reads this many pages for one request. */
#define WINDOW 1024

struct sum_digests {
  uint64_t first, n; /* positions, as for sum_locate */
  uint64_t of[WINDOW];
};

bool
sum_digests_begin (struct dm_sum *s, unsigned int copy)
{
  unsigned char page[SUM_PAGE];
  struct sum_header header;

  sum_digests_end (s);
  if (s->current == 0 || s->store.digest == NULL ||
      bdev_whole (s->copies[copy].region.bdev)->leg_server == NULL ||
      sum_io (s, copy, DM_IO_READ, SUM_HEADER, 1, page) != 0 ||
      !sum_decode_header (page, dm_log_uuid (s->log), &header) || header.id != s->id ||
      header.base != s->copies[copy].base)
    return false;
  s->found = g_new0 (struct sum_digests, 1);
  return true;
}

static bool
is_known (const struct sum_digests *d, uint64_t at)
{
  return at >= d->first && at - d->first < d->n;
}

void
sum_digests_fetch (struct dm_sum *s, unsigned int copy, uint64_t page)
{
  struct sum_digests *d = s->found;
  struct sum_copy *c = &s->copies[copy];
  const uint64_t at = sum_page_at (page);

  if (d == NULL || is_known (d, at) || !(s->written & 1UL << copy))
    return;
  d->first = at;
  d->n = MIN (WINDOW, sum_end_at (s->blocks) - at);

  const struct io_region where = sum_locate (c, d->first, d->n);

  sum_begin_use (s, c);
  const bool ok = s->store.digest (s->store.context, &where, d->of);
  sum_end_use (s, c);
  if (!ok)
    sum_digests_end (s);
}

bool
sum_digests_match (const struct dm_sum *s, uint64_t page, const unsigned char *data)
{
  const struct sum_digests *d = s->found;
  const uint64_t at = sum_page_at (page);

  return d != NULL && is_known (d, at) &&
         d->of[at - d->first] == dm_sum_of (data, SUM_PAGE_SECTORS);
}

void
sum_digests_end (struct dm_sum *s)
{
  g_clear_pointer (&s->found, g_free);
}
