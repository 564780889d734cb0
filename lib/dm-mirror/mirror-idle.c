/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror that is whole, clean and unused lets its threads sleep, so that a machine can have hundreds of them.
 *
 * The custodian decides that: it makes a busy mirror quiet, and a quiet one idle if its next round finds nothing to do.
 * Whatever may bring work makes it busy again.  An idle mirror still has a round from time to time, so work that nobody
 * has announced is late, but not forgotten.
 *
 * Lock: idle.lock owns changes of idle.state, and is a leaf.
 */

#include <config.h>

#include "dm-mirror/mirror.h"

static enum mirror_activity
activity (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->idle.state, __ATOMIC_RELAXED);
}

bool
mirror_is_idle (const struct dm_mirror *m)
{
  return activity (m) == MIRROR_IDLE;
}

void
dm_mirror_rouse (struct dm_mirror *m)
{
  if (activity (m) == MIRROR_BUSY)
    return;
  pthread_mutex_lock (&m->idle.lock);
  __atomic_store_n (&m->idle.state, MIRROR_BUSY, __ATOMIC_RELAXED);
  pthread_cond_broadcast (&m->idle.ended);
  pthread_mutex_unlock (&m->idle.lock);
}

void
mirror_calm_down (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->idle.lock);
  __atomic_store_n (&m->idle.state, activity (m) == MIRROR_BUSY ? MIRROR_QUIET : MIRROR_IDLE, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&m->idle.lock);
}

bool
mirror_sleep_while_idle (struct dm_mirror *m, uint64_t until)
{
  const struct timespec t = clock_timespec (until);
  bool idle;

  if (!mirror_is_idle (m))
    return false;
  pthread_mutex_lock (&m->idle.lock);
  while ((idle = mirror_is_idle (m)) && clock_now () < until)
    if (until == UINT64_MAX)
      pthread_cond_wait (&m->idle.ended, &m->idle.lock);
    else
      pthread_cond_timedwait (&m->idle.ended, &m->idle.lock, &t);
  pthread_mutex_unlock (&m->idle.lock);
  return idle;
}
