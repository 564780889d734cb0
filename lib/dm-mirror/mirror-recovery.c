/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that leave and return: their stamps after they have left, the start of a recovery, and its
 * end.  mirror-copiers.c copies in between.
 *
 * Locks: state_lock owns the states.  It is not held while a leg is examined or flushed; afterwards
 * l->recoveries shows if the state has changed meanwhile.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror.h"

/*----------------------------------------------------------------------
 * Stamps of legs that have left
 *
 * When a leg has left, a change of its file is somebody else's, so the log records its stamp then
 * (S4).  A request that was sent before may still change the file: then it is stamped again.  The
 * leg is not flushed: what it has not made durable is out of sync on it anyway.
 */

/* Called with state_lock.  True if the leg is open but not used. */
static bool
is_away (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &m->legs[leg];

  return l->region.bdev != NULL && l->state != DM_MIRROR_REMOVED &&
    !(mirror_used (m) & 1UL << leg);
}

void
mirror_stamp_left (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  struct bdev_stamp stamp;
  unsigned int recoveries;
  uint64_t left;
  bool away;
  int r;

  pthread_mutex_lock (&m->state_lock);
  recoveries = l->recoveries;
  away = is_away (m, leg);
  pthread_mutex_unlock (&m->state_lock);
  if (!away || !bdev_shows_changes (l->region.bdev) ||
      !__atomic_exchange_n (&l->unstamped, false, __ATOMIC_ACQUIRE))
    return;
  left = __atomic_load_n (&l->left, __ATOMIC_RELAXED);
  bdev_glance (l->region.bdev, &stamp);
  if (bdev_touched (l->region.bdev, left))
    stamp.valid = false;        /* perhaps by somebody else */
  pthread_mutex_lock (&m->state_lock);
  if (l->recoveries != recoveries)
    r = is_away (m, leg) ? -EAGAIN : 0;
  else
    r = dm_log_left (m->log, leg, &stamp, left);
  pthread_mutex_unlock (&m->state_lock);
  if (r < 0)
    __atomic_store_n (&l->unstamped, true, __ATOMIC_RELAXED);
}

void
mirror_leave_recovering (struct dm_mirror *m)
{
  unsigned long legs = 0;

  pthread_mutex_lock (&m->state_lock);
  FOR_EACH_LEG (i, mirror_recovering (m))
    if (bdev_shows_changes (m->legs[i].region.bdev)) {
      mirror_set_state (m, i, DM_MIRROR_OUT_OF_SYNC, "the server ends");
      legs |= 1UL << i;
    }
  if (legs != 0)
    dm_log_drop (m->log, legs);
  pthread_mutex_unlock (&m->state_lock);
}

/*----------------------------------------------------------------------
 * Recovering
 */

/* Can the leg be reached, and has its state been the same since it had so many changes? */
static bool
is_unchanged (struct dm_mirror *m, unsigned int leg, unsigned int recoveries)
{
  bool same;

  pthread_mutex_lock (&m->state_lock);
  same = m->legs[leg].recoveries == recoveries;
  pthread_mutex_unlock (&m->state_lock);
  return same && !mirror_device_has_failed (m, leg);
}

/* Samples of a leg and of the SOURCE are equal, or differ.  False if the source may be the one that is
 * another disk.  If a rival is equal, it is not.
 */
static bool
is_source_right (struct dm_mirror *m, unsigned int source, unsigned int leg, bool equal)
{
  bool right;

  pthread_mutex_lock (&m->state_lock);
  right = equal || !(m->unseen & 1UL << source) || !(m->rivals & 1UL << leg);
  if (equal && m->rivals & 1UL << leg)
    m->unseen = m->rivals = 0;
  pthread_mutex_unlock (&m->state_lock);
  return right;
}

/* Compare samples of a leg that has no stamps with a leg in sync.  Returns 0 if they are equal; 1
 * if not, or if a block cannot be read: then all of the leg is to be copied; or a negative errno:
 * -ESTALE if nobody knows which of the two is right.  IN_USE: bad sectors are no difference.
 */
