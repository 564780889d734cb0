/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal becomes durable with each flush of the volume (E4), at the same time as the legs.
 *
 * Afterwards a start has to know that the legs have flushed.  So the leads get that position,
 * unless the servers of all legs in sync have had it in their batches, and remember it.
 */

#include <config.h>

#include <errno.h>

#include "base/clock.h"
#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

/* True if each of COPIES is on the disk of one of LEGS.  If that hangs, this thread waits anyway.
 */
static bool
are_on_disks_of (const struct dm_sum *s, unsigned long copies, const struct dm_sum_legs *legs)
{
  FOR_EACH_COPY (i, copies) {
    const struct shared_flush *disk = sum_disk_of (&s->copies[i]);

    FOR_EACH_COPY (leg, disk != NULL && legs != NULL ? legs->set : 0)
      copies &= legs->bdevs[leg]->shared_flush == disk ? ~(1UL << i) : ~0UL;
  }
  return copies == 0;
}

/* I/O.  Returns the usable copies whose flushes can take the journal along.  The others have it. */
static unsigned long
write_journal_unless_batched (struct dm_sum *s, const struct dm_sum_legs *legs)
{
  for (unsigned long written = 0;;) {
    unsigned long batched = 0;

    FOR_EACH_COPY (i, s->journal.live ? sum_usable (s) : 0)
      batched |= sum_fits_batch (s, i) ? 1UL << i : 0;

    const unsigned long left = sum_usable (s) & ~batched & ~written;

    if (left == 0)
      return batched;
    sum_journal_write (s, left, are_on_disks_of (s, left, legs));
    written |= left;
  }
}

/* Let the legs take the journal along to these COPIES.  A position would be of no use to a start
 * while the journal is not certain.
 */
static void
give_to_legs (struct dm_sum *s, struct dm_sum_flush *f, unsigned long copies)
{
  struct dm_sum_legs *legs = f->legs;
  const unsigned long in_sync = sum_journal_is_certain (s) ? legs->in_sync : 0;

  legs->stored = 0;
  f->begun = clock_now ();
  FOR_EACH_COPY (leg, legs->set) {
    const int copy = sum_lead_of (s, legs->bdevs[leg]);
    struct sum_batch *b =
      copy >= 0 && copies & 1UL << copy ? sum_batch_for_leg (s, copy, legs, leg) : NULL;

    f->batched |= b != NULL ? 1UL << copy : 0;
    if (b == NULL || !(in_sync & 1UL << leg))
      continue;
    b->batch.flushed = f->position;
    b->batch.mark.cache = legs->caches[leg];
    f->told |= 1UL << copy;
  }
  if (in_sync & ~legs->batched)
    f->told = 0;
}

/* A copy on the disk or machine of a leg is not flushed yet: the flush of that leg will do. */
static void
start_flush (struct dm_sum *s, struct dm_sum_flush *f)
{
  if (s->current == 0 || !sum_is_ready (s) || s->journal.durable >= f->position)
    return;

  const unsigned long batched = write_journal_unless_batched (s, f->legs);

  if (batched != 0)
    sum_journal_store (s);
  if (batched != 0 && f->legs != NULL)
    give_to_legs (s, f, batched);
  f->transfer = sum_transfer_new (DM_IO_FLUSH, 0, 0);
  FOR_EACH_COPY (i, batched & ~f->batched)
    sum_transfer_add_batch (s, f->transfer, sum_batch_new (s, i));
  FOR_EACH_COPY (i, sum_usable (s)) {
    f->disk_tickets[i] = bdev_flush_ticket (bdev_whole (s->copies[i].region.bdev));
    f->sharing |= f->disk_tickets[i] != 0 ? 1UL << i : 0;
  }
  sum_start_flush_with (s, f->transfer, sum_usable (s) & ~f->sharing & ~batched);
}

/* Flush the copies that no flush of a leg has covered after all. */
static void
end_flush (struct dm_sum *s, struct dm_sum_flush *f)
{
  unsigned long left = f->batched != 0 ? f->batched & ~f->legs->stored : 0;

  sum_transfer_compare (f->transfer, f->batched & ~left, clock_now () - f->begun); /* P3 */
  sum_transfer_end (s, f->transfer);
  if (f->told & left)
    f->told = 0;
  sum_journal_write (s, left, false);
  FOR_EACH_COPY (i, f->sharing & sum_usable (s)) {
    struct block_device *bdev = s->copies[i].region.bdev;

    if (window_is_stale (bdev) || !bdev_was_flushed (bdev_whole (bdev), f->disk_tickets[i]))
      left |= 1UL << i;
  }
  if (left & sum_usable (s))
    sum_transfer_end (s, sum_start_flush (s, left & sum_usable (s)));
}

void
dm_sum_begin_flush (struct dm_sum *s, struct dm_sum_flush *f, struct dm_sum_legs *legs)
{
  const struct sum_journal *j = &s->journal;

  pthread_mutex_lock (&s->lock);
  *f = (struct dm_sum_flush){ s->ticket, j->head, j->changes, .forced = j->forced, .legs = legs };
  sum_follow_log (s);
  start_flush (s, f);
  pthread_mutex_unlock (&s->lock);
}

/* The legs have flushed all that F is for. */
static void
note_flushed (struct dm_sum *s, const struct dm_sum_flush *f)
{
  struct sum_journal *j = &s->journal;

  j->flushed = MAX (j->flushed, f->position);
  j->forced_flushed = MAX (j->forced_flushed, f->forced);
  j->version++;
  if (f->told != 0)
    sum_journal_store (s);
  else if (sum_memory_leads (s) || (s->lead != 0 && s->copies[__builtin_ctzl (s->lead)].cache != 0))
    sum_leads_write (s, f->legs, true);
}

/* If a copy fails, the sync that follows makes everything durable.  A sync that was under way when
 * the flush began may have passed the journal already.
 */
int
dm_sum_end_flush (struct dm_sum *s, struct dm_sum_flush *f, bool flushed)
{
  struct sum_journal *j = &s->journal;

  pthread_mutex_lock (&s->lock);
  const bool ready = f->transfer != NULL || sum_await_ready (s);
  if (f->transfer == NULL) {
    f->legs = NULL; /* they have had their flush */
    start_flush (s, f);
  }
  if (f->transfer != NULL)
    end_flush (s, f);
  const bool ok = ready && sum_await_ready (s);
  if (ok && f->transfer != NULL) {
    j->durable = MAX (j->durable, f->position);
    j->durable_changes = MAX (j->durable_changes, f->changes);
  }
  if (ok && flushed && f->ticket == s->ticket && f->position <= j->durable &&
      (f->position > j->flushed || f->forced > j->forced_flushed))
    note_flushed (s, f);
  const int r = ok || f->changes <= j->durable_changes ? 0 : -EIO;
  pthread_mutex_unlock (&s->lock);
  return r;
}

int
dm_sum_flush (struct dm_sum *s)
{
  struct dm_sum_flush flush;

  dm_sum_begin_flush (s, &flush, NULL);
  return dm_sum_end_flush (s, &flush, false);
}

bool
dm_sum_flush_doubts (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const bool is_settled = s->num_doubtful == 0;
  pthread_mutex_unlock (&s->lock);
  return is_settled && dm_sum_flush (s) == 0;
}
