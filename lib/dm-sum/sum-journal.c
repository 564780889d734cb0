/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal is a ring of records with the changes of checksums, in their order (E4).  A write
 * enters it twice: before it reaches a leg, with checksums that are not sure, and when it has
 * ended.  The whole ring is in memory.  One copy, the lead, gets it before each write to the legs,
 * so that it is complete after a crash of the process alone; or sum-memory.c does in its place. The
 * other copies get it before each flush.
 *
 * Each record says up to where the legs had flushed when it was written.  A replay takes no later
 * checksum for sure, as the leg may have lost the write.  A record also says whether the tables and
 * the journal together are certain: then no other checksum is in doubt.
 */

#include <config.h>

#include <string.h>

#include "dm-sum/sum-private.h"

/* A record: entries, how many words these take, flags, and the position that the legs have flushed.
 * It is open if more entries may follow in it.
 */
enum { ENTRY_WORDS = 59, AT_USED = ENTRY_WORDS, AT_FLAGS, AT_FLUSHED };
enum { FLAG_OPEN = 1, FLAG_CERTAIN = 2 };
#define STRIDE 64 /* of positions, for each record */

/* The first word of an entry.  Its N checksums follow; or, if N is 0, the number of its blocks. */
enum { ENTRY_LIMIT = 1, ENTRY_DURABLE = 2, TRUST_SHIFT = 2, N_SHIFT = 4, FIRST_SHIFT = 10 };

/* So many pages are written at once: in this thread, and otherwise. */
#define HERE_PAGES 4
#define MOST_PAGES 256

uint64_t
sum_journal_size (const struct dm_sum *s)
{
  return s->journal.pages * SUM_RECORDS;
}

uint64_t
sum_journal_used (const struct dm_sum *s, uint64_t tail)
{
  return s->journal.head / STRIDE + 1 - tail / STRIDE / SUM_RECORDS * SUM_RECORDS;
}

uint64_t
sum_journal_ended (const struct dm_sum *s)
{
  const GList *oldest = s->journal.writes.head;

  return oldest != NULL ? ((const struct dm_sum_write *)oldest->data)->position : s->journal.head;
}

uint64_t
sum_journal_settled (const struct dm_sum *s)
{
  return MIN (s->journal.flushed, sum_journal_ended (s));
}

/*----------------------------------------------------------------------
 * Appending
 */

/* True if the journal has every write that the legs have not flushed. */
static bool
has_unflushed (const struct dm_sum *s)
{
  const struct sum_journal *j = &s->journal;

  return j->forced == j->forced_flushed && sum_journal_settled (s) >= j->forced_at;
}

/* Encode the record of the head into the ring. */
static void
seal (struct dm_sum *s, bool open)
{
  struct sum_journal *j = &s->journal;
  const uint64_t number = j->head / STRIDE, at = number % sum_journal_size (s);
  const bool certain = !j->overflowed && s->num_doubtful == 0 && !s->weakened && has_unflushed (s);

  j->open[AT_USED] = j->head % STRIDE;
  j->open[AT_FLAGS] = (open ? FLAG_OPEN : 0) | (certain ? FLAG_CERTAIN : 0);
  j->open[AT_FLUSHED] = j->flushed;
  sum_encode_record (j->ring + at * SUM_RECORD, sum_journal_record_seed (at), j->seed + number + 1,
                     j->open);
}

/* Append the first blocks of CHANGE from DONE on, and return how many. */
static uint64_t
append_entry (struct dm_sum *s, const struct sum_change *change, uint64_t done)
{
  struct sum_journal *j = &s->journal;
  const struct dm_sum_run *run = &change->run;

  if (j->head % STRIDE + 2 > ENTRY_WORDS) {
    seal (s, false);
    j->head += STRIDE - j->head % STRIDE;
    memset (j->open, 0, sizeof j->open);
  }
  uint64_t *words = j->open + j->head % STRIDE;
  const uint64_t n =
    run->values != NULL ? MIN (run->n - done, ENTRY_WORDS - 1 - j->head % STRIDE) : 0;

  words[0] = (change->limit ? ENTRY_LIMIT : 0) | (change->durable ? ENTRY_DURABLE : 0) |
             (uint64_t)run->trust << TRUST_SHIFT | n << N_SHIFT |
             (run->first + done) << FIRST_SHIFT;
  if (n == 0)
    words[1] = run->n;
  else
    memcpy (words + 1, run->values + done, n * sizeof *words);
  j->head += 1 + MAX (n, 1);
  return n == 0 ? run->n : n;
}