static int
look_for_difference (struct dm_mirror *m, unsigned int leg, bool in_use)
{
  unsigned int source = 0, recoveries;
  unsigned long sources;
  sector_t at;
  int r;

  pthread_mutex_lock (&m->state_lock);
  sources = mirror_in_sync (m) & ~mirror_offline (m);
  if (sources != 0)
    source = FIRST (sources);
  recoveries = m->legs[source].recoveries;
  pthread_mutex_unlock (&m->state_lock);
  if (sources == 0)
    return -ENOTCONN;
  r = mirror_compare (m, source, leg, &m->legs[leg].region, &at);
  /* What could not be read of a source that was lost meanwhile was taken for bad sectors, which are
   * not compared.
   */
  if (!is_unchanged (m, source, recoveries) || mirror_offline (m) & 1UL << source)
    return -ENOTCONN;
  if (in_use && (r == -EIO || r == -ENXIO))
    return 0;
  if (r >= 0 && !is_source_right (m, source, leg, r == 0)) {
    mirror_tell (m, leg, NOTICE_LEG_CHANGED, " differs from region %u in the block at offset %" PRIu64
                 ", for one, and both were away at the same time, so nobody knows which is another disk or "
                 "an old copy: 'dmioctl add --full' copies region %u to it; or, to keep what it has, end the "
                 "server, remove the copies of the log, and start with init=sync and this region first",
                 mirror_number (m, source), at * DM_IO_SECTOR_SIZE,
                 mirror_number (m, source));
    return -ESTALE;
  }
  if (r == -EIO) {
    mirror_tell (m, leg, NOTICE_LEG_CHANGED, " has blocks that cannot be read: all of it is copied");
    return 1;
  }
  if (r > 0)
    mirror_tell (m, leg, NOTICE_LEG_CHANGED, " is not what it was when it was used last: it differs "
                 "in the block at offset %" PRIu64 ", for one; all of it is copied",
                 at * DM_IO_SECTOR_SIZE);
  return r;
}

/* Called with state_lock: leave the leg as it is until the user adds it, also after a restart. */
static void
leave_to_user (struct dm_mirror *m, unsigned int leg)
{
  mirror_fail_leg (m, leg, "it differs from a leg that was away at the same time: see the log of the server");
  m->legs[leg].stuck = m->legs[leg].by_user = true;
  dm_log_drop (m->log, 1UL << leg);
  dm_log_set_failed (m->log, leg, true);
}

/* Called when a leg in use was compared, with this RESULT of look_for_difference. */
static void
give_up_other (struct dm_mirror *m, unsigned int leg, int result)
{
  bool failed = false;

  pthread_mutex_lock (&m->state_lock);
  if (mirror_used (m) & 1UL << leg && (mirror_in_sync (m) & ~(1UL << leg)) != 0) {
    if (result == -ESTALE)
      leave_to_user (m, leg);
    else {
      mirror_fail_leg (m, leg, "it is not what it was when it was used last");
      dm_log_drop (m->log, 1UL << leg);
    }
    failed = true;
  }
  pthread_mutex_unlock (&m->state_lock);
  if (!failed)
    return;
  if (result > 0)
    dm_log_set_all_out_of_sync (m->log, leg);
  mirror_report (m, leg, NOTICE_LEG_FAILED, "has failed");
}

void
mirror_look_at_return (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = m->legs[leg].region.bdev;
  bool others = (mirror_in_sync (m) & ~(1UL << leg)) != 0;
  int r;

  __atomic_store_n (&bdev->check_return, others, __ATOMIC_RELEASE);
  if (!bdev_has_returned (bdev) || mirror_is_outage (m)) /* then the keeper accepts it */
    return;
  bdev_examining = true;
  r = look_for_difference (m, leg, true);
  bdev_examining = false;
  if (r == -ENOTCONN)           /* one of the two is away again, or nothing is there to compare it with */
    return;
  if (r != 0)
    give_up_other (m, leg, r);
  bdev_revive (bdev);
}

/* The leg could not be examined: it fails, and the reviver retries it later.  For a lost connection
 * that is not needed: its device reports it, and the reviver retries anyway.
 */
