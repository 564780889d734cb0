/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Getting and setting checksums, and how much each is trusted (E3).
 *
 * After a power cut or a loss of writes, checksums of dirty chunks are not sure.  That has to take
 * effect at once, and without I/O, so these chunks are only noted as doubtful.  A thread that sets
 * a checksum of such a chunk first settles the chunk, by lowering the trust of its checksums in
 * their pages.
 *
 * Leg servers keep their recent set until all is settled, so with them a doubt survives another
 * crash without being stored.  A chunk is then settled when it is reconciled, which makes most of
 * its checksums sure again at once: their pages have not changed, and are not written (E9).
 */

#include <config.h>

#include "dm-sum/sum-private.h"

/* So many blocks are settled at once, or one chunk. */
#define SETTLED_BLOCKS (256 * SUM_PER_PAGE)

#define LISTED(name) (1U << SUM_PAGE_##name)

static bool
test_bit (const uint64_t *bits, uint64_t i)
{
  return bits[i / 64] >> i % 64 & 1;
}

/* Returns 1 if the bit has changed. */
static unsigned int
put_bit (uint64_t *bits, uint64_t i, bool value)
{
  const bool changes = test_bit (bits, i) != value;

  bits[i / 64] ^= (uint64_t)changes << i % 64;
  return changes;
}

/* The next chunk from FIRST on that has its bit set, or DM_SUM_NONE. */
static uint64_t
next_bit (const struct dm_sum *s, const uint64_t *bits, uint64_t first)
{
  const uint64_t end = (s->blocks + s->chunk - 1) / s->chunk;

  while (first < end && !test_bit (bits, first))
    first = bits[first / 64] == 0 ? (first | 63) + 1 : first + 1;
  return first < end ? first : DM_SUM_NONE;
}

/*----------------------------------------------------------------------
 * Chunks that lack checksums
 */

static void
set_lacking (struct dm_sum *s, uint64_t first, uint64_t n)
{
  s->lacks++;
  for (uint64_t chunk = first / s->chunk; chunk <= (first + n - 1) / s->chunk; chunk++)
    s->num_lacking += put_bit (s->lacking, chunk, true);
}

uint64_t
dm_sum_next_lacking (struct dm_sum *s, uint64_t first, uint64_t *since)
{
  pthread_mutex_lock (&s->lock);
  first = s->on && s->num_lacking > 0 ? next_bit (s, s->lacking, first) : DM_SUM_NONE;
  *since = s->lacks;
  pthread_mutex_unlock (&s->lock);
  return first;
}

