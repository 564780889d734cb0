/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs go through the volume together, pass after pass.  Each takes the next chunks that have
 * to be copied, and records what it has copied in batches, after a flush of the targets and
 * sources. At the end of a pass, recovering legs on which no chunk is out of sync join.  If chunks
 * are left, because they were written or a copy failed meanwhile, another pass follows.  While
 * clients are active only one job works, a third of the time.  While recovery is paused, passes
 * find nothing to copy, but legs that lack nothing still join.
 */

#include <config.h>

#include "dm-mirror/jobs.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/reconcile.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/resync.h"

/* How much one job takes at once: so many bytes, or this part of the volume if that is more.
 * Otherwise the holes of a large volume would fill thousands of batches, each with its flushes.
 */
#define RUN_BYTES (64 * 1024 * 1024)
#define RUN_PART 8192

/* A batch ends when it has this many runs or bytes, or is this old. */
#define BATCH_RUNS 256
#define BATCH_BYTES (256 * 1024 * 1024)
#define BATCH_NSEC NSEC_PER_SEC

/* The delay before the next pass; and before it if some chunks could not be copied. */
#define PAUSE_NSEC (NSEC_PER_SEC / 10)
#define STUCK_NSEC (10 * NSEC_PER_SEC)

struct resync {
  pthread_mutex_t lock;   /* owns the rest; never held over I/O; takes only the log's lock */
  pthread_cond_t changed; /* a pass has ended, or the throttle has changed */
  bool in_pass;
  uint64_t cursor;           /* the next chunk to look at in this pass */
  unsigned int busy;         /* jobs at work: what they have copied may not be recorded yet */
  bool stuck;                /* this pass skipped chunks that could not be copied, */
  unsigned long stuck_legs;  /* which are out of sync on these legs; atomic to read */
  uint64_t not_before;       /* the next pass does not begin earlier, */
  unsigned int wakeups;      /* unless jobs_resync_wakeups has changed from this */
  uint64_t rate_limit;       /* bytes per second; 0: none */
  uint64_t rate_at;          /* rate_limit allows the next copy then */
  bool paused;               /* atomic */
  uint64_t rate, last_count; /* atomic: see resync_rate; leg_io_copied when that was measured */
};

/* What a job has copied, but not yet flushed and recorded in the log. */
struct batch {
  struct dm_mirror *mirror;
  void *buffer;
  uint64_t begun, copied, version; /* clock_now, leg_io_copied and members_begin_copy then */
  unsigned long sources;
  unsigned int n;
  struct chunk_run runs[BATCH_RUNS];
};

struct resync *
resync_new (uint64_t rate_limit)
{
  struct resync *r = g_new0 (struct resync, 1);

  pthread_mutex_init (&r->lock, NULL);
  clock_cond_init (&r->changed);
  r->rate_limit = rate_limit;
  return r;
}

void
resync_free (struct resync *r)
{
  pthread_cond_destroy (&r->changed);
  pthread_mutex_destroy (&r->lock);
  g_free (r);
}

static struct resync *
lock (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->resync->lock);
  return m->resync;
}

static void
unlock (struct dm_mirror *m)
{
  pthread_mutex_unlock (&m->resync->lock);
}

/*----------------------------------------------------------------------
 * The throttle
 */

/* The legs to which may be copied now: all; or, while that is paused, only those for which requests
 * may wait in resync_await_quorum.  If there are none, no chunks are reconciled either.
 */
static unsigned long
may_copy_to (const struct dm_mirror *m)
{
  if (jobs_are_stopping (m))
    return 0;
  return dm_mirror_is_paused (m) ? members_needed_for_quorum (m) : ~0UL;
}

static bool
may_copy (const struct dm_mirror *m, const struct chunk_run *run)
{
  return (may_copy_to (m) & (run->targets != 0 ? run->targets : ~0UL)) != 0;
}

/* UNTIL is when a limit of OLD, which is not 0 if that is still to come, allows the next copy.
 * Returns when a limit of NEW does: what was copied already counts.
 */
static uint64_t
convert_rate (uint64_t until, uint64_t old, uint64_t new)
{
  const uint64_t now = clock_now ();

  return until <= now || new == 0 ? now : now + (double)(until - now) * old / new;
}

/* BYTES have been copied since BEGUN.  Wait until the limit allows the next copy and, if clients
 * are active, for twice as long as this one took.
 */
