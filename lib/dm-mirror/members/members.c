/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The states of legs, the sets that follow from them, and queries about them.
 *
 * A leg is in sync until it misses a write or a flush.  At least one leg is always in sync.
 *
 * A recovering leg on which only chunks in doubt (S5) are out of sync has the same data as the legs
 * in sync in all other chunks.  There it is read, and counts for the quorum: it is used in part.
 * But a write that all legs in sync refuse has failed, even if this leg has done it; then the leg
 * is dropped.  A reader that has got the data of such a write must discard it, even if the leg is
 * used in part again by then: partial_changes shows that.  No leg is used in part while a leg in
 * sync is unflushed, since it may have writes which the unflushed leg has lost.
 */

#include <config.h>

#include "dm-mirror/members/members-private.h"

/* How long after the end of a doubt a write waits until the chunks have been copied. */
#define COPY_NSEC (60 * NSEC_PER_SEC)

#define TO(state) (1U << DM_MIRROR_##state)

static const struct {
  const char *name;
  unsigned int next; /* the transitions that are allowed */
} states[DM_MIRROR_STATES] = {
  /* Out of sync only without a log. */
  [DM_MIRROR_IN_SYNC] = { "in sync", TO (FAILED) | TO (OUT_OF_SYNC) },
  /* Out of sync only when the mirror ends. */
  [DM_MIRROR_RECOVERING] = { "recovering", TO (IN_SYNC) | TO (FAILED) | TO (OUT_OF_SYNC) },
  [DM_MIRROR_OUT_OF_SYNC] = { "out of sync",
                              TO (IN_SYNC) | TO (RECOVERING) | TO (FAILED) | TO (REMOVED) },
  /* Failed again, for another reason.  In sync only if it was kept (Q2). */
  [DM_MIRROR_FAILED] = { "failed", TO (IN_SYNC) | TO (RECOVERING) | TO (FAILED) | TO (REMOVED) },
  [DM_MIRROR_MISSING] = { "missing", TO (OUT_OF_SYNC) | TO (REMOVED) },
  /* The first state of a slot's leg. */
  [DM_MIRROR_REMOVED] = { "removed", TO (IN_SYNC) | TO (OUT_OF_SYNC) | TO (FAILED) | TO (MISSING) },
};

const char *
dm_mirror_state_name (enum dm_mirror_state state)
{
  return states[state].name;
}

/*----------------------------------------------------------------------
 * Changes
 */

struct members *
members_lock (struct dm_mirror *m)
{
  struct members *ms = members_lock_now (m);

  while (ms->resuming)
    pthread_cond_wait (&ms->changed, &ms->lock);
  return ms;
}

static unsigned long
with (unsigned long set, unsigned int leg, bool member)
{
  return member ? set | 1UL << leg : set & ~(1UL << leg);
}

static bool
is_written (enum dm_mirror_state state)
{
  return state == DM_MIRROR_IN_SYNC || state == DM_MIRROR_RECOVERING;
}

static void
note_left (struct leg *l, uint64_t date)
{
  STORE (l->left, date);
  STORE (l->unstamped, true);
}

void
members_set_partial (struct members *ms, unsigned long legs)
{
  if (ms->partial == legs)
    return;
  STORE (ms->partial, legs);
  STORE (ms->partial_changes, ms->partial_changes + 1);
}

/* A leg that joins enters in_sync before it leaves partial and recovering.  So a thread that reads
 * those two sets first finds the leg in at least one set.
 */
void
members_set_state (struct dm_mirror *m, unsigned int leg, enum dm_mirror_state state,
                   const char *reason)
{
  struct members *ms = m->members;
  struct leg *l = &ms->legs[leg];
  const struct io_region *region = &l->member.region;

  g_assert (states[l->state].next & 1U << state);
  /* If only unflushed legs stay, this was the only leg that surely had all writes. */
  if ((ms->in_sync & ~ms->unflushed) == 1UL << leg && ms->unflushed != 0)
    members_note_loss (m);
  STORE (ms->in_sync, with (ms->in_sync, leg, state == DM_MIRROR_IN_SYNC));
  members_set_partial (ms, with (ms->partial, leg, false));
  STORE (ms->recovering, with (ms->recovering, leg, state == DM_MIRROR_RECOVERING));
  const unsigned long proved = state == DM_MIRROR_IN_SYNC ? 1UL << leg : 0;
  STORE (ms->failed_flush, (ms->failed_flush | (ms->unflushed & 1UL << leg)) & ~proved);
  STORE (ms->refused_flush, (ms->refused_flush | (ms->unflushed & 1UL << leg)) & ~proved);
  STORE (ms->stale_cache, ms->stale_cache & ~proved);
  STORE (ms->unflushed, with (ms->unflushed, leg, false));
  if (is_written (l->state))
    note_left (l, clock_date ());
  if (is_written (state)) /* for the next start */
    STORE (region->bdev->needed_size, BYTES (region->sector + mirror_sectors (m)));
  if (state != l->state)
    l->since = clock_date ();
  l->state = state;
  l->stuck = l->awaits_log = false;
  g_free (l->reason);
  l->reason = g_strdup (reason);
  members_mark_changed (ms, leg);
  pthread_cond_broadcast (&ms->changed);
  jobs_wake (m, JOB_WATCH | JOB_RETRY);
  if (members_suspect (m) != 0) /* their check depends on which legs are in sync */
    jobs_wake (m, JOB_OUTSIDE_CHECK | JOB_CHECKPOINT);
}

