/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The cache: pages are read when they are needed, and written when a chunk is to become clean or their memory is
 * needed.  They are replaced by the clock algorithm.
 *
 * A page that is written early has checksums of chunks that are still dirty.  That does no harm, since these are not
 * believed after a crash.
 *
 * A page is read from all copies that are current, and the newest of each record counts: a disk that loses a write of
 * data without a word can lose that of its checksum, too, and then both would fit.
 *
 * Only one thread at a time reads or writes a page (busy).  Others can use it while it is written.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "dm-sum/sum-private.h"

static struct sum_page *
find (struct dm_sum *s, uint64_t index)
{
  return g_hash_table_lookup (s->table, GSIZE_TO_POINTER (index));
}

static void
set_idle (struct dm_sum *s, struct sum_page *page)
{
  page->busy = SUM_IDLE;
  pthread_cond_broadcast (&s->idle);
}

/*----------------------------------------------------------------------
 * Reading
 */

/* What the copies have of a page. */
struct merge {
  int64_t sequence[SUM_RECORDS]; /* the best of each record, as by sum_check_record */
  bool differs;                 /* some copy has less than that */
  bool first;                   /* no copy has been looked at yet */
};

/* DATA is NULL if the copy could not be read. */
static void
merge_copy (struct merge *m, struct sum_page *page, uint64_t id, const unsigned char *data)
{
  int64_t sequence;
  unsigned int i;

  for (i = 0; i < SUM_RECORDS; i++) {
    sequence = data == NULL ? -1 : sum_check_record (data + i * SUM_RECORD, id, page->index * SUM_RECORDS + i);
    m->differs = m->differs || (!m->first && sequence != m->sequence[i]);
    if (!m->first && sequence <= m->sequence[i])
      continue;
    m->sequence[i] = sequence;
    if (sequence > 0)
      sum_decode_record (data + i * SUM_RECORD, page->values + i * SUM_PER_RECORD);
  }
  m->first = false;
}

/* Set the checksums of a page from those of its records that have any. */
static void
complete (struct dm_sum *s, struct sum_page *page, const int64_t *sequence)
{
  uint64_t block = page->index * SUM_PER_PAGE, zero = dm_sum_of (NULL, 0);
  unsigned int i;

  for (i = 0; i < SUM_PER_PAGE; i++) {
    if (sequence[i / SUM_PER_RECORD] <= 0)
      page->values[i] = sequence[i / SUM_PER_RECORD] == 0 && block + i < s->filled ? zero : 0;
    page->sure[i] = page->values[i] != 0;
  }
  page->filled = s->filled;
}

static void
take_merged (struct dm_sum *s, struct sum_page *page, const struct merge *m)
{
  unsigned int i;

  page->sequence = 0;
  page->damaged = false;
  for (i = 0; i < SUM_RECORDS; i++) {
    page->sequence = MAX ((int64_t) page->sequence, m->sequence[i]);
    page->damaged = page->damaged || m->sequence[i] < 0;
  }
  page->dirty = m->differs;
  page->blank = page->sequence == 0 && !page->damaged && !m->differs;
  complete (s, page, m->sequence);
  if (page->damaged)
    g_warning ("checksums of blocks among the %d bytes at offset %" PRIu64 " of the volume are damaged, or cannot "
               "be read, in all of their copies: 'dmioctl scrub start' takes them anew",
               SUM_PER_PAGE * DM_SUM_BYTES, page->index * SUM_PER_PAGE * DM_SUM_BYTES);
}

/* PAGE is idle, and not dirty. */
static void
read_page (struct dm_sum *s, struct sum_page *page, uint64_t index)
{
  unsigned char data[SUM_PAGE];
  struct merge m = { .first = true };
  unsigned long failed;

  sum_follow_log (s);
  if (s->current == 0)
    return;
  sum_uncache (s, page);
  g_hash_table_insert (s->table, GSIZE_TO_POINTER (index), page);
  page->cached = true;
  page->index = index;
  page->dirty = false;
  page->busy = SUM_READING;
  FOR_EACH_COPY (i, s->current)
    if (page->cached) {
      failed = sum_io (s, 1UL << i, DM_IO_READ, 0, sum_page_at (index), SUM_PAGE_SECTORS, data);
      merge_copy (&m, page, s->id, failed == 0 ? data : NULL);
    }
  if (page->cached)
    take_merged (s, page, &m);
  set_idle (s, page);
}

/*----------------------------------------------------------------------
 * Writing
 */

