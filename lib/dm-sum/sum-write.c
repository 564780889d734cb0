/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums follow writes and flushes of the volume (E4).
 *
 * A write of data announces its checksums in the journal.  A write of zeroes only announces that
 * the old checksums are not sure, since it may be refused.  So it has to enter the journal again
 * before it is acknowledged.
 */

#include <config.h>

#include <errno.h>

#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

#define FOR_EACH_RUN(run, write)                                                                   \
  for (const struct dm_sum_run *run = (write)->runs; /* NOLINT(bugprone-macro-parentheses) */      \
       (run) < (write)->runs + G_N_ELEMENTS ((write)->runs); (run)++)

static bool
is_ready (struct dm_sum *s)
{
  return s->current == 0 || sum_is_ready (s) || sum_make_ready (s);
}

/* Write the journal to the memory or the lead.  If that fails, the sync that follows writes it to
 * the next lead.  The memory may be lost while the legs keep their caches.  That must not let a
 * stale leg, which matches the old checksum, overrule an acknowledged write: so the lead gets
 * those, too.
 */
static int
write_lead (struct dm_sum *s, struct dm_sum_write *w)
{
  if (!is_ready (s))
    return -EIO;
  w->is_on_lead = w->is_missed;
  if (w->is_missed)
    sum_journal_write (s, s->lead, true);
  else
    sum_journal_write_first (s, true);
  return is_ready (s) ? 0 : -EIO;
}

/* The trust in the checksums of a write that not all legs may have.  A weak checksum would say that
 * no write was in flight: see dm_sum_is_exact.
 */
static enum dm_sum_trust
trust_in_flight (const struct dm_sum_run *run)
{
  return run->trust == DM_SUM_WEAK ? DM_SUM_UNKNOWN : MIN (run->trust, DM_SUM_EARLIER);
}

/* Without new checksums, the old ones stay until the write has succeeded, and are not sure (E3). */
static bool
has_new_sums (const struct dm_sum_run *run)
{
  return run->values != NULL && run->trust != DM_SUM_UNKNOWN;
}

static struct sum_change
doubt_of (const struct dm_sum_run *run)
{
  return (struct sum_change){ { run->first, run->n, NULL, DM_SUM_EARLIER }, .limit = true };
}

static void
announce (struct dm_sum *s, struct dm_sum_write *w)
{
  w->announced = true;
  FOR_EACH_RUN (run, w)
  {
    struct sum_change change = { .run = *run };

    change.run.trust = trust_in_flight (run);
    if (run->n == 0 || (has_new_sums (run) && sum_journal_try (s, &change)))
      continue;
    w->announced = false;
    change = doubt_of (run);
    sum_journal_add (s, &change);
  }
}

int
dm_sum_begin_write (struct dm_sum *s, struct dm_sum_write *w)
{
  struct sum_journal *j = &s->journal;
  int r = 0;

  pthread_mutex_lock (&s->lock);
  sum_follow_log (s);
  FOR_EACH_RUN (run, w) { sum_reserve_run (s, run); }
  if (s->num_dirty > s->max_pages || 8 * sum_journal_used (s, j->tail) > 7 * sum_journal_size (s))
    sum_make_ready (s);
  if (!is_ready (s)) {
    pthread_mutex_unlock (&s->lock);
    return -EIO;
  }
  w->ticket = s->ticket;
  w->position = j->head;
  w->announced = w->is_on_lead = false;
  w->link = (GList){ .data = w };
  g_queue_push_tail_link (&j->writes, &w->link);
  if (s->current != 0) {
    announce (s, w);
    r = write_lead (s, w);
  }
  pthread_mutex_unlock (&s->lock);
  if (r < 0 && w->link.data != NULL) /* else the takeover handler has ended the write */
    dm_sum_end_write (s, w, DM_SUM_REFUSED);
  return r;
}

/* The journal may have announced new checksums for a refused write: give it the old ones again. */
static void
take_back (struct dm_sum *s, const struct dm_sum_run *run)
{
  for (uint64_t at = run->first; run->values != NULL && at < run->first + run->n; at++) {
    struct dm_sum_entry entry;

    pthread_mutex_unlock (&s->lock);
    dm_sum_get (s, at, 1, &entry);
    pthread_mutex_lock (&s->lock);
    sum_journal_add (s, &(struct sum_change){ .run = { at, 1, &entry.sum, entry.trust } });
  }
}

