/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* State changes of legs in a mirror that has a log, and how a leg fails.
 *
 *               drop                    bdev_revive
 *   IN SYNC ------------> FAILED ------------------------> RECOVERING
 *      ^                    ^  ^          reopened             |  |
 *      |                    |  |   MISSING ----------------->  |  |
 *      |                    |  +-------------------------------+  |
 *      +----------------------------------------------------------+
 *                  no chunk is out of sync on it any more
 *
 * The reviver retries a FAILED leg after a delay that doubles with each failure; one that the user
 * has failed only after he has added it again.  The finder tries to open a MISSING one every
 * second.  A leg that is OUT OF SYNC (since the start, new, or reopened) is recovered like a
 * FAILED one, but at once.  If no leg in sync can be reached none of them is dropped: the first
 * that is back goes on (W4).
 *
 * Every state change is made under state_lock, and is durable in the log before a request that
 * depends on it succeeds (W3).  A leg that fails first leaves the sets, so that it is not read,
 * and is then recorded in the log; a leg that joins is first recorded, and then enters in_sync
 * (S1).  Why W6 holds: chunks become clean only after a flush of all legs, so all that a leg took
 * since its last good flush is in dirty chunks; and when a leg is dropped, all dirty chunks become
 * out of sync on it.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/*----------------------------------------------------------------------
 * Which legs are dropped when a request has failed
 */

static const char *
consequence (struct dm_mirror *m, unsigned int leg, unsigned long dropped)
{
  if (dropped & 1UL << leg)
    return "it is out of sync from now on";
  if (mirror_in_sync (m) & 1UL << leg)
    return COUNT (mirror_in_sync (m)) > 1 ?
      "it stays in sync, since this failed on all legs in sync" :
      "it is the last one in sync, and stays so";
  return "it is out of sync already";
}

void
mirror_log_failures (struct dm_mirror *m, const struct mirror_failure *f,
                     unsigned long dropped,
                     const char *(*why) (struct dm_mirror *m,
                     unsigned int leg,
                     unsigned long dropped))
{
  FOR_EACH_LEG (i, f->legs) {
    if (bdev_is_released (m->legs[i].region.bdev))
      continue;                 /* the user has failed it meanwhile */
    struct failure failure = {
      .number = mirror_number (m, i),
      .name = m->legs[i].name,
      .op = f->op,
      .offset = f->sector * DM_IO_SECTOR_SIZE,
      .length = f->count * DM_IO_SECTOR_SIZE,
      .error = f->results[i].error,
      .consequence = why (m, i, dropped),
    };

    failure_log_add (m->failures, &failure);
  }
}

/* Called with state_lock: the DROPPED legs leave the sets. */
static void
set_failed (struct dm_mirror *m, const struct mirror_failure *f,
            unsigned long dropped)
{
  FOR_EACH_LEG (i, dropped) {
    g_autofree char *reason = f->results[i].error == 0 ?
      g_strdup ("it may have writes that the leg in sync does not have") :
      g_strdup_printf ("%s failed: %s", failure_log_op_name (f->op),
                       g_strerror (f->results[i].error));

    mirror_fail_leg (m, i, reason);
  }
}

/* True if writes to the leg may not be durable, and no later flush can prove that they are: a
 * kernel that fails to write back a page reports that once, and still shows the page.
 */
static bool
has_not_flushed (unsigned int leg, const struct mirror_failure *f)
{
  return f->legs & 1UL << leg &&
    (f->op == DM_IO_FLUSH || (f->fua && f->results[leg].error == EIO));
}

/* True if the leg, which stays in sync, may have lost writes (F1). */
static bool
has_lost_writes (struct dm_mirror *m, unsigned int leg,
                 const struct mirror_failure *f)
{
  return has_not_flushed (leg, f) ||
    (f->legs & 1UL << leg && mirror_device_has_failed (m, leg));
}

