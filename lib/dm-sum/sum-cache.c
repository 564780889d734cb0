/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The cache: pages are read when they are needed, and replaced by the clock algorithm.  Only a sync
 * writes them, and a changed page stays until a sync has succeeded, so a copy that fails for a
 * while loses nothing (E5).  For the same reason, changes to a page that cannot be read are kept
 * apart until it can.
 *
 * A page is read from all current copies, and the newest version of each record counts.  A disk
 * that silently loses a write of data can lose that of its checksum, too, and then the two would
 * match.
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

/* So many pages are written at once. */
#define BATCH 64
/* A read error is permanent if reads fail for this long, with no pause of more than half of it. */
#define UNREAD_NSEC (60 * NSEC_PER_SEC)

static struct sum_page *
find (struct dm_sum *s, uint64_t index)
{
  return g_hash_table_lookup (s->table, GSIZE_TO_POINTER (index));
}

void
sum_set_changed (struct dm_sum *s, struct sum_page *page)
{
  s->num_dirty += !page->dirty;
  page->dirty = true;
}

void
sum_set_dirty (struct dm_sum *s, struct sum_page *page)
{
  sum_set_changed (s, page);
  page->stored = 0;
}

static uint64_t
hash_page (const struct sum_page *page)
{
  return sum_hash (page->values, sizeof page->values,
                   sum_hash (page->trust, sizeof page->trust, 0));
}

/* Scattered writes make all pages dirty: then they are not searched again until a sync has ended.
 */
static struct sum_page *
choose_victim (struct dm_sum *s)
{
  GPtrArray *pages = s->pages;
  bool all_held = pages->len >= s->max_pages;

  for (unsigned int i = 0; pages->len >= s->max_pages && i < 2 * (pages->len - s->held); i++) {
    s->hand = MAX (s->held, (s->hand + 1) % pages->len);
    struct sum_page *page = pages->pdata[s->hand];
    const bool is_held = page->dirty || page->unsynced || page->unstored;

    if (!page->reading && !is_held && !(page->cached && page->used))
      return page;
    all_held = all_held && is_held;
    page->used = false;
  }
  if (all_held)
    s->held = pages->len;
  g_ptr_array_add (pages, g_new0 (struct sum_page, 1));
  return pages->pdata[pages->len - 1];
}

/* A page for INDEX, which is not cached, with checksums that are all zero with this trust. */
static struct sum_page *
make_page (struct dm_sum *s, uint64_t index, enum dm_sum_trust trust)
{
  struct sum_page *page = choose_victim (s);
  const uint64_t value = trust != DM_SUM_UNKNOWN ? dm_sum_of (NULL, 0) : 0;

  sum_uncache (s, page);
  g_hash_table_insert (s->table, GSIZE_TO_POINTER (index), page);
  page->cached = page->used = true;
  page->is_new = false;
  page->index = index;
  page->sequence = page->stored = 0;
  for (size_t i = 0; i < SUM_PER_PAGE; i++)
    page->values[i] = value;
  memset (page->trust, trust, sizeof page->trust);
  return page;
}

void
sum_forget_pages (struct dm_sum *s)
{
  for (unsigned int i = 0; i < s->pages->len; i++) {
    struct sum_page *page = s->pages->pdata[i];

    sum_uncache (s, page);
    page->dirty = page->unsynced = page->unstored = false;
  }
  g_hash_table_remove_all (s->pending);
  s->num_dirty = s->num_unstored = s->held = 0;
}

static struct sum_page *
get_pending (struct dm_sum *s, uint64_t index)
{
  struct sum_page *changes = g_hash_table_lookup (s->pending, GSIZE_TO_POINTER (index));

  if (changes == NULL) {
    changes = g_new0 (struct sum_page, 1);
    memset (changes->trust, DM_SUM_SURE, sizeof changes->trust);
    sum_set_dirty (s, changes);
    g_hash_table_insert (s->pending, GSIZE_TO_POINTER (index), changes);
    s->repairs = true;
  }
  return changes;
}

/* PAGE has just been cached. */
static void
apply_pending (struct dm_sum *s, struct sum_page *page)
{
  const struct sum_page *changes = g_hash_table_lookup (s->pending, GSIZE_TO_POINTER (page->index));

  if (changes == NULL)
    return;
  for (size_t i = 0; i < SUM_PER_PAGE; i++) {
    const bool is_set = changes->values[i] != 0;

    page->trust[i] = is_set ? changes->trust[i] : MIN (page->trust[i], changes->trust[i]);
    if (is_set || page->trust[i] == DM_SUM_UNKNOWN)
      page->values[i] = changes->values[i];
  }
  g_hash_table_remove (s->pending, GSIZE_TO_POINTER (page->index));
  s->num_dirty--;
  sum_set_dirty (s, page);
}