static void
cannot_look (struct dm_mirror *m, unsigned int leg, int error)
{
  bool failed = false;

  if (error == ENOTCONN)
    return;
  pthread_mutex_lock (&m->state_lock);
  if (is_away (m, leg) && !m->legs[leg].by_user) {
    if (error == ESTALE)
      leave_to_user (m, leg);
    else
      mirror_fail_leg (m, leg, "it cannot be compared with what it was");
    failed = error != ESTALE;   /* else it has been told */
  }
  pthread_mutex_unlock (&m->state_lock);
  if (failed)
    mirror_report (m, leg, NOTICE_LEG_STUCK, "cannot be compared with what it was (%s), so it is not used "
                   "until it can, or until 'dmioctl add --full' copies all to it",
                   g_strerror (error));
}

bool
mirror_was_changed (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  uint64_t left = __atomic_load_n (&l->left, __ATOMIC_RELAXED);

  if (!bdev_touched (l->region.bdev, left) || bdev_is_released (l->region.bdev))
    return false;
  mirror_tell (m, leg, NOTICE_LEG_CHANGED, " was changed by somebody else while it was not used: all "
               "of it is copied");
  return true;
}

/* How often the leg was closed.  If that changes, what was found out about it proves nothing. */
static unsigned int
count_closings (struct dm_mirror *m, unsigned int leg)
{
  return __atomic_load_n (&m->legs[leg].closings, __ATOMIC_ACQUIRE);
}

/* If somebody else has written to a leg while it was not used, or it is another disk now, all
 * chunks become out of sync on it.  False if the leg cannot be used now.
 */
static bool
look_at_it (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  unsigned int closings = count_closings (m, leg);
  int r;

  if (dm_log_out_of_sync (m->log, leg) == mirror_chunks (m))
    return true;
  r = bdev_shows_changes (l->region.bdev) ? mirror_was_changed (m, leg) :
    look_for_difference (m, leg, false);
  if (closings != count_closings (m, leg))
    return false;
  if (r < 0)
    cannot_look (m, leg, -r);
  return r > 0 ? dm_log_set_all_out_of_sync (m->log, leg) == 0 : r == 0;
}

static void
announce_recovery (struct dm_mirror *m, unsigned int leg)
{
  const unsigned long sources = mirror_in_sync (m) & ~mirror_offline (m);
  const bool all = sources != 0 && dm_log_out_of_sync (m->log, leg) == mirror_chunks (m);

  m->options.before_recovery (m->options.context, m->legs[leg].id, &m->legs[leg].region,
                              all ? &m->legs[FIRST (sources)].region : NULL);
}

bool
mirror_begin_recovery (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  struct bdev_stamp stamp;
  unsigned int closings = count_closings (m, leg);
  bool ok = false, away;
  int stamped;

  /* Examine the leg before bdev_stamp, which forgets that bdev_revive has opened another file; and
   * again after it, so that the stamp does not include a change by somebody else.
   */
  if (!look_at_it (m, leg))
    return false;
  stamped = bdev_stamp (l->region.bdev, &stamp);
  if (stamped == 0 && stamp.valid && !look_at_it (m, leg))
    return false;
  if (stamped == 0 && m->options.before_recovery != NULL)
    announce_recovery (m, leg);
  pthread_mutex_lock (&m->state_lock);
  away = is_away (m, leg) && !l->by_user && closings == count_closings (m, leg);
  if (stamped < 0 && away)
    mirror_fail_leg (m, leg, "it cannot be flushed");
  else if (away) {
    l->to_copy = dm_log_out_of_sync (m->log, leg);
    l->tenths = 0;
    /* The leg enters the set before dm_log_recover lets clients write to it: so each flush that
     * covers such a write includes the leg.
     */
    mirror_set_state (m, leg, DM_MIRROR_RECOVERING, NULL);
    ok = dm_log_recover (m->log, leg, &stamp) == 0;
    if (ok)
      dm_log_set_away (m->log, leg, false);
    else
      mirror_fail_leg (m, leg, "the log cannot be written");
  }
  pthread_mutex_unlock (&m->state_lock);
  if (stamped < 0 && away)
    mirror_report (m, leg, NOTICE_LEG_FAILED, "cannot be flushed, so it is not used");
  if (ok)
    mirror_tell (m, leg, NOTICE_LEG_RECOVERING, " is being recovered: %" PRIu64 " bytes may differ "
                 "and are copied to it%s",
                 MIN (l->to_copy * dm_log_chunk (m->log), mirror_sectors (m)) *
                 DM_IO_SECTOR_SIZE,
                 dm_mirror_is_paused (m) ? " when recovery goes on, which is paused" : "");
  return ok;
}

