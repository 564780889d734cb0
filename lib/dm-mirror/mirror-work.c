/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Control of the copiers, for all parts of the mirror: waking them, pausing them, and slowing them
 * down to rate_limit and while clients are active.
 *
 * Locks: work.lock owns rate_limit, rate_at and not_before.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* How long clients count as active after a request. */
#define ACTIVE_NSEC (NSEC_PER_SEC / 10)

void
mirror_note_request (struct dm_mirror *m)
{
  if (!__atomic_load_n (&m->active, __ATOMIC_RELAXED))
    __atomic_store_n (&m->active, true, __ATOMIC_RELAXED);
  dm_mirror_rouse (m);
}

void
mirror_wait_until (pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until)
{
  const struct timespec t = clock_timespec (until);

  pthread_cond_timedwait (cond, lock, &t);
}

bool
mirror_clients_active (struct dm_mirror *m)
{
  uint64_t now = clock_now ();

  if (__atomic_exchange_n (&m->active, false, __ATOMIC_RELAXED))
    __atomic_store_n (&m->active_until, now + ACTIVE_NSEC, __ATOMIC_RELAXED);
  return now < __atomic_load_n (&m->active_until, __ATOMIC_RELAXED);
}

/* Called with work.lock, after BYTES have been copied.  Returns when rate_limit allows more. */
static uint64_t
keep_rate (struct mirror_work *w, uint64_t now, uint64_t bytes)
{
  if (w->rate_limit == 0)
    return now;
  w->rate_at = MAX (w->rate_at, now) + (double) bytes * NSEC_PER_SEC / w->rate_limit;
  return w->rate_at;
}

/* UNTIL is when a limit of OLD, which is not 0 if that is still to come, allows the next copy.
 * Returns when a limit of NEW does: what was copied already counts.
 */
static uint64_t
convert_rate (uint64_t until, uint64_t old, uint64_t new)
{
  uint64_t now = clock_now ();

  return until <= now || new == 0 ? now : now + (double) (until - now) * old / new;
}

void
mirror_pace (struct dm_mirror *m, uint64_t begun, uint64_t bytes)
{
  struct mirror_work *w = &m->work;
  uint64_t now = clock_now (), until, polite = now, limit;

  pthread_mutex_lock (&w->lock);
  limit = w->rate_limit;
  until = keep_rate (w, now, bytes);
  if (mirror_clients_active (m))
    polite += MIN (2 * (now - begun), NSEC_PER_SEC);
  while (!w->stop && mirror_may_copy_to (m) != 0 && clock_now () < MAX (until, polite)) {
    mirror_wait_until (&w->changed, &w->lock, MAX (until, polite));
    if (w->rate_limit != limit)
      until = convert_rate (until, limit, w->rate_limit);
    limit = w->rate_limit;
  }
  pthread_mutex_unlock (&w->lock);
}

void
dm_mirror_set_rate (struct dm_mirror *m, uint64_t rate)
{
  struct mirror_work *w = &m->work;

  pthread_mutex_lock (&w->lock);
  w->rate_at = convert_rate (w->rate_at, w->rate_limit, rate);
  w->rate_limit = rate;
  pthread_cond_broadcast (&w->changed);
  pthread_mutex_unlock (&w->lock);
}

bool
dm_mirror_is_paused (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->work.paused, __ATOMIC_ACQUIRE);
}

void
dm_mirror_set_paused (struct dm_mirror *m, bool paused)
{
  if (__atomic_exchange_n (&m->work.paused, paused, __ATOMIC_ACQ_REL) == paused)
    return;
  mirror_wake (m);
  notice (&m->options.sink, paused ? NOTICE_RECOVERY_PAUSED : NOTICE_RECOVERY_RESUMED, -1, NULL,
          "recovery %s",
          paused ? "is paused until 'dmioctl resume'" : "goes on");
}

unsigned long
mirror_may_copy_to (const struct dm_mirror *m)
{
  if (!dm_mirror_is_paused (m))
    return -1UL;
  return COUNT (mirror_in_sync (m)) < m->quorum ?
    __atomic_load_n (&m->partial, __ATOMIC_ACQUIRE) : 0;
}

bool
mirror_must_rest (struct dm_mirror *m, const struct mirror_item *item)
{
  unsigned long legs = mirror_may_copy_to (m);

  return mirror_stopping (m) || (item->reconcile ? legs : legs & item->out_of_sync) == 0;
}

bool
mirror_stopping (struct dm_mirror *m)
{
  return __atomic_load_n (&m->work.stop, __ATOMIC_RELAXED);
}

void
mirror_wake (struct dm_mirror *m)
{
  dm_mirror_rouse (m);
  pthread_mutex_lock (&m->work.lock);
  m->work.not_before = 0;
  pthread_cond_broadcast (&m->work.changed);
  pthread_mutex_unlock (&m->work.lock);
}

void
mirror_leave_time (struct dm_mirror *m, uint64_t begun)
{
  uint64_t now = clock_now (), until = now + MIN (now - begun, NSEC_PER_SEC);
  struct mirror_work *w = &m->work;

  if (!mirror_clients_active (m))
    return;
  pthread_mutex_lock (&w->lock);
  while (!w->stop && clock_now () < until)
    mirror_wait_until (&w->changed, &w->lock, until);
  pthread_mutex_unlock (&w->lock);
}
