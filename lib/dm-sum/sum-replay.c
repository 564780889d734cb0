/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading the journal: at a start, what the copies and the memory have of it; and while the mirror
 * runs, the changes that the legs have not flushed.
 */

#include <config.h>

#include "base/block-list.h"
#include "dm-sum/sum-journal.h"

/* So many pages of a copy are read first, and four times as many in each further step.  Reading
 * ends when EMPTY_PAGES have followed the last record.
 */
#define FIRST_PAGES 16
#define EMPTY_PAGES 8

struct record {
  uint64_t number; /* plus 1; 0: no copy has it */
  uint64_t words[SUM_WORDS];
};

struct sum_replay {
  const struct sum_header *header;
  uint64_t size;
  struct record *records;
  uint64_t stored;  /* the position up to which the copies have it */
  uint64_t flushed; /* the highest that a record has */
  uint64_t flags;   /* of the last record in the leads and the memory, if they were kept */
  bool has_memory;
  bool is_read; /* it has an end, or at least one copy could be read */
};

/*----------------------------------------------------------------------
 * Merging
 */

/* False unless place I of RING has a record of this run, from the tail on. */
static bool
decode (const struct sum_replay *r, const unsigned char *ring, uint64_t i, struct record *found)
{
  const uint64_t tail = r->header->tail / STRIDE;
  const uint64_t sequence =
    sum_decode_record (ring + i * SUM_RECORD, sum_journal_record_seed (i), found->words);

  found->number = sequence != 0 ? sequence - r->header->journal_seed : 0;
  return found->number > tail && found->number - tail <= r->size &&
         (found->number - 1) % r->size == i && found->words[AT_USED] <= ENTRY_WORDS;
}

static bool
is_newer (const uint64_t *a, const uint64_t *b)
{
  if ((a[AT_FLAGS] ^ b[AT_FLAGS]) & FLAG_OPEN)
    return b[AT_FLAGS] & FLAG_OPEN;
  return a[AT_USED] != b[AT_USED] ? a[AT_USED] > b[AT_USED] : a[AT_FLUSHED] > b[AT_FLUSHED];
}

/* Merge N pages of RING, from the page FIRST of the run on.  Returns the number of the last record
 * there, plus 1; or 0.
 */
static uint64_t
merge_pages (struct sum_replay *r, const unsigned char *ring, uint64_t first, uint64_t n)
{
  struct record found;
  uint64_t end = 0;

  for (uint64_t at = first * SUM_RECORDS; at < (first + n) * SUM_RECORDS; at++) {
    struct record *record = &r->records[at % r->size];

    if (!decode (r, ring, at % r->size, &found))
      continue;
    if (record->number == 0 || is_newer (found.words, record->words))
      *record = found;
    r->flushed = MAX (r->flushed, found.words[AT_FLUSHED]);
    end = MAX (end, found.number);
  }
  return end;
}

/* True if RING alone has no gap before an open record, which is then in *LAST. */
static bool
ends_in_order (const struct sum_replay *r, const unsigned char *ring, struct record *last)
{
  const uint64_t tail = r->header->tail / STRIDE;

  for (uint64_t at = tail; at < tail + r->size && decode (r, ring, at % r->size, last); at++)
    if (last->words[AT_FLAGS] & FLAG_OPEN)
      return true;
  return false;
}

/* Returns what ends_in_order does.  Only a journal that does not is read to the end of its room. */
static bool
merge_copy (struct dm_sum *s, struct sum_replay *r, unsigned int copy)
{
  const uint64_t pages = r->header->journal_pages, first = r->header->tail / STRIDE / SUM_RECORDS;
  unsigned char *ring = g_malloc0 (pages * SUM_PAGE);
  bool is_read = true, is_in_order = false;
  uint64_t end = 0;
  struct record last;

  for (uint64_t at = first, step = FIRST_PAGES, n; at < first + pages; at += n, step *= 4) {
    n = MIN (step, MIN (pages - at % pages, first + pages - at));
    is_read =
      sum_io (s, copy, DM_IO_READ, at % pages, n, ring + at % pages * SUM_PAGE) == 0 && is_read;

    const uint64_t found = merge_pages (r, ring, at, n);

    end = MAX (end, found);
    is_in_order = ends_in_order (r, ring, &last);
    if (is_in_order && at + n > (end - 1) / SUM_RECORDS + EMPTY_PAGES)
      break;
  }
  g_free (ring);
  r->is_read = r->is_read || is_read;
  return is_in_order;
}