/*----------------------------------------------------------------------
 * Reading
 */

/* What the copies have of a page. */
struct merge {
  uint64_t sequence[SUM_RECORDS]; /* the best of each record */
  unsigned long unread, damaged;  /* copies */
  unsigned long missed;           /* copies that need not have it */
  bool differs;                   /* some copy has an older record */
};

static void
take_record (const struct dm_sum *s, struct sum_page *page, unsigned int record, uint64_t sequence,
             const uint64_t *words)
{
  const uint64_t run = sequence >> SUM_RUN_SHIFT;
  const enum dm_sum_trust limit = run < s->weak_below    ? DM_SUM_WEAK :
                                  run < s->earlier_below ? DM_SUM_EARLIER :
                                                           DM_SUM_SURE;

  for (size_t i = 0, at = record * SUM_PER_RECORD; i < SUM_PER_RECORD; i++, at++) {
    page->trust[at] = words[i] != 0 ? MIN (sum_get_pair (words + SUM_PER_RECORD, i), limit) : 0;
    page->values[at] = page->trust[at] != DM_SUM_UNKNOWN ? words[i] : 0;
  }
  page->sequence = MAX (page->sequence, sequence);
}

static void
merge_copy (const struct dm_sum *s, struct merge *m, struct sum_page *page, unsigned int copy,
            const unsigned char *data)
{
  uint64_t words[SUM_WORDS];

  for (unsigned int i = 0; i < SUM_RECORDS; i++) {
    const uint64_t sequence = sum_decode_record (
      data + i * SUM_RECORD, sum_seed (s->id, sum_page_at (page->index), i), words);

    if (sequence == 0)
      m->damaged |= 1UL << copy;
    m->differs = m->differs || (m->sequence[i] != 0 && sequence != m->sequence[i]);
    if (sequence > m->sequence[i]) {
      m->sequence[i] = sequence;
      take_record (s, page, i, sequence, words);
    }
  }
}

/* False if a copy that could not be read may have a record that the others have not. */
static bool
conclude (struct dm_sum *s, struct sum_page *page, const struct merge *m)
{
  for (unsigned int i = 0; i < SUM_RECORDS; i++) {
    const uint64_t first = page->index * SUM_PER_PAGE + (uint64_t)i * SUM_PER_RECORD;

    if (m->sequence[i] == 0 && m->unread != 0)
      return false;
    if (m->sequence[i] == 0 && first < s->blocks)
      sum_report_lost (s, first);
  }
  FOR_EACH_COPY (i, ((m->damaged & ~m->missed) | m->unread) & sum_usable (s))
    sum_report_damage (s, i);
  s->others_were_read = true;
  if (page->index == s->unread_page)
    s->unread_last = 0;
  page->stored = hash_page (page);
  if (m->differs || (m->damaged | m->unread) != 0)
    sum_set_dirty (s, page);
  apply_pending (s, page);
  return true;
}

/* False if the page cannot be read.  Else it is cached, unless a copy has failed meanwhile. */
static bool
read_page (struct dm_sum *s, uint64_t index, unsigned long missed)
{
  struct sum_page *page = make_page (s, index, DM_SUM_UNKNOWN);
  unsigned char data[SUM_PAGE];
  struct merge m = { .missed = missed };

  page->reading = true;
  FOR_EACH_COPY (i, sum_usable (s) != 0 ? sum_usable (s) : s->current)
    if (!page->cached || !(s->current & 1UL << i) || s->copies[i].unproven ||
        window_is_stale (s->copies[i].region.bdev) ||
        sum_io (s, i, DM_IO_READ, sum_page_at (index), 1, data) != 0)
      m.unread |= 1UL << i;
    else
      merge_copy (s, &m, page, i, data);
  page->reading = false;
  const bool ok = !page->cached || conclude (s, page, &m);
  if (!ok)
    sum_uncache (s, page);
  pthread_cond_broadcast (&s->idle);
  return ok;
}

void
sum_read_missed (struct dm_sum *s, const struct sum_missed *missed)
{
  if (s->current != 0)
    read_page (s, missed->page, missed->copies);
}

static struct sum_page *
discard_page (struct dm_sum *s, uint64_t index)
{
  struct sum_page *page = make_page (s, index, DM_SUM_UNKNOWN);

  sum_report_lost (s, index * SUM_PER_PAGE);
  sum_set_dirty (s, page);
  apply_pending (s, page);
  return page;
}

