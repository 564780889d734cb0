/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Three threads, which look at the legs every second, unless the mirror is idle.
 *
 * The keeper fails legs whose device has failed, ends outages (W4) and doubts (S5).  The reviver
 * looks at legs in use whose server was away, retries legs that have failed, closes those that the user
 * has failed, removes those whose place another has taken, and has the log record the stamps of those that have left (S4); no other thread
 * starts a recovery.  The finder opens legs, and copies of the log, that are missing.  They are separate because a
 * server that does not answer can make the finder wait as long as timeout= says, when it has a leg, and the reviver,
 * when it has a copy of the log.
 *
 * Locks: outage_since belongs to the keeper, the states of legs to state_lock.  That is not held
 * while a leg is opened or examined, which may take long, except in mirror_go_on_with.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

#define KEEPER_NSEC NSEC_PER_SEC
#define OUTAGE_NSEC (5 * NSEC_PER_SEC)
/* How long the return of a leg waits for a copy of the log that cannot be reached. */
#define UNSEEN_NSEC (30 * NSEC_PER_SEC)
/* Between two looks at a leg that somebody else uses; and how its reason begins. */
#define IN_USE_NSEC (3 * NSEC_PER_SEC)
#define IN_USE "in use elsewhere: it "

/* A try of a leg that is not used begins.  While it lasts retry_at is UINT64_MAX, unless the user
 * adds the leg: then it is tried again at once, whatever comes of this.
 */
static void
begin_to_try (struct dm_mirror *m, unsigned int leg)
{
  pthread_mutex_lock (&m->state_lock);
  m->legs[leg].retry_at = UINT64_MAX;
  pthread_mutex_unlock (&m->state_lock);
}

static void
try_later (struct dm_mirror *m, unsigned int leg, uint64_t delay)
{
  pthread_mutex_lock (&m->state_lock);
  if (m->legs[leg].retry_at == UINT64_MAX)
    m->legs[leg].retry_at = clock_now () + delay;
  pthread_mutex_unlock (&m->state_lock);
}

/* Called in an outage.  True if a leg may be used again that may have lost writes.  A leg that has
 * only lost its connection has all acknowledged writes, so it gets OUTAGE_NSEC to come back first.
 */
static bool
may_try_again (struct dm_mirror *m)
{
  unsigned long waiting = 0;

  FOR_EACH_LEG (i, mirror_in_sync (m))
    if (!mirror_device_has_failed (m, i))
      waiting |= 1UL << i;
  return waiting == 0 || (m->outage_since != 0 &&
                          clock_now () - m->outage_since >= OUTAGE_NSEC);
}

/* Called in an outage, for a leg in sync that may have lost writes.  If it can be reached again it
 * goes on alone (W4): the next flush of each client fails (F1), and all dirty chunks are out of
 * sync on the other legs.
 */
static void
try_first_back (struct dm_mirror *m, unsigned int leg)
{
  if (mirror_go_on_with (m, leg))
    mirror_report (m, leg, NOTICE_LEG_USED, "is used again, the first in sync that is back (a "
                   "flush of each client will fail, since writes may have "
                   "been lost)");
}

/* Called with state_lock, when a copy of the log cannot be reached.  True if the leg has waited for
 * it long enough.
 */
static bool
has_waited (struct leg *l)
{
  if (l->unseen_since == 0)
    l->unseen_since = clock_now ();
  return clock_now () - l->unseen_since >= UNSEEN_NSEC;
}

/* Called with state_lock: VERDICT says if the leg may return.  Set its next try, or fail it. */
static void
note_verdict (struct dm_mirror *m, unsigned int leg,
              enum mirror_return verdict, const char *error)
{
  struct leg *l = &m->legs[leg];

  if (l->retry_at != UINT64_MAX)
    return;                     /* the user has added it meanwhile */
  if (verdict != MIRROR_RETURN_LATER)
    l->unseen_since = 0;
  if (verdict == MIRROR_RETURN)
    l->retry_at = 0;
  else if (error == NULL)
    l->retry_at = clock_now () + KEEPER_NSEC;
  else if (verdict == MIRROR_SPLIT_BRAIN) {
    mirror_set_state (m, leg, DM_MIRROR_FAILED, "split brain");
    l->stuck = true;
  }
  else {
    mirror_set_state (m, leg, DM_MIRROR_FAILED,
                      "its copy of the log cannot be looked at");
    l->retry_at = clock_now () + MIRROR_LAST_DELAY;
  }
}

