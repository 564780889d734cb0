/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Making a mirror, starting and ending it; and why its data can be trusted.
 *
 * A leg is in sync until it misses a write or a flush.  The set of legs in sync never becomes
 * empty: with a log, a write that fails on all of them drops none (W4); otherwise at least one
 * leg stays, if possible one that can be reached.  Without a log no leg enters the set again, and
 * a request that fails on any leg has failed.  With a log, see also mirror-failure.c and
 * mirror-copy.c.
 *
 * Why no acknowledged write is lost (W1, W3): dm_log_begin makes the chunks of a write durably
 * dirty before any leg is written.  A leg on which the write fails is durably out of sync before
 * the write is acknowledged.  So after a crash each leg in sync has all acknowledged writes,
 * except those that no flush has covered, and legs in sync can differ only in dirty chunks.
 *
 * Why legs cannot end up different (W5): a write locks its range until it has ended on all legs
 * and those on which it failed have left the set.  So the writes to one sector have one order,
 * and all legs in sync have the last of them.  Copying to a leg takes the same locks.
 *
 * Why a reader never sees an old value after a new one, although each read may use another leg: a
 * read first waits for the writes to its sectors that are in flight, and so finds what they
 * wrote, the same on every leg in sync.  If another write begins during the read, the old and the
 * new value are both right, and a read that begins later waits for that write.  Chunks that may
 * differ since a crash, or since a write that failed on all legs, are made equal and flushed
 * before they are read (R2), so that a second crash does not change them either.
 *
 * A recovering leg on which only chunks in doubt (S5) are out of sync is used like a leg in sync
 * in all other chunks: see mirror-partial.c.
 *
 * With checksums, ranges are locked in whole blocks of DM_SUM_BYTES, and the checksum of a block is set
 * only with its range locked.  So under that lock a block that does not have its checksum is wrong, or the
 * leg has lost a write, which a flush shows: see mirror-survey.c.
 *
 * Locks, in the order in which they are taken: closing, reconciling, rewriting, ranges, state_lock,
 * work.lock, those of the checksums, and the log's own.  state_lock owns changes of the states and sets of legs; the
 * sets are read without it.  It is held while the log is written, so that changes of states have the same order on
 * disk; but never during I/O to a leg, so that a leg can be dropped without waiting for it.  The lock of the failure
 * log, that of the list of damage, report_lock and idle.lock are leaves.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror.h"

static unsigned int
largest_block (unsigned int num_legs, const struct dm_mirror_leg *legs)
{
  unsigned int size = DM_IO_SECTOR_SIZE, i;

  for (i = 0; i < num_legs; i++)
    if (legs[i].region.bdev != NULL)
      size = MAX (size, dm_bdev_block_size (legs[i].region.bdev));
  return size;
}

/* Without a log, all legs that are given are in sync. */
static void
take_legs (struct dm_mirror *m, unsigned int num_legs,
           const struct dm_mirror_leg *legs)
{
  unsigned int i;

  m->num_legs = num_legs;
  m->existing = ~0UL >> (DM_IO_MAX_REGIONS - num_legs);
  m->sectors = legs[0].region.count;
  for (i = 0; i < num_legs; i++) {
    m->legs[i].region = legs[i].region;
    m->legs[i].name = g_strdup (legs[i].name);
    m->sectors = MIN (m->sectors, legs[i].region.count);
    m->in_sync |= 1UL << i;
    if (legs[i].write_mostly)
      m->write_mostly |= 1UL << i;
    m->legs[i].number = i;
    m->legs[i].replaces = -1;
    mirror_give (m, i);
  }
  m->sectors -= m->sectors % (m->block_size / DM_IO_SECTOR_SIZE);
  for (i = 0; i < num_legs; i++)
    mirror_need_size (m, i);
}

static void
free_mirror (struct dm_mirror *m)
{
  unsigned int i;

  ratelimit_free (m->failures);
  ratelimit_free (m->lines);
  mirror_damage_fini (m);
  leg_io_free (m->leg_io);
  pthread_cond_destroy (&m->idle.ended);
  pthread_mutex_destroy (&m->idle.lock);
  pthread_cond_destroy (&m->work.changed);
  pthread_mutex_destroy (&m->work.lock);
  pthread_cond_destroy (&m->state_changed);
  pthread_mutex_destroy (&m->state_lock);
  pthread_mutex_destroy (&m->report_lock);
  pthread_mutex_destroy (&m->rewriting);
  pthread_mutex_destroy (&m->closing);
  range_locks_fini (&m->reconciling);
  range_locks_fini (m->ranges);
  for (i = 0; i < m->num_legs; i++) {
    g_free (m->legs[i].name);
    g_free (m->legs[i].id);
    g_free (m->legs[i].label);
    g_free (m->legs[i].reason);
    g_free (m->legs[i].why_not_replaced);
  }
  g_free (m);
}