void
dm_sum_retaken (struct dm_sum *s, uint64_t chunk, uint64_t since)
{
  pthread_mutex_lock (&s->lock);
  if (since == s->lacks)
    s->num_lacking -= put_bit (s->lacking, chunk, false);
  s->weakened = s->weakened && s->num_lacking > 0;
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * Changes
 */

/* If the directory alone can take the change of N blocks of one page, do that. */
static bool
change_listing (struct dm_sum *s, const struct sum_change *change, uint64_t first, unsigned int n,
                enum dm_sum_trust trust)
{
  const uint64_t index = first / SUM_PER_PAGE;
  const enum sum_listing listing = sum_listed (s, index);

  if (listing == SUM_PAGE_STORED || change->run.values != NULL)
    return false;
  if (s->zeroes_lapsed && trust == DM_SUM_WEAK) /* a listing then stands for no more than that */
    return true;
  trust = change->limit ? MIN (trust, (enum dm_sum_trust)listing) : trust;
  const enum sum_listing wanted = trust == DM_SUM_WEAK ? SUM_PAGE_UNKNOWN : (int)trust;
  if (wanted != listing && (first % SUM_PER_PAGE != 0 || n < MIN (SUM_PER_PAGE, s->blocks - first)))
    return false;
  sum_list (s, index, wanted);
  return true;
}

static void
change_page (struct dm_sum *s, struct sum_page *page, const struct sum_change *change,
             uint64_t first, unsigned int n, enum dm_sum_trust limit)
{
  const uint64_t *values = change->run.values;

  for (size_t at = first % SUM_PER_PAGE; n > 0; n--, at++, first++) {
    uint64_t value = change->limit  ? page->values[at] :
                     values != NULL ? values[first - change->run.first] :
                                      dm_sum_of (NULL, 0);
    const enum dm_sum_trust trust = change->limit ? MIN (limit, page->trust[at]) :
                                    value == 0    ? DM_SUM_UNKNOWN :
                                                    limit;

    value = trust != DM_SUM_UNKNOWN ? value : 0;
    if (page->values[at] != value || page->trust[at] != trust)
      sum_set_changed (s, page);
    page->values[at] = value;
    page->trust[at] = trust;
    if (trust == DM_SUM_SURE && g_hash_table_size (s->before) > 0)
      g_hash_table_remove (s->before, GSIZE_TO_POINTER (first));
  }
}

/* dm_sum_doubt may be called during any I/O.  Returns false if it was, or a page cannot be read.
 * With INSIST the remaining checksums are still set, but are not sure.
 */
static bool
apply (struct dm_sum *s, const struct sum_change *change, uint64_t ticket, bool insist)
{
  const struct dm_sum_run *run = &change->run;

  for (uint64_t at = run->first, n; at < run->first + run->n && s->current != 0; at += n) {
    n = sum_in_page (at, run->first + run->n - at);
    if (ticket != s->ticket && !insist)
      return false;
    if (change_listing (s, change, at, n,
                        MIN (run->trust, ticket == s->ticket ? DM_SUM_SURE : DM_SUM_EARLIER)))
      continue;
    struct sum_page *page = sum_store_page (s, at / SUM_PER_PAGE, insist);
    if (page == NULL || (ticket != s->ticket && !insist))
      return false;
    change_page (s, page, change, at, n,
                 MIN (run->trust, ticket == s->ticket ? DM_SUM_SURE : DM_SUM_EARLIER));
  }
  return ticket == s->ticket;
}

void
sum_apply (struct dm_sum *s, const struct sum_change *change, uint64_t ticket)
{
  if (change->run.n > 0 && (!apply (s, change, ticket, true) || change->run.trust != DM_SUM_SURE))
    set_lacking (s, change->run.first, change->run.n);
}

/* The journal comes last: so a sync writes all changes that are before its head. */
static void
append (struct dm_sum *s, struct sum_change change, uint64_t ticket)
{
  if (ticket != s->ticket)
    change.run.trust = MIN (change.run.trust, DM_SUM_EARLIER);
  if (s->current != 0)
    sum_journal_add (s, &change);
}

void
sum_keep_before (struct dm_sum *s, const struct dm_sum_run *run)
{
  for (uint64_t block = run->first; block < run->first + run->n; block++) {
    const struct sum_page *page = sum_get_page (s, block / SUM_PER_PAGE);
    const size_t at = block % SUM_PER_PAGE;

    if (page != NULL ? page->trust[at] == DM_SUM_SURE :
                       sum_listed (s, block / SUM_PER_PAGE) == SUM_PAGE_ZERO)
      g_hash_table_insert (
        s->before, GSIZE_TO_POINTER (block),
        GSIZE_TO_POINTER (page != NULL ? page->values[at] : dm_sum_of (NULL, 0)));
  }
}

void
sum_forget_beyond (struct dm_sum *s, uint64_t blocks)
{
  const uint64_t end = MIN (sum_pages (blocks) * SUM_PER_PAGE, s->blocks);
  const struct sum_change change = { { blocks, end - MIN (blocks, end), NULL, DM_SUM_UNKNOWN },
                                     .limit = true };

  apply (s, &change, s->ticket, true);
  s->filled = MIN (s->filled, blocks);
}

/*----------------------------------------------------------------------
 * Doubtful chunks
 */

void
sum_doubt_dirty (struct dm_sum *s, bool unflushed_only)
{
  const uint64_t end = (dm_sum_blocks (dm_log_volume (s->log)) + s->chunk - 1) / s->chunk;

  sum_void_tickets (s);
  for (uint64_t i = 0; (i = dm_log_next_dirty (s->log, i)) < end; i++) {
    s->num_doubtful += put_bit (s->doubtful, i, true);
    set_lacking (s, i * s->chunk, 1);
    s->exact = false;
  }
  if (s->num_doubtful > 0)
    sum_suspects_add (s, unflushed_only);
}

void
sum_doubt_recent (struct dm_sum *s, const GArray *recent)
{
  sum_void_tickets (s);
  sum_suspects_add_recent (s, recent);
  for (uint64_t at = 0, n; sum_suspects_next (s, &at, &n, s->blocks);) {
    const uint64_t chunk = at / s->chunk, dirty = dm_log_next_dirty (s->log, chunk);

    if (dirty == chunk) {
      s->num_doubtful += put_bit (s->doubtful, chunk, true);
      set_lacking (s, at, 1);
      s->exact = s->exact && recent == NULL;
    }
    at = MAX (dirty, chunk + 1) * s->chunk;
  }
}

void
dm_sum_forget_recent (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  s->defers = false;
  if (s->suspects_are_recent)
    sum_doubt_dirty (s, false);
  pthread_mutex_unlock (&s->lock);
}

void
dm_sum_forget_legs (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  if (s->relies_on_legs) {
    s->was_kept = s->defers = false;
    sum_doubt_dirty (s, false);
  }
  pthread_mutex_unlock (&s->lock);
}

void
sum_weaken_dirty (struct dm_sum *s)
{
  for (uint64_t i = 0; (i = dm_log_next_dirty (s->log, i)) * s->chunk < s->blocks; i++) {
    const uint64_t first = i * s->chunk;
    const struct sum_change change = {
      { first, MIN (s->chunk, s->blocks - first), NULL, DM_SUM_WEAK }, .limit = true
    };

    sum_apply (s, &change, s->ticket);
    s->exact = false;
    s->weakened = true;
  }
}

void
dm_sum_doubt (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  if (s->on)
    sum_doubt_dirty (s, true);
  pthread_mutex_unlock (&s->lock);
}

bool
dm_sum_is_exact (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const bool exact = s->exact;
  pthread_mutex_unlock (&s->lock);
  return exact;
}

bool
dm_sum_none_was_stale (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const bool none = s->none_stale;
  pthread_mutex_unlock (&s->lock);
  return none;
}

/* Settle the consecutive doubtful chunks from FIRST on.  Only one thread at a time does that: a
 * second could lower the trust of checksums that have been set since the first was done.
 */
static void
settle (struct dm_sum *s, uint64_t first)
{
  const uint64_t ticket = s->ticket, last = (s->blocks - 1) / s->chunk;
  uint64_t end = first + 1;

  if (s->settling) {
    pthread_cond_wait (&s->idle, &s->lock);
    return;
  }
  while (!s->defers && end <= last && test_bit (s->doubtful, end) &&
         (end - first) * s->chunk < SETTLED_BLOCKS)
    end++;
  struct sum_change change = { { first * s->chunk, 0, NULL, DM_SUM_EARLIER }, .limit = true };
  struct dm_sum_run *run = &change.run;

  s->settling = true;
  for (; sum_suspects_next (s, &run->first, &run->n, MIN (end * s->chunk, s->blocks));
       run->first += run->n) {
    apply (s, &change, ticket, true);
    append (s, change, ticket);
  }
  for (; first < end && ticket == s->ticket; first++) /* else there may be more suspects */
    s->num_doubtful -= put_bit (s->doubtful, first, false);
  s->journal.version += s->num_doubtful == 0;
  s->defers = s->defers && s->num_doubtful > 0;
  s->settling = false;
  pthread_cond_broadcast (&s->idle);
}

bool
sum_settle_some (struct dm_sum *s)
{
  uint64_t i = s->num_doubtful > 0 ? next_bit (s, s->doubtful, 0) : DM_SUM_NONE;

  while (i != DM_SUM_NONE && s->defers && dm_log_next_unreconciled (s->log, i, i + 1) == i)
    i = next_bit (s, s->doubtful, i + 1);
  if (i != DM_SUM_NONE)
    settle (s, i);
  return i != DM_SUM_NONE;
}

static void
settle_run (struct dm_sum *s, const struct dm_sum_run *run)
{
  for (uint64_t i = run->first / s->chunk;
       s->num_doubtful > 0 && i * s->chunk < run->first + run->n; i++)
    while (test_bit (s->doubtful, i))
      settle (s, i);
}

/*----------------------------------------------------------------------
 * Setting
 */

uint64_t
dm_sum_ticket (const struct dm_sum *s)
{
  return __atomic_load_n (&s->ticket, __ATOMIC_ACQUIRE);
}

void
sum_change (struct dm_sum *s, const struct sum_change *change, uint64_t ticket)
{
  settle_run (s, &change->run);
  sum_apply (s, change, ticket);
  append (s, *change, ticket);
  s->journal.changes++;
}

/* A change that is not in the journal has only confirmed or filled in a checksum.  So it is safe to
 * lose, and to be undone by a replay.
 */
bool
dm_sum_learn (struct dm_sum *s, uint64_t ticket, const struct dm_sum_run *run, bool replaces)
{
  const struct sum_change change = { .run = *run };

  pthread_mutex_lock (&s->lock);
  settle_run (s, run);
  const bool is_valid = ticket == s->ticket && s->current != 0;
  const bool ok = is_valid && apply (s, &change, ticket, replaces);
  if (is_valid && replaces) {
    append (s, change, ticket);
    s->journal.changes++;
  }
  pthread_mutex_unlock (&s->lock);
  return ok;
}

void
dm_sum_distrust (struct dm_sum *s, uint64_t first, uint64_t n, enum dm_sum_trust trust)
{
  const struct sum_change change = { { first, n, NULL, trust }, .limit = true };

  pthread_mutex_lock (&s->lock);
  if (s->on)
    sum_change (s, &change, s->ticket);
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * Getting
 */

static bool
is_in_doubt (const struct dm_sum *s, uint64_t block)
{
  uint64_t n;

  return s->num_doubtful > 0 && test_bit (s->doubtful, block / s->chunk) &&
         sum_suspects_next (s, &block, &n, block + 1);
}

/* I/O.  N blocks of one page. */
static void
get_in_page (struct dm_sum *s, uint64_t first, unsigned int n, struct dm_sum_entry *entries)
{
  const struct sum_page *page = sum_get_page (s, first / SUM_PER_PAGE);
  const enum sum_listing listing =
    s->current != 0 ? sum_listed (s, first / SUM_PER_PAGE) : SUM_PAGE_UNKNOWN;
  struct dm_sum_entry all = { .unread = listing == SUM_PAGE_STORED };

  if (listing > SUM_PAGE_STORED)
    all = (struct dm_sum_entry){ dm_sum_of (NULL, 0), .trust = (int)listing };
  for (size_t at = first % SUM_PER_PAGE; n > 0; n--, at++, first++, entries++) {
    *entries =
      page != NULL ? (struct dm_sum_entry){ page->values[at], .trust = page->trust[at] } : all;
    if (is_in_doubt (s, first))
      entries->trust = MIN (entries->trust, DM_SUM_EARLIER);
    if (entries->trust == DM_SUM_EARLIER)
      entries->before =
        GPOINTER_TO_SIZE (g_hash_table_lookup (s->before, GSIZE_TO_POINTER (first)));
  }
}

bool
sum_get (struct dm_sum *s, uint64_t first, unsigned int n, struct dm_sum_entry *entries)
{
  bool all = true;

  for (unsigned int part; n > 0; first += part, entries += part, n -= part) {
    part = sum_in_page (first, n);
    get_in_page (s, first, part, entries);
    all = all && !entries->unread;
  }
  return all;
}

/* How many of N blocks from FIRST on are in pages with these LISTINGS, or pass the TEST. */
static uint64_t
count_blocks (struct dm_sum *s, uint64_t first, uint64_t n, unsigned int listings,
              bool (*test) (const struct dm_sum_entry *entry))
{
  struct dm_sum_entry entries[SUM_PER_PAGE];
  const uint64_t end = first + n;
  uint64_t at = first;

  while (at < end && s->current != 0) {
    const uint64_t page = at / SUM_PER_PAGE;
    const uint64_t listed = sum_count_listed (s, page, sum_pages (end) - page, listings);
    const unsigned int part = sum_in_page (at, end - at);

    if (listed > 0) {
      at = MIN ((page + listed) * SUM_PER_PAGE, end);
      continue;
    }
    get_in_page (s, at, part, entries);
    for (unsigned int i = 0; i < part; i++, at++)
      if (!test (&entries[i]))
        return at - first;
  }
  return listings & LISTED (UNKNOWN) ? n : at - first;
}

static bool
may_be_zero (const struct dm_sum_entry *entry)
{
  return entry->trust == DM_SUM_UNKNOWN ? !entry->unread : entry->sum == dm_sum_of (NULL, 0);
}

uint64_t
dm_sum_may_be_zero (struct dm_sum *s, uint64_t first, uint64_t n)
{
  pthread_mutex_lock (&s->lock);
  n = count_blocks (s, first, n, ~LISTED (STORED), may_be_zero);
  pthread_mutex_unlock (&s->lock);
  return n;
}

static bool
is_sure (const struct dm_sum_entry *entry)
{
  return entry->trust == DM_SUM_SURE;
}

static bool
decides (const struct dm_sum_entry *entry)
{
  return entry->trust >= DM_SUM_EARLIER;
}

uint64_t
dm_sum_count_trusted (struct dm_sum *s, uint64_t first, uint64_t n, enum dm_sum_trust least)
{
  const bool sure = least == DM_SUM_SURE;

  pthread_mutex_lock (&s->lock);
  n = count_blocks (s, first, n, LISTED (ZERO) | (sure ? 0 : LISTED (ZERO_EARLIER)),
                    sure ? is_sure : decides);
  for (uint64_t i = first / s->chunk; sure && s->num_doubtful > 0 && i * s->chunk < first + n; i++)
    if (test_bit (s->doubtful, i))
      n = MAX (i * s->chunk, first) - first;
  pthread_mutex_unlock (&s->lock);
  return n;
}

static bool
is_unsure (const struct dm_sum_entry *entry)
{
  return !is_sure (entry);
}

uint64_t
dm_sum_count_alike (struct dm_sum *s, uint64_t first, uint64_t n, bool *sure)
{
  pthread_mutex_lock (&s->lock);
  settle_run (s, &(struct dm_sum_run){ .first = first, .n = n });
  const uint64_t alike = count_blocks (s, first, n, LISTED (ZERO), is_sure);
  *sure = alike > 0;
  n =
    *sure ? alike : count_blocks (s, first, n, LISTED (UNKNOWN) | LISTED (ZERO_EARLIER), is_unsure);
  pthread_mutex_unlock (&s->lock);
  return MAX (n, 1);
}

/*----------------------------------------------------------------------
 * Filling in
 */

uint64_t
dm_sum_filled (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const uint64_t filled = s->filled;
  pthread_mutex_unlock (&s->lock);
  return filled;
}

void
dm_sum_fill (struct dm_sum *s, uint64_t ticket, uint64_t first, uint64_t end)
{
  pthread_mutex_lock (&s->lock);
  if (ticket == s->ticket && first == s->filled && s->current != 0)
    s->filled = end;
  s->reported_lost = s->reported_lost && s->filled < s->blocks;
  pthread_mutex_unlock (&s->lock);
}

void
dm_sum_note_alone (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  s->alone = true;
  pthread_mutex_unlock (&s->lock);
}

void
dm_sum_fill_again (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  if (s->alone)
    s->filled = 0;
  s->alone = false;
  pthread_mutex_unlock (&s->lock);
}
