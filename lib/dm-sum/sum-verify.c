/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A scrub reads the copies of the checksums from their media (E5).  What is damaged, or older than
 * on another copy, is written again: from the cache, which has the best of all copies.  No sync
 * runs meanwhile, so the copies should be equal.
 */

#include <config.h>

#include <string.h>

#include "base/memory.h"
#include "dm-sum/sum-private.h"

/* So many pages are verified at once. */
#define STEP 496
static_assert (SUM_GROUP % STEP == 0);

/* Pages that cannot be read are not valid. */
static void
read_medium (struct dm_sum *s, unsigned int copy, uint64_t at, uint64_t n, unsigned char *data)
{
  sum_drop_cache (s, copy, at, n);
  if (s->current & 1UL << copy)
    sum_io (s, copy, DM_IO_READ, at, n, data);
  else
    memset (data, 0, n * SUM_PAGE);
}

/* The lowest sequence in the page that belongs AT that position; 0 if it is damaged. */
static uint64_t
sequence_of (const struct dm_sum *s, uint64_t at, const unsigned char *data)
{
  uint64_t lowest = UINT64_MAX;

  for (unsigned int i = 0; i < SUM_RECORDS; i++) {
    const uint64_t found = sum_decode_record (data + i * SUM_RECORD, sum_seed (s->id, at, i), NULL);

    lowest = MIN (lowest, found);
  }
  return lowest;
}

static void
verify_header (struct dm_sum *s, unsigned int copy)
{
  unsigned char data[SUM_PAGE];
  struct sum_header header;

  read_medium (s, copy, SUM_HEADER, 1, data);
  if (!sum_decode_header (data, dm_log_uuid (s->log), &header) || header.id != s->id ||
      header.tail != s->header.tail)
    sum_report_damage (s, copy);
}

/* True if each record is blank, or has been written there by any run. */
static bool
is_journal_page (uint64_t page, const unsigned char *data)
{
  for (uint64_t i = 0; i < SUM_RECORDS; i++, data += SUM_RECORD)
    if (!memory_is_zero (data, SUM_RECORD) &&
        sum_decode_record (data, sum_journal_record_seed (page * SUM_RECORDS + i), NULL) == 0)
      return false;
  return true;
}

/* The page may have been read while it was written, so it is read again while nobody does that. */
static void
repair_journal_page (struct dm_sum *s, unsigned int copy, uint64_t page)
{
  struct sum_copy *c = &s->copies[copy];
  unsigned char data[SUM_PAGE];

  while (c->journal_busy && sum_usable (s) & 1UL << copy)
    pthread_cond_wait (&s->idle, &s->lock);
  if (!(sum_usable (s) & 1UL << copy))
    return;
  c->journal_busy = true;
  const bool ok = sum_io (s, copy, DM_IO_READ, page, 1, data) == 0 && is_journal_page (page, data);
  if (!ok && sum_usable (s) & 1UL << copy) {
    sum_report_damage (s, copy);
    memcpy (data, s->journal.ring + page * SUM_PAGE, SUM_PAGE);
    sum_io (s, copy, DM_IO_WRITE, page, 1, data);
  }
  c->journal_busy = false;
  pthread_cond_broadcast (&s->idle);
}

/* Verify the part that this run uses.  Damage there has cost nothing yet, but shows a bad disk. */
static void
verify_journal (struct dm_sum *s, unsigned int copy)
{
  const uint64_t n = s->journal.pages;
  unsigned char *data = g_malloc0 (n * SUM_PAGE);

  if (sum_usable (s) & 1UL << copy)
    read_medium (s, copy, 0, n, data);
  for (uint64_t i = 0; i < n; i++)
    if (!is_journal_page (i, data + i * SUM_PAGE))
      repair_journal_page (s, copy, i);
  g_free (data);
}

/* Read N pages AT that position of each copy.  Sets WRONG[i] to the copies on which page i is
 * damaged or older than on another.
 */
static void
compare_copies (struct dm_sum *s, uint64_t at, uint64_t n, unsigned long *wrong)
{
  unsigned char *data = g_malloc (n * SUM_PAGE);
  uint64_t best[STEP] = { 0 };
  unsigned long seen = 0;

  FOR_EACH_COPY (copy, sum_usable (s)) {
    if (!(sum_usable (s) & 1UL << copy))
      continue;
    read_medium (s, copy, at, n, data);
    for (uint64_t i = 0; i < n; i++) {
      const uint64_t sequence = sequence_of (s, at + i, data + i * SUM_PAGE);

      wrong[i] |= sequence > best[i] ? seen : sequence < MAX (best[i], 1) ? 1UL << copy : 0;
      best[i] = MAX (best[i], sequence);
    }
    seen |= 1UL << copy;
  }
  g_free (data);
}

static void
report_wrong (struct dm_sum *s, unsigned long wrong)
{
  FOR_EACH_COPY (i, wrong & sum_usable (s))
    sum_report_damage (s, i);
}

static void
verify_directory (struct dm_sum *s, uint64_t group)
{
  unsigned long wrong = 0;

  compare_copies (s, sum_directory_at (group), 1, &wrong);
  report_wrong (s, wrong);
  s->group_changed[group] = s->group_changed[group] || wrong != 0;
}

/* A page that is dirty may never have been written. */
static void
verify_pages (struct dm_sum *s, uint64_t first, uint64_t n)
{
  unsigned long wrong[STEP] = { 0 };

  if (sum_count_listed (s, first, n, ~(1U << SUM_PAGE_STORED)) == n)
    return;
  compare_copies (s, sum_page_at (first), n, wrong);
  for (uint64_t i = 0; i < n; i++) {
    if (wrong[i] == 0 || sum_listed (s, first + i) != SUM_PAGE_STORED)
      continue;
    struct sum_page *page = sum_store_page (s, first + i, true);

    if (page != NULL && !page->dirty && !page->unstored) {
      report_wrong (s, wrong[i]);
      sum_set_dirty (s, page);
    }
  }
}

void
dm_sum_verify (struct dm_sum *s, uint64_t first, uint64_t n)
{
  const uint64_t span = STEP * SUM_PER_PAGE;

  for (uint64_t at = (first + span - 1) / span * span; at < first + n; at += span) {
    const uint64_t page = at / SUM_PER_PAGE;

    sum_lock_both (s);
    if (s->current != 0 && sum_is_ready (s) && (at > 0 || sum_sync (s))) {
      FOR_EACH_COPY (i, at == 0 ? s->current : 0)
        if (sum_usable (s) & 1UL << i) {
          s->copies[i].reported_damage = false;
          verify_header (s, i);
          verify_journal (s, i);
        }
      if (page % SUM_GROUP == 0)
        verify_directory (s, page / SUM_GROUP);
      verify_pages (s, page, MIN (STEP, sum_pages (s->blocks) - page));
      if (s->repairs)
        sum_sync (s);
    }
    sum_unlock_both (s);
  }
}
