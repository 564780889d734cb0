/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/repair.h"

/* So many sectors are compared at once for a read. */
#define AGREE_SECTORS 512

struct reconcile {
  struct range_locks chunks; /* that a reader is reconciling; taken before rewriting */
  pthread_mutex_t rewriting; /* owns the rest; taken before the ranges */
  uint64_t next_try, delay;  /* of the rewrite (clock_now), and the delay after it */
  unsigned int losses;       /* members_losses when these two were last reset */
};

struct reconcile *
reconcile_new (void)
{
  struct reconcile *r = g_new0 (struct reconcile, 1);

  range_locks_init (&r->chunks);
  pthread_mutex_init (&r->rewriting, NULL);
  r->delay = RETRY_FIRST_DELAY;
  return r;
}

void
reconcile_free (struct reconcile *r)
{
  pthread_mutex_destroy (&r->rewriting);
  range_locks_fini (&r->chunks);
  g_free (r);
}

/* The only leg in sync could not be written again.  Go on reading it, but let flushes fail until it
 * has been rewritten.  Not if it cannot be reached, or it was the log or the checksums that could
 * not be written.
 */
int
reconcile_excuse (struct dm_mirror *m, int result, uint64_t refused)
{
  const unsigned long in_sync = members_in_sync (m);

  if (result != -EIO || COUNT (in_sync) != 1 || members_is_outage (m) ||
      leg_io_count_refused_copies (m) != refused || dm_log_keep_lease (m->log) < 0)
    return result;
  members_distrust (m, in_sync);
  return 0;
}

/* A client is waiting, so the throttle does not apply. */
static int
repair_now (struct dm_mirror *m, enum repair_kind kind, sector_t sector, sector_t count)
{
  const uint64_t refused = leg_io_count_refused_copies (m);
  struct repair r = { m, .kind = kind };
  int result = dm_log_keep_lease (m->log);

  count = MIN (count, mirror_sectors (m) - sector);
  const sector_t holes = result == 0 && sector % DM_SUM_SECTORS == 0 && count >= DM_SUM_SECTORS ?
                           repair_skip_holes (&r, sector, count) :
                           0;
  if (result == 0 && holes < count)
    result = repair_range (&r, sector + holes, count - holes);
  repair_clear (&r);
  return kind == REPAIR_RECONCILE ? reconcile_excuse (m, result, refused) : result;
}

/*----------------------------------------------------------------------
 * Rewriting.  An unflushed leg may show data that is not durable, although later flushes succeed.
 */

/* Returns 0, or 1 if some chunks cannot be read now, or a negative errno.  Such a chunk stays
 * dirty, and is written to all legs when it can be read.
 */
static int
rewrite_dirty (struct dm_mirror *m)
{
  const sector_t chunk = dm_log_chunk (m->log);
  const uint64_t end = mirror_chunks (m);
  bool unread = false;

  for (uint64_t i = 0; (i = dm_log_next_dirty (m->log, i)) < end; i++) {
    const int r = repair_now (m, REPAIR_REWRITE, i * chunk, chunk);

    if (r == -ENODATA)
      members_unreconcile (m, i * chunk, 1);
    else if (r < 0)
      return r;
    unread = unread || r < 0;
  }
  repair_report_chosen (m);
  return leg_io_flush_with_sums (m, members_in_sync (m)) == 0 ? unread : -EIO;
}

/* While a leg is recovering the delay has no limit, since its resync has to fit between two tries.
 */
static uint64_t
longest_delay (const struct dm_mirror *m)
{
  return members_recovering (m) == 0 ? RETRY_LAST_DELAY : UINT64_MAX / 4;
}

/* A try that fails delays the next, so no try is wasted while no leg in sync can be reached, or no
 * copy of the log can be written.  A new loss is tried at once, whatever has failed before.
 */
static bool
is_worth_a_try (struct dm_mirror *m, unsigned int losses)
{
  struct reconcile *r = m->reconcile;
  unsigned int all;

  if (r->losses != losses) {
    r->losses = losses;
    r->next_try = 0;
    r->delay = RETRY_FIRST_DELAY;
  }
  /* The leg for which the delay became long may have left. */
  r->next_try = MIN (r->next_try, clock_now () + longest_delay (m));
  return clock_now () >= r->next_try && !members_is_outage (m) && dm_log_copies (m->log, &all) > 0;
}

/* bdev_flush_again comes first: if any thread's flush of these legs fails after it, the device
 * remembers that, and the flush at the end of rewrite_dirty fails, too.  That flush also covers
 * what clients write to the legs meanwhile.
 */
static void
try_to_rewrite (struct dm_mirror *m)
{
  struct reconcile *r = m->reconcile;
  const unsigned int losses = members_losses (m);

  if (!is_worth_a_try (m, losses))
    return;
  const unsigned long legs = members_begin_rewrite (m);
  FOR_EACH_LEG (i, legs & members_reachable (m)) /* or the loss would count again later */
    bdev_renew_cache_id (members_bdev (m, i));
  FOR_EACH_LEG (i, legs)
    bdev_flush_again (members_bdev (m, i));
  const int result = rewrite_dirty (m);
  if (members_end_rewrite (m, legs, losses, result >= 0,
                           result > 0 ? ", except what cannot be read" : "")) {
    r->delay = RETRY_FIRST_DELAY;
    if (dm_sum_is_on (m->sums)) /* only now does a flush make them sure after a crash (E4) */
      leg_io_flush_with_sums (m, members_in_sync (m));
  }
  else {
    r->next_try = clock_now () + r->delay;
    r->delay = MIN (2 * r->delay, longest_delay (m));
  }
}

