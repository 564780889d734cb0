/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal reaches a copy on a leg server in batches (block-device/batch.h): over the copy's own
 * connections, or with a request for the leg beside it.
 *
 * Batches may overtake each other.  So each has all records from the first that the copy has not
 * acknowledged, and ends no earlier than those before it; the server skips one that comes late.
 */

#include <config.h>

#include <string.h>

#include "dm-io/window.h"
#include "dm-sum/sum-journal.h"

/* The most records in a batch, before they are rounded to pages.  Even a slow link takes them. */
#define MOST_RECORDS (14 * SUM_RECORDS)

bool
sum_takes_batches (const struct dm_sum *s, unsigned int copy)
{
  return window_takes_batches (s->copies[copy].region.bdev);
}

static uint64_t
first_lacking (const struct dm_sum *s, const struct sum_copy *c)
{
  return MAX (c->journal_at, s->journal.tail / STRIDE);
}

bool
sum_fits_batch (const struct dm_sum *s, unsigned int copy)
{
  return sum_takes_batches (s, copy) &&
         s->journal.head / STRIDE < first_lacking (s, &s->copies[copy]) + MOST_RECORDS;
}

/* Copy the records from FIRST to END into B. */
static void
add_records (const struct dm_sum *s, struct sum_batch *b, uint64_t first, uint64_t end)
{
  const struct io_region begin = sum_locate (&s->copies[b->copy], 0, 0);
  const uint64_t size = s->journal.pages * SUM_RECORDS, sector = window_locate (&begin).sector;
  struct batch_records *r = &b->batch.records;
  unsigned char *to = b->records;

  for (uint64_t n; first < end; first += n) {
    n = MIN (end - first, size - first % size);
    r->parts[r->n++] =
      (struct batch_part){ (sector + first % size) * SUM_RECORD, n * SUM_RECORD, to };
    to = mempcpy (to, s->journal.ring + first % size * SUM_RECORD, n * SUM_RECORD);
  }
}

/* A page is sent whole the first time, so that the server need not read the rest of it. */
struct sum_batch *
sum_batch_new (struct dm_sum *s, unsigned int copy)
{
  struct sum_journal *j = &s->journal;
  const struct sum_copy *c = &s->copies[copy];
  const uint64_t head = j->head / STRIDE, lacking = first_lacking (s, c);
  const uint64_t last = MIN (head, lacking + MOST_RECORDS - 1);
  const uint64_t known = c->region.bdev->block_size > SUM_RECORD ? 0 : c->journal_end;
  const uint64_t first = lacking < known ? lacking : lacking - lacking % SUM_RECORDS;
  const uint64_t end = last < known ? last + 1 : last - last % SUM_RECORDS + SUM_RECORDS;
  struct sum_batch *b = g_malloc (sizeof *b + (end - first) * SUM_RECORD);

  *b = (struct sum_batch){
    .batch.records = { j->seed, ++j->batches,
                       __atomic_load_n (&c->region.bdev->whole->term_count, __ATOMIC_SEQ_CST),
                       (uint32_t)c->cache },
    .copy = copy,
    .version = end > head ? j->version : 0,
    .at = MIN (end, head),
    .end = end,
  };
  add_records (s, b, first, end);
  return b;
}

/* The batch names the log's present connections before it is checked that they may be used. */
struct sum_batch *
sum_batch_for_leg (struct dm_sum *s, unsigned int copy, struct dm_sum_legs *legs, unsigned int leg)
{
  struct sum_copy *c = &s->copies[copy];

  if (!bdev_takes_batches (legs->bdevs[leg]) || !sum_fits_batch (s, copy))
    return NULL;

  struct sum_batch *b = sum_batch_new (s, copy);

  if (bdev_is_away (c->region.bdev) || window_is_stale (c->region.bdev)) {
    g_free (b);
    return NULL;
  }
  c->users++;
  legs->batched |= 1UL << leg;
  legs->batches[leg] = &b->batch;
  return b;
}

void
sum_end_batches (struct dm_sum *s, struct dm_sum_legs *legs, unsigned long done)
{
  FOR_EACH_COPY (leg, legs->batched) {
    struct sum_batch *b = (struct sum_batch *)legs->batches[leg];
    struct sum_copy *c = &s->copies[b->copy];

    if (done & 1UL << leg && !window_is_stale (c->region.bdev)) {
      sum_note_stored (s, b);
      legs->stored |= 1UL << b->copy;
    }
    c->users--;
    g_free (b);
  }
  legs->batched = 0;
}

void
dm_sum_end_batches (struct dm_sum *s, struct dm_sum_legs *legs, unsigned long done)
{
  if (legs->batched == 0)
    return;
  pthread_mutex_lock (&s->lock);
  sum_end_batches (s, legs, done);
  pthread_mutex_unlock (&s->lock);
}
