/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Getting and setting checksums, and which of them are sure.
 *
 * After a crash or a loss of writes, the checksums of dirty chunks are not sure (I2).  That has to take effect at once,
 * and without I/O: so these chunks are only noted as doubtful.  Whoever needs a checksum of such a chunk first settles
 * it, by marking all of its checksums in their pages.
 */

#include <config.h>

#include <string.h>

#include "dm-sum/sum-private.h"

/* How many of N blocks from FIRST on are in the same page. */
static unsigned int
in_page (uint64_t first, uint64_t n)
{
  return MIN (n, SUM_PER_PAGE - first % SUM_PER_PAGE);
}

/*----------------------------------------------------------------------
 * Chunks that lack checksums
 */

/* Locked, as is the next. */
static bool
is_lacking (const struct dm_sum *s, uint64_t chunk)
{
  return s->lacking[chunk / 64] >> chunk % 64 & 1;
}

static void
set_lacking (struct dm_sum *s, uint64_t chunk)
{
  s->lacks++;
  s->num_lacking += !is_lacking (s, chunk);
  s->lacking[chunk / 64] |= UINT64_C (1) << chunk % 64;
}

uint64_t
dm_sum_next_lacking (struct dm_sum *s, uint64_t first, uint64_t *since)
{
  uint64_t end;

  pthread_mutex_lock (&s->lock);
  end = s->on && s->num_lacking > 0 ? (s->blocks + s->chunk - 1) / s->chunk : 0;
  while (first < end && !is_lacking (s, first))
    first++;
  *since = s->lacks;
  pthread_mutex_unlock (&s->lock);
  return first < end ? first : DM_SUM_NONE;
}