bool
sum_journal_try (struct dm_sum *s, const struct sum_change *change)
{
  struct sum_journal *j = &s->journal;
  const uint64_t records = 1 + (change->run.values != NULL ? change->run.n / (ENTRY_WORDS - 1) : 0);

  if (j->overflowed || sum_journal_used (s, j->tail) + records > sum_journal_size (s))
    return false;
  for (uint64_t done = 0; done < change->run.n;)
    done += append_entry (s, change, done);
  j->version++;
  return true;
}

void
sum_journal_add (struct dm_sum *s, const struct sum_change *change)
{
  if (sum_journal_try (s, change))
    return;
  s->journal.overflowed = true;
  s->lapses++;
}

/*----------------------------------------------------------------------
 * Writing
 */

void
sum_journal_store (struct dm_sum *s)
{
  seal (s, true);
  sum_memory_store (s, s->journal.tail / STRIDE, s->journal.head / STRIDE);
}

/* Write the next pages to COPIES, which are not busy.  With HERE there is only one copy. */
static void
write_once (struct dm_sum *s, unsigned long copies, bool here)
{
  struct sum_journal *j = &s->journal;
  const uint64_t head = j->head / STRIDE, version = j->version;
  uint64_t first = head;

  FOR_EACH_COPY (i, copies) {
    first = MIN (first, MAX (s->copies[i].journal_at, j->tail / STRIDE));
    s->copies[i].journal_busy = true;
  }
  first /= SUM_RECORDS;
  const uint64_t at = first % j->pages, all = head / SUM_RECORDS + 1 - first;
  const uint64_t n = MIN (MIN (all, j->pages - at), MOST_PAGES);

  sum_journal_store (s);
  if (here && n <= HERE_PAGES) {
    unsigned char data[HERE_PAGES * SUM_PAGE];

    memcpy (data, j->ring + at * SUM_PAGE, n * SUM_PAGE);
    sum_io (s, __builtin_ctzl (copies), DM_IO_WRITE, at, n, data);
  }
  else {
    struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, n);

    memcpy (sum_transfer_page (t, 0), j->ring + at * SUM_PAGE, n * SUM_PAGE);
    sum_transfer_add (s, t, copies, at, 0, n);
    sum_transfer_run (s, t);
  }
  FOR_EACH_COPY (i, copies) {
    struct sum_copy *c = &s->copies[i];

    c->journal_busy = false;
    c->journal_at = MIN ((first + n) * SUM_RECORDS, head);
    c->journal_version = n == all ? version : c->journal_version;
  }
  pthread_cond_broadcast (&s->idle);
}

void
sum_journal_write (struct dm_sum *s, unsigned long copies, bool here)
{
  const uint64_t version = s->journal.version;

  while (s->journal.live) {
    unsigned long busy = 0, local = 0;

    copies &= sum_usable (s);
    FOR_EACH_COPY (i, copies)
      if (s->copies[i].journal_version >= version)
        copies &= ~(1UL << i);
      else if (s->copies[i].journal_busy)
        busy |= 1UL << i;
      else if (here && !bdev_is_on_server (s->copies[i].region.bdev))
        local = 1UL << i;
    if (copies == 0)
      return;
    if (copies == busy)
      pthread_cond_wait (&s->idle, &s->lock);
    else
      write_once (s, local != 0 ? local : copies & ~busy, local != 0);
  }
}