static void
pace (struct dm_mirror *m, uint64_t begun, uint64_t bytes)
{
  const uint64_t now = clock_now ();
  const uint64_t polite =
    jobs_clients_are_active (m) ? now + MIN (2 * (now - begun), NSEC_PER_SEC) : now;
  struct resync *r = lock (m);
  uint64_t limit = r->rate_limit, until = now;

  if (limit != 0)
    until = r->rate_at = MAX (r->rate_at, now) + (double)bytes * NSEC_PER_SEC / limit;
  while (may_copy_to (m) != 0 && clock_now () < MAX (until, polite)) {
    clock_wait (&r->changed, &r->lock, MAX (until, polite));
    if (r->rate_limit != limit)
      until = convert_rate (until, limit, r->rate_limit);
    limit = r->rate_limit;
  }
  unlock (m);
}

void
resync_interrupt (struct dm_mirror *m)
{
  pthread_cond_broadcast (&lock (m)->changed);
  unlock (m);
}

void
dm_mirror_set_rate (struct dm_mirror *m, uint64_t rate)
{
  struct resync *r = lock (m);

  r->rate_at = convert_rate (r->rate_at, r->rate_limit, rate);
  r->rate_limit = rate;
  pthread_cond_broadcast (&r->changed);
  unlock (m);
}

uint64_t
resync_rate_limit (struct dm_mirror *m)
{
  const uint64_t limit = lock (m)->rate_limit;

  unlock (m);
  return limit;
}

bool
dm_mirror_is_paused (const struct dm_mirror *m)
{
  return LOAD (m->resync->paused);
}

void
dm_mirror_set_paused (struct dm_mirror *m, bool paused)
{
  if (__atomic_exchange_n (&m->resync->paused, paused, __ATOMIC_ACQ_REL) == paused)
    return;
  resync_interrupt (m);
  jobs_wake (m, JOB_RESYNC);
  notice (&m->options.sink, paused ? NOTICE_RECOVERY_PAUSED : NOTICE_RECOVERY_RESUMED, -1, NULL,
          "recovery %s", paused ? "is paused until 'dmioctl resume'" : "goes on");
}

uint64_t
resync_rate (const struct dm_mirror *m)
{
  return LOAD (m->resync->rate);
}

void
resync_measure_rate (struct dm_mirror *m, uint64_t interval)
{
  const uint64_t copied = leg_io_copied (m);

  STORE (m->resync->rate, (copied - m->resync->last_count) * NSEC_PER_SEC / interval);
  m->resync->last_count = copied;
}

/*----------------------------------------------------------------------
 * Choosing what to copy next.  Called with the lock.
 */

static uint64_t
chunks_in (const struct dm_mirror *m, uint64_t bytes)
{
  return MAX (bytes / BYTES (dm_log_chunk (m->log)), 1);
}

/* False if there is none from the cursor on; or if a leg in sync has chunks in doubt (S5), since an
 * old write may still change what would be copied from it.
 */
static bool
find_run (struct dm_mirror *m, struct chunk_run *run)
{
  const uint64_t end = mirror_chunks (m), cursor = m->resync->cursor;
  const uint64_t differing =
    members_may_differ (m) ? dm_log_next_unreconciled (m->log, cursor, end) : end;
  const uint64_t most = MAX (chunks_in (m, RUN_BYTES), end / RUN_PART + 1);
  const unsigned long legs = may_copy_to (m);

  if (legs == 0 || (members_in_doubt (m) & members_in_sync (m)) != 0)
    return false;
  *run = (struct chunk_run){ .first = cursor };
  if (dm_log_next_out_of_sync (m->log, legs & members_recovering (m), &run->first, differing,
                               &run->end, &run->targets))
    run->end = MIN (run->end, run->first + most);
  else if (differing < end)
    *run = (struct chunk_run){ differing, differing + 1, 0, dm_log_differs (m->log, differing) };
  else
    return false;
  m->resync->cursor = run->end;
  return true;
}

static bool
has_work (const struct dm_mirror *m)
{
  return members_recovering (m) != 0 || members_may_differ (m);
}

/* While clients are active only one job works.  OTHERS: how many do. */
static bool
is_wanted (struct dm_mirror *m, unsigned int others)
{
  return others == 0 || !jobs_clients_are_active (m);
}

/* True if the caller takes part in a pass now, which may be a new one. */
static bool
enter_pass (struct dm_mirror *m)
{
  struct resync *r = m->resync;
  const bool is_due = clock_now () >= r->not_before || r->wakeups != jobs_resync_wakeups (m);

  if (!r->in_pass && r->busy == 0 && is_due && has_work (m)) {
    r->in_pass = true;
    r->cursor = 0;
    r->stuck = false;
    STORE (r->stuck_legs, 0);
  }
  const bool enters = r->in_pass && is_wanted (m, r->busy);
  r->busy += enters;
  return enters;
}

/*----------------------------------------------------------------------
 * Batches
 */

