/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/low-space.h"

#define ROUND_NSEC (2 * NSEC_PER_SEC)
/* Asking a leg server takes a new connection, so that is rare unless the volume is being written.
 */
#define SERVER_NSEC (10 * NSEC_PER_SEC)
/* How long a write that has found no room counts, if nothing else shows that. */
#define FULL_NSEC (60 * NSEC_PER_SEC)

struct leg_space {
  struct bdev_space known;
  bool is_low;
  uint64_t asked_at, full_at; /* clock_now, or 0 */
};

struct space {
  pthread_mutex_t measuring;  /* never waited for */
  pthread_mutex_t reclaiming; /* held over I/O */
  unsigned long unfit;        /* atomic */
  pthread_mutex_t lock;       /* owns the legs; a leaf */
  struct leg_space legs[DM_IO_MAX_REGIONS];
};

struct space *
space_new (void)
{
  struct space *space = g_new0 (struct space, 1);

  pthread_mutex_init (&space->measuring, NULL);
  pthread_mutex_init (&space->reclaiming, NULL);
  pthread_mutex_init (&space->lock, NULL);
  return space;
}

void
space_free (struct space *space)
{
  pthread_mutex_destroy (&space->lock);
  pthread_mutex_destroy (&space->reclaiming);
  pthread_mutex_destroy (&space->measuring);
  g_free (space);
}

static void
measure (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);
  struct leg_space *l = &m->space->legs[leg];
  const uint64_t now = clock_now ();

  if (bdev != NULL && bdev_is_released (bdev)) { /* the old figures would never be updated */
    pthread_mutex_lock (&m->space->lock);
    l->known = (struct bdev_space){ 0 };
    l->is_low = false;
    pthread_mutex_unlock (&m->space->lock);
    return;
  }
  if (bdev == NULL || !bdev->may_fill || bdev_is_away (bdev) || bdev_is_given_up (bdev))
    return;
  const bool is_idle = bdev_is_on_server (bdev) && !dm_log_is_dirty (m->log);
  pthread_mutex_lock (&m->space->lock);
  const bool is_due = !is_idle || l->asked_at == 0 || now >= l->asked_at + SERVER_NSEC;
  l->asked_at = is_due ? now : l->asked_at;
  pthread_mutex_unlock (&m->space->lock);

  const struct bdev_space found = is_due ? bdev_space (bdev) : (struct bdev_space){ 0 };
  if (found.size == 0)
    return;
  pthread_mutex_lock (&m->space->lock);
  l->known = found;
  l->is_low = space_is_low (&found, l->is_low);
  if (l->is_low)
    l->full_at = 0;
  pthread_mutex_unlock (&m->space->lock);
}

static bool
is_any_low (struct dm_mirror *m)
{
  const unsigned long legs = members_all (m);
  bool is_low = false;

  pthread_mutex_lock (&m->space->lock);
  FOR_EACH_LEG (i, legs)
    is_low = is_low || m->space->legs[i].is_low;
  pthread_mutex_unlock (&m->space->lock);
  return is_low;
}

uint64_t
space_job (struct dm_mirror *m)
{
  if (pthread_mutex_trylock (&m->space->measuring) == 0) {
    FOR_EACH_LEG (i, members_all (m))
      if (!jobs_are_stopping (m))
        measure (m, i);
    dm_sum_set_short_of_space (m->sums, is_any_low (m));
    pthread_mutex_unlock (&m->space->measuring);
  }
  return clock_now () + ROUND_NSEC;
}

void
space_note_full (struct dm_mirror *m, unsigned long legs)
{
  pthread_mutex_lock (&m->space->lock);
  FOR_EACH_LEG (i, legs)
    if (!m->space->legs[i].is_low)
      m->space->legs[i].full_at = clock_now ();
  pthread_mutex_unlock (&m->space->lock);
}

bool
space_may_run_out (struct dm_mirror *m, unsigned long legs)
{
  bool may = false;

  pthread_mutex_lock (&m->space->lock);
  FOR_EACH_LEG (i, legs)
    may = may || m->space->legs[i].known.free < m->space->legs[i].known.wanted;
  pthread_mutex_unlock (&m->space->lock);
  return may;
}

void
space_note_unfit (struct dm_mirror *m, unsigned long legs)
{
  __atomic_or_fetch (&m->space->unfit, legs, __ATOMIC_RELAXED);
}

unsigned long
space_begin_reclaim (struct dm_mirror *m, unsigned long legs)
{
  pthread_mutex_lock (&m->space->reclaiming);
  return __atomic_fetch_and (&m->space->unfit, ~legs, __ATOMIC_RELAXED) & legs;
}

void
space_end_reclaim (struct dm_mirror *m)
{
  pthread_mutex_unlock (&m->space->reclaiming);
}

void
space_forget (struct dm_mirror *m, unsigned int leg)
{
  pthread_mutex_lock (&m->space->lock);
  m->space->legs[leg] = (struct leg_space){ .is_low = false };
  pthread_mutex_unlock (&m->space->lock);
}

void
space_get_status (struct dm_mirror *m, struct dm_mirror_leg_status *status)
{
  pthread_mutex_lock (&m->space->lock);
  const struct leg_space *l = &m->space->legs[status->slot];
  status->space = l->known;
  status->is_low = l->is_low;
  status->was_full = l->full_at != 0 && clock_now () < l->full_at + FULL_NSEC;
  pthread_mutex_unlock (&m->space->lock);
}
