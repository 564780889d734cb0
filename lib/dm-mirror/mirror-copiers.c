/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copiers: threads that copy chunks to recovering legs (S1), and make chunks equal that may
 * differ between legs in sync (R2).
 *
 * They go through the volume together, pass after pass.  Each takes the next chunks that have to
 * be copied, and records what it has copied in batches, after a flush of the targets and sources.
 * At the end of a pass, recovering legs on which no chunk is out of sync become legs in sync.  If
 * chunks are left, because they were written or a copy failed meanwhile, another pass follows.
 * While clients are active only one copier works, a third of the time.  While recovery is paused,
 * passes find nothing to copy, but legs that lack nothing still join.
 *
 * Locks: work.lock owns the position of the copiers.  Below it only the log's lock is taken.  The
 * copiers take state_lock without it.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/mirror.h"

/* How much one copier takes at once: so many bytes, or this part of the volume if that is more.  Otherwise the holes of
 * a large volume would fill thousands of batches, each with its flushes.
 */
#define ITEM_BYTES (64 * 1024 * 1024)
#define ITEM_PART 8192

/* A batch ends when it has this many items or bytes, or is this old. */
#define BATCH_ITEMS 256
#define BATCH_BYTES (256 * 1024 * 1024)
#define BATCH_NSEC NSEC_PER_SEC

/* The delay before the next pass; and before it if some chunks could not be copied. */
#define PAUSE_NSEC (NSEC_PER_SEC / 10)
#define STUCK_NSEC (10 * NSEC_PER_SEC)

/* What a copier has copied, but not yet flushed and recorded in the log. */
struct batch {
  unsigned int n;
  struct mirror_item items[BATCH_ITEMS];
  uint64_t begun;
  uint64_t copied_before;       /* mirror->copied when the batch began */
  unsigned long sources;        /* legs that were read */
  /* The legs' recoveries, and mirror->unflushed, when the batch began.  They show if a target has
   * failed since, and may have lost what was copied to it; or if a source has left the set or a
   * flush of it has failed, so that it may have returned data that other legs do not have.
   */
  unsigned int recoveries[DM_IO_MAX_REGIONS];
  unsigned long unflushed;
};

struct copier {
  struct dm_mirror *mirror;
  unsigned char *buffer;
  struct batch batch;
};

/*----------------------------------------------------------------------
 * Choosing what to copy next.  All these functions are called with work.lock.
 */

static bool
may_be_unreconciled (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE);
}

static uint64_t
next_unreconciled (struct dm_mirror *m, uint64_t from)
{
  uint64_t end = mirror_chunks (m);

  return may_be_unreconciled (m) ?
    dm_log_next_unreconciled (m->log, from, end) : end;
}

/* True if a leg in sync has chunks in doubt (S5): an old write may still change what would be
 * copied from it.
 */
static bool
sources_in_doubt (const struct dm_mirror *m)
{
  return (__atomic_load_n (&m->in_doubt, __ATOMIC_ACQUIRE) &
          mirror_in_sync (m)) != 0;
}

/* Find the next item from the cursor on.  False if there is none. */
static bool
find_item (struct dm_mirror *m, struct mirror_item *item)
{
  uint64_t end = mirror_chunks (m), first = m->work.cursor, after;
  uint64_t unreconciled = next_unreconciled (m, first);
  uint64_t most = MAX (ITEM_BYTES / DM_IO_SECTOR_SIZE / dm_log_chunk (m->log), end / ITEM_PART + 1);
  unsigned long legs = mirror_may_copy_to (m), out_of_sync;

  memset (item, 0, sizeof *item);
  if (legs == 0 || sources_in_doubt (m))
    return false;
  if (dm_log_next_out_of_sync (m->log, legs & mirror_recovering (m), &first, end,
                           &after, &out_of_sync) && first < unreconciled) {
    item->first = first;
    item->end = MIN (MIN (after, first + most), unreconciled);
    item->out_of_sync = out_of_sync;
    return true;
  }
  if (unreconciled == end)
    return false;
  item->first = unreconciled;
  item->end = unreconciled + 1;
  item->reconcile = true;
  item->differs = dm_log_differs (m->log, unreconciled);
  return true;
}