static void
begin_batch (struct batch *b)
{
  if (b->n > 0)
    return;
  b->version = members_begin_copy (b->mirror);
  b->begun = clock_now ();
  b->copied = leg_io_copied (b->mirror);
  b->sources = 0;
}

/* Flush the legs, and record in the log what was copied (S1).  A target whose flush fails is
 * dropped, and so is a source that has lost writes.  If a source has lost its connection no source
 * is flushed, as it may be back soon; then all of the batch is copied again.  Dropped legs must be
 * durably out of sync before a chunk counts as reconciled: else one of them could be the source
 * after a crash.
 */
static void
end_batch (struct batch *b)
{
  struct dm_mirror *m = b->mirror;
  const unsigned long sources = b->sources & members_in_sync (m) & ~members_unflushed (m);
  const bool offline = (sources & members_offline (m)) != 0;
  unsigned long legs = offline ? 0 : sources;

  if (b->n == 0)
    return;
  for (unsigned int i = 0; i < b->n; i++)
    legs |= b->runs[i].targets != 0 ? b->runs[i].targets : members_in_sync (m);
  const bool flushed =
    reconcile_flush (m, legs & members_written (m)) && members_await_drops (m) == 0;
  for (unsigned int i = 0; i < b->n && !offline; i++)
    if (flushed || b->runs[i].targets != 0)
      members_end_copy (m, b->version, b->sources, &b->runs[i]);
  dm_log_sync (m->log);
  b->n = 0;
}

static void
add_to_batch (struct batch *b, const struct chunk_run *run, unsigned long sources)
{
  struct chunk_run *last = b->n > 0 ? &b->runs[b->n - 1] : NULL;

  b->sources |= sources;
  if (last != NULL && last->end == run->first && run->targets != 0 && last->targets == run->targets)
    last->end = run->end;
  else
    b->runs[b->n++] = *run;
  if (b->n == BATCH_RUNS || clock_now () - b->begun >= BATCH_NSEC ||
      leg_io_copied (b->mirror) - b->copied >= BATCH_BYTES)
    end_batch (b);
}

/* A chunk that cannot be made equal is not copied to recovering legs either. */
static void
note_stuck (struct dm_mirror *m, struct chunk_run run)
{
  if (run.targets == 0)
    dm_log_next_out_of_sync (m->log, members_recovering (m), &run.first, run.end, &run.end,
                             &run.targets);
  struct resync *r = lock (m);
  r->stuck = true;
  STORE (r->stuck_legs, r->stuck_legs | run.targets);
  unlock (m);
}

/* Returns what repair_copy does, or -ECANCELED if the job has to end or to pause. */
static int
copy_paced (struct dm_mirror *m, const struct chunk_run *run, struct copy *copy)
{
  const sector_t end = MIN (run->end * dm_log_chunk (m->log), mirror_sectors (m));
  int r = 0;

  if (dm_log_keep_lease (m->log) < 0)
    return -EIO;
  for (sector_t at = run->first * dm_log_chunk (m->log); at < end; at += REPAIR_PIECE) {
    const sector_t count = MIN (REPAIR_PIECE, end - at);
    const uint64_t begun = clock_now ();

    if (!may_copy (m, run))
      return -ECANCELED;
    r = worse_result (r, repair_copy (m, copy, at, count));
    pace (m, begun, BYTES (count));
  }
  return r;
}

/* If that fails, try each of its chunks; unless all targets have been dropped. */
static void
copy_into_batch (struct batch *b, const struct chunk_run *run)
{
  struct dm_mirror *m = b->mirror;
  struct copy copy = { run->targets != 0 ? COPY_RESYNC : COPY_RECONCILE, run->targets, 0,
                       b->buffer };

  begin_batch (b);
  if (run->targets == 0)
    reconcile_prepare (m);
  const int r = copy_paced (m, run, &copy);
  if (r == 0)
    add_to_batch (b, run, copy.sources);
  else if (r == -ECANCELED || (run->targets != 0 && (run->targets & members_recovering (m)) == 0))
    return;
  else if (run->end - run->first == 1)
    note_stuck (m, *run);
  else
    for (uint64_t i = run->first; i < run->end; i++)
      copy_into_batch (b, &(struct chunk_run){ i, i + 1, .targets = run->targets });
}

static bool
is_still_wanted (struct dm_mirror *m)
{
  const bool wanted = is_wanted (m, lock (m)->busy - 1);

  unlock (m);
  return wanted;
}

/* Copy in steps, so that little is copied again after an interruption.  Of a run that is larger
 * than RUN_BYTES the rest is left to the next pass if clients come.
 */