int
dm_sum_end_write (struct dm_sum *s, struct dm_sum_write *w, enum dm_sum_outcome outcome)
{
  struct sum_journal *j = &s->journal;
  int r = 0;

  pthread_mutex_lock (&s->lock);
  FOR_EACH_RUN (run, w)
  {
    struct sum_change change = { *run, .durable = outcome == DM_SUM_DURABLE && run == &w->runs[1] };

    if (run->n == 0 || s->current == 0)
      continue;
    if (outcome == DM_SUM_FAILED && has_new_sums (run))
      change.run.trust = trust_in_flight (run);
    else if (outcome == DM_SUM_FAILED)
      change = doubt_of (run);
    if (outcome == DM_SUM_REFUSED)
      take_back (s, run);
    else
      sum_change (s, &change, w->ticket);
  }
  g_queue_unlink (&j->writes, &w->link);
  w->link.data = NULL;
  if (outcome == DM_SUM_DONE &&
      (!w->announced || w->position < j->forced_at || (w->is_missed && !w->is_on_lead)))
    r = write_lead (s, w);
  if (!sum_is_ready (s) || sum_is_crowded (s))
    __atomic_store_n (&s->crowded, true, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&s->lock);
  return outcome == DM_SUM_DURABLE ? dm_sum_flush (s) : r;
}

/* A copy on the disk of a leg is not flushed yet: the flush of that leg will do. */
static void
start_flush (struct dm_sum *s, struct dm_sum_flush *f)
{
  if (s->current == 0 || !sum_is_ready (s) || s->journal.durable >= f->position)
    return;
  sum_journal_write (s, s->current, false);
  FOR_EACH_COPY (i, sum_usable (s)) {
    f->disk_tickets[i] = bdev_flush_ticket (bdev_whole (s->copies[i].region.bdev));
    f->sharing |= f->disk_tickets[i] != 0 ? 1UL << i : 0;
  }
  f->transfer = sum_start_flush (s, sum_usable (s) & ~f->sharing);
}

/* Flush the copies that no flush of a leg has covered after all. */
static void
end_flush (struct dm_sum *s, const struct dm_sum_flush *f)
{
  unsigned long left = 0;

  sum_transfer_end (s, f->transfer);
  FOR_EACH_COPY (i, f->sharing & sum_usable (s)) {
    struct block_device *bdev = s->copies[i].region.bdev;

    if (window_is_stale (bdev) || !bdev_was_flushed (bdev_whole (bdev), f->disk_tickets[i]))
      left |= 1UL << i;
  }
  if (left != 0)
    sum_transfer_end (s, sum_start_flush (s, left));
}

void
dm_sum_begin_flush (struct dm_sum *s, struct dm_sum_flush *f)
{
  const struct sum_journal *j = &s->journal;

  pthread_mutex_lock (&s->lock);
  *f = (struct dm_sum_flush){ s->ticket, j->head, j->changes, .forced = j->forced };
  sum_follow_log (s);
  start_flush (s, f);
  pthread_mutex_unlock (&s->lock);
}

/* If a copy fails, the sync that follows makes everything durable.  A sync that was under way when
 * the flush began may have passed the journal already.
 */
int
dm_sum_end_flush (struct dm_sum *s, struct dm_sum_flush *f, bool flushed)
{
  struct sum_journal *j = &s->journal;

  pthread_mutex_lock (&s->lock);
  const bool ready = f->transfer != NULL || is_ready (s);
  if (f->transfer == NULL)
    start_flush (s, f);
  if (f->transfer != NULL)
    end_flush (s, f);
  const bool ok = ready && is_ready (s);
  if (ok && f->transfer != NULL) {
    j->durable = MAX (j->durable, f->position);
    j->durable_changes = MAX (j->durable_changes, f->changes);
  }
  if (ok && flushed && f->ticket == s->ticket && f->position <= j->durable &&
      (f->position > j->flushed || f->forced > j->forced_flushed)) {
    j->flushed = MAX (j->flushed, f->position);
    j->forced_flushed = MAX (j->forced_flushed, f->forced);
    j->version++;
    if (sum_memory_leads (s) || (s->lead != 0 && s->copies[__builtin_ctzl (s->lead)].cache != 0))
      sum_journal_write_first (s, true);
  }
  const int r = ok || f->changes <= j->durable_changes ? 0 : -EIO;
  pthread_mutex_unlock (&s->lock);
  return r;
}

int
dm_sum_flush (struct dm_sum *s)
{
  struct dm_sum_flush flush;

  dm_sum_begin_flush (s, &flush);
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
