/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums go on working while the file system of their copies is full (E10).
 *
 * The journal and the directory get their room when a copy is made, or at a start.  A page of the
 * table gets its room just before the first write of data to its blocks: so a thin volume has a
 * thin table, and its data cannot take the room of its checksums.  Once a few pages of a batch are
 * needed, the rest get their room at once, unless space is short.  One page is too few, since mkfs
 * writes a little to each batch.  For a fully allocated volume all pages are reserved, in the
 * background.
 *
 * A page that still finds no room is unstored.  It stays in memory, and the directory on the copies
 * claims only what it can without the page.  If the server ends meanwhile, the next server takes
 * those checksums from the legs.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/notice.h"
#include "dm-io/reserve.h"
#include "dm-sum/sum-private.h"

/* At most this part of the cache is kept for unstored pages. */
#define UNSTORED_PART 4
/* So many pages are reserved at once: in the background, or when ENOUGH of them are needed. */
#define BATCH 256
#define ENOUGH 8
static_assert (SUM_GROUP % BATCH == 0);
/* The journal keeps this many pages for the next start. */
#define KEPT_PAGES 4

/* As for the data: the full copies do not count if enough others have room. */
static bool
are_enough (struct dm_sum *s, unsigned long copies)
{
  const unsigned long usable = sum_usable (s);

  return (usable & ~copies) == 0 ||
         (unsigned int)__builtin_popcountl (copies & usable) >= dm_log_quorum (s->log);
}

static unsigned long
find_sparse (const struct dm_sum *s)
{
  unsigned long copies = 0;

  FOR_EACH_COPY (i, sum_usable (s))
    copies |= s->copies[i].region.bdev->may_fill ? 1UL << i : 0;
  return copies;
}

/*----------------------------------------------------------------------
 * The journal and the directory
 */

/* How many of N pages have room. */
static uint64_t
reserve (struct dm_sum *s, unsigned int copy, uint64_t at, uint64_t n)
{
  struct sum_copy *c = &s->copies[copy];
  const struct io_region where = sum_locate (c, at, n);

  if (!where.bdev->may_fill)
    return n;
  sum_begin_use (s, c);
  n = region_reserve (&where) / SUM_PAGE_SECTORS;
  sum_end_use (s, c);
  c->unflushed = true;
  return n;
}

bool
sum_reserve_directory (struct dm_sum *s, unsigned int copy, uint64_t blocks)
{
  for (uint64_t group = 0; group < sum_groups (blocks); group++)
    if (reserve (s, copy, sum_directory_at (group), 1) == 0)
      return false;
  return true;
}

bool
sum_reserve_least (struct dm_sum *s, unsigned int copy)
{
  return sum_reserve_directory (s, copy, s->blocks) && reserve (s, copy, 0, 1) == 1;
}

void
sum_reserve_duplicate (struct dm_sum *s, unsigned int copy)
{
  s->copies[copy].has_duplicate = reserve (s, copy, SUM_DUPLICATE_AT, 1) == 1;
}

/* The copies may share a file system, so they take turns. */
void
sum_reserve_journal (struct dm_sum *s, unsigned long copies, bool may_shorten)
{
  const unsigned long all = copies;
  uint64_t shortest = s->journal.pages;

  for (uint64_t at = 0, n = 1; at < s->journal.pages;
       at += n, n = MIN (3 * at, s->journal.pages - at))
    FOR_EACH_COPY (i, copies) {
      const uint64_t got = s->written & 1UL << i ? reserve (s, i, at, n) : n;

      if (got < n)
        copies &= ~(1UL << i);
      if (got < n && at + got > 0)
        shortest = MIN (shortest, at + got);
    }
  if (!may_shorten || copies == all || (copies != 0 && are_enough (s, copies)) ||
      shortest == s->journal.pages)
    return;
  s->journal.pages = shortest;
  g_message ("the file system of the checksums is full: their journal has only %" PRIu64
             " KiB until the next start, which slows writes down",
             shortest * SUM_PAGE / 1024);
}

void
dm_sum_give_back (struct dm_sum *s)
{
  sum_lock_both (s);
  const uint64_t kept = MAX (sum_journal_used (s, 0) / SUM_RECORDS + 1, KEPT_PAGES);

  FOR_EACH_COPY (i, kept < s->journal.pages ? find_sparse (s) : 0)
    if (sum_usable (s) & 1UL << i && !s->copies[i].region.bdev->zeroes_may_fill)
      sum_io (s, i, DM_IO_DISCARD, kept, s->journal.pages - kept, NULL);
  if (!dm_log_is_dirty (s->log)) /* else the next start needs it */
    sum_memory_free (s, true);
  sum_unlock_both (s);
}

/*----------------------------------------------------------------------
 * Pages of the table
 */

/* Zeroes that are being written to pages which were not stored. */
struct reservation {
  GList link;
  uint64_t first, n;
};

