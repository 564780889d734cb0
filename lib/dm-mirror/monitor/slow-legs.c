/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* All legs get the same writes and flushes, so their times can be compared.  A leg lags in a
 * request if it takes far longer than the others (base/lag.h).  It is a candidate if it lags in
 * most requests for several rounds, and clients lose a good part of their time by that.
 *
 * But a deep queue gathers at the slowest leg, however small the difference is.  So writes mark a
 * leg as slow only if it also lags in a few lone writes, which run while no other write does.
 * Flushes share their work, and form no such queue.  Nor does a queue explain a stall, in which no
 * request ends on a leg: stalls mark a leg as slow by the share of the time that they cost, even if
 * most requests are quick.
 */

#include <config.h>

#include <errno.h>

#include "base/lag.h"
#include "base/probation.h"
#include "dm-mirror/monitor/slow-legs.h"

/* Less than TCP takes to send a lost packet again, and more than a busy processor explains. */
#define STALL_NSEC (NSEC_PER_SEC / 20)
#define HALF_LIFE_NSEC (10 * NSEC_PER_SEC)
/* A few quick writes do not show that stalls have ended. */
#define WRITES_AFTER_STALLS 100

/* A round lasts at least so long, and has so many requests of its kind. */
#define ROUND_NSEC (NSEC_PER_SEC * 9 / 10)
#define ROUND_REQUESTS 3
#define LOST_PART 4
#define CANDIDATE_ROUNDS 4
#define LONE_WRITES 8
/* After lone writes have cleared a leg, no leg becomes a candidate for this long. */
#define CLEARED_NSEC (15 * NSEC_PER_SEC)
/* A slow leg that stays in sync is cleared after this many good rounds, or this long without a bad
 * round.
 */
#define GOOD_ROUNDS 10
#define SLOW_NSEC (600 * NSEC_PER_SEC)

/* The longest pause between two probations. */
#define PAUSE_NSEC (30 * NSEC_PER_SEC)
#define MOST_PROBATION_SECTORS 2048

/* Sums over the requests of one kind in which a leg has lagged. */
struct lag {
  uint64_t requests, sectors, own_nsec, others_nsec;
};

struct timed_leg {
  struct lag lags[TIMED_REQUESTS];         /* in this round */
  unsigned int bad_rounds[TIMED_REQUESTS]; /* in a row */
  unsigned int good_rounds;
  uint64_t heard_at; /* when the last long request has ended */
  struct lag_meter stalls;
  uint64_t slow_until; /* atomic to read */
  enum slow_legs_request slow_in;
  struct lag evidence; /* the lags that showed it to be slow */
  bool is_by_stalls;

  bool owes_probation, is_taken_out;
  struct probation_terms probation;
  uint64_t out_since, judged_at, backoff, back_since;
};

struct slow_legs {
  uint64_t requests[TIMED_REQUESTS]; /* atomic: in this round */
  uint64_t reading;                  /* atomic: nsec of long reads for writes, in their round */
  unsigned long candidates, slow;    /* atomic to read */

  pthread_mutex_t lock;   /* owns the rest; a leaf */
  unsigned long stalling; /* legs that stalls have marked as slow since the last review */
  uint64_t round_since[TIMED_REQUESTS], cleared_until;
  uint64_t stalled[DM_IO_MAX_REGIONS], halved_at; /* nsec that each leg has cost lately */
  struct timed_leg legs[DM_IO_MAX_REGIONS];
};

struct slow_legs *
slow_legs_new (void)
{
  struct slow_legs *p = g_new0 (struct slow_legs, 1);

  pthread_mutex_init (&p->lock, NULL);
  return p;
}

void
slow_legs_free (struct slow_legs *p)
{
  pthread_mutex_destroy (&p->lock);
  g_free (p);
}

/*----------------------------------------------------------------------
 * Requests
 */

inline bool
slow_legs_wants_lone_write (const struct dm_mirror *m)
{
  return LOAD (m->slow_legs->candidates) != 0 &&
         LOAD (m->slow_legs->requests[TIMED_LONE_WRITE]) < LONE_WRITES;
}

/* Called with the lock. */
static void
mark_slow (struct slow_legs *p, unsigned int leg, enum slow_legs_request kind,
           const struct lag *evidence)
{
  p->legs[leg].slow_in = kind;
  p->legs[leg].evidence = *evidence;
  p->legs[leg].good_rounds = 0;
  p->legs[leg].is_by_stalls = false;
  STORE (p->legs[leg].slow_until, clock_now () + SLOW_NSEC);
}