/* True if somebody else uses the leg: then it is FAILED until a later try.  That is told once. */
static bool
is_used_elsewhere (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  g_autofree char *how = m->options.how_used == NULL ? NULL :
    m->options.how_used (m->options.context, l->id, &l->region);
  g_autofree char *reason = how != NULL ? g_strconcat (IN_USE, how, NULL) : NULL;
  bool waits, is_news;

  pthread_mutex_lock (&m->state_lock);
  waits = !l->by_user && (l->state == DM_MIRROR_FAILED || l->state == DM_MIRROR_OUT_OF_SYNC);
  is_news = waits && how != NULL && g_strcmp0 (l->reason, reason) != 0;
  if (is_news)
    mirror_set_state (m, leg, DM_MIRROR_FAILED, reason);
  else if (waits && how == NULL && l->reason != NULL && g_str_has_prefix (l->reason, IN_USE))
    mirror_set_state (m, leg, DM_MIRROR_FAILED, "it was in use elsewhere");
  pthread_mutex_unlock (&m->state_lock);
  if (is_news)
    mirror_report (m, leg, NOTICE_LEG_FAILED, "is not used while it %s (it is overwritten when that "
                   "ends, unless 'dmioctl fail' or 'dmioctl remove' comes first)", how);
  if (how != NULL)
    try_later (m, leg, IN_USE_NSEC);
  return how != NULL;
}

/* The leg can be reached again: recover it, if nobody else uses it, and the copies of the log that
 * belong to it allow that.
 */
static void
try_to_recover (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  g_autofree char *error = NULL;
  enum mirror_return verdict;

  if (is_used_elsewhere (m, leg))
    return;
  verdict = mirror_may_return (m, leg, l->region.bdev, &error);
  pthread_mutex_lock (&m->state_lock);
  if (verdict == MIRROR_RETURN_LATER && error == NULL && has_waited (l))
    verdict = MIRROR_RETURN;
  note_verdict (m, leg, verdict, error);
  pthread_mutex_unlock (&m->state_lock);
  if (error != NULL)
    notice (&m->options.sink, verdict == MIRROR_SPLIT_BRAIN ? NOTICE_SPLIT_BRAIN : NOTICE_LEG_STUCK,
            mirror_number (m, leg), l->name, "%s", error);
  else if (verdict == MIRROR_RETURN && mirror_begin_recovery (m, leg)) {
    mirror_wake (m);
    dm_log_restore (m->log);    /* the copy beside the leg may have been away with it */
  }
}

/* Unless the user has added the leg meanwhile. */
static void
note_stuck (struct dm_mirror *m, unsigned int leg)
{
  pthread_mutex_lock (&m->state_lock);
  m->legs[leg].stuck = m->legs[leg].retry_at == UINT64_MAX;
  pthread_mutex_unlock (&m->state_lock);
}

/* Revive a leg that is FAILED or OUT_OF_SYNC, and recover it. */
static void
try_failed (struct dm_mirror *m, unsigned int leg)
{
  int r;

  begin_to_try (m, leg);
  r = bdev_revive (m->legs[leg].region.bdev);
  if (r == 0)
    try_to_recover (m, leg);
  else if (r == -EAGAIN)
    try_later (m, leg, KEEPER_NSEC);
  else {
    note_stuck (m, leg);
    mirror_report (m, leg, NOTICE_LEG_STUCK, "cannot be used (%s): repair it and use 'dmioctl add', or "
                   "start the server again", g_strerror (-r));
  }
}

/* Unless the user has added the leg meanwhile: then the reviver is to recover it at once. */
static void
find_later (struct dm_mirror *m, unsigned int leg, uint64_t delay)
{
  pthread_mutex_lock (&m->state_lock);
  if (m->legs[leg].state == DM_MIRROR_MISSING)
    m->legs[leg].retry_at = clock_now () + delay;
  pthread_mutex_unlock (&m->state_lock);
}

static void
try_missing (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  g_autofree char *error = NULL;
  struct io_region region;

  if (m->options.reopen == NULL ||
      !m->options.reopen (m->options.context, l->name, &region))
    find_later (m, leg, MIRROR_FIRST_DELAY);
  else if (!mirror_readmit (m, leg, &region, &error)) {
    if (error != NULL)
      notice (&m->options.sink, NOTICE_LEG_STUCK, mirror_number (m, leg), l->name, "%s", error);
    m->options.unopen (m->options.context, &region);
    find_later (m, leg, MIRROR_LAST_DELAY);
  }
}