void
dm_sum_retaken (struct dm_sum *s, uint64_t chunk, uint64_t since)
{
  pthread_mutex_lock (&s->lock);
  if (since == s->lacks && is_lacking (s, chunk)) {
    s->lacking[chunk / 64] &= ~(UINT64_C (1) << chunk % 64);
    s->num_lacking--;
  }
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * Doubtful chunks.  Locked.
 */

static bool
is_doubtful (const struct dm_sum *s, uint64_t chunk)
{
  return s->doubtful[chunk / 64] >> chunk % 64 & 1;
}

static uint64_t
count_chunks (const struct dm_sum *s)
{
  return (dm_sum_blocks (dm_log_volume (s->log)) + s->chunk - 1) / s->chunk;
}

void
sum_doubt_dirty (struct dm_sum *s)
{
  uint64_t end = count_chunks (s), i;

  __atomic_add_fetch (&s->ticket, 1, __ATOMIC_RELEASE);
  for (i = dm_log_next_dirty (s->log, 0); i < end; i = dm_log_next_dirty (s->log, i + 1)) {
    s->num_doubtful += !is_doubtful (s, i);
    s->doubtful[i / 64] |= UINT64_C (1) << i % 64;
    set_lacking (s, i);
  }
}

void
dm_sum_doubt (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  if (s->on)
    sum_doubt_dirty (s);
  pthread_mutex_unlock (&s->lock);
}

/* The page is written even if that changes nothing: the copies may show it, and not have kept it. */
static void
mark_unsure (struct sum_page *page, unsigned int at, unsigned int n)
{
  for (; n > 0; n--, at++) {
    page->dirty = page->dirty || page->sure[at] || !page->blank;
    page->sure[at] = false;
  }
}

/* But for the I/O.  The chunk stays doubtful if there is another doubt meanwhile.  Several threads may do this at once:
 * when one is done the others stop, since checksums may be set from then on.
 */
static void
settle (struct dm_sum *s, uint64_t chunk)
{
  uint64_t ticket = s->ticket, block = chunk * s->chunk, end = MIN (block + s->chunk, s->blocks);
  struct sum_page *page;
  unsigned int n;

  for (; block < end; block += n) {
    n = in_page (block, end - block);
    page = sum_get_page (s, block / SUM_PER_PAGE);
    if (!is_doubtful (s, chunk) || ticket != s->ticket)
      return;
    if (page != NULL)
      mark_unsure (page, block % SUM_PER_PAGE, n);
  }
  s->doubtful[chunk / 64] &= ~(UINT64_C (1) << chunk % 64);
  s->num_doubtful--;
}

/* The others keep their old checksums in the copies, which may tell after another crash which leg is right. */
void
sum_settle_reconciled (struct dm_sum *s)
{
  uint64_t end = s->num_doubtful > 0 ? count_chunks (s) : 0, i;

  for (i = 0; i < end; i++)
    while (is_doubtful (s, i) && dm_log_next_unreconciled (s->log, i, i + 1) != i)
      settle (s, i);
}

/* But for the I/O.  The page of N blocks from FIRST on, none of which is in a doubtful chunk; NULL if no copy is
 * current.
 */
static struct sum_page *
get_settled (struct dm_sum *s, uint64_t first, unsigned int n)
{
  struct sum_page *page;
  uint64_t chunk, last;

  for (;;) {
    page = sum_get_page (s, first / SUM_PER_PAGE);
    if (page == NULL || s->num_doubtful == 0)
      return page;
    last = (first + n - 1) / s->chunk;
    for (chunk = first / s->chunk; chunk <= last && !is_doubtful (s, chunk); chunk++)
      ;
    if (chunk > last)
      return page;
    settle (s, chunk);
  }
}

/* Locked, but for the I/O.  How many of N blocks from FIRST on are in whole pages that are blank. */
static uint64_t
count_blank (struct dm_sum *s, uint64_t first, uint64_t n)
{
  if (first % SUM_PER_PAGE != 0 || n < SUM_PER_PAGE)
    return 0;
  return sum_count_blank (s, first / SUM_PER_PAGE, n / SUM_PER_PAGE) * SUM_PER_PAGE;
}

/*----------------------------------------------------------------------
 * Getting
 */

void
dm_sum_get (struct dm_sum *s, uint64_t first, unsigned int n, struct dm_sum_entry *entries)
{
  const struct sum_page *page;
  unsigned int part, at, i;

  pthread_mutex_lock (&s->lock);
  for (; n > 0; first += part, n -= part) {
    part = in_page (first, n);
    page = get_settled (s, first, part);
    for (i = 0, at = first % SUM_PER_PAGE; i < part; i++, at++)
      *entries++ = page == NULL ? (struct dm_sum_entry) { 0 } :
        (struct dm_sum_entry) { page->values[at], page->sure[at] };
  }
  pthread_mutex_unlock (&s->lock);
}

/* Locked, but for the I/O.  N blocks of one page. */
static unsigned int
count_zero (struct dm_sum *s, uint64_t first, unsigned int n)
{
  const struct sum_page *page = get_settled (s, first, n);
  unsigned int at = first % SUM_PER_PAGE, i;

  for (i = 0; page != NULL && i < n; i++)
    if (page->sure[at + i] && page->values[at + i] != dm_sum_of (NULL, 0))
      return i;
  return n;
}

uint64_t
dm_sum_may_be_zero (struct dm_sum *s, uint64_t first, uint64_t n)
{
  uint64_t done = 0, part = 0, zero = 0;

  pthread_mutex_lock (&s->lock);
  for (; done < n && zero == part; done += zero) {
    zero = part = count_blank (s, first + done, n - done);
    if (part == 0) {
      part = in_page (first + done, n - done);
      zero = count_zero (s, first + done, part);
    }
  }
  pthread_mutex_unlock (&s->lock);
  return done;
}

/*----------------------------------------------------------------------
 * Setting
 */

uint64_t
dm_sum_ticket (const struct dm_sum *s)
{
  return __atomic_load_n (&s->ticket, __ATOMIC_ACQUIRE);
}

/* Locked.  N blocks of PAGE, which may be NULL.  VALUES NULL: they are zero.  A page that is blank or damaged has
 * to be written for a checksum that is not sure, though it was not before either: once it is filled, or can be read
 * again, it would have a wrong one.
 */
static void
set_in_page (struct dm_sum *s, struct sum_page *page, uint64_t ticket, uint64_t first, unsigned int n,
             const uint64_t *values)
{
  unsigned int at = first % SUM_PER_PAGE, i;
  uint64_t value;
  bool sure;

  if (page == NULL || (values == NULL && sum_is_blank (page)))
    return;
  for (i = 0; i < n; i++, at++) {
    value = values != NULL ? values[i] : dm_sum_of (NULL, 0);
    sure = value != 0 && ticket == s->ticket;
    if (sure ? !page->sure[at] || page->values[at] != value : page->sure[at] || page->blank || page->damaged)
      page->dirty = true;
    page->sure[at] = sure;
    if (sure)
      page->values[at] = value;
    else
      set_lacking (s, (first + i) / s->chunk);
  }
}

void
dm_sum_set (struct dm_sum *s, uint64_t ticket, uint64_t first, unsigned int n, const uint64_t *values)
{
  unsigned int part;

  pthread_mutex_lock (&s->lock);
  for (; n > 0; first += part, values += part, n -= part) {
    part = in_page (first, n);
    set_in_page (s, get_settled (s, first, part), ticket, first, part, values);
  }
  pthread_mutex_unlock (&s->lock);
}

/* Blank pages stay so: they say that their blocks are zero, or will when they are filled. */
void
dm_sum_set_zero (struct dm_sum *s, uint64_t ticket, uint64_t first, uint64_t n)
{
  uint64_t part;

  pthread_mutex_lock (&s->lock);
  for (; n > 0; first += part, n -= part) {
    part = count_blank (s, first, n);
    if (part == 0) {
      part = in_page (first, n);
      set_in_page (s, get_settled (s, first, part), ticket, first, part, NULL);
    }
  }
  pthread_mutex_unlock (&s->lock);
}

uint64_t
dm_sum_filled (struct dm_sum *s)
{
  uint64_t filled;

  pthread_mutex_lock (&s->lock);
  filled = s->filled;
  pthread_mutex_unlock (&s->lock);
  return filled;
}

/* Locked, but for the I/O.  Fill N blocks of one page.  It has to be written unless they are zero: from now on a record
 * that is blank, or that a copy shows but has not kept, would say that they are.
 */
static void
fill_in_page (struct dm_sum *s, uint64_t ticket, unsigned int n)
{
  uint64_t first = s->filled;
  struct sum_page *page = get_settled (s, first, n);

  if (page == NULL || ticket != s->ticket)
    return;
  if (!page->blank || memchr (page->sure + first % SUM_PER_PAGE, false, n) != NULL)
    page->dirty = true;
  s->filled += n;
}

void
dm_sum_fill (struct dm_sum *s, uint64_t ticket, uint64_t end)
{
  pthread_mutex_lock (&s->lock);
  while (s->filled < end && ticket == s->ticket && s->current != 0)
    fill_in_page (s, ticket, in_page (s->filled, end - s->filled));
  pthread_mutex_unlock (&s->lock);
}

/* The ticket is looked at after the I/O, and blocks are set and filled in one step.  Else a doubt in between would
 * leave blocks of clean chunks without checksums, and nothing takes those anew.
 */
void
dm_sum_found_zero (struct dm_sum *s, uint64_t ticket, uint64_t first, uint64_t n, bool fill)
{
  struct sum_page *page;
  uint64_t part;

  pthread_mutex_lock (&s->lock);
  for (; n > 0; first += part, n -= part) {
    part = count_blank (s, first, n);
    page = NULL;
    if (part == 0) {
      part = in_page (first, n);
      page = get_settled (s, first, part);
    }
    if (ticket != s->ticket || s->current == 0)
      break;
    set_in_page (s, page, ticket, first, part, NULL);
    if (fill)
      s->filled = first + part;
  }
  pthread_mutex_unlock (&s->lock);
}