int
reconcile_rewrite (struct dm_mirror *m)
{
  if (members_unflushed (m) == 0)
    return 0;
  pthread_mutex_lock (&m->reconcile->rewriting);
  if (members_unflushed (m) != 0)
    try_to_rewrite (m);
  pthread_mutex_unlock (&m->reconcile->rewriting);
  return members_unflushed (m) == 0 ? 0 : -EIO;
}

/*----------------------------------------------------------------------
 * Reconciling
 */

void
reconcile_prepare (struct dm_mirror *m)
{
  if (COUNT (members_in_sync (m)) > 1)
    reconcile_rewrite (m);
}

/* Legs that cannot be flushed may differ again at any time.  If all in sync are like that, one goes
 * on alone.  It is not dead, since it has just been reconciled.
 */
static void
keep_one_unflushed (struct dm_mirror *m, unsigned long reconciled)
{
  const unsigned long in_sync = members_in_sync (m);

  if (COUNT (in_sync) < 2 || (in_sync & ~(reconciled & members_unflushed (m))) != 0)
    return;

  struct leg_failure failure = { DM_IO_FLUSH, .source = 1UL << compare_choose_source (m, in_sync) };

  FOR_EACH_LEG (i, in_sync)
    leg_failure_add (&failure, i, EIO);
  members_drop (m, &failure);
}

bool
reconcile_flush (struct dm_mirror *m, unsigned long legs)
{
  const unsigned long reconciled = legs & members_unflushed (m);

  if (leg_io_flush_with_sums (m, legs) == 0)
    return true;
  keep_one_unflushed (m, reconciled);

  const unsigned long in_sync = members_in_sync (m);
  return COUNT (in_sync) == 1 && in_sync == members_unflushed (m);
}

/* If this fails and a leg has been dropped meanwhile, it is tried again with the others.  Such a
 * leg must not be the source after another crash.
 */
static int
reconcile_range (struct dm_mirror *m, sector_t sector, sector_t count)
{
  for (;;) {
    const unsigned long legs = members_in_sync (m);
    const int r = repair_now (m, REPAIR_RECONCILE, sector, count);

    if (r == 0 && reconcile_flush (m, legs))
      return members_await_drops (m);
    if (members_in_sync (m) == legs)
      return r < 0 ? r : -EIO;
  }
}

static int
reconcile_chunk (struct dm_mirror *m, uint64_t chunk)
{
  struct range_lock turn;
  int r = 0;

  range_lock (&m->reconcile->chunks, &turn, chunk, 1);
  if (dm_log_next_unreconciled (m->log, chunk, chunk + 1) == chunk) {
    const unsigned int differs = dm_log_differs (m->log, chunk);

    reconcile_prepare (m);
    r = reconcile_range (m, chunk * dm_log_chunk (m->log), dm_log_chunk (m->log));
    if (r == 0)
      dm_log_reconciled (m->log, chunk, differs);
  }
  range_unlock (&m->reconcile->chunks, &turn);
  return r;
}

int
reconcile_chunks (struct dm_mirror *m, sector_t sector, sector_t count)
{
  sector_t equal;
  int r = 0;

  while (r == 0 && members_may_differ (m) &&
         (equal = members_count_equal (m, sector, count)) < count)
    r = reconcile_chunk (m, (sector + equal) / dm_log_chunk (m->log));
  return r;
}

/*----------------------------------------------------------------------
 * Reads
 */

/* True if only the process has died: all legs in sync have what the last server wrote to these
 * sectors, and nothing has been lost since.
 */
static bool
is_only_unflushed (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return recent_count_inherited (m, sector, count) == count &&
         (members_in_sync (m) & ~members_kept_cache (m)) == 0 && members_unflushed (m) == 0;
}

/* True if no reconcile will change this piece.  Data that the last server failed to flush is
 * dropped from the caches first; what stays there is still going to be written.
 */
static bool
piece_agrees (struct comparison *s, sector_t sector, sector_t count)
{
  struct dm_mirror *m = s->mirror;
  struct range_lock range;

  range_lock (m->ranges, &range, sector, count);
  leg_io_uncache (m, members_in_sync (m), sector, count);
  bool agrees = compare_run (s, sector, count) == 0 && s->n > 0;

  for (const struct finding *f = s->findings; agrees && f < s->findings + s->n; f++)
    agrees = (s->legs & ~f->right) == 0 && !f->unverified &&
             f->verdict == (f->trust == DM_SUM_UNKNOWN ? VERDICT_AGREED : VERDICT_PROVED);
  range_unlock (m->ranges, &range);
  return agrees;
}

/* Where the legs agree after kill -9, a read is served as the last server would have served it.  So
 * it does not wait until all that they have in their caches is flushed.
 */
static bool
agrees_in_cache (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct comparison s = { .mirror = m };
  bool agrees = is_only_unflushed (m, sector, count);

  verify_whole_blocks (m, &sector, &count);
  for (sector_t done = 0; agrees && done < count; done += AGREE_SECTORS)
    agrees = piece_agrees (&s, sector + done, MIN (AGREE_SECTORS, count - done));
  compare_clear (&s);
  return agrees && members_await_drops (m) == 0 && is_only_unflushed (m, sector, count);
}

/* If the whole chunks cannot be reconciled, other sectors of them may be unreadable.  Then only
 * these sectors are reconciled, which the log does not record.
 */
int
reconcile_for_read (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (members_count_equal (m, sector, count) == count || agrees_in_cache (m, sector, count) ||
      reconcile_chunks (m, sector, count) == 0)
    return 0;
  return reconcile_range (m, sector, count);
}
