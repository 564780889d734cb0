/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The threads of a mirror with a log:
 * - copiers, which recover and reconcile (mirror-copiers.c);
 * - the keeper, which watches the legs in use, the reviver, which retries failed ones, and the
 *   finder, which opens missing ones (mirror-keeper.c);
 * - the custodian, which cleans idle chunks (mirror-custodian.c);
 * - the summer, once there are checksums, which takes those that are missing (mirror-summer.c);
 * - the lease thread, here, which extends the lease while chunks are dirty or a leg recovers.
 * They are separate because each may have to wait long: for a server, a flush or the log.  The
 * copiers sleep on work.changed, all others on state_changed; and all on idle.ended while the mirror is idle.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/worker.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror.h"

#define LEASE_NSEC (2 * NSEC_PER_SEC)

/*----------------------------------------------------------------------
 * The lease
 */

static void *
lease_thread (void *arg)
{
  struct dm_mirror *m = arg;
  uint64_t next;

  pthread_mutex_lock (&m->state_lock);
  while (!m->stop) {
    next = clock_now () + LEASE_NSEC;
    while (!m->stop && clock_now () < next)
      mirror_wait_until (&m->state_changed, &m->state_lock, next);
    pthread_mutex_unlock (&m->state_lock);
    if (dm_log_is_dirty (m->log) || mirror_recovering (m) != 0)
      dm_log_keep_lease (m->log);
    mirror_sleep_while_idle (m, UINT64_MAX);
    pthread_mutex_lock (&m->state_lock);
  }
  pthread_mutex_unlock (&m->state_lock);
  return NULL;
}

/*----------------------------------------------------------------------
 * Start and stop
 */

static int
start (struct dm_mirror *m, void *(*run) (void *mirror))
{
  int err = create_thread (&m->threads[m->num_threads], run, m);

  if (err == 0)
    m->num_threads++;
  return -err;
}

static int
start_summer (struct dm_mirror *m)
{
  int r = 0;

  pthread_mutex_lock (&m->state_lock);
  if (!m->has_summer)
    r = start (m, mirror_summer);
  m->has_summer = r == 0;
  pthread_mutex_unlock (&m->state_lock);
  return r;
}

int
mirror_start_threads (struct dm_mirror *m)
{
  int r = start (m, mirror_keeper), i;

  if (r == 0)
    r = start (m, mirror_reviver);
  if (r == 0)
    r = start (m, mirror_finder);
  if (r == 0)
    r = start (m, mirror_custodian);
  if (r == 0)
    r = start (m, lease_thread);
  for (i = 0; r == 0 && i < MIRROR_COPIERS; i++)
    r = start (m, mirror_copier);
  return r == 0 && dm_sum_is_on (m->sums) ? start_summer (m) : r;
}

/* Local legs without a log change their state only in a request, which tells of it. */
int
mirror_start_watching (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, m->watcher.look != NULL ? mirror_all_legs (m) : 0)
    if (bdev_is_on_server (m->legs[i].region.bdev))
      return start (m, mirror_watcher);
  return 0;
}

int
dm_mirror_set_integrity (struct dm_mirror *m, bool on)
{
  int r = on && start_summer (m) < 0 ? -EAGAIN : dm_sum_turn (m->sums, on);

  if (dm_sum_is_on (m->sums))
    mirror_make_sum_copies (m);
  mirror_damage_follow_sums (m);
  mirror_damage_record (m);
  dm_mirror_rouse (m);
  pthread_mutex_lock (&m->state_lock);
  pthread_cond_broadcast (&m->state_changed); /* for the summer */
  pthread_mutex_unlock (&m->state_lock);
  return r;
}

void
mirror_stop_threads (struct dm_mirror *m)
{
  unsigned int i;

  pthread_mutex_lock (&m->state_lock);
  m->stop = true;
  dm_mirror_rouse (m);
  pthread_cond_broadcast (&m->state_changed);
  pthread_mutex_unlock (&m->state_lock);
  pthread_mutex_lock (&m->work.lock);
  __atomic_store_n (&m->work.stop, true, __ATOMIC_RELAXED);
  pthread_cond_broadcast (&m->work.changed);
  pthread_mutex_unlock (&m->work.lock);
  for (i = 0; i < m->num_threads; i++)
    pthread_join (m->threads[i], NULL);
}