void
sum_journal_write_first (struct dm_sum *s, bool here)
{
  if (s->journal.live && sum_memory_leads (s))
    sum_journal_store (s);
  if (!sum_memory_leads (s)) /* it may just have failed */
    sum_journal_write (s, s->lead, here);
}

/*----------------------------------------------------------------------
 * Replay
 */

struct record {
  uint64_t number; /* plus 1; 0: no copy has it */
  uint64_t words[SUM_WORDS];
};

struct replay {
  const struct sum_header *header;
  uint64_t size;
  struct record *records;
};

static bool
is_newer (const uint64_t *a, const uint64_t *b)
{
  if ((a[AT_FLAGS] ^ b[AT_FLAGS]) & FLAG_OPEN)
    return b[AT_FLAGS] & FLAG_OPEN;
  return a[AT_USED] != b[AT_USED] ? a[AT_USED] > b[AT_USED] : a[AT_FLUSHED] > b[AT_FLUSHED];
}

static void
merge_ring (struct replay *r, const unsigned char *ring)
{
  const uint64_t seed = r->header->journal_seed, tail = r->header->tail / STRIDE;
  struct record found;

  for (uint64_t i = 0; i < r->size; i++) {
    struct record *record = &r->records[i];
    const uint64_t sequence =
      sum_decode_record (ring + i * SUM_RECORD, sum_journal_record_seed (i), found.words);

    found.number = sequence != 0 ? sequence - seed : 0;
    if (found.number > tail && found.number - tail <= r->size &&
        (found.number - 1) % r->size == i && found.words[AT_USED] <= ENTRY_WORDS &&
        (record->number == 0 || is_newer (found.words, record->words)))
      *record = found;
  }
}

/* False if a part of the copy cannot be read. */
static bool
merge_copy (struct dm_sum *s, struct replay *r, unsigned int copy)
{
  unsigned char *data = g_malloc0 (r->size * SUM_RECORD);
  const bool ok = sum_io (s, copy, DM_IO_READ, 0, r->header->journal_pages, data) == 0;

  merge_ring (r, data);
  g_free (data);
  return ok;
}

/* Returns the number of the first record that is missing, or follows an open record.  In the second
 * case *LAST is that open record.
 */
static uint64_t
find_end (const struct replay *r, const struct record **last)
{
  uint64_t number = r->header->tail / STRIDE;

  for (*last = NULL; *last == NULL && r->records[number % r->size].number == number + 1; number++)
    if (r->records[number % r->size].words[AT_FLAGS] & FLAG_OPEN)
      *last = &r->records[number % r->size];
  return number;
}

/* The position up to which R has no gap. */
static uint64_t
end_position (const struct replay *r)
{
  const struct record *last;
  const uint64_t end = find_end (r, &last);

  return last != NULL ? (end - 1) * STRIDE + last->words[AT_USED] :
                        MAX (end * STRIDE, r->header->tail);
}

/* Add the journal in memory to those of the copies, and set *FLAGS to those of its open record. Not
 * if it has a gap; nor if it knows a flush that the copies do not: then they, and perhaps the legs,
 * have been put back to an earlier time.
 */
static bool
merge_memory (struct dm_sum *s, struct replay *r, uint64_t *flags)
{
  unsigned char *ring = g_malloc (r->size * SUM_RECORD);
  struct replay alone = { r->header, r->size, g_new0 (struct record, r->size) };
  const struct record *last = NULL;

  if (sum_memory_load (s, r->header->journal_pages, ring)) {
    merge_ring (&alone, ring);
    find_end (&alone, &last);
  }
  const bool fits = last != NULL && last->words[AT_FLUSHED] <= end_position (r) &&
                    end_position (&alone) >= end_position (r);

  if (fits) {
    merge_ring (r, ring);
    *flags = last->words[AT_FLAGS];
  }
  g_free (alone.records);
  g_free (ring);
  return fits;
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
  const uint64_t base = (record->number - 1) * STRIDE, used = record->words[AT_USED];

  for (uint64_t at = 0, n; at < used; at += 1 + MAX (n, 1)) {
    const uint64_t *words = record->words + at;

    n = words[0] >> N_SHIFT & 63;
    if (at + 1 + MAX (n, 1) > used)
      return false;
    struct sum_change change = { { words[0] >> FIRST_SHIFT, n > 0 ? n : words[1],
                                   n > 0 ? words + 1 : NULL, words[0] >> TRUST_SHIFT & 3 },
                                 .limit = words[0] & ENTRY_LIMIT };

    if (base + at < bounds.from || change.run.first >= s->blocks)
      continue;
    change.run.n = MIN (change.run.n, s->blocks - change.run.first);
    if (base + at >= bounds.stored && !is_dirty (s, &change.run))
      continue;
    change.unflushed =
      base + at >= bounds.flushed && !(words[0] & ENTRY_DURABLE && base + at < bounds.stored);
    change.synced = complete && base + at < bounds.synced;
    if (!complete) /* a lost change may have replaced it, even in a clean chunk */
      change.run.trust = MIN (change.run.trust, DM_SUM_WEAK);
    apply (s, &change);
  }
  return true;
}