/* A plain NBD server may store zeroes without keeping room for them, so it gets them as data. */
static struct sum_transfer *
new_zeroing (const struct dm_sum *s, unsigned long copies, uint64_t n)
{
  FOR_EACH_COPY (i, copies)
    if (bdev_whole (s->copies[i].region.bdev)->zeroes_may_fill) {
      struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, n);

      memset (sum_transfer_page (t, 0), 0, n * SUM_PAGE);
      return t;
    }
  return sum_transfer_new (DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP, 0);
}

/* Reserve those of the pages from FIRST to END, in one batch, that are not stored.  False if some
 * copy has no room.
 */
static bool
reserve_pages (struct dm_sum *s, unsigned long copies, uint64_t first, uint64_t end)
{
  struct sum_transfer *t = new_zeroing (s, copies, end - first);
  struct reservation r = { { .data = &r }, first, end - first };
  unsigned long full = 0;

  sum_transfer_excuse (t, &full);
  for (uint64_t at = first, n; at < end; at += MAX (n, 1)) {
    n = sum_count_listed (s, at, end - at, ~(1U << SUM_PAGE_STORED));
    if (n > 0)
      sum_transfer_add (s, t, copies, sum_page_at (at), 0, n);
  }
  g_queue_push_tail_link (&s->reservations, &r.link);
  sum_transfer_run (s, t);
  g_queue_unlink (&s->reservations, &r.link);
  pthread_cond_broadcast (&s->idle);
  return full == 0;
}

static uint64_t
count_stored (const struct dm_sum *s, uint64_t at, uint64_t end)
{
  uint64_t n = 0;

  for (; at < end; at++)
    n += sum_listed (s, at) == SUM_PAGE_STORED;
  return n;
}

/* The pages that are needed come first, as the room may not last for the whole batch. */
static void
reserve_in_batch (struct dm_sum *s, uint64_t at, uint64_t end)
{
  const uint64_t batch = at / BATCH, first = batch * BATCH;
  const uint64_t limit = MIN (first + BATCH, sum_pages (s->blocks));

  if (count_stored (s, at, end) == end - at || find_sparse (s) == 0 ||
      g_hash_table_contains (s->batches, GSIZE_TO_POINTER (batch)))
    return;
  if (reserve_pages (s, find_sparse (s), at, end) &&
      !__atomic_load_n (&s->is_short_of_space, __ATOMIC_RELAXED) &&
      count_stored (s, first, limit) + 1 >= ENOUGH &&
      reserve_pages (s, find_sparse (s), first, limit))
    g_hash_table_add (s->batches, GSIZE_TO_POINTER (batch));
}

void
sum_reserve_run (struct dm_sum *s, const struct dm_sum_run *run)
{
  const uint64_t end = run->values != NULL && run->n > 0 ? sum_pages (run->first + run->n) : 0;

  for (uint64_t at = run->first / SUM_PER_PAGE; at < end; at += BATCH - at % BATCH)
    reserve_in_batch (s, at, MIN (end, at + BATCH - at % BATCH));
}

void
dm_sum_set_short_of_space (struct dm_sum *s, bool is_short)
{
  if (s != NULL)
    __atomic_store_n (&s->is_short_of_space, is_short, __ATOMIC_RELAXED);
}

void
sum_forget_reservations (struct dm_sum *s)
{
  s->reserved = 0;
  g_hash_table_remove_all (s->batches);
}

/* The copies that have a hole in these pages. */
static unsigned long
find_holes (struct dm_sum *s, uint64_t first, uint64_t n)
{
  unsigned long copies = 0;

  FOR_EACH_COPY (i, find_sparse (s)) {
    if (!(find_sparse (s) & 1UL << i)) /* it has failed meanwhile */
      continue;

    struct sum_copy *c = &s->copies[i];
    const struct io_region where = sum_locate (c, sum_page_at (first), n);
    struct bdev_extent extent;

    sum_begin_use (s, c);
    const int r =
      bdev_extents (where.bdev, where.sector * DM_IO_SECTOR_SIZE, n * SUM_PAGE, &extent, 1);
    sum_end_use (s, c);
    if (r == 1 && (extent.hole || extent.length < n * SUM_PAGE))
      copies |= 1UL << i;
  }
  return copies;
}

bool
dm_sum_may_reserve (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const bool may = s->reserved < sum_pages (s->blocks) && find_sparse (s) != 0;
  pthread_mutex_unlock (&s->lock);
  return may;
}

void
dm_sum_reserve_some (struct dm_sum *s, bool is_wanted)
{
  sum_lock_both (s);
  const uint64_t at = s->reserved, end = sum_pages (s->blocks);
  const uint64_t n = MIN (end - at, BATCH - at % BATCH);
  const unsigned long holes = is_wanted && n > 0 ? find_holes (s, at, n) : 0;

  if (!is_wanted || (holes != 0 && !reserve_pages (s, holes & sum_usable (s), at, at + n)))
    s->reserved = end;
  else
    s->reserved = at + n;
  sum_unlock_both (s);
}

