/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Leases and stamps of legs (log-lease.c), made durable. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"

int
dm_log_keep_lease (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  int r = log_claim_dirty (log);
  uint64_t now = clock_date ();

  if (log->dead)
    r = -EIO;
  else if (log_lease_is_short (log, now))
    do {
      log_extend_lease (log, now);
      r = log_commit (log, false);
      now = clock_date ();      /* the commit may have taken longer than the lease */
    } while (r == 0 && log_lease_ends (log, now));
  pthread_mutex_unlock (&log->lock);
  return r;
}

int
dm_log_lease_absent (struct dm_log *log, unsigned int leg)
{
  int r;

  pthread_mutex_lock (&log->lock);
  log_lease_legs (log, 1UL << leg & log_all_legs (log), clock_date ());
  r = log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
  return r;
}

void
dm_log_stamp (struct dm_log *log, const struct bdev_stamp *stamps)
{
  unsigned long legs;

  pthread_mutex_lock (&log->lock);
  for (legs = log_all_legs (log) & ~log->absent; legs != 0; legs &= legs - 1)
    log_set_stamp (log, __builtin_ctzl (legs), &stamps[__builtin_ctzl (legs)]);
  log_advance_labels (log);
  if (!log_has_dirty (log))
    log_end_lease (log);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_left (struct dm_log *log, unsigned int leg, const struct bdev_stamp *stamp,
             uint64_t date)
{
  struct log_super_leg *info = &log->legs[leg].info;
  uint64_t until;

  pthread_mutex_lock (&log->lock);
  until = stamp->valid ? 0 : MIN (info->until, date);
  if (stamp->valid)
    log_set_stamp (log, leg, stamp);
  log->super_wanted += info->until != until;
  info->until = until;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_cache (struct dm_log *log, unsigned int leg, uint64_t id)
{
  struct log_super_leg *info = &log->legs[leg].info;

  pthread_mutex_lock (&log->lock);
  log->super_wanted += info->cache != log_cache_id (id);
  info->cache = log_cache_id (id);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_label (struct dm_log *log, unsigned int leg, uint64_t number)
{
  pthread_mutex_lock (&log->lock);
  log->legs[leg].info.label = number;
  log->super_wanted++;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_note_late (struct dm_log *log, uint64_t until)
{
  pthread_mutex_lock (&log->lock);
  log->late_until = MAX (log->late_until, until);
  pthread_mutex_unlock (&log->lock);
}

uint64_t
dm_log_late_until (struct dm_log *log, uint64_t late)
{
  uint64_t until;

  pthread_mutex_lock (&log->lock);
  until = log_late_until (log, late);
  pthread_mutex_unlock (&log->lock);
  return until;
}

void
dm_log_quiesce (struct dm_log *log)
{
  unsigned long legs;
  struct log_super_leg *info;
  unsigned int i;

  pthread_mutex_lock (&log->lock);
  log->ended = true;
  log->super_wanted++;
  legs = log_has_dirty (log) ? 0 : log_all_legs (log) & ~log->absent;
  for (; legs != 0; legs &= legs - 1) {
    i = __builtin_ctzl (legs);
    info = &log->legs[i].info;
    if (info->stamp.valid || info->until == 0 ||
        log_next_bit (log->out_of_sync[i].doubtful, 0, log->g.chunks) <
        log->g.chunks)
      continue;
    info->until = 0;
    log->super_wanted++;
  }
  pthread_mutex_unlock (&log->lock);
}