bool
sum_journal_unflushed (struct dm_sum *s,
                       void (*apply) (struct dm_sum *s, const struct sum_change *change))
{
  const struct sum_journal *j = &s->journal;
  const uint64_t from = sum_journal_settled (s), head = j->head / STRIDE;
  bool ok = j->live && s->current != 0 && !j->overflowed && has_unflushed (s) && from >= j->tail;
  struct record record;

  if (ok)
    seal (s, true);
  for (uint64_t i = from / STRIDE; ok && i <= head; i++) {
    const uint64_t at = i % sum_journal_size (s);

    record.number = i + 1;
    ok = sum_decode_record (j->ring + at * SUM_RECORD, sum_journal_record_seed (at),
                            record.words) == j->seed + record.number &&
         replay_record (s, &record, (struct bounds){ from, from, 0, UINT64_MAX }, true, apply);
  }
  return ok;
}

/* A power cut leaves gaps only behind what was flushed.  Any other gap is damage, and then
 * checksums may be older than flushed data.
 */
enum dm_sum_trust
sum_journal_replay (struct dm_sum *s, const struct sum_header *header, unsigned long kept,
                    void (*apply) (struct dm_sum *s, const struct sum_change *change))
{
  struct replay r = { header, header->journal_pages * SUM_RECORDS, NULL };
  const struct record *last;
  uint64_t flushed = 0;
  bool complete = false;

  r.records = g_new0 (struct record, r.size);
  FOR_EACH_COPY (i, kept)
    complete = merge_copy (s, &r, i);
  find_end (&r, &last);
  bool is_kept = last != NULL;
  uint64_t flags = is_kept ? last->words[AT_FLAGS] : 0;

  FOR_EACH_COPY (i, s->current & ~kept)
    complete = merge_copy (s, &r, i) || complete;
  const uint64_t stored = end_position (&r);

  is_kept = (s->memory != NULL && merge_memory (s, &r, &flags)) || is_kept;
  const uint64_t end = find_end (&r, &last);
  /* The lead has a record before its header names it; other copies get theirs with a flush. */
  complete = complete && (kept != s->current || end > header->tail / STRIDE);
  for (uint64_t i = 0; i < r.size; i++)
    flushed = MAX (flushed, r.records[i].words[AT_FLUSHED]);
  complete = (complete || last != NULL) && MAX (flushed, header->head) <= end_position (&r);
  g_assert (r.size > 0); /* see sum_decode_header */
  const struct bounds bounds = { header->tail, flushed, header->synced, stored };

  for (uint64_t i = header->tail / STRIDE; i < end; i++)
    complete = replay_record (s, &r.records[i % r.size], bounds, complete, apply) && complete;
  g_free (r.records);
  /* The last server may have inherited writes that its journal lacks.  Then that is not certain. */
  s->was_kept = is_kept && complete && flags & FLAG_CERTAIN;
  return !complete ? DM_SUM_WEAK : flags & FLAG_CERTAIN ? DM_SUM_SURE : DM_SUM_EARLIER;
}
