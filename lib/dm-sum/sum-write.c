/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums follow the writes of the volume (E4).
 *
 * A write of data announces its checksums in the journal.  A write of zeroes only announces that
 * the old checksums are not sure, since it may be refused.  So it has to enter the journal again
 * before it is acknowledged.
 */

#include <config.h>

#include <errno.h>

#include "dm-sum/sum-private.h"

#define FOR_EACH_RUN(run, write)                                                                   \
  for (const struct dm_sum_run *run = (write)->runs; /* NOLINT(bugprone-macro-parentheses) */      \
       (run) < (write)->runs + G_N_ELEMENTS ((write)->runs); (run)++)

/* Write the journal to the memory or the leads.  If that fails, the sync that follows writes it to
 * the next leads.  The memory may be lost while the legs keep their caches.  That must not let a
 * stale leg, which matches the old checksum, overrule an acknowledged write: so the lead gets
 * those, too.
 */
static int
write_leads (struct dm_sum *s, struct dm_sum_write *w, bool may_batch)
{
  if (!sum_await_ready (s))
    return -EIO;
  w->is_on_lead = w->is_missed || !sum_memory_leads (s);
  if (may_batch && sum_leads_batch (s, w->legs))
    return 0;
  if (w->is_missed && sum_memory_leads (s))
    sum_journal_write (s, s->lead | s->former_leads, true);
  else
    sum_leads_write (s, w->legs, true);
  return sum_await_ready (s) ? 0 : -EIO;
}

int
dm_sum_write_leads (struct dm_sum *s, struct dm_sum_write *w)
{
  pthread_mutex_lock (&s->lock);
  const int r = write_leads (s, w, false);
  pthread_mutex_unlock (&s->lock);
  return r;
}

int
dm_sum_before_copy (struct dm_sum *s)
{
  struct sum_journal *j = &s->journal;
  bool ok = true;

  pthread_mutex_lock (&s->lock);
  if (j->made_up < j->missed) {
    const uint64_t version = j->version;

    sum_leads_write (s, NULL, true);
    ok = sum_await_ready (s);
    if (ok)
      j->made_up = MAX (j->made_up, version);
  }
  pthread_mutex_unlock (&s->lock);
  return ok ? 0 : -EIO;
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
  if (!sum_await_ready (s)) {
    pthread_mutex_unlock (&s->lock);
    return -EIO;
  }
  w->ticket = s->ticket;
  w->position = j->head;
  w->version = 0;
  w->announced = w->is_on_lead = false;
  w->link = (GList){ .data = w };
  g_queue_push_tail_link (&j->writes, &w->link);
  if (s->current != 0) {
    announce (s, w);
    w->version = s->has_pairs ? j->version : 0;
    r = write_leads (s, w, true);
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
    r = write_leads (s, w, false);
  sum_leads_note_end (s, w->version);
  if (!sum_is_ready (s) || sum_is_crowded (s))
    __atomic_store_n (&s->crowded, true, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&s->lock);
  return outcome == DM_SUM_DURABLE ? dm_sum_flush (s) : r;
}