/* A page cannot be read.  A server that is away still has it, so that error is not permanent.
 * While other pages can be read, only one page at a time is watched for a permanent error.
 */
static bool
is_lasting_error (struct dm_sum *s, uint64_t index)
{
  const uint64_t now = clock_now ();
  const bool is_watched = !s->others_were_read || index == s->unread_page;

  if (s->unread_last == 0 || now - s->unread_last > UNREAD_NSEC / 2 ||
      (!is_watched && now - s->unread_since > 2 * UNREAD_NSEC)) {
    s->unread_since = now;
    s->unread_page = index;
    s->others_were_read = false;
  }
  s->unread_last = now;
  FOR_EACH_COPY (i, s->current)
    if (bdev_is_on_server (s->copies[i].region.bdev) && bdev_is_away (s->copies[i].region.bdev))
      s->unread_since = now;
  return is_watched && now - s->unread_since >= UNREAD_NSEC;
}

static bool
are_all_truncated (const struct dm_sum *s)
{
  FOR_EACH_COPY (i, s->current)
    if (!bdev_is_truncated (s->copies[i].region.bdev))
      return false;
  return true;
}

/* Like discard_page, but for any number of pages: it takes room only if changes are pending. */
static void
unlist (struct dm_sum *s, uint64_t index)
{
  if (g_hash_table_contains (s->pending, GSIZE_TO_POINTER (index))) {
    discard_page (s, index);
    return;
  }
  sum_report_lost (s, index * SUM_PER_PAGE);
  sum_list (s, index, SUM_PAGE_UNKNOWN);
}

void
sum_keep_only_cached (struct dm_sum *s)
{
  for (uint64_t index = 0; index < sum_pages (s->blocks); index++) {
    if (sum_listed (s, index) != SUM_PAGE_STORED)
      continue;
    struct sum_page *page = find (s, index);

    if (page != NULL && !page->reading) {
      page->is_new = true;
      sum_set_dirty (s, page);
      continue;
    }
    if (page != NULL)
      sum_uncache (s, page);
    unlist (s, index);
  }
}

struct sum_page *
sum_get_page (struct dm_sum *s, uint64_t index)
{
  while (s->current != 0 && sum_listed (s, index) == SUM_PAGE_STORED) {
    struct sum_page *page = find (s, index);

    if (page != NULL && !page->reading) {
      page->used = true;
      return page;
    }
    if (page != NULL || s->proving)
      pthread_cond_wait (&s->idle, &s->lock);
    else if (are_all_truncated (s))
      unlist (s, index);
    else {
      sum_follow_log (s);
      if (!read_page (s, index, 0))
        return is_lasting_error (s, index) ? discard_page (s, index) : NULL;
    }
  }
  return NULL;
}

struct sum_page *
sum_store_page (struct dm_sum *s, uint64_t index, bool insist)
{
  struct sum_page *page = sum_get_page (s, index);

  if (page != NULL || s->current == 0)
    return page;
  const enum sum_listing listing = sum_listed (s, index);
  if (listing == SUM_PAGE_STORED)
    return insist ? get_pending (s, index) : NULL;
  page = make_page (s, index, MIN ((int)listing, s->zeroes_lapsed ? DM_SUM_WEAK : DM_SUM_SURE));
  page->is_new = true;
  sum_list (s, index, SUM_PAGE_STORED);
  sum_set_dirty (s, page);
  return page;
}

/* A copy whose header cannot be read has failed as a whole, perhaps only for a while. */
static void
fail_unreadable (struct dm_sum *s)
{
  unsigned char data[SUM_PAGE];

  FOR_EACH_COPY (i, sum_usable (s)) {
    if (!(sum_usable (s) & 1UL << i))
      continue;
    sum_drop_cache (s, i, SUM_HEADER, 1);
    const int error =
      sum_usable (s) & 1UL << i ? sum_io (s, i, DM_IO_READ, SUM_HEADER, 1, data) : 0;
    if (error != 0)
      sum_fail_copy (s, i, g_strerror (error));
  }
}

/* A page is lost if it cannot be read from copies that are otherwise readable. */
void
sum_end_pending (struct dm_sum *s)
{
  g_autoptr (GList) indexes = g_hash_table_get_keys (s->pending);

  for (const GList *l = indexes; l != NULL && sum_usable (s) != 0; l = l->next) {
    const uint64_t index = GPOINTER_TO_SIZE (l->data);

    if (sum_get_page (s, index) != NULL)
      continue;
    fail_unreadable (s);
    if (sum_usable (s) != 0 && sum_get_page (s, index) == NULL)
      discard_page (s, index);
  }
}