void
members_set_suspect (struct dm_mirror *m, unsigned long legs)
{
  STORE (m->members->suspect, legs);
}

/* Chunks become clean only after a flush of all legs.  So all that a leg may have lost from its
 * cache is in dirty chunks, and these become out of sync on a leg that is dropped (W6).
 */
void
members_set_failed (struct dm_mirror *m, unsigned long legs, const char *reason)
{
  FOR_EACH_LEG (i, legs) {
    struct leg *l = &m->members->legs[i];
    const bool was_written = is_written (l->state);

    STORE (m->members->stale_cache, m->members->stale_cache | 1UL << i);
    members_set_state (m, i, DM_MIRROR_FAILED, reason);
    l->retry_at = clock_now () + l->delay;
    l->delay = MIN (2 * l->delay, RETRY_LAST_DELAY);
    if (was_written)
      dm_log_drop (m->log, 1UL << i);
  }
}

void
members_copy_again (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, m->members->recovering) {
    dm_log_set_dirty_out_of_sync (m->log, i);
    members_mark_changed (m->members, i);
  }
}

void
members_note_changed (struct dm_mirror *m, unsigned int leg, uint64_t ago)
{
  struct leg *l = &m->members->legs[leg];
  const uint64_t left = LOAD (l->left), now = clock_date ();

  note_left (l, CLAMP (left, now - MIN (ago, now), now));
}

/*----------------------------------------------------------------------
 * Queries.  Those that are marked inline are on the path of each write.
 */

#define GETTER(type, field)                                                                        \
  inline type members_##field (const struct dm_mirror *m) { return LOAD (m->members->field); }

GETTER (unsigned long, all)
GETTER (unsigned long, in_sync)
GETTER (unsigned long, recovering)
GETTER (unsigned long, unflushed)
GETTER (unsigned long, in_doubt)
GETTER (unsigned long, write_mostly)
GETTER (unsigned long, stale_cache)
GETTER (unsigned long, suspect)
GETTER (unsigned long, failed_flush)
GETTER (unsigned long, kept_cache)
GETTER (unsigned long, lost_cache)
GETTER (unsigned int, losses)
GETTER (unsigned int, differences)
GETTER (unsigned int, unopened_copies)
GETTER (bool, may_differ)
GETTER (bool, differ_since_start)

inline unsigned long
members_readable (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  const unsigned long partial = LOAD (m->members->partial), in_sync = members_in_sync (m);

  if (partial == 0 || count == 0 || members_unflushed (m) != 0)
    return in_sync;
  return in_sync | dm_log_in_sync_for (m->log, partial, sector, count);
}

inline unsigned long
members_written (const struct dm_mirror *m)
{
  const unsigned long recovering = members_recovering (m);

  return members_in_sync (m) | recovering;
}

inline bool
members_have_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  legs &= members_readable (m, sector, count);
  legs &= ~members_unflushed (m);
  if (m->has_majority)
    return mirror_count (m, legs) >= mirror_quorum (m) && !dm_log_is_short (m->log);
  return m->quorum == 1 ? legs != 0 : COUNT (legs) >= m->quorum;
}

inline unsigned long
members_offline (const struct dm_mirror *m)
{
  unsigned long offline = 0;

  FOR_EACH_LEG (i, members_written (m))
    if (bdev_is_away (members_bdev (m, i)))
      offline |= 1UL << i;
  return offline;
}

sector_t
members_count_equal (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (!members_may_differ (m))
    return count;
  const sector_t chunk = dm_log_chunk (m->log);
  const sector_t next =
    dm_log_next_unreconciled (m->log, sector / chunk, (sector + count + chunk - 1) / chunk) * chunk;

  return CLAMP (next, sector, sector + count) - sector;
}

bool
members_is_outage (const struct dm_mirror *m)
{
  return members_reachable (m) == 0;
}

