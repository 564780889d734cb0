/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/scan.h"

/* Data and holes are taken in multiples of so many sectors. */
#define LEAST_SECTORS 128
/* The longest wait for the sake of clients. */
#define MOST_REST_NSEC NSEC_PER_SEC

struct throttle {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  pthread_cond_t changed;
  uint64_t limit;          /* bytes per second; 0: none */
  uint64_t next_at;        /* when the limit allows the next step */
  unsigned int interrupts; /* calls of scan_interrupt */
  unsigned int waiters;    /* requests that wait for the resync (Q11) */
  uint64_t worked_until;   /* when the last step of a resync that gives way has ended */
  uint64_t rest_until;     /* when the clients have had their time after those steps */
  bool is_scattered;       /* atomic: see scan_is_scattered */
};

struct throttle *
scan_throttle_new (uint64_t rate_limit)
{
  struct throttle *t = g_new0 (struct throttle, 1);

  pthread_mutex_init (&t->lock, NULL);
  clock_cond_init (&t->changed);
  t->limit = rate_limit;
  return t;
}

void
scan_throttle_free (struct throttle *t)
{
  pthread_cond_destroy (&t->changed);
  pthread_mutex_destroy (&t->lock);
  g_free (t);
}

/* UNTIL is when the OLD limit allows the next step; OLD is not 0 if that time is still to come.
 * Returns when the new LIMIT allows it, counting what was done already.
 */
static uint64_t
convert_rate (uint64_t until, uint64_t old, uint64_t limit)
{
  const uint64_t now = clock_now ();

  return until <= now || limit == 0 ? now : now + (double)(until - now) * old / limit;
}

bool
scan_gives_way (struct dm_mirror *m)
{
  return jobs_clients_are_active (m) && members_needed_for_quorum (m) == 0;
}

bool
scan_is_scattered (const struct dm_mirror *m)
{
  return LOAD (m->throttle->is_scattered);
}

/* The jobs of a resync rest together, so that all of them take only a third of the time.  Time in
 * which their steps overlap counts once.  OWN is the end of the rest for this step alone.
 */
static void
extend_rest (struct throttle *t, uint64_t begun, uint64_t own)
{
  const uint64_t now = clock_now (), from = MAX (begun, t->worked_until);
  const uint64_t until = MAX (t->rest_until, from) + 3 * (now - from);

  t->rest_until = CLAMP (until, own, now + MOST_REST_NSEC);
  t->worked_until = now;
}

/* Wait after a step that has run since BEGUN, and of which BYTES count for the limit.  INTERRUPTS
 * is the count from before the step.  Requests may be waiting for a step that IS_RESYNC.
 */
static void
wait_after_step (struct dm_mirror *m, uint64_t begun, uint64_t bytes, unsigned int interrupts,
                 bool is_resync)
{
  struct throttle *t = m->throttle;
  const uint64_t now = clock_now ();
  const uint64_t polite = scan_gives_way (m) ? now + MIN (2 * (now - begun), MOST_REST_NSEC) : now;
  const bool is_shared = is_resync && polite > now;
  const uint64_t *const rest = is_shared ? &t->rest_until : &polite;

  pthread_mutex_lock (&t->lock);
  if (is_shared)
    extend_rest (t, begun, polite);
  uint64_t limit = t->limit, until = now;
  if (limit != 0 && bytes > 0)
    until = t->next_at = MAX (t->next_at, now) + (double)bytes * NSEC_PER_SEC / limit;
  while (t->interrupts == interrupts && !jobs_are_stopping (m) && !(is_resync && t->waiters > 0) &&
         clock_now () < MAX (until, *rest)) {
    clock_wait (&t->changed, &t->lock, MAX (until, *rest));
    if (t->limit != limit)
      until = convert_rate (until, limit, t->limit);
    limit = t->limit;
  }
  if (is_resync && t->waiters > 0)
    t->next_at = now;
  pthread_mutex_unlock (&t->lock);
}

void
scan_throttle (struct dm_mirror *m, uint64_t begun, uint64_t bytes)
{
  wait_after_step (m, begun, bytes, LOAD (m->throttle->interrupts), false);
}

bool
scan_begin_wait (struct dm_mirror *m)
{
  if (members_needed_for_quorum (m) == 0)
    return false;
  pthread_mutex_lock (&m->throttle->lock);
  if (m->throttle->waiters++ == 0)
    pthread_cond_broadcast (&m->throttle->changed);
  pthread_mutex_unlock (&m->throttle->lock);
  return true;
}

