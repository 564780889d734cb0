/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The custodian, a thread.  It flushes the legs and the checksums, marks dirty chunks clean that are idle
 * (W2, I1), records the stamps of the legs, and notices files of legs and of log copies that are deleted or
 * replaced while they are in use.  Copies of the log that have failed are brought into use again.
 * It finds out when the mirror is idle, and is the only thread that wakes then.
 * state_lock is not held during I/O to legs.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror.h"

/* The delay between two rounds; and in every how many rounds failed copies of the log are
 * restored.
 */
#define CUSTODIAN_NSEC (2 * NSEC_PER_SEC)
#define RESTORE_TICKS 5
/* Under random writes a few chunks are idle by chance in each round.  Less than this part of the dirty ones is not
 * worth a flush of all legs, except in every so many rounds.
 */
#define WORTHWHILE_PART 8
#define THOROUGH_TICKS 15
/* The delay while the mirror is idle. */
#define IDLE_NSEC (10 * NSEC_PER_SEC)

/* The legs that are used.  Sets RECOVERIES for them, which shows later if their states have
 * changed.
 */
static unsigned long
get_recoveries (struct dm_mirror *m, unsigned int *recoveries)
{
  unsigned long legs;

  pthread_mutex_lock (&m->state_lock);
  legs = mirror_used (m);
  FOR_EACH_LEG (i, legs)
    recoveries[i] = m->legs[i].recoveries;
  pthread_mutex_unlock (&m->state_lock);
  return legs;
}

/* Record the stamps, unless a leg has changed its state since get_recoveries: one that has joined
 * since must not get an older stamp than it has.  Returns true if they are recorded.
 */
static bool
record_stamps (struct dm_mirror *m, unsigned long legs,
               const unsigned int *recoveries,
               const struct bdev_stamp *stamps)
{
  bool same;

  pthread_mutex_lock (&m->state_lock);
  same = legs == mirror_used (m);
  FOR_EACH_LEG (i, legs)
    same = same && m->legs[i].recoveries == recoveries[i];
  same = same && dm_log_stamp (m->log, stamps) == 0;
  m->stampings += same;
  pthread_mutex_unlock (&m->state_lock);
  return same;
}

bool
mirror_stamp (struct dm_mirror *m)
{
  struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  unsigned int recoveries[DM_IO_MAX_REGIONS];
  unsigned long legs = get_recoveries (m, recoveries), failed = 0;
  int r;

  FOR_EACH_LEG (i, legs) {
    r = bdev_stamp (m->legs[i].region.bdev, &stamps[i]);
    if (r < 0) {
      failed |= 1UL << i;
      mirror_failed_flush (m, i, -r);
    }
  }
  return failed == 0 && record_stamps (m, legs, recoveries, stamps);
}

/* Stamps are recorded also if chunks stay dirty.  So if a file is older than its stamp after a
 * crash, it is an old copy, which may miss writes to chunks that are clean.
 */
static void
clean (struct dm_mirror *m, bool thorough)
{
  unsigned long legs;
  uint64_t chosen;

  if (mirror_rewrite (m) < 0)
    return;
  chosen = dm_log_clean_begin (m->log);
  if (dm_sum_is_on (m->sums))
    mirror_retake_sums (m);
  if (chosen == 0 || (!thorough && chosen < dm_log_count_dirty (m->log) / WORTHWHILE_PART))
    return;
  /* state_lock: if a leg is just entering the sets, wait until the log has recorded it. */
  pthread_mutex_lock (&m->state_lock);
  legs = mirror_used (m);
  pthread_mutex_unlock (&m->state_lock);
  /* A flush that succeeds proves nothing for a leg in unflushed: an earlier one has failed, or
   * the leg was revived in an outage.  mirror_stamp has taken state_lock since the flush, so
   * unflushed has all such legs.
   */
  if (leg_io_flush (m, legs) < 0 || !mirror_stamp (m) || mirror_unflushed (m) != 0)
    return;
  if (m->sums == NULL)
    dm_log_clean_end (m->log);
  else if (dm_sum_sync (m->sums, true) && dm_log_clean_end (m->log) == 0)
    dm_sum_confirm (m->sums);
}