void
sum_await_reservations (struct dm_sum *s)
{
  for (const GList *l = s->reservations.head; l != NULL;) {
    const struct reservation *r = l->data;

    if (sum_count_listed (s, r->first, r->n, ~(1U << SUM_PAGE_STORED)) == r->n)
      l = l->next;
    else {
      pthread_cond_wait (&s->idle, &s->lock);
      l = s->reservations.head;
    }
  }
}

static enum sum_listing
listing_without (const struct sum_page *page)
{
  const uint64_t zero = dm_sum_of (NULL, 0);
  enum sum_listing listing = SUM_PAGE_ZERO;

  for (size_t i = 0; i < SUM_PER_PAGE; i++)
    if (page->values[i] != zero || page->trust[i] < DM_SUM_EARLIER)
      return SUM_PAGE_UNKNOWN;
    else if (page->trust[i] == DM_SUM_EARLIER)
      listing = SUM_PAGE_ZERO_EARLIER;
  return listing;
}

/* True if the directory can stand for PAGE.  It has one trust for all blocks of a page, so a doubt
 * about some of them would spread to the others (E7).
 */
static bool
is_listable (const struct dm_sum *s, const struct sum_page *page)
{
  const enum sum_listing listing = listing_without (page);

  for (size_t i = 0; i < SUM_PER_PAGE && page->index * SUM_PER_PAGE + i < s->blocks; i++)
    if (page->trust[i] != (int)listing)
      return false;
  return listing != SUM_PAGE_UNKNOWN;
}

static void
set_unstored (struct dm_sum *s, struct sum_page *page, bool unstored)
{
  s->num_unstored += (int)unstored - (int)page->unstored;
  page->unstored = unstored;
}

static unsigned int
most_unstored (const struct dm_sum *s)
{
  return s->max_pages / UNSTORED_PART + 1;
}

static bool
has_sums (const struct sum_page *page)
{
  for (size_t i = 0; i < SUM_PER_PAGE; i++)
    if (page->trust[i] != DM_SUM_UNKNOWN)
      return true;
  return false;
}

/* A page that has nothing to lose may belong to a write that is refused, and then is not needed. So
 * it can wait in memory.  For any other, one copy with room is better than none, and the full
 * copies fail.
 */
void
sum_note_room (struct dm_sum *s, struct sum_page *page, unsigned long full)
{
  const bool is_needed = !is_listable (s, page) && (page->unstored || has_sums (page));
  const bool may_wait = !is_needed && (page->unstored || s->num_unstored < most_unstored (s));
  const bool unstored =
    page->is_new && full & sum_usable (s) && (may_wait || !(sum_usable (s) & ~full));

  s->lacks_room = s->lacks_room || (unstored && is_needed && page->unstored);
  set_unstored (s, page, unstored);
  FOR_EACH_COPY (i, unstored ? 0 : full & s->written)
    sum_fail_copy (s, i, g_strerror (ENOSPC));
}

void
sum_relist_unstored (struct dm_sum *s, GArray *snapshot)
{
  for (unsigned int i = 0; s->num_unstored > 0 && i < s->pages->len; i++) {
    const struct sum_page *page = s->pages->pdata[i];

    if (page->unstored && snapshot == NULL)
      s->group_changed[page->index / SUM_GROUP] = true;
    else if (page->unstored) {
      sum_directory_amend (s, snapshot, page->index, listing_without (page));
      if (!is_listable (s, page))
        s->unstored_from = MIN (s->unstored_from, page->index * SUM_PER_PAGE);
    }
  }
}

static void
note_dropped (struct dm_sum *s)
{
  if (!s->has_dropped)
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "the file system of the checksums is full, and too many wait in memory: reads of "
            "some blocks are not verified until there is room, and they have been taken anew");
  s->has_dropped = true;
}

void
sum_limit_unstored (struct dm_sum *s)
{
  if (s->num_unstored == 0) {
    s->filled = MIN (s->filled, s->has_dropped ? s->unstored_from : UINT64_MAX);
    s->unstored_from = UINT64_MAX;
    s->has_dropped = s->lacks_room = false;
  }
  for (unsigned int i = 0; s->num_unstored > 0 && i < s->pages->len; i++) {
    struct sum_page *page = s->pages->pdata[i];

    if (!page->unstored || page->dirty)
      continue;

    const bool is_lost = !is_listable (s, page);
    if (is_lost && s->num_unstored <= most_unstored (s))
      continue;
    if (is_lost)
      note_dropped (s);
    sum_list (s, page->index, listing_without (page));
    set_unstored (s, page, false);
    sum_uncache (s, page);
    s->held = 0;
  }
}
