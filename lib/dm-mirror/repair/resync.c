/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs go through the volume together, pass after pass.  Each takes the next chunks that have
 * to be copied, and records what it has copied in batches, after a flush of the targets and
 * sources.  At the end of a pass, recovering legs on which no chunk is out of sync join.  If chunks
 * are left, because they were written or a copy failed meanwhile, another pass follows.  While
 * clients are active the jobs work for a third of the time.  While the resync is paused, passes
 * find nothing to copy, but legs that lack nothing still join.
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair-private.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/scan.h"

/* How much one job takes at once: so many bytes, or this part of the volume if that is more.
 * Otherwise the holes of a large volume would fill thousands of batches, each with its flushes.
 */
#define RUN_BYTES (64 * 1024 * 1024)
#define RUN_PART 8192

/* A batch ends when it has this many runs or bytes, or is this old. */
#define BATCH_RUNS 256
#define BATCH_BYTES (256 * 1024 * 1024)
#define BATCH_NSEC NSEC_PER_SEC
/* With a majority log, the end of a batch costs a new connection and a commit over the network. */
#define FAR_BATCH_NSEC (4 * NSEC_PER_SEC)

/* The delay before the next pass: normally, and if some chunks could not be copied. */
#define PAUSE_NSEC (NSEC_PER_SEC / 10)
#define STUCK_NSEC (10 * NSEC_PER_SEC)

struct resync {
  pthread_mutex_t lock;   /* owns the rest; never held over I/O; takes only the log's lock */
  pthread_cond_t changed; /* a pass has ended */
  bool in_pass;
  uint64_t cursor;           /* the next chunk to look at in this pass */
  unsigned int busy;         /* jobs at work: what they have copied may not be recorded yet */
  bool stuck;                /* this pass skipped chunks that could not be copied, */
  unsigned long stuck_legs;  /* which are out of sync on these legs; atomic to read */
  uint64_t not_before;       /* the next pass does not begin earlier, */
  unsigned int wakeups;      /* unless jobs_resync_wakeups has changed from this */
  bool paused;               /* atomic */
  uint64_t rate, last_count; /* atomic: see resync_rate; repair_compared when that was measured */
};

/* What a job has copied, but not yet flushed and recorded in the log. */
struct batch {
  struct dm_mirror *mirror;
  struct repair repair;            /* has the sources */
  uint64_t begun, copied, version; /* clock_now, leg_io_copied and members_begin_copy then */
  unsigned int n;
  struct chunk_run runs[BATCH_RUNS];
};