/* Called with the lock.  True if LEG is to blame.  If the OTHERS stall as much, the fault is on
 * this side, as in the cable of this host. */
static bool
note_stall (struct slow_legs *p, unsigned int leg, unsigned long others, uint64_t lost)
{
  const uint64_t halvings = (clock_now () - p->halved_at) / HALF_LIFE_NSEC;

  p->halved_at += halvings * HALF_LIFE_NSEC;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    p->stalled[i] >>= MIN (halvings, 63);
  p->stalled[leg] += lost;
  return lag_meter_note (&p->legs[leg].stalls, lost) &&
         lag_is_far (p->stalled[leg], lag_median (others, p->stalled));
}

/* A request has taken long on this leg.  OTHERS have done it, too. */
static void
note_long (struct slow_legs *p, unsigned int leg, enum slow_legs_request kind, sector_t count,
           unsigned long others, const struct dm_io_result *results)
{
  struct timed_leg *l = &p->legs[leg];
  struct lag *lag = &l->lags[kind];
  uint64_t nsec[DM_IO_MAX_REGIONS];

  FOR_EACH_LEG (i, others)
    nsec[i] = results[i].nsec;
  const struct lag one = { 1, count, results[leg].nsec, lag_median (others, nsec) };

  pthread_mutex_lock (&p->lock);
  const uint64_t now = clock_now ();
  const uint64_t stall = MIN (one.own_nsec, now - l->heard_at);

  l->heard_at = now;
  if (lag_is_far (one.own_nsec, one.others_nsec))
    *lag = (struct lag){ lag->requests + 1, lag->sectors + count, lag->own_nsec + one.own_nsec,
                         lag->others_nsec + one.others_nsec };
  if (stall >= STALL_NSEC && lag_is_far (stall, one.others_nsec) &&
      note_stall (p, leg, others, stall - one.others_nsec)) {
    mark_slow (p, leg, kind, &one);
    l->is_by_stalls = true;
    p->stalling |= 1UL << leg;
  }
  pthread_mutex_unlock (&p->lock);
}

inline void
slow_legs_note (struct dm_mirror *m, enum slow_legs_request kind, sector_t count,
                unsigned long legs, const struct dm_io_result *results)
{
  FOR_EACH_LEG (i, legs)
    if (results[i].nsec >= LAG_FLOOR_NSEC)
      note_long (m->slow_legs, i, kind, count, legs & members_in_sync (m) & ~(1UL << i), results);
  __atomic_add_fetch (&m->slow_legs->requests[kind], 1, __ATOMIC_RELAXED);
}

void
slow_legs_note_reading (struct dm_mirror *m, uint64_t nsec)
{
  if (nsec >= LAG_FLOOR_NSEC)
    __atomic_add_fetch (&m->slow_legs->reading, nsec, __ATOMIC_RELAXED);
}

/* When a server times out, not all of its requests get ETIMEDOUT. */
inline void
slow_legs_note_failures (struct dm_mirror *m, unsigned long failed,
                         const struct dm_io_result *results)
{
  FOR_EACH_LEG (i, m->watcher.timeout != 0 ? failed : 0)
    if (results[i].nsec >= (results[i].error == ETIMEDOUT ? NSEC_PER_SEC : m->watcher.timeout) / 2)
      slow_legs_demand_probation (m, i);
}

/*----------------------------------------------------------------------
 * Rounds.  Called with the lock.
 */