/*----------------------------------------------------------------------
 * Writing
 */

void
sum_encode_page (const struct dm_sum *s, const struct sum_page *page, unsigned char *data)
{
  for (unsigned int record = 0; record < SUM_RECORDS; record++) {
    uint64_t words[SUM_WORDS] = { 0 };

    for (size_t i = 0, at = record * SUM_PER_RECORD; i < SUM_PER_RECORD; i++, at++) {
      words[i] = page->values[at];
      words[SUM_PER_RECORD + i / 32] |= (uint64_t)page->trust[at] << 2 * (i % 32);
    }
    sum_encode_record (data + record * SUM_RECORD,
                       sum_seed (s->id, sum_page_at (page->index), record), MAX (page->sequence, 1),
                       words);
  }
}

static int
by_index (const void *a, const void *b)
{
  const struct sum_page *first = *(struct sum_page *const *)a;
  const struct sum_page *second = *(struct sum_page *const *)b;

  return (first->index > second->index) - (first->index < second->index);
}

static void
begin_writing (struct dm_sum *s, struct sum_page *page)
{
  page->sequence = MAX (page->sequence + 1, s->sequence);
  s->num_dirty -= page->dirty;
  page->dirty = false;
  page->unsynced = true;
  page->stored = hash_page (page);
}

/* Neighbours are written by one request.  Returns the copies that have no room for some pages. */
static unsigned long
write_batch (struct dm_sum *s, struct sum_page *const *pages, size_t n)
{
  struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, n);
  unsigned long full = 0;

  sum_transfer_excuse (t, &full);
  for (size_t i = 0, from = 0; i < n; i++) {
    struct sum_page *page = pages[i];

    begin_writing (s, page);
    sum_encode_page (s, page, sum_transfer_page (t, i));
    if (i + 1 < n && sum_page_at (pages[i + 1]->index) == sum_page_at (page->index) + 1)
      continue;
    sum_transfer_add (s, t, s->written & ~s->failing, sum_page_at (pages[from]->index), from,
                      i + 1 - from);
    from = i + 1;
  }
  sum_transfer_run (s, t);
  return full;
}

/* Once a page finds no room again, the others are not tried. */
static void
write_unstored (struct dm_sum *s, const GPtrArray *pages)
{
  bool has_room = true;

  for (unsigned int i = 0; i < pages->len; i++) {
    struct sum_page *page = pages->pdata[i];

    if (has_room)
      sum_note_room (s, page, write_batch (s, &page, 1));
    else
      begin_writing (s, page);
    has_room = !page->unstored;
  }
}

void
sum_write_dirty (struct dm_sum *s)
{
  g_autoptr (GPtrArray) dirty = g_ptr_array_sized_new (s->num_dirty);
  g_autoptr (GPtrArray) unstored = g_ptr_array_new ();

  for (unsigned int i = 0; s->num_dirty + s->num_unstored > 0 && i < s->pages->len; i++) {
    struct sum_page *page = s->pages->pdata[i];

    if (page->dirty && !page->unstored && page->stored != 0 && page->stored == hash_page (page)) {
      page->dirty = false;
      s->num_dirty--;
    }
    if (page->dirty || page->unstored)
      g_ptr_array_add (page->unstored ? unstored : dirty, page);
  }
  g_ptr_array_sort (dirty, by_index);
  sum_await_reservations (s);
  write_unstored (s, unstored);
  for (size_t i = 0; i < dirty->len; i += BATCH) {
    struct sum_page **pages = (struct sum_page **)dirty->pdata + i;
    const size_t n = MIN (BATCH, dirty->len - i);

    for (size_t k = write_batch (s, pages, n) != 0 ? 0 : n; k < n; k++)
      sum_note_room (s, pages[k], write_batch (s, &pages[k], 1));
  }
}

void
sum_end_writing (struct dm_sum *s, bool durable)
{
  s->held = 0;
  for (unsigned int i = s->pages->len; i-- > 0;) {
    struct sum_page *page = s->pages->pdata[i];

    if (page->unsynced && !durable)
      sum_set_dirty (s, page);
    else if (page->unsynced && !page->unstored)
      page->is_new = false;
    page->unsynced = false;
    if (s->pages->len > s->max_pages && !page->dirty && !page->reading && !page->unstored) {
      sum_uncache (s, page);
      g_ptr_array_remove_index_fast (s->pages, i);
    }
  }
}
