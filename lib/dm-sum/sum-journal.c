/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal is a ring of records with the changes of checksums, in their order (E4).  A write
 * enters it twice: before it reaches a leg, with checksums that are not sure, and when it has
 * ended.  The whole ring is in memory.  The leads (sum-leads.c) get it before each write to the
 * legs, so that it is complete after a crash of the process alone.  All copies get it with each
 * flush.
 *
 * Each record says up to where the legs had flushed when it was written.  A replay takes no later
 * checksum for sure, as the leg may have lost the write.  A record also says whether the tables and
 * the journal together are certain: then no other checksum is in doubt.
 */

#include <config.h>

#include <string.h>

#include "dm-sum/sum-journal.h"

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

bool
sum_journal_has_unflushed (const struct dm_sum *s)
{
  const struct sum_journal *j = &s->journal;

  return j->forced == j->forced_flushed && sum_journal_settled (s) >= j->forced_at;
}

bool
sum_journal_is_certain (const struct dm_sum *s)
{
  return !s->journal.overflowed && s->num_doubtful == 0 && !s->weakened &&
         sum_journal_has_unflushed (s);
}

/* Encode the record of the head into the ring. */
static void
seal (struct dm_sum *s, bool open)
{
  struct sum_journal *j = &s->journal;
  const uint64_t number = j->head / STRIDE, at = number % sum_journal_size (s);

  j->open[AT_USED] = j->head % STRIDE;
  j->open[AT_FLAGS] = (open ? FLAG_OPEN : 0) | (sum_journal_is_certain (s) ? FLAG_CERTAIN : 0);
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
sum_journal_seal (struct dm_sum *s)
{
  seal (s, true);
}

void
sum_journal_store (struct dm_sum *s)
{
  seal (s, true);
  sum_memory_store (s, s->journal.tail / STRIDE, s->journal.head / STRIDE);
}

/* Write the next pages to COPIES, which are not busy.  With HERE, several are all on disks. */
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
    if (__builtin_popcountl (copies) > 1)
      sum_write_windows (s, copies, at, n, data);
    else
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

/* The same for COPIES that take batches. */
static void
send_once (struct dm_sum *s, unsigned long copies)
{
  struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, 0);

  sum_journal_store (s);
  FOR_EACH_COPY (i, copies) {
    s->copies[i].journal_busy = true;
    sum_transfer_add_batch (s, t, sum_batch_new (s, i));
  }
  sum_transfer_run (s, t);
  FOR_EACH_COPY (i, copies)
    s->copies[i].journal_busy = false;
  pthread_cond_broadcast (&s->idle);
}

void
sum_journal_write (struct dm_sum *s, unsigned long copies, bool here)
{
  const uint64_t version = s->journal.version;

  while (s->journal.live) {
    unsigned long busy = 0, local = 0, disks = 0, batched = 0;

    copies &= sum_usable (s);
    FOR_EACH_COPY (i, copies)
      if (s->copies[i].journal_version >= version)
        copies &= ~(1UL << i);
      else if (s->copies[i].journal_busy)
        busy |= 1UL << i;
      else if (sum_takes_batches (s, i))
        batched |= 1UL << i;
      else if (here && sum_disk_of (&s->copies[i]) != NULL)
        local = disks |= 1UL << i;
      else if (here && !bdev_is_on_server (s->copies[i].region.bdev))
        local = 1UL << i;
    if (copies == 0)
      return;
    if (copies == busy)
      pthread_cond_wait (&s->idle, &s->lock);
    else if (batched != 0)
      send_once (s, batched);
    else
      write_once (s, local != 0 ? local : copies & ~busy, local != 0);
  }
}