static bool
begin_pass (struct dm_mirror *m)
{
  struct mirror_work *w = &m->work;
  struct mirror_item item;

  if (w->in_pass || w->busy > 0 || clock_now () < w->not_before)
    return w->in_pass;
  w->cursor = 0;
  w->stuck = false;
  w->unread = 0;
  w->in_pass = mirror_recovering (m) != 0 || may_be_unreconciled (m) ||
    find_item (m, &item);
  return w->in_pass;
}

/* While clients are active only one copier works. */
static bool
is_wanted (struct dm_mirror *m, bool busy)
{
  return m->work.busy == (busy ? 1 : 0) || !mirror_clients_active (m);
}

enum found { NOTHING, ITEM, END_OF_PASS };

static enum found
find_work (struct dm_mirror *m, struct mirror_item *item)
{
  if (!begin_pass (m))
    return NOTHING;
  if (!find_item (m, item)) {
    m->work.in_pass = false;
    return END_OF_PASS;
  }
  m->work.cursor = item->end;
  return ITEM;
}

/*----------------------------------------------------------------------
 * Batches
 */

static void
begin_batch (struct copier *c)
{
  struct dm_mirror *m = c->mirror;
  struct batch *b = &c->batch;
  unsigned int i;

  b->begun = clock_now ();
  b->sources = 0;
  b->copied_before = leg_io_copied (m);
  pthread_mutex_lock (&m->state_lock);
  for (i = 0; i < m->num_legs; i++)
    b->recoveries[i] = m->legs[i].recoveries;
  b->unflushed = m->unflushed;
  pthread_mutex_unlock (&m->state_lock);
}

/* The legs to which the batch was written and that are still used. */
static unsigned long
written_legs (struct copier *c)
{
  unsigned long legs = 0;
  unsigned int i;

  for (i = 0; i < c->batch.n; i++)
    legs |= c->batch.items[i].reconcile ? mirror_in_sync (c->mirror) :
      c->batch.items[i].out_of_sync;
  return legs & mirror_used (c->mirror);
}

/* Called with state_lock: true if each leg that was read for the batch has been in sync all the
 * time, and no flush of it has failed since the batch began.
 */
static bool
sources_have_stayed (struct copier *c)
{
  const struct batch *b = &c->batch;
  struct dm_mirror *m = c->mirror;

  FOR_EACH_LEG (i, b->sources)
    if (m->legs[i].recoveries != b->recoveries[i])
      return false;
  return (b->sources & (~m->in_sync | (m->unflushed & ~b->unflushed))) == 0;
}

/* Called with state_lock. */
static void
record_item (struct copier *c, const struct mirror_item *item, bool flushed)
{
  struct dm_mirror *m = c->mirror;

  if (item->reconcile && flushed)
    dm_log_reconciled (m->log, item->first, item->differs);
  FOR_EACH_LEG (i, item->out_of_sync & mirror_recovering (m))
    if (m->legs[i].recoveries == c->batch.recoveries[i])
      dm_log_copied (m->log, i, item->first, item->end);
}

/* Flush the legs, and record in the log what was copied (S1). */
static void
end_batch (struct copier *c)
{
  struct dm_mirror *m = c->mirror;
  unsigned long sources = c->batch.sources & mirror_in_sync (m) &
    ~mirror_unflushed (m);
  bool offline = (sources & mirror_offline (m)) != 0, flushed;
  unsigned int i;

  if (c->batch.n == 0)
    return;
  /* A target whose flush fails is dropped, and so is a source that has lost writes.  If a source
   * has lost its connection no source is flushed, as it may be back soon; then nothing is
   * recorded, and all of the batch is copied again.
   */
  flushed = leg_io_flush (m, written_legs (c) | (offline ? 0 : sources)) == 0 ||
    mirror_cannot_flush (m);
  /* Dropped legs must be durably out of sync before a chunk counts as reconciled: else one of
   * them could be the source after a crash.
   */
  flushed = flushed && mirror_await_drops (m) == 0;
  pthread_mutex_lock (&m->state_lock);
  for (i = 0; i < c->batch.n && !offline && sources_have_stayed (c); i++)
    record_item (c, &c->batch.items[i], flushed);
  pthread_mutex_unlock (&m->state_lock);
  dm_log_sync (m->log);
  c->batch.n = 0;
}