static void
init_condition (pthread_cond_t *cond)
{
  pthread_condattr_t attr;

  pthread_condattr_init (&attr);
  pthread_condattr_setclock (&attr, CLOCK_MONOTONIC);
  pthread_cond_init (cond, &attr);
  pthread_condattr_destroy (&attr);
}

struct dm_mirror *
dm_mirror_new (unsigned int num_legs, const struct dm_mirror_leg *legs,
               const struct dm_mirror_options *options, char **error)
{
  struct dm_mirror *m = g_new0 (struct dm_mirror, 1);

  g_assert (num_legs >= 1 && num_legs <= DM_IO_MAX_REGIONS);
  m->options = *options;
  m->log = options->log;
  m->sums = options->sums;
  m->quorum = MAX (options->quorum, 1);
  m->unopened_copies = options->unopened_copies;
  m->began = clock_date ();
  m->block_size = largest_block (num_legs, legs);
  m->leg_io = leg_io_new ();
  range_locks_init (m->ranges);
  range_locks_init (&m->reconciling);
  pthread_mutex_init (&m->state_lock, NULL);
  pthread_mutex_init (&m->report_lock, NULL);
  pthread_mutex_init (&m->rewriting, NULL);
  pthread_mutex_init (&m->closing, NULL);
  m->rewrite_delay = MIRROR_FIRST_DELAY;
  pthread_mutex_init (&m->work.lock, NULL);
  init_condition (&m->state_changed);
  init_condition (&m->work.changed);
  pthread_mutex_init (&m->idle.lock, NULL);
  init_condition (&m->idle.ended);
  m->work.rate_limit = options->resync_rate;
  m->failures = failure_log_new ();
  m->lines = ratelimit_new_for_states ();
  mirror_damage_init (m);
  if (m->log == NULL)
    take_legs (m, num_legs, legs);
  else if (!mirror_assemble (m, num_legs, legs, error)) {
    free_mirror (m);
    return NULL;
  }
  return m;
}

void
dm_mirror_free (struct dm_mirror *m)
{
  unsigned int i;

  if (m == NULL)
    return;
  mirror_stop_threads (m);
  ratelimit_tick (m->lines, clock_now () + RATELIMIT_INTERVAL);
  if (m->log != NULL) {
    leg_io_flush (m, mirror_used (m));
    mirror_damage_record (m);
    mirror_clean (m);           /* this leaves what was written since the last call */
    mirror_clean (m);
    if (dm_sum_is_on (m->sums))
      dm_sum_sync (m->sums, false); /* those that were taken of clean chunks */
    if (!dm_log_is_dirty (m->log))
      mirror_stamp (m);
    mirror_leave_recovering (m);
    for (i = 0; i < m->num_legs; i++)
      mirror_stamp_left (m, i);
    for (i = 0; i < m->num_legs; i++)
      if (m->legs[i].state == DM_MIRROR_REMOVED && m->legs[i].region.bdev != NULL)
        dm_log_note_late (m->log, m->legs[i].region.bdev->late_until);
    dm_log_sync (m->log);       /* so that the next one writes only the superblock */
    dm_log_quiesce (m->log);
    dm_log_sync (m->log);
    clock_await_tick ();        /* so that a later change of a file shows in its mtime */
  }
  free_mirror (m);
}

void
dm_mirror_set_watcher (struct dm_mirror *m, const struct dm_mirror_watcher *watcher)
{
  m->watcher = *watcher;
}

int
dm_mirror_start (struct dm_mirror *m)
{
  int r = 0;

  FOR_EACH_LEG (i, mirror_used (m)) {
    r = bdev_activate (m->legs[i].region.bdev);
    if (r < 0)
      return r;
  }
  if (m->log == NULL)
    return mirror_start_watching (m);
  mirror_damage_follow_sums (m);
  r = dm_log_watch (m->log);
  return r < 0 ? r : mirror_start_threads (m);
}

sector_t
dm_mirror_sectors (const struct dm_mirror *m)
{
  return mirror_sectors (m);
}

/*----------------------------------------------------------------------
 * Properties of the legs
 */

unsigned int
dm_mirror_block_size (const struct dm_mirror *m)
{
  return m->block_size;
}

bool
dm_mirror_read_only (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_used (m))
    if (!m->legs[i].region.bdev->read_only)
      return false;
  return true;
}

bool
dm_mirror_rotational (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_used (m))
    if (m->legs[i].region.bdev->rotational)
      return true;
  return false;
}