/* True if no leg in sync can be reached, and this request has made no difference between those
 * that will be back by themselves.  These have lost their connections with nothing in flight, so
 * their devices have not failed; ENOTCONN says that they were not sent the request.
 */
static bool
all_are_lost (const struct dm_mirror *m, const struct mirror_failure *f)
{
  if (!mirror_is_outage (m))
    return false;
  FOR_EACH_LEG (i, mirror_in_sync (m))
    if (!mirror_device_has_failed (m, i) &&
        (!(f->legs & 1UL << i) || f->results[i].error != ENOTCONN))
      return false;
  return true;
}

static bool
is_change (enum dm_io_op op)
{
  return op != DM_IO_READ && op != DM_IO_FLUSH;
}

/* Called with state_lock. */
static void
distrust (struct dm_mirror *m, unsigned long legs, const struct mirror_failure *f)
{
  FOR_EACH_LEG (i, legs)
    if (has_not_flushed (i, f))
      mirror_set_unflushed (m, i);
}

/* Each leg may have lost other writes that were not flushed, so all dirty chunks may differ. */
static void
unreconcile_dirty (struct dm_mirror *m)
{
  sector_t chunk = dm_log_chunk (m->log);
  uint64_t end = mirror_chunks (m), i;

  for (i = dm_log_next_dirty (m->log, 0); i < end;
       i = dm_log_next_dirty (m->log, i + 1))
    dm_log_unreconcile (m->log, i * chunk, 1);
}

/* Called with state_lock, when legs in sync may have done a part of this change: its chunks are reconciled before they are
 * read (W4, R2).
 */
static void
reconcile_later (struct dm_mirror *m, const struct mirror_failure *f)
{
  dm_log_unreconcile (m->log, f->sector, f->count);
  __atomic_store_n (&m->unreconciled, true, __ATOMIC_RELEASE);
  __atomic_add_fetch (&m->differences, 1, __ATOMIC_RELEASE);
}

/* Called with state_lock, when a change has failed on all legs in sync. */
static void
note_difference (struct dm_mirror *m, const struct mirror_failure *f)
{
  bool lost = false;

  FOR_EACH_LEG (i, mirror_in_sync (m))
    lost = lost || has_lost_writes (m, i, f);
  if (lost) {
    mirror_note_loss (m);
    distrust (m, mirror_in_sync (m), f);
    unreconcile_dirty (m);
  }
  reconcile_later (m, f);
}

/* Called with state_lock.  Returns the legs that have to leave the sets:
 * - if a leg in sync has done the request: those that failed;
 * - if all legs in sync are lost in an outage, or all have refused a change: none of those in sync
 *   (W4).  After an outage the first that is back goes on; after a change none is better;
 * - if all have failed a flush, or the only one in sync has failed anything: all but one; or if all
 *   have refused to be written what one of them shows: all but that one.
 * Where no leg in sync has done the request, and it was something new, recovering legs leave too:
 * they may have done it, or may have what the legs in sync have lost.
 */
static unsigned long
choose_dropped (struct dm_mirror *m, const struct mirror_failure *f)
{
  unsigned long in_sync = mirror_in_sync (m), last;

  if (all_are_lost (m, f))
    return mirror_recovering (m);
  if ((in_sync & ~f->legs) != 0)
    return f->legs & mirror_used (m);
  if (is_change (f->op) && COUNT (in_sync) > 1 &&
      (f->shown == 0 || mirror_is_outage (m))) {
    note_difference (m, f);
    return mirror_recovering (m);
  }
  /* The source is a leg used in part: the legs in sync have the same data, so they stay. */
  if (f->shown & ~in_sync)
    return f->legs & mirror_used (m) & ~in_sync;
  last = preferably_not (in_sync, mirror_offline (m));
  if (last & f->shown)
    last = f->shown;
  last = 1UL << FIRST (preferably_not (last, mirror_unflushed (m)));
  /* If a flush of this leg had failed before, it has since been written only by mirror_rewrite: so
   * this is the same loss, not a new one.  Recovering legs stay: if this leg has lost what was
   * copied from it, mirror_rewrite has it copied again.
   */
  if (f->shown != 0 || (mirror_unflushed (m) & last && f->op == DM_IO_FLUSH))
    return f->legs & mirror_used (m) & ~last;
  if (has_lost_writes (m, FIRST (last), f))
    mirror_note_loss (m);
  distrust (m, last, f);
  return mirror_used (m) & ~last;
}