static bool
is_full (const struct copier *c)
{
  const struct batch *b = &c->batch;

  return b->n == BATCH_ITEMS || clock_now () - b->begun >= BATCH_NSEC ||
    leg_io_copied (c->mirror) -
    b->copied_before >= BATCH_BYTES;
}

/* The item could not be copied.  A chunk that cannot be made equal is not copied to recovering
 * legs either, so these are noted as well.
 */
static void
note_stuck (struct dm_mirror *m, const struct mirror_item *item)
{
  unsigned long out_of_sync = item->out_of_sync;
  uint64_t first = item->first, after;

  if (item->reconcile)
    dm_log_next_out_of_sync (m->log, mirror_recovering (m), &first, item->end, &after,
                         &out_of_sync);
  pthread_mutex_lock (&m->work.lock);
  m->work.stuck = true;
  m->work.unread |= out_of_sync;
  pthread_mutex_unlock (&m->work.lock);
}

/* Add an item that has been copied. */
static void
add_to_batch (struct copier *c, const struct mirror_item *item)
{
  struct batch *b = &c->batch;
  struct mirror_item *last = b->n > 0 ? &b->items[b->n - 1] : NULL;

  b->sources |= item->sources;
  if (last != NULL && last->end == item->first && !last->reconcile &&
      !item->reconcile && last->out_of_sync == item->out_of_sync)
    last->end = item->end;
  else
    b->items[b->n++] = *item;
  if (is_full (c))
    end_batch (c);
}

/* Copy an item and add it to the batch.  If that fails, try each of its chunks. */
static void
copy_into_batch (struct copier *c, struct mirror_item *item)
{
  struct dm_mirror *m = c->mirror;
  struct mirror_item one = *item;
  int r;

  if (c->batch.n == 0)
    begin_batch (c);
  if (item->reconcile)
    mirror_rewrite_several (m);
  r = dm_log_keep_lease (m->log);
  if (r == 0)
    r = mirror_copy_item (m, item, c->buffer, true);
  if (r == 0)
    add_to_batch (c, item);
  else if (r == -ECANCELED)
    return;                     /* a later pass copies it */
  else if (!item->reconcile &&
           (item->out_of_sync & mirror_recovering (m)) == 0)
    return;                     /* all targets have left the set */
  else if (item->end - item->first == 1 || mirror_stopping (m))
    note_stuck (m, item);
  else
    for (; one.first < item->end; one.first++) {
      one.end = one.first + 1;
      copy_into_batch (c, &one);
    }
}

/* True if one of LEGS has begun another recovery since the batch began.  What is added to the
 * batch would not be recorded for it.
 */
static bool
is_of_before (const struct copier *c, unsigned long legs)
{
  struct dm_mirror *m = c->mirror;
  bool before = false;

  pthread_mutex_lock (&m->state_lock);
  FOR_EACH_LEG (i, legs)
    before = before || m->legs[i].recoveries != c->batch.recoveries[i];
  pthread_mutex_unlock (&m->state_lock);
  return before;
}

/* For a copier that is busy. */
static bool
is_still_wanted (struct dm_mirror *m)
{
  bool wanted;

  pthread_mutex_lock (&m->work.lock);
  wanted = is_wanted (m, true);
  pthread_mutex_unlock (&m->work.lock);
  return wanted;
}

/* Copy an item in steps, so that little is copied again after an interruption.  Of one that is larger than ITEM_BYTES
 * the rest is left to the next pass if clients come.
 */