bool
members_is_last (const struct dm_mirror *m, unsigned int leg)
{
  const unsigned long others = with (members_reachable (m), leg, false);
  const unsigned long suspect = members_suspect (m);

  if (m->has_majority && others == 0 && dm_log_kept (m->log) == 1UL << leg)
    return true;
  return m->members->legs[leg].state == DM_MIRROR_IN_SYNC &&
         (m->members->resuming || (suspect & 1UL << leg ? others : others & ~suspect) == 0);
}

unsigned int
members_given_first (const struct dm_mirror *m, unsigned long legs)
{
  unsigned int first = FIRST (legs);

  FOR_EACH_LEG (i, legs)
    if (m->members->legs[i].rank < m->members->legs[first].rank)
      first = i;
  return first;
}

int
members_successor (const struct members *ms, unsigned int leg)
{
  FOR_EACH_LEG (i, ms->all)
    if (ms->legs[i].replaces == (int)leg)
      return i;
  return -1;
}

inline const struct member *
members_leg (const struct dm_mirror *m, unsigned int leg)
{
  return &m->members->legs[leg].member;
}

inline unsigned int
dm_mirror_num_legs (struct dm_mirror *m)
{
  return LOAD (m->members->num_legs);
}

unsigned int
dm_mirror_leg_number (struct dm_mirror *m, unsigned int leg)
{
  return LOAD (m->members->legs[leg].number);
}

struct member_state
members_get (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &members_lock_now (m)->legs[leg];
  const struct member_state now = { l->state,   l->member.region.bdev != NULL,
                                    l->by_user, l->is_new,
                                    l->to_copy, LOAD (l->left) };

  members_unlock (m);
  return now;
}

struct members_snapshot
members_snapshot (struct dm_mirror *m)
{
  const struct members *ms = members_lock (m);
  const struct members_snapshot now = { ms->version, members_written (m), ms->unflushed };

  members_unlock (m);
  return now;
}

unsigned long
members_changed_since (struct dm_mirror *m, uint64_t version)
{
  const unsigned long legs = members_changed (members_lock (m), version);

  members_unlock (m);
  return legs;
}

/*----------------------------------------------------------------------
 * Requests of clients
 */

struct members_read
members_begin_read (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct members_read r = { sector, count, .partial_changes = LOAD (m->members->partial_changes) };

  r.legs = members_readable (m, sector, count);
  r.in_sync = members_in_sync (m);
  return r;
}

bool
members_end_read (struct dm_mirror *m, const struct members_read *r, unsigned int leg)
{
  if (r->in_sync & 1UL << leg)
    return members_in_sync (m) & 1UL << leg;
  range_wait (m->ranges, r->sector, r->count);
  return members_readable (m, r->sector, r->count) & 1UL << leg &&
         LOAD (m->members->partial_changes) == r->partial_changes;
}

/* No leg is used in part while a leg is resuming.  If that fails, they are used again. */
bool
members_may_read_again (struct dm_mirror *m, const struct members_read *r)
{
  const bool changed = members_lock (m)->partial_changes != r->partial_changes;

  members_unlock (m);
  return changed;
}

uint64_t
members_late_until (const struct leg *l)
{
  const uint64_t device = LOAD (l->member.region.bdev->late_until);

  return MAX (l->doubt_until, device);
}

/* in_sync is read only once, since a leg may join at any time. */
inline bool
members_must_await_doubt (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (members_in_doubt (m) == 0)
    return false;
  const unsigned long in_sync = members_in_sync (m);
  return (in_sync & ~members_in_doubt (m)) == 0 && dm_log_in_doubt (m->log, in_sync, sector, count);
}

inline void
members_await_doubt (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (!members_must_await_doubt (m, sector, count))
    return;
  struct members *ms = members_lock (m);
  while (members_must_await_doubt (m, sector, count))
    pthread_cond_wait (&ms->changed, &ms->lock);
  members_unlock (m);
}

bool
members_expect_quorum (struct dm_mirror *m, unsigned long stuck, sector_t sector, sector_t count)
{
  if (LOAD (m->members->partial) == 0 ||
      COUNT (members_readable (m, sector, count)) >= mirror_quorum (m))
    return false;
  const struct members *ms = members_lock (m);
  const unsigned long in_time = clock_now () < ms->doubt_ended + COPY_NSEC ? ~stuck : 0;
  const bool will =
    COUNT (ms->in_sync | (ms->partial & (ms->in_doubt | in_time))) >= mirror_quorum (m);

  members_unlock (m);
  return will;
}

unsigned long
members_needed_for_quorum (const struct dm_mirror *m)
{
  if (m->has_majority &&
      (dm_log_is_short (m->log) || mirror_count (m, members_reachable (m)) < mirror_quorum (m)))
    return members_recovering (m);
  return COUNT (members_in_sync (m)) < mirror_quorum (m) ? LOAD (m->members->partial) : 0;
}