/* True if a blank page says all that this one does. */
static bool
is_all_zero (const struct dm_sum *s, const struct sum_page *page)
{
  uint64_t zero = dm_sum_of (NULL, 0), block = page->index * SUM_PER_PAGE;
  unsigned int i;

  for (i = 0; i < SUM_PER_PAGE && block + i < s->blocks; i++)
    if (!page->sure[i] || page->values[i] != zero || block + i >= s->filled)
      return false;
  return true;
}

static void
encode_page (const struct dm_sum *s, const struct sum_page *page, unsigned char *data)
{
  uint64_t values[SUM_PER_RECORD];
  unsigned int record, i, at = 0;

  for (record = 0; record < SUM_RECORDS; record++) {
    for (i = 0; i < SUM_PER_RECORD; i++, at++)
      values[i] = page->sure[at] ? page->values[at] : 0;
    sum_encode_record (data + record * SUM_RECORD, s->id, page->index * SUM_RECORDS + record,
                       MAX (page->sequence, 1), values);
  }
}

/* Write a page that is idle: to all copies if it is dirty, else to the one that is being filled.  A blank page stays
 * a hole while its blocks are zero.
 */
static void
write_page (struct dm_sum *s, struct sum_page *page)
{
  unsigned char data[SUM_PAGE];
  bool dirty = page->dirty;

  page->dirty = false;
  if (page->blank && (!dirty || is_all_zero (s, page)))
    return;
  page->blank = false;
  page->damaged = page->damaged && !dirty;
  page->sequence += dirty;
  encode_page (s, page, data);
  page->busy = SUM_WRITING;
  sum_follow_log (s);
  sum_io (s, dirty ? s->written : s->written & ~s->current, DM_IO_WRITE, 0, sum_page_at (page->index),
          SUM_PAGE_SECTORS, data);
  set_idle (s, page);
}

void
sum_write_dirty (struct dm_sum *s)
{
  struct sum_page *page;

  for (page = s->pages; page < s->pages + s->num_pages; page++) {
    while (page->busy == SUM_WRITING)
      pthread_cond_wait (&s->idle, &s->lock);
    if (page->cached && page->dirty)
      write_page (s, page);
  }
}

/*----------------------------------------------------------------------
 * Finding pages
 */

/* The page to be replaced next; NULL if all are busy. */
static struct sum_page *
choose_victim (struct dm_sum *s)
{
  struct sum_page *page;
  unsigned int i;

  if (s->num_pages < s->max_pages)
    return &s->pages[s->num_pages++];
  for (i = 0; i < 2 * s->num_pages; i++) {
    page = &s->pages[s->hand];
    if (page->busy == SUM_IDLE && !(page->cached && page->used))
      return page;
    page->used = false;
    s->hand = (s->hand + 1) % s->num_pages;
  }
  return NULL;
}

static struct sum_page *
use (struct dm_sum *s, struct sum_page *page)
{
  static const int64_t blank[SUM_RECORDS];

  page->used = true;
  if (sum_is_blank (page) && page->filled != s->filled)
    complete (s, page, blank);  /* a blank record says more now */
  return page;
}

struct sum_page *
sum_get_page (struct dm_sum *s, uint64_t index)
{
  struct sum_page *page;

  while (s->current != 0) {
    page = find (s, index);
    if (page != NULL && page->busy != SUM_READING)
      return use (s, page);
    page = page == NULL ? choose_victim (s) : NULL;
    if (page == NULL)
      pthread_cond_wait (&s->idle, &s->lock);
    else if (page->cached && page->dirty)
      write_page (s, page);
    else
      read_page (s, page, index);
  }
  return NULL;
}

void
sum_copy_page (struct dm_sum *s, uint64_t index)
{
  struct sum_page *page;

  while ((page = sum_get_page (s, index)) != NULL && page->busy != SUM_IDLE)
    pthread_cond_wait (&s->idle, &s->lock);
  if (page != NULL)
    write_page (s, page);
}

/* How many of N pages from FIRST on are blank as far as the cache knows. */
static uint64_t
count_blank_cached (struct dm_sum *s, uint64_t first, uint64_t n)
{
  const struct sum_page *page;
  uint64_t i;

  if (n > s->num_pages) {
    for (page = s->pages; page < s->pages + s->num_pages; page++)
      if (page->cached && !sum_is_blank (page) && page->index >= first)
        n = MIN (n, page->index - first);
    return n;
  }
  for (i = 0; i < n; i++) {
    page = find (s, first + i);
    if (page != NULL && !sum_is_blank (page))
      break;
  }
  return i;
}

/* The cache first: a page that is not there any more has been written. */
uint64_t
sum_count_blank (struct dm_sum *s, uint64_t first, uint64_t n)
{
  n = count_blank_cached (s, first, n);
  return n == 0 ? 0 : sum_count_holes (s, first, n);
}