static void
copy_in_steps (struct copier *c, const struct mirror_item *item)
{
  struct dm_mirror *m = c->mirror;
  uint64_t most = MAX (REPAIR_PIECE / dm_log_chunk (m->log), 1);
  uint64_t least = MAX (ITEM_BYTES / DM_IO_SECTOR_SIZE / dm_log_chunk (m->log), 1);
  struct mirror_item step = *item;

  for (; step.first < item->end && !mirror_must_rest (m, item);
       step.first = step.end) {
    if (step.first - item->first >= least && !is_still_wanted (m))
      break;
    if (is_of_before (c, step.out_of_sync))
      end_batch (c);
    /* Begin the batch before looking for zeroes: what is found there must be of the recovery that
     * the batch is for.
     */
    if (c->batch.n == 0)
      begin_batch (c);
    step.end = item->end;
    step.sources = 0;
    step.end = mirror_zero_end (m, &step);
    if (step.end > step.first) {
      add_to_batch (c, &step);
      continue;
    }
    step.end = MIN (step.first + most, item->end);
    copy_into_batch (c, &step);
  }
}

/*----------------------------------------------------------------------
 * Copiers
 */

/* All copiers are idle, and what they copied is recorded. */
static void
end_pass (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_recovering (m)) {
    mirror_end_recovery (m, i);
    mirror_use_in_part (m, i);
  }
  pthread_mutex_lock (&m->state_lock);
  if (dm_log_next_unreconciled (m->log, 0, mirror_chunks (m)) ==
      mirror_chunks (m))
    __atomic_store_n (&m->unreconciled, false, __ATOMIC_RELEASE);
  pthread_mutex_unlock (&m->state_lock);
}

static void
report_stuck (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_recovering (m))
    if (dm_log_out_of_sync (m->log, i) > 0)
      mirror_tell (m, i, NOTICE_LEG_STUCK, ": some chunks that are out of sync on it cannot be read from "
                   "any region in sync; they stay out of sync, and are tried again");
}

/* Called and returns with work.lock, when this copier has nothing to do.  The last copier that
 * becomes idle ends the pass.
 */
static void
be_idle (struct copier *c)
{
  struct dm_mirror *m = c->mirror;
  struct mirror_work *w = &m->work;
  bool stuck;

  pthread_mutex_unlock (&w->lock);
  end_batch (c);
  pthread_mutex_lock (&w->lock);
  if (w->busy > 1) {
    w->busy--;
    return;
  }
  stuck = w->stuck;
  w->not_before = clock_now () + (stuck ? STUCK_NSEC : PAUSE_NSEC);
  pthread_mutex_unlock (&w->lock);
  if (stuck)
    report_stuck (m);
  end_pass (m);
  pthread_mutex_lock (&w->lock);
  w->busy--;
  pthread_cond_broadcast (&w->changed);
}

/* Called and returns with work.lock. */
static void
await_work (struct dm_mirror *m)
{
  if (mirror_is_idle (m)) {
    pthread_mutex_unlock (&m->work.lock);
    mirror_sleep_while_idle (m, UINT64_MAX);
    pthread_mutex_lock (&m->work.lock);
  }
  else
    mirror_wait_until (&m->work.changed, &m->work.lock, clock_now () + PAUSE_NSEC);
}

static void
run_copier (struct copier *c)
{
  struct mirror_work *w = &c->mirror->work;
  struct mirror_item item;
  bool busy = false;
  enum found found;

  pthread_mutex_lock (&w->lock);
  while (!w->stop) {
    found = is_wanted (c->mirror, busy) ? find_work (c->mirror, &item) :
      NOTHING;
    if (found == NOTHING && !busy) {
      await_work (c->mirror);
      continue;
    }
    w->busy += !busy;
    busy = found == ITEM;
    if (!busy) {
      be_idle (c);
      continue;
    }
    pthread_mutex_unlock (&w->lock);
    copy_in_steps (c, &item);
    pthread_mutex_lock (&w->lock);
  }
  pthread_mutex_unlock (&w->lock);
  end_batch (c);
}

void *
mirror_copier (void *mirror)
{
  struct copier *c = g_new0 (struct copier, 1);

  c->mirror = mirror;
  c->buffer = g_malloc (REPAIR_PIECE * DM_IO_SECTOR_SIZE);
  run_copier (c);
  g_free (c->buffer);
  g_free (c);
  return NULL;
}