/*----------------------------------------------------------------------
 * Dropping legs
 */

int
mirror_failed (struct dm_mirror *m, const struct mirror_failure *f)
{
  unsigned long dropped;
  bool differ;
  int r;

  pthread_mutex_lock (&m->state_lock);
  differ = is_change (f->op) && (f->legs & mirror_in_sync (m)) != 0;
  if (is_change (f->op))
    mirror_doubt (m, f);
  dropped = choose_dropped (m, f);
  set_failed (m, f, dropped);
  r = dm_log_drop (m->log, dropped);
  if (r < 0 && differ)          /* after a restart another leg may be the source */
    reconcile_later (m, f);
  pthread_cond_broadcast (&m->state_changed);
  pthread_mutex_unlock (&m->state_lock);

  if (is_change (f->op))
    mirror_wake (m);            /* the chunks may have to be reconciled */
  mirror_log_failures (m, f, dropped, consequence);
  FOR_EACH_LEG (i, dropped)
    mirror_report (m, i, NOTICE_LEG_FAILED, "has failed");
  return r;
}

/* Called with state_lock, in an outage: revive the leg and make it the only one in sync. */
static bool
revive_alone (struct dm_mirror *m, unsigned int leg)
{
  unsigned long in_sync = mirror_in_sync (m), partial = m->partial;

  /* A file that has replaced that of the leg has none of its data. */
  if (!mirror_is_outage (m) || !(in_sync & 1UL << leg) ||
      bdev_place (m->legs[leg].region.bdev) != BDEV_IN_PLACE)
    return false;
  /* The other legs leave first, so that none is read if it can be reached again just now. */
  mirror_set_in_sync (m, 1UL << leg);
  mirror_set_partial (m, 0);
  if (bdev_revive (m->legs[leg].region.bdev) == 0)
    return true;
  mirror_set_in_sync (m, in_sync);
  mirror_set_partial (m, partial);
  return false;
}

bool
mirror_go_on_with (struct dm_mirror *m, unsigned int leg)
{
  unsigned long others, rivals;
  bool ok;

  pthread_mutex_lock (&m->state_lock);
  others = mirror_used (m) & ~(1UL << leg);
  rivals = mirror_in_sync (m) & others;
  ok = revive_alone (m, leg);
  if (ok) {
    /* A client's flush that has just succeeded on the legs fails all the same (F1): it waits for
     * state_lock in mirror_await_drops, and then finds the loss.
     */
    mirror_note_loss (m);
    mirror_go_on_unseen (m, leg, rivals);
    m->legs[leg].recoveries++;  /* who compares others with it begins anew */
    FOR_EACH_LEG (i, others)
      mirror_fail_leg (m, i, "another was back before it");
    mirror_set_unflushed (m, leg);      /* its flush error may have been lost with the connection */
    dm_log_drop (m->log, others);
    pthread_cond_broadcast (&m->state_changed);
  }
  pthread_mutex_unlock (&m->state_lock);
  if (!ok)
    return false;
  FOR_EACH_LEG (i, others)
    mirror_report (m, i, NOTICE_LEG_FAILED, "has failed");
  return true;
}

/* A thread that removes a leg from in_sync or recovering holds state_lock until the log has
 * recorded it durably, or has failed to.  So once this function has had the lock, only removals
 * that failed to be recorded are left, and dm_log_drop tries these again.
 */