void
scan_end_wait (struct dm_mirror *m, bool has_begun)
{
  if (!has_begun)
    return;
  pthread_mutex_lock (&m->throttle->lock);
  m->throttle->waiters--;
  pthread_mutex_unlock (&m->throttle->lock);
}

void
scan_interrupt (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->throttle->lock);
  STORE (m->throttle->interrupts, m->throttle->interrupts + 1);
  pthread_cond_broadcast (&m->throttle->changed);
  pthread_mutex_unlock (&m->throttle->lock);
}

void
dm_mirror_set_rate (struct dm_mirror *m, uint64_t rate)
{
  struct throttle *t = m->throttle;

  pthread_mutex_lock (&t->lock);
  t->next_at = convert_rate (t->next_at, t->limit, rate);
  STORE (t->limit, rate);
  pthread_cond_broadcast (&t->changed);
  pthread_mutex_unlock (&t->lock);
}

uint64_t
scan_rate_limit (struct dm_mirror *m)
{
  return LOAD (m->throttle->limit);
}

/* How many of COUNT sectors to take at once: little more than one extent of the source. */
static sector_t
count_data (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct bdev_extent extent;
  const unsigned int source = compare_choose_source (m, members_in_sync (m));

  count = MIN (count, COMPARE_SECTORS - sector % COMPARE_SECTORS);
  if (leg_io_extents (m, source, sector, count, &extent, 1) != 1)
    return count;
  const sector_t whole = extent.length / BYTES (LEAST_SECTORS) * LEAST_SECTORS;
  return MIN (count, extent.zero && whole > 0 ? whole : whole + LEAST_SECTORS);
}

/* Digests leave out the holes within a piece, which would else cost round trips each.  They do not
 * count for the rate limit.
 */
static bool
goes_by_digests (const struct repair *r)
{
  return r->kind == REPAIR_RESYNC && remote_compare_legs (r->mirror, r->targets) == r->targets;
}

/* To skip a hole takes as many round trips as to compare the PIECE of that many sectors by digests.
 */
static bool
is_worth_skipping (const struct repair *r, sector_t sector, sector_t piece)
{
  struct dm_mirror *m = r->mirror;
  const unsigned int source = compare_choose_source (m, members_in_sync (m));
  struct bdev_extent extent;

  return !goes_by_digests (r) || (leg_io_extents (m, source, sector, piece, &extent, 1) == 1 &&
                                  extent.zero && extent.length >= BYTES (piece));
}

/* repair_range, which also notes how much the jobs of a resync copy of what they compare. */
static int
repair_and_measure (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  const uint64_t copied_before = leg_io_copied (m), compared_before = repair_compared (m);
  const int result = repair_range (r, sector, count);
  const uint64_t copied = leg_io_copied (m) - copied_before;

  if (r->kind >= REPAIR_RESYNC)
    STORE (m->throttle->is_scattered, goes_by_digests (r) && copied > 0 &&
                                        copied <= (repair_compared (m) - compared_before) / 2);
  return result;
}

int
scan_step (struct repair *r, sector_t sector, sector_t *count)
{
  struct dm_mirror *m = r->mirror;
  const unsigned int interrupts = LOAD (m->throttle->interrupts);
  const uint64_t begun = clock_now ();
  const sector_t piece = MIN (*count, COMPARE_SECTORS - sector % COMPARE_SECTORS);
  const sector_t holes =
    is_worth_skipping (r, sector, piece) ? repair_skip_holes (r, sector, *count) : 0;

  if (holes > 0) {
    *count = holes;
    return 1;
  }
  *count = goes_by_digests (r) || (r->kind == REPAIR_RECONCILE && recent_is_known (m)) ?
             piece :
             count_data (m, sector, *count);
  if (r->kind == REPAIR_SCRUB)
    leg_io_uncache (m, members_in_sync (m), sector, *count);
  const int result = repair_and_measure (r, sector, *count);
  const sector_t exempt =
    goes_by_digests (r) && scan_rate_limit (m) != 0 ? repair_io_sum_holes (m, sector, *count) : 0;

  wait_after_step (m, begun, r->kind >= REPAIR_RESYNC ? BYTES (*count - exempt) : 0, interrupts,
                   r->kind == REPAIR_RESYNC || r->kind == REPAIR_RECONCILE);
  return result;
}