/* Called with state_lock.  True if this RECOVERY of the leg still runs, and no chunk is out of sync
 * on the leg any more.  Not if its device has failed: it may have lost what was copied (W6).
 */
static bool
is_recovered (struct dm_mirror *m, unsigned int leg, unsigned int recovery)
{
  struct leg *l = &m->legs[leg];

  return l->state == DM_MIRROR_RECOVERING && l->recoveries == recovery &&
    dm_log_out_of_sync (m->log, leg) == 0 && !mirror_device_has_failed (m, leg);
}

/* Called with state_lock, after a leg has joined: drop those in sync that could not be flushed.
 * They may have lost data since it was copied from them, so the new leg may differ from them.  For
 * the same reason all dirty chunks are copied to recovering legs again.
 */
static unsigned long
drop_unflushed (struct dm_mirror *m)
{
  unsigned long legs = mirror_unflushed (m);

  if (legs == 0)
    return 0;
  FOR_EACH_LEG (i, legs)
    mirror_fail_leg (m, i, "it could not be flushed, and another is in sync");
  dm_log_drop (m->log, legs);
  mirror_copy_again (m);
  return legs;
}

/* Called before a new leg joins, to change the times of the legs in sync.  A copy of the log that
 * is not in use may not have the new leg; a start with only that copy would trust it if the stamps
 * of all legs that it has were unchanged (S2).  A chunk is dirty meanwhile, or after a crash the
 * new times would look like somebody else's change.  False if the log cannot be written: then the
 * leg must not join yet.
 */
static bool
show_change (struct dm_mirror *m)
{
  unsigned long legs = mirror_in_sync (m), absent;

  if (dm_log_begin (m->log, 0, 1, &absent) < 0)
    return false;
  leg_io_touch (m, legs, "do not start with only copies of the log that were not in use when a leg "
                     "was added");
  dm_log_end (m->log, 0, 1);
  return true;
}

/* Clients may write to the leg after it has been stamped here.  The old stamp does no harm while
 * their chunks are dirty.  If mirror_stamp has stamped all legs meanwhile, these may be clean: then
 * the leg does not join, and the copiers call this again after their next pass.
 */
void
mirror_end_recovery (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  struct bdev_stamp stamp;
  unsigned int recovery, stampings, rewrites;
  unsigned long dropped = 0;
  int r = -EAGAIN, stamped;
  bool done, is_new;

  pthread_mutex_lock (&m->state_lock);
  is_new = l->is_new;
  recovery = l->recoveries;
  stampings = m->stampings;
  rewrites = m->rewrites;
  done = is_recovered (m, leg, recovery);
  pthread_mutex_unlock (&m->state_lock);
  if (!done)
    return;
  mirror_rewrite (m);           /* or drop_unflushed would drop legs that it can mend */
  if (is_new && !show_change (m))
    return;
  stamped = bdev_stamp (l->region.bdev, &stamp);

  pthread_mutex_lock (&m->state_lock);
  if (stamped == 0 && stampings == m->stampings && rewrites == m->rewrites &&
      is_recovered (m, leg, recovery))
    r = dm_log_join (m->log, leg, &stamp);
  if (r == 0) {
    mirror_set_state (m, leg, DM_MIRROR_IN_SYNC, NULL);
    m->rivals &= ~(1UL << leg);
    m->unseen = m->rivals != 0 ? m->unseen | 1UL << leg : 0;
    l->is_new = false;
    l->delay = MIRROR_FIRST_DELAY;
    dropped = drop_unflushed (m);
    pthread_cond_broadcast (&m->state_changed); /* requests may wait for such a leg */
  }
  pthread_mutex_unlock (&m->state_lock);
  if (r == 0) {
    mirror_report (m, leg, NOTICE_LEG_IN_SYNC, "is in sync");
    FOR_EACH_LEG (i, dropped)
      mirror_report (m, i, NOTICE_LEG_FAILED, "has failed");
  }
  if (stamped < 0)
    mirror_failed_flush (m, leg, -stamped);
}