int
mirror_await_drops (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->state_lock);
  pthread_mutex_unlock (&m->state_lock);
  return dm_log_drop (m->log, 0);
}

void
mirror_failed_flush (struct dm_mirror *m, unsigned int leg, int error)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS] = { 0 };
  const struct mirror_failure failure = {
    .op = DM_IO_FLUSH, .legs = 1UL << leg, .results = results,
  };

  results[leg].error = error;
  mirror_failed (m, &failure);
}

bool
mirror_is_last (struct dm_mirror *m, unsigned int leg)
{
  unsigned long in_sync = mirror_in_sync (m);

  return in_sync & 1UL << leg &&
    (in_sync & ~mirror_offline (m) & ~(1UL << leg)) == 0;
}

void
mirror_displaced (struct dm_mirror *m, unsigned int leg, enum bdev_place place)
{
  struct leg *l = &m->legs[leg];
  bool used, last;

  pthread_mutex_lock (&m->state_lock);
  used = mirror_used (m) & 1UL << leg;
  last = mirror_is_last (m, leg);
  if (used && !last) {
    mirror_fail_leg (m, leg, place == BDEV_MOVED ? "its file was moved" :
                     "its file was deleted or replaced");
    dm_log_drop (m->log, 1UL << leg);
    if (place != BDEV_MOVED)    /* what it has can be found at another place */
      dm_log_set_all_out_of_sync (m->log, leg);
    dm_log_set_away (m->log, leg, true);
  }
  pthread_mutex_unlock (&m->state_lock);
  if (used && !last)
    mirror_report (m, leg, NOTICE_LEG_FAILED, place == BDEV_MOVED ?
                   "has failed, as its file was moved while it was in use ('dmioctl move' uses it "
                   "where it is now)" :
                   "has failed, as its file was deleted or replaced while it was in use");
  else if (used && !l->displaced && place == BDEV_MOVED)
    mirror_tell (m, leg, NOTICE_LEG_CHANGED, ": its file was moved while it was in use, and no other "
                 "is in sync, so it stays in use: name its new place when you start the server again");
  else if (used && !l->displaced)
    mirror_tell (m, leg, NOTICE_LEG_CHANGED, ": its file was deleted or replaced while it was in use, "
                 "and no other is in sync: it is lost when this server ends; add another with "
                 "'dmioctl add' now");
  l->displaced = used;
}

/* LASTING: also after a restart. */
static int
fail (struct dm_mirror *m, unsigned int leg, bool lasting)
{
  struct leg *l = &m->legs[leg];
  int r = 0;

  pthread_mutex_lock (&m->state_lock);
  if (mirror_is_last (m, leg))
    r = -EBUSY;
  else if (l->state == DM_MIRROR_MISSING)
    r = -ENODEV;
  else if (l->state == DM_MIRROR_REMOVED)
    r = -ENOENT;
  else {
    mirror_set_state (m, leg, DM_MIRROR_FAILED, "failed by the user");
    dm_log_leave_out (m->log, leg, true);
    r = dm_log_drop (m->log, 1UL << leg);
    if (r == 0 && lasting)
      r = dm_log_set_failed (m->log, leg, true);
    if (r == 0)
      l->by_user = true;
    else if (!l->by_user)       /* the reviver lets it recover when the log can be written */
      dm_log_set_failed (m->log, leg, false);
    dm_log_leave_out (m->log, leg, false);
  }
  pthread_mutex_unlock (&m->state_lock);
  if (r < 0)
    return r;
  mirror_report (m, leg, NOTICE_LEG_FAILED_BY_USER, "is not used any more, as the user wishes");
  mirror_close_soon (m, leg);
  return 0;
}

int
dm_mirror_fail (struct dm_mirror *m, unsigned int leg)
{
  return fail (m, leg, true);
}

int
dm_mirror_set_aside (struct dm_mirror *m, unsigned int leg)
{
  return fail (m, leg, false);
}