/* Returns true if the leg is slow, and holds clients up now. */
static bool
review_leg (struct slow_legs *p, unsigned int leg, enum slow_legs_request kind, uint64_t requests,
            uint64_t now)
{
  struct timed_leg *l = &p->legs[leg];
  const struct lag *lag = &l->lags[kind];
  const bool lags = lag->requests > requests / 2;
  const uint64_t lost =
    lag->own_nsec - lag->others_nsec + (kind == TIMED_WRITE ? LOAD (p->reading) : 0);
  const bool is_bad = lags && lost >= (now - p->round_since[kind]) / LOST_PART;

  l->bad_rounds[kind] = is_bad ? l->bad_rounds[kind] + 1 : 0;
  if (lags) {
    STORE (l->slow_until, now + SLOW_NSEC);
    l->good_rounds = 0;
  }
  else if ((kind == TIMED_FLUSH) == (l->slow_in == TIMED_FLUSH) && ++l->good_rounds >= GOOD_ROUNDS)
    STORE (p->slow, p->slow & ~(1UL << leg));

  if (kind == TIMED_LONE_WRITE ? !lags || !(p->candidates & 1UL << leg) :
                                 l->bad_rounds[kind] < CANDIDATE_ROUNDS)
    return false;
  if (kind != TIMED_WRITE)
    mark_slow (p, leg, kind, lag);
  else if (!(p->slow & 1UL << leg) && now >= p->cleared_until)
    STORE (p->candidates, p->candidates | 1UL << leg);
  return kind != TIMED_WRITE || p->slow & 1UL << leg;
}

/* Returns those of LEGS for which review_leg is true. */
static unsigned long
end_round (struct slow_legs *p, enum slow_legs_request kind, unsigned long legs, uint64_t now)
{
  unsigned long found = 0;

  if (now < p->round_since[kind] + ROUND_NSEC ||
      LOAD (p->requests[kind]) < (kind == TIMED_LONE_WRITE ? LONE_WRITES : ROUND_REQUESTS))
    return 0;
  const uint64_t requests = __atomic_exchange_n (&p->requests[kind], 0, __ATOMIC_RELAXED);

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    if (!(legs & 1UL << i))
      p->legs[i].bad_rounds[kind] = 0;
    else if (review_leg (p, i, kind, requests, now))
      found |= 1UL << i;
    p->legs[i].lags[kind] = (struct lag){ 0 };
  }
  p->round_since[kind] = now;
  if (kind == TIMED_WRITE)
    STORE (p->reading, 0);
  if (kind == TIMED_LONE_WRITE) {
    STORE (p->candidates, 0);
    p->cleared_until = found == 0 ? now + CLEARED_NSEC : 0;
  }
  return found;
}

/* A leg that passes its probation and is slow again stays out longer each time. */
static void
begin_backoff (struct timed_leg *l, uint64_t first)
{
  const uint64_t now = clock_now ();

  l->backoff = lag_next_backoff (l->backoff, l->back_since, first);
  l->owes_probation = true;
  l->out_since = l->judged_at = now;
  l->probation = (struct probation_terms){ DM_SUM_SECTORS, UINT64_MAX, UINT64_MAX, now + l->backoff,
                                           PROBATION_WRITES };
}

static void
back_off_slow (struct timed_leg *l)
{
  const struct lag *e = &l->evidence;
  const uint64_t n = MAX (e->requests, 1);
  const uint64_t limit = MAX (lag_limit (e->others_nsec / n), l->is_by_stalls ? STALL_NSEC : 0);

  begin_backoff (l, LAG_BACKOFF_NSEC);
  l->is_taken_out = true;
  if (l->is_by_stalls)
    l->probation.writes = WRITES_AFTER_STALLS;
  l->probation.count = CLAMP (e->sectors / n, DM_SUM_SECTORS, MOST_PROBATION_SECTORS);
  *(l->slow_in == TIMED_FLUSH ? &l->probation.flush_nsec : &l->probation.write_nsec) = limit;
}

/*----------------------------------------------------------------------
 * Slow legs
 */

inline unsigned long
slow_legs_kept (const struct dm_mirror *m)
{
  unsigned long slow = LOAD (m->slow_legs->slow);

  FOR_EACH_LEG (i, slow)
    if (clock_now () >= LOAD (m->slow_legs->legs[i].slow_until) ||
        !(members_in_sync (m) & 1UL << i))
      slow &= ~(1UL << i);
  return slow;
}

/* How many legs have to be in sync without a slow one. */
static unsigned int
count_needed (const struct dm_mirror *m)
{
  return MAX (mirror_quorum (m), m->options.slow == DM_MIRROR_SLOW_DROP ? 1 : 2);
}