/* The state of a leg; *DUE: it is time to try it again if it is not used. */
static enum dm_mirror_state
get_state (struct dm_mirror *m, unsigned int leg, bool *due)
{
  const struct leg *l = &m->legs[leg];
  enum dm_mirror_state state;

  pthread_mutex_lock (&m->state_lock);
  state = l->state;
  *due = !l->by_user && clock_now () >= l->retry_at;
  pthread_mutex_unlock (&m->state_lock);
  return state;
}

static void
keep_leg (struct dm_mirror *m, unsigned int leg)
{
  bool due;
  enum dm_mirror_state state = get_state (m, leg, &due);

  if ((state != DM_MIRROR_IN_SYNC && state != DM_MIRROR_RECOVERING) ||
      !mirror_device_has_failed (m, leg))
    return;
  if (state == DM_MIRROR_RECOVERING || !mirror_is_outage (m))
    mirror_failed_flush (m, leg, ENOTCONN);
  else if (may_try_again (m))
    try_first_back (m, leg);
}

/* In an outage, the server of a leg that has lost nothing is back.  There is nothing to compare it with, so it is used. */
static void
accept_first (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_in_sync (m))
    if (mirror_is_outage (m) && bdev_has_returned (m->legs[i].region.bdev)) {
      pthread_mutex_lock (&m->state_lock);
      mirror_go_on_unseen (m, i, mirror_in_sync (m));
      pthread_mutex_unlock (&m->state_lock);
      bdev_revive (m->legs[i].region.bdev);
    }
}

static void
keep_legs (struct dm_mirror *m)
{
  unsigned int i;

  mirror_end_doubt (m);
  accept_first (m);
  if (!mirror_is_outage (m))
    m->outage_since = 0;
  else if (m->outage_since == 0)
    m->outage_since = clock_now ();
  for (i = 0; i < dm_mirror_num_legs (m); i++)
    keep_leg (m, i);
  mirror_report_health (m);
}

static void
revive_legs (struct dm_mirror *m)
{
  enum dm_mirror_state state;
  unsigned int i;
  bool due;

  for (i = 0; i < dm_mirror_num_legs (m); i++) {
    mirror_stamp_left (m, i);
    mirror_close_failed (m, i);
    state = get_state (m, i, &due);
    if (state == DM_MIRROR_IN_SYNC || state == DM_MIRROR_RECOVERING)
      mirror_look_at_return (m, i);
    else if (due && (state == DM_MIRROR_FAILED || state == DM_MIRROR_OUT_OF_SYNC))
      try_failed (m, i);
  }
  mirror_finish_replacing (m);
}

static void
find_legs (struct dm_mirror *m)
{
  unsigned int i;
  bool due;

  for (i = 0; i < dm_mirror_num_legs (m) && !mirror_stopping (m); i++)
    if (get_state (m, i, &due) == DM_MIRROR_MISSING && due && m->legs[i].given)
      try_missing (m, i);
  if (m->options.find_copies != NULL && !mirror_stopping (m) &&
      (dm_log_voters (m->log) != 0 || __atomic_load_n (&m->unopened_copies, __ATOMIC_RELAXED) != 0))
    __atomic_store_n (&m->unopened_copies, m->options.find_copies (m->options.context), __ATOMIC_RELEASE);
}

static void *
do_every_second (struct dm_mirror *m, void (*work) (struct dm_mirror *m))
{
  pthread_mutex_lock (&m->state_lock);
  while (!m->stop) {
    pthread_mutex_unlock (&m->state_lock);
    mirror_sleep_while_idle (m, UINT64_MAX);
    work (m);
    pthread_mutex_lock (&m->state_lock);
    if (!m->stop)
      mirror_wait_until (&m->state_changed, &m->state_lock,
                  clock_now () + KEEPER_NSEC);
  }
  pthread_mutex_unlock (&m->state_lock);
  return NULL;
}

void *
mirror_keeper (void *mirror)
{
  return do_every_second (mirror, keep_legs);
}

void *
mirror_watcher (void *mirror)
{
  return do_every_second (mirror, mirror_report_health);
}

void *
mirror_reviver (void *mirror)
{
  return do_every_second (mirror, revive_legs);
}

void *
mirror_finder (void *mirror)
{
  return do_every_second (mirror, find_legs);
}