/* Returns the number of the first record that is missing, or follows an open record.  In the second
 * case *LAST is that open record.
 */
static uint64_t
find_end (const struct sum_replay *r, const struct record **last)
{
  uint64_t number = r->header->tail / STRIDE;

  for (*last = NULL; *last == NULL && r->records[number % r->size].number == number + 1; number++)
    if (r->records[number % r->size].words[AT_FLAGS] & FLAG_OPEN)
      *last = &r->records[number % r->size];
  return number;
}

static uint64_t
position_after (const struct record *last)
{
  return (last->number - 1) * STRIDE + last->words[AT_USED];
}

/* The position up to which R has no gap. */
static uint64_t
end_position (const struct sum_replay *r)
{
  const struct record *last;
  const uint64_t end = find_end (r, &last);

  return last != NULL ? position_after (last) : MAX (end * STRIDE, r->header->tail);
}

/* Add the journal in memory to those of the copies.  Not if it has a gap; nor if it knows a flush
 * that the copies do not: then they, and perhaps the legs, have been put back to an earlier time.
 */
static void
merge_memory (struct dm_sum *s, struct sum_replay *r)
{
  g_autofree unsigned char *ring = g_malloc (r->size * SUM_RECORD);
  struct record last;

  r->has_memory = sum_memory_load (s, r->header->journal_pages, ring) &&
                  ends_in_order (r, ring, &last) && last.words[AT_FLUSHED] <= r->stored &&
                  position_after (&last) >= r->stored;
  if (!r->has_memory)
    return;
  merge_pages (r, ring, 0, r->header->journal_pages);
  r->flags = last.words[AT_FLAGS];
}

struct sum_replay *
sum_replay_read (struct dm_sum *s, const struct sum_header *header, unsigned long *kept)
{
  struct sum_replay *r = g_new0 (struct sum_replay, 1);
  const unsigned long leads = *kept;
  const struct record *last;

  r->header = header;
  r->size = header->journal_pages * SUM_RECORDS;
  g_assert (r->size > 0); /* see sum_decode_header */
  r->records = g_new0 (struct record, r->size);
  FOR_EACH_COPY (i, leads)
    *kept &= merge_copy (s, r, i) ? ~0UL : ~(1UL << i);
  find_end (r, &last);
  r->flags = last != NULL ? last->words[AT_FLAGS] : 0;
  FOR_EACH_COPY (i, s->current & ~leads)
    merge_copy (s, r, i);
  r->stored = end_position (r);
  if (s->memory != NULL)
    merge_memory (s, r);

  const uint64_t end = find_end (r, &last);

  /* A lead has a record before its header names it; other copies get theirs with a flush. */
  r->is_read = last != NULL || (r->is_read && (leads != s->current || end > header->tail / STRIDE));
  return r;
}

bool
sum_replay_has_memory (const struct sum_replay *r)
{
  return r->has_memory;
}

/* A power cut leaves gaps only behind what was flushed.  Any other gap is damage, and then
 * checksums may be older than flushed data.
 */
static bool
is_complete (const struct sum_replay *r)
{
  return r->is_read && MAX (r->flushed, r->header->head) <= end_position (r);
}

/*----------------------------------------------------------------------
 * Entries
 */

/* Set *CHANGE to the entry AT this word of RECORD.  Returns its words, or 0 if no server can have
 * written it.
 */
static uint64_t
get_entry (const struct record *record, uint64_t at, struct sum_change *change)
{
  const uint64_t *words = record->words + at, n = words[0] >> N_SHIFT & 63;

  if (at + 1 + MAX (n, 1) > record->words[AT_USED])
    return 0;
  *change = (struct sum_change){ { words[0] >> FIRST_SHIFT, n > 0 ? n : words[1],
                                   n > 0 ? words + 1 : NULL, words[0] >> TRUST_SHIFT & 3 },
                                 .limit = words[0] & ENTRY_LIMIT,
                                 .durable = words[0] & ENTRY_DURABLE };
  return 1 + MAX (n, 1);
}