/* The back-off is set first, so that the leg cannot come back at once. */
static void
take_out (struct dm_mirror *m, unsigned int leg)
{
  struct slow_legs *p = m->slow_legs;
  struct timed_leg *l = &p->legs[leg];

  pthread_mutex_lock (&p->lock);
  const uint64_t backoff = l->backoff;
  back_off_slow (l);
  pthread_mutex_unlock (&p->lock);
  if (members_drop_slow (m, leg, ~slow_legs_kept (m), count_needed (m)))
    return;
  pthread_mutex_lock (&p->lock);
  l->owes_probation = l->is_taken_out = false;
  l->backoff = backoff;
  pthread_mutex_unlock (&p->lock);
}

void
slow_legs_review (struct dm_mirror *m, bool may_drop)
{
  struct slow_legs *p = m->slow_legs;
  const unsigned long legs = members_in_sync (m) & ~members_write_mostly (m);
  const uint64_t now = clock_now ();
  struct lag evidence[DM_IO_MAX_REGIONS];
  unsigned long found = 0, in_flushes = 0;

  pthread_mutex_lock (&p->lock);
  const unsigned long before = slow_legs_kept (m);
  STORE (p->slow, before);
  for (unsigned int kind = 0; kind < TIMED_REQUESTS; kind++)
    found |= end_round (p, kind, legs, now);
  found |= p->stalling & legs;
  p->stalling = 0;
  STORE (p->slow, p->slow | found);
  FOR_EACH_LEG (i, found) {
    evidence[i] = p->legs[i].evidence;
    in_flushes |= p->legs[i].slow_in == TIMED_FLUSH ? 1UL << i : 0;
  }
  pthread_mutex_unlock (&p->lock);

  FOR_EACH_LEG (i, found) {
    const double scale = 1e6 * (double)evidence[i].requests;

    if (!(before & 1UL << i))
      members_notify (
        m, i, NOTICE_LEG_SLOW,
        " is much slower than the others: a %s takes %.1f ms there, and %.1f ms on them",
        in_flushes & 1UL << i ? "flush" : "write", (double)evidence[i].own_nsec / scale,
        (double)evidence[i].others_nsec / scale);
    if (may_drop && m->options.slow != DM_MIRROR_SLOW_KEEP)
      take_out (m, i);
  }
}

/*----------------------------------------------------------------------
 * Probation
 */

void
slow_legs_demand_probation (struct dm_mirror *m, unsigned int leg)
{
  struct timed_leg *l = &m->slow_legs->legs[leg];

  pthread_mutex_lock (&m->slow_legs->lock);
  if (!l->owes_probation)
    begin_backoff (l, 0);
  pthread_mutex_unlock (&m->slow_legs->lock);
}

bool
slow_legs_get_probation (struct dm_mirror *m, unsigned int leg, struct probation_terms *probation)
{
  const unsigned int left = mirror_count (m, members_reachable (m) & ~members_unflushed (m));
  const bool has_quorum = left >= mirror_quorum (m) && !dm_log_is_short (m->log);
  const bool has_enough = left >= count_needed (m);
  struct timed_leg *l = &m->slow_legs->legs[leg];

  pthread_mutex_lock (&m->slow_legs->lock);
  if (!has_quorum || (l->is_taken_out && !has_enough))
    l->owes_probation = l->is_taken_out = false;
  const bool owes = l->owes_probation;
  *probation = l->probation;
  if (!has_enough) /* a second copy is worth more stalls */
    probation->not_before = MIN (probation->not_before, l->judged_at + RETRY_LAST_DELAY);
  pthread_mutex_unlock (&m->slow_legs->lock);
  return owes;
}

void
slow_legs_end_probation (struct dm_mirror *m, unsigned int leg, bool passed)
{
  struct timed_leg *l = &m->slow_legs->legs[leg];
  const uint64_t now = clock_now ();

  pthread_mutex_lock (&m->slow_legs->lock);
  l->judged_at = now;
  l->probation.not_before = now + CLAMP ((now - l->out_since) / 4, NSEC_PER_SEC, PAUSE_NSEC);
  if (passed) {
    l->owes_probation = l->is_taken_out = false;
    l->back_since = now;
  }
  pthread_mutex_unlock (&m->slow_legs->lock);
}

void
slow_legs_forget (struct dm_mirror *m, unsigned int leg)
{
  struct timed_leg *l = &m->slow_legs->legs[leg];

  pthread_mutex_lock (&m->slow_legs->lock);
  l->owes_probation = l->is_taken_out = false;
  l->backoff = l->back_since = 0;
  pthread_mutex_unlock (&m->slow_legs->lock);
}
