/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that are used in part: only chunks in doubt (S5) are out of sync on them.
 *
 * Such a leg is recovering, so it is written like those in sync and has the same data in all other
 * chunks.  There it is read, and counts for quorum=.  But a write that all legs in sync refuse has
 * failed, even if this leg has done it; then the leg leaves the set of legs used in part (partial).
 * A reader that has got the data of such a write from the leg must discard it, even if the leg has
 * entered the set again by then: partial_changes shows that.
 *
 * No leg is used in part while a leg in sync could not be flushed: it may have writes that the leg
 * in sync has lost.
 *
 * Locks: the set is changed under state_lock, and read without it.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* How long after the end of a doubt a write waits until the chunks have been copied, and how often
 * it looks.
 */
#define COPY_NSEC (60 * NSEC_PER_SEC)
#define LOOK_NSEC (NSEC_PER_SEC / 10)

static unsigned long
partial_legs (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->partial, __ATOMIC_ACQUIRE);
}

unsigned long
mirror_in_sync_for (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  /* Read partial first: a leg that joins enters in_sync before it leaves partial. */
  unsigned long partial = partial_legs (m), in_sync = mirror_in_sync (m);

  if (partial == 0 || count == 0 || mirror_unflushed (m) != 0)
    return in_sync;
  return in_sync | dm_log_in_sync_for (m->log, partial, sector, count);
}

void
mirror_begin_reading (const struct dm_mirror *m, struct mirror_reading *r)
{
  r->changes = __atomic_load_n (&m->partial_changes, __ATOMIC_ACQUIRE);
  r->legs = mirror_in_sync_for (m, r->sector, r->count);
  r->in_sync = mirror_in_sync (m);
}

bool
mirror_is_right (struct dm_mirror *m, const struct mirror_reading *r,
                 unsigned int leg)
{
  unsigned long bit = 1UL << leg;

  if (r->in_sync & bit)
    return mirror_in_sync (m) & bit;
  range_wait (m->ranges, r->sector, r->count);
  return mirror_in_sync_for (m, r->sector, r->count) & bit &&
    !mirror_may_read_again (m, r);
}

bool
mirror_may_read_again (const struct dm_mirror *m,
                       const struct mirror_reading *r)
{
  return __atomic_load_n (&m->partial_changes, __ATOMIC_ACQUIRE) != r->changes;
}

void
mirror_use_in_part (struct dm_mirror *m, unsigned int leg)
{
  bool used;

  pthread_mutex_lock (&m->state_lock);
  used = (m->recovering & ~m->partial) & 1UL << leg && m->unflushed == 0 &&
    dm_log_is_partial (m->log, leg);
  if (used)
    mirror_set_partial (m, m->partial | 1UL << leg);
  pthread_mutex_unlock (&m->state_lock);
  if (used)
    mirror_report (m, leg, NOTICE_LEG_USED, "is used again, except for chunks where older writes may still land");
}

static bool
are_enough (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  return COUNT (mirror_in_sync_for (m, sector, count)) >= m->quorum;
}

/* Those of LEGS on which chunks stay out of sync because the copiers could not copy them. */
static unsigned long
stuck_legs (struct dm_mirror *m, unsigned long legs)
{
  pthread_mutex_lock (&m->work.lock);
  legs &= m->work.unread;
  pthread_mutex_unlock (&m->work.lock);
  return legs;
}

/* Called with state_lock, when too few legs have some sectors.  True if enough legs will have them
 * when their doubts have ended and the copiers have copied the chunks.
 */
static bool
will_be_enough (struct dm_mirror *m)
{
  unsigned long legs = m->partial, doubtful = legs & m->in_doubt;

  if (clock_now () >= m->doubt_ended + COPY_NSEC)
    legs = doubtful;
  legs &= ~stuck_legs (m, legs & ~doubtful);
  return COUNT (m->in_sync | legs) >= m->quorum;
}

void
mirror_await_part (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (partial_legs (m) == 0 || are_enough (m, sector, count))
    return;
  pthread_mutex_lock (&m->state_lock);
  while (!m->stop && !are_enough (m, sector, count) && will_be_enough (m))
    mirror_wait_until (&m->state_changed, &m->state_lock,
                       clock_now () + LOOK_NSEC);
  pthread_mutex_unlock (&m->state_lock);
}