GArray *
sum_replay_list_chunks (const struct dm_sum *s, const struct sum_replay *r)
{
  g_autoptr (GArray) chunks = block_list_new ();
  const struct record *last;
  const uint64_t end = find_end (r, &last);
  struct sum_change change;

  for (uint64_t i = r->header->tail / STRIDE; i < end; i++)
    for (uint64_t at = 0, n; at < r->records[i % r->size].words[AT_USED]; at += n) {
      n = get_entry (&r->records[i % r->size], at, &change);
      if (n == 0)
        return NULL;
      block_list_add (chunks, change.run.first / s->chunk,
                      (change.run.first + MIN (change.run.n, s->blocks) + s->chunk - 1) / s->chunk);
    }
  block_list_sort (chunks);
  return is_complete (r) ? g_steal_pointer (&chunks) : NULL;
}

/* Positions: the first to replay; and those before which the legs, the tables, and the journals of
 * the copies have all.
 */
struct bounds {
  uint64_t from, flushed, synced, stored;
};

/* A write makes its chunks dirty first.  So the journal in memory has a write to a clean chunk only
 * if the members have been put back to a time before it.
 */
static bool
is_dirty (const struct dm_sum *s, const struct dm_sum_run *run)
{
  for (uint64_t i = run->first / s->chunk; i * s->chunk < run->first + run->n; i++)
    if (dm_log_next_dirty (s->log, i) != i)
      return false;
  return true;
}

/* False if the record has something that no server can have written. */
static bool
replay_record (struct dm_sum *s, const struct record *record, struct bounds bounds, bool complete,
               void (*apply) (struct dm_sum *s, const struct sum_change *change))
{
  const uint64_t base = (record->number - 1) * STRIDE;
  struct sum_change change;

  for (uint64_t at = 0, n; at < record->words[AT_USED]; at += n) {
    n = get_entry (record, at, &change);
    if (n == 0)
      return false;
    if (base + at < bounds.from || change.run.first >= s->blocks)
      continue;
    change.run.n = MIN (change.run.n, s->blocks - change.run.first);
    if (base + at >= bounds.stored && !is_dirty (s, &change.run))
      continue;
    change.unflushed =
      base + at >= bounds.flushed && !(change.durable && base + at < bounds.stored);
    change.synced = complete && base + at < bounds.synced;
    if (!complete) /* a lost change may have replaced it, even in a clean chunk */
      change.run.trust = MIN (change.run.trust, DM_SUM_WEAK);
    apply (s, &change);
  }
  return true;
}

bool
sum_replay_unflushed (struct dm_sum *s,
                      void (*apply) (struct dm_sum *s, const struct sum_change *change))
{
  const struct sum_journal *j = &s->journal;
  const uint64_t from = sum_journal_settled (s), head = j->head / STRIDE;
  bool ok = j->live && s->current != 0 && !j->overflowed && sum_journal_has_unflushed (s) &&
            from >= j->tail;
  struct record record;

  if (ok)
    sum_journal_seal (s);
  for (uint64_t i = from / STRIDE; ok && i <= head; i++) {
    const uint64_t at = i % sum_journal_size (s);

    record.number = i + 1;
    ok = sum_decode_record (j->ring + at * SUM_RECORD, sum_journal_record_seed (at),
                            record.words) == j->seed + record.number &&
         replay_record (s, &record, (struct bounds){ from, from, 0, UINT64_MAX }, true, apply);
  }
  return ok;
}

enum dm_sum_trust
sum_replay_run (struct dm_sum *s, struct sum_replay *r, bool is_kept, uint64_t flushed,
                void (*apply) (struct dm_sum *s, const struct sum_change *change))
{
  r->flushed = MAX (r->flushed, flushed);

  const struct bounds bounds = { r->header->tail, r->flushed, r->header->synced, r->stored };
  const struct record *last;
  const uint64_t end = find_end (r, &last);
  /* The last server may have inherited writes that its journal lacks.  Then that is not certain. */
  const bool is_certain = is_kept && r->flags & FLAG_CERTAIN;
  bool complete = is_complete (r);

  for (uint64_t i = r->header->tail / STRIDE; i < end; i++)
    complete = replay_record (s, &r->records[i % r->size], bounds, complete, apply) && complete;
  g_free (r->records);
  g_free (r);
  return !complete ? DM_SUM_WEAK : is_certain ? DM_SUM_SURE : DM_SUM_EARLIER;
}