void
mirror_clean (struct dm_mirror *m)
{
  clean (m, true);
}

static void
measure_rate (struct dm_mirror *m, uint64_t *before)
{
  uint64_t copied = leg_io_copied (m);

  __atomic_store_n (&m->rate, (copied - *before) * NSEC_PER_SEC /
                    CUSTODIAN_NSEC, __ATOMIC_RELAXED);
  *before = copied;
}

static void
look_after_files (struct dm_mirror *m)
{
  enum bdev_place place;

  FOR_EACH_LEG (i, mirror_used (m)) {
    place = bdev_place (m->legs[i].region.bdev);
    if (place != BDEV_IN_PLACE)
      mirror_displaced (m, i, place);
    else
      m->legs[i].displaced = false;
  }
  dm_log_look_after (m->log);
}

static void
tend (struct dm_mirror *m, unsigned int tick)
{
  unsigned int all;

  look_after_files (m);         /* first, as a server may have returned that the log needs */
  mirror_damage_record (m);
  clean (m, tick % THOROUGH_TICKS == 0);
  /* With a majority, one more copy that fails stops the volume: so those that are back are not kept waiting. */
  if ((tick % RESTORE_TICKS == 0 || dm_log_voters (m->log) != 0) && dm_log_copies (m->log, &all) < all)
    dm_log_restore (m->log);
}

/* Called with state_lock.  The server of a leg can go away at any time, and the keeper has to notice that. */
static bool
is_settled (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &m->legs[leg];

  if (l->state == DM_MIRROR_REMOVED)
    return dm_mirror_is_closed (m, leg);
  return l->state == DM_MIRROR_IN_SYNC && l->replaces < 0 && !bdev_is_away (l->region.bdev) &&
    request_age_sample (&l->region.bdev->age, clock_now ()) == 0 && !bdev_is_on_server (l->region.bdev);
}

/* Called with state_lock.  True if no thread has anything to do until somebody uses or changes the mirror. */
static bool
is_calm (struct dm_mirror *m)
{
  struct dm_log_copy_status copy;
  unsigned int all, i;

  for (i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (copy.on_server)
      return false;
  for (i = 0; i < m->num_legs; i++)
    if (!is_settled (m, i))
      return false;
  return (m->unflushed | m->in_doubt) == 0 && !__atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE) &&
    __atomic_load_n (&m->unopened_copies, __ATOMIC_RELAXED) == 0 &&
    !dm_log_is_dirty (m->log) && dm_log_voters (m->log) == 0 && dm_log_copies (m->log, &all) == all &&
    (!dm_sum_is_on (m->sums) || mirror_sums_are_complete (m));
}

/* Called and returns with state_lock.  Wait until the next round is due. */
static void
await_round (struct dm_mirror *m)
{
  uint64_t next;
  bool idle;

  pthread_mutex_unlock (&m->state_lock);
  idle = mirror_sleep_while_idle (m, clock_now () + IDLE_NSEC);
  if (idle && m->sums != NULL && dm_sum_tend (m->sums))
    dm_mirror_rouse (m);        /* the summer has to go on with that */
  pthread_mutex_lock (&m->state_lock);
  next = clock_now () + CUSTODIAN_NSEC;
  while (!idle && !m->stop && clock_now () < next)
    mirror_wait_until (&m->state_changed, &m->state_lock, next);
}

void *
mirror_custodian (void *arg)
{
  struct dm_mirror *m = arg;
  uint64_t copied = 0;
  unsigned int tick;

  pthread_mutex_lock (&m->state_lock);
  await_round (m);
  for (tick = 1; !m->stop; tick++) {
    pthread_mutex_unlock (&m->state_lock);
    measure_rate (m, &copied);
    mirror_report_progress (m);
    mirror_report_left_out (m);
    tend (m, tick);
    if (mirror_is_idle (m))      /* the keeper sleeps */
      mirror_report_health (m);
    pthread_mutex_lock (&m->state_lock);
    if (!m->stop && is_calm (m))
      mirror_calm_down (m);
    else
      dm_mirror_rouse (m);
    await_round (m);
  }
  pthread_mutex_unlock (&m->state_lock);
  return NULL;
}