struct resync *
resync_new (void)
{
  struct resync *r = g_new0 (struct resync, 1);

  pthread_mutex_init (&r->lock, NULL);
  clock_cond_init (&r->changed);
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
 * Pause and rate
 */

/* The legs that may be copied to now: all, or during a pause only those for which requests may wait
 * in resync_await_quorum.  If there are none, no chunks are reconciled either.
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
  scan_interrupt (m);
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
  const uint64_t compared = repair_compared (m);

  STORE (m->resync->rate, (compared - m->resync->last_count) * NSEC_PER_SEC / interval);
  m->resync->last_count = compared;
}

/*----------------------------------------------------------------------
 * Choosing what to copy next.  Called with the lock.
 */

static uint64_t
chunks_in (const struct dm_mirror *m, uint64_t bytes)
{
  return MAX (bytes / BYTES (dm_log_chunk (m->log)), 1);
}

/* The chunks from FIRST on that have to be reconciled, and can be recorded together. */
static struct chunk_run
find_differing (struct dm_mirror *m, uint64_t first, uint64_t end)
{
  struct chunk_run run = { first, first + 1, 0, dm_log_differs (m->log, first) };

  while (run.end < end && dm_log_next_unreconciled (m->log, run.end, run.end + 1) == run.end &&
         dm_log_differs (m->log, run.end) == run.differs)
    run.end++;
  return run;
}

/* Find the next chunks from the cursor on.  False if there are none; or if a leg in sync has chunks
 * in doubt (S5), since an old write may still change what would be copied from it.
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
    *run = find_differing (m, differing, MIN (differing + most, end));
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

/* While clients are active only one job works, unless it mostly waits for round trips.  OTHERS: how
 * many work. */
static bool
is_wanted (struct dm_mirror *m, unsigned int others)
{
  return others == 0 || !scan_gives_way (m) || scan_is_scattered (m);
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
  b->repair.sources = 0;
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
  const unsigned long sources = b->repair.sources & members_in_sync (m) & ~members_unflushed (m);
  const bool offline = (sources & members_offline (m)) != 0;
  unsigned long legs = offline ? 0 : sources;

  if (b->n == 0)
    return;
  for (unsigned int i = 0; i < b->n; i++)
    legs |= b->runs[i].targets != 0 ? b->runs[i].targets : members_in_sync (m);
  const bool flushed =
    reconcile_flush (m, legs & members_written (m)) && members_await_drops (m) == 0;
  leg_io_advance_generation (m, legs & members_recovering (m));
  for (unsigned int i = 0; i < b->n && !offline; i++)
    if (flushed || b->runs[i].targets != 0)
      members_end_copy (m, b->version, b->repair.sources, &b->runs[i]);
  dm_log_sync (m->log);
  b->n = 0;
}

static void
add_to_batch (struct batch *b, const struct chunk_run *run)
{
  struct chunk_run *last = b->n > 0 ? &b->runs[b->n - 1] : NULL;

  if (last != NULL && last->end == run->first && last->targets == run->targets &&
      last->differs == run->differs)
    last->end = run->end;
  else
    b->runs[b->n++] = *run;
  if (b->n == BATCH_RUNS ||
      clock_now () - b->begun >= (b->mirror->has_majority ? FAR_BATCH_NSEC : BATCH_NSEC) ||
      leg_io_copied (b->mirror) - b->copied >= BATCH_BYTES)
    end_batch (b);
}

/* A chunk that cannot be reconciled is not copied to recovering legs either. */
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

/* Scan the chunks of RUN from the first on, until a piece of data is done and a chunk ends.  Sets
 * run->end to that.  Returns what repair_range does, or -ECANCELED if the job has to end or to
 * pause.
 */
static int
scan_chunks (struct batch *b, struct chunk_run *run)
{
  struct dm_mirror *m = b->mirror;
  const sector_t chunk = dm_log_chunk (m->log);
  sector_t at = run->first * chunk, end = MIN (run->end * chunk, mirror_sectors (m)), count;
  int r = dm_log_keep_lease (m->log);

  b->repair.kind = run->targets != 0 ? REPAIR_RESYNC : REPAIR_RECONCILE;
  b->repair.targets = run->targets;
  for (const bool may_write = r == 0; may_write && at < end; at += count) {
    if (!may_copy (m, run))
      return -ECANCELED;
    count = end - at;
    const uint64_t refused = leg_io_count_refused_copies (m);
    const int step = scan_step (&b->repair, at, &count);

    r = worse_result (r, MIN (run->targets != 0 ? step : reconcile_excuse (m, step, refused), 0));
    run->end = (at + count + chunk - 1) / chunk;
    end = MIN (end, run->end * chunk);
  }
  return r;
}

/* Copy the first chunks of RUN.  If that fails, try each chunk alone, unless all targets have been
 * dropped.  Returns the next chunk.
 */
static uint64_t
copy_into_batch (struct batch *b, struct chunk_run run)
{
  struct dm_mirror *m = b->mirror;

  /* A batch must not span two resyncs of a leg. */
  if (b->n > 0 && members_changed_since (m, b->version) & run.targets)
    end_batch (b);
  if (run.targets == 0)
    reconcile_prepare (m);
  begin_batch (b);
  const int r = scan_chunks (b, &run);
  if (r == 0)
    add_to_batch (b, &run);
  else if (r == -ECANCELED || (run.targets != 0 && (run.targets & members_recovering (m)) == 0))
    return UINT64_MAX;
  else if (run.end - run.first == 1)
    note_stuck (m, run);
  else
    for (uint64_t i = run.first; i < run.end; i++)
      copy_into_batch (b, (struct chunk_run){ i, i + 1, run.targets, run.differs });
  return run.end;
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

  for (struct chunk_run rest = *run; rest.first < run->end;) {
    if (rest.first - run->first >= chunks_in (m, RUN_BYTES) && !is_still_wanted (m))
      break;
    if (run->targets == 0) /* a reader may have done some, and they may be clean */
      rest.first = dm_log_next_unreconciled (m->log, rest.first, run->end);
    if (rest.first < run->end)
      rest.first = copy_into_batch (b, rest);
  }
}

/*----------------------------------------------------------------------
 * Passes
 */

/* Called before a new leg joins.  A copy of the log that is not in use may not know that leg, and a
 * start with only that copy would trust it if the stamps of all legs that it knows were unchanged
 * (S2).  A chunk is dirty meanwhile, since after a crash the new mtimes would else look like
 * outside writes.  False if the log cannot be written: then the leg must not join yet.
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
  if (leg_io_stamp (m, leg, &stamp))
    members_join (m, leg, version, &stamp);
}

/* No other job is at work, and all that was copied is recorded. */
static void
end_pass (struct dm_mirror *m, bool stuck)
{
  FOR_EACH_LEG (i, members_recovering (m)) {
    if (stuck && dm_log_out_of_sync (m->log, i) > 0)
      members_notify (m, i, NOTICE_LEG_STUCK,
                      ": some chunks that are out of sync on it cannot be read from any region in "
                      "sync; they stay out of sync, and are tried again");
    try_to_join (m, i);
    members_use_in_part (m, i);
  }
  remote_compare_disconnect (m);
  repair_report_chosen (m);
  if (members_may_differ (m) &&
      members_count_equal (m, 0, mirror_sectors (m)) == mirror_sectors (m) &&
      mirror_damage_record (m))
    dm_log_end_unproven (m->log);
  members_end_reconcile (m);
  if (!members_may_differ (m))
    recent_forget (m);
}

/* Called and returns with the lock.  The last job that leaves ends the pass. */
static void
work (struct dm_mirror *m)
{
  struct resync *r = m->resync;
  struct batch batch = { m, .repair.mirror = m };
  struct chunk_run run;

  while (r->in_pass && is_wanted (m, r->busy - 1) && (r->in_pass = find_run (m, &run))) {
    unlock (m);
    reclaim_trimmed (m);
    copy_run (&batch, &run);
    lock (m);
  }
  unlock (m);
  end_batch (&batch);
  repair_clear (&batch.repair);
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
    const bool has_begun = scan_begin_wait (m);
    struct resync *r = lock (m);

    clock_wait (&r->changed, &r->lock, clock_now () + PAUSE_NSEC);
    unlock (m);
    scan_end_wait (m, has_begun);
  }
}