static void
copy_run (struct batch *b, const struct chunk_run *run)
{
  struct dm_mirror *m = b->mirror;

  for (struct chunk_run step = *run; step.first < run->end && may_copy (m, run);
       step.first = step.end) {
    struct copy zeroes = { COPY_RESYNC, .targets = run->targets };

    if (step.first - run->first >= chunks_in (m, RUN_BYTES) && !is_still_wanted (m))
      break;
    /* What is found or copied must be of the recovery that the batch is for. */
    if (b->n > 0 && members_changed_since (m, b->version) & run->targets)
      end_batch (b);
    begin_batch (b);
    step.end = run->targets != 0 ? repair_skip_zeroes (m, &zeroes, step.first, run->end) : 0;
    if (step.end > step.first)
      add_to_batch (b, &step, zeroes.sources);
    else {
      step.end = MIN (step.first + chunks_in (m, BYTES (REPAIR_PIECE)), run->end);
      copy_into_batch (b, &step);
    }
  }
}

/*----------------------------------------------------------------------
 * Passes
 */

/* Called before a new leg joins.  A copy of the log that is not in use may not have that leg; a
 * start with only that copy would trust it if the stamps of all legs that it has were unchanged
 * (S2).  A chunk is dirty meanwhile, or after a crash the new times would look like somebody else's
 * change.  False if the log cannot be written: then the leg must not join yet.
 */
static bool
bump_in_sync_mtimes (struct dm_mirror *m)
{
  const unsigned long legs = members_in_sync (m);
  unsigned long absent;

  if (dm_log_begin (m->log, 0, 1, &absent) < 0)
    return false;
  leg_io_touch (
    m, legs, "do not start with only copies of the log that were not in use when a leg was added");
  dm_log_end (m->log, 0, 1);
  return true;
}

static void
try_to_join (struct dm_mirror *m, unsigned int leg)
{
  const uint64_t version = members_snapshot (m).version;
  struct bdev_stamp stamp;

  if (dm_log_out_of_sync (m->log, leg) != 0 || members_device_has_failed (m, leg))
    return;
  reconcile_rewrite (m); /* or the join would drop legs that can be repaired */
  if (members_get (m, leg).is_new && !bump_in_sync_mtimes (m))
    return;
  const int r = bdev_stamp (members_bdev (m, leg), &stamp);
  if (r < 0)
    members_drop_unflushed (m, leg, -r);
  else
    members_join (m, leg, version, &stamp);
}

/* No other job is at work, and all that was copied is recorded. */
static void
end_pass (struct dm_mirror *m, bool stuck)
{
  FOR_EACH_LEG (i, members_recovering (m)) {
    if (stuck && dm_log_out_of_sync (m->log, i) > 0)
      members_tell (m, i, NOTICE_LEG_STUCK,
                    ": some chunks that are out of sync on it cannot be read from any region in "
                    "sync; they stay out of sync, and are tried again");
    try_to_join (m, i);
    members_use_in_part (m, i);
  }
  members_end_reconcile (m);
}

/* Called and returns with the lock.  The last job that leaves ends the pass. */
static void
work (struct dm_mirror *m)
{
  struct resync *r = m->resync;
  struct batch batch = { m, .buffer = g_malloc (BYTES (REPAIR_PIECE)) };
  struct chunk_run run;

  while (r->in_pass && is_wanted (m, r->busy - 1) && (r->in_pass = find_run (m, &run))) {
    unlock (m);
    copy_run (&batch, &run);
    lock (m);
  }
  unlock (m);
  end_batch (&batch);
  g_free (batch.buffer);
  if (lock (m)->busy == 1 && !jobs_are_stopping (m)) {
    const bool stuck = r->stuck;

    r->not_before = clock_now () + (stuck ? STUCK_NSEC : PAUSE_NSEC);
    r->wakeups = jobs_resync_wakeups (m);
    unlock (m);
    end_pass (m, stuck);
    pthread_cond_broadcast (&lock (m)->changed);
  }
  r->busy--;
}

uint64_t
resync_job (struct dm_mirror *m)
{
  const struct resync *r = lock (m);

  if (enter_pass (m))
    work (m);
  const bool more = r->in_pass || has_work (m);
  unlock (m);
  return more ? clock_now () + PAUSE_NSEC : JOB_NEVER;
}

bool
resync_is_stuck (struct dm_mirror *m)
{
  const struct resync *r = lock (m);
  const bool stuck = r->stuck && !r->in_pass;

  unlock (m);
  return stuck;
}

void
resync_await_quorum (struct dm_mirror *m, sector_t sector, sector_t count)
{
  while (members_expect_quorum (m, LOAD (m->resync->stuck_legs), sector, count)) {
    struct resync *r = lock (m);

    clock_wait (&r->changed, &r->lock, clock_now () + PAUSE_NSEC);
    unlock (m);
  }
}
