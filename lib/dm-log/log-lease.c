/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Leases and stamps in memory.  They show after a restart whether another program has changed a
 * leg (S4).  The stamp is the size and mtime that a leg had when it was quiet, or when it left.
 * The lease is the time until which later changes may be the mirror's own.  log->lock owns all of
 * it.
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"

/* LEASE: how long legs may be written after the lease was extended.  LEASE_LEFT:
 * dm_log_keep_lease, which is called every two seconds while something is dirty, extends it
 * this long before it ends.  LEASE_MARGIN: dm_log_begin extends it this long before it ends, so
 * that a slow write still falls within it.
 */
#define LEASE DM_LOG_LEASE
#define LEASE_LEFT (8 * NSEC_PER_SEC)
#define LEASE_MARGIN (4 * NSEC_PER_SEC)

void
log_recompute_lease (struct dm_log *log)
{
  unsigned long legs = log_all_legs (log) & ~log->absent;
  const struct log_leg *leg;

  log->lease = UINT64_MAX;
  log->latest_stamp = 0;
  for (; legs != 0; legs &= legs - 1) {
    leg = &log->legs[__builtin_ctzl (legs)];
    /* A lease that was ended in memory does not count any more, even if the copies have it. */
    log->lease = MIN (log->lease, MIN (leg->until, leg->info.until));
    log->latest_stamp = MAX (log->latest_stamp, leg->stamp);
  }
}

void
log_lease_legs (struct dm_log *log, unsigned long legs, uint64_t now)
{
  const uint64_t until = now + LEASE;
  struct log_super_leg *info;

  for (; legs != 0; legs &= legs - 1) {
    info = &log->legs[__builtin_ctzl (legs)].info;
    if (info->until < until) {
      info->until = until;
      log->super_wanted++;
    }
  }
}

/* If the clock was set back, the recorded stamps of some legs are later than NOW.  A write would
 * then give a leg an older time than its stamp, which would look like another program's change.
 * So set these stamps back to a second ago, and let the lease cover the old time, which the leg
 * may still have after a power cut.  Stamps of legs in sync are left alone unless ALL is set,
 * which means that the legs are going to be written: until then the stamps have to match the legs.
 * True if any stamp was set back.
 */
static bool
set_stamps_back (struct dm_log *log, uint64_t now, bool all)
{
  unsigned long legs = log_all_legs (log) & ~log->absent;
  struct log_super_leg *info;
  bool any = false;

  for (; legs != 0; legs &= legs - 1) {
    info = &log->legs[__builtin_ctzl (legs)].info;
    if (log_stamp_time (info) <= now ||
        (!all && info->state == DM_LOG_IN_SYNC))
      continue;
    info->until = MAX (info->until, log_stamp_time (info));
    info->stamp.mtime = now - MIN (now, NSEC_PER_SEC);
    log->super_wanted++;
    any = true;
  }
  return any;
}

bool
log_lease_ends (const struct dm_log *log, uint64_t now)
{
  return log->lease < now + LEASE_MARGIN;
}

static bool
lease_has_run_out (const struct dm_log *log, uint64_t now)
{
  return log_lease_ends (log, now) || log->latest_stamp > now;
}

static bool
lease_is_wanted (const struct dm_log *log, uint64_t now)
{
  unsigned long legs = log_all_legs (log) & ~log->absent;

  for (; legs != 0; legs &= legs - 1)
    if (log->legs[__builtin_ctzl (legs)].info.until < now + LEASE_MARGIN)
      return false;
  return true;
}

void
log_extend_lease (struct dm_log *log, uint64_t now)
{
  log_lease_legs (log, log_all_legs (log) & ~log->absent, now);
}

bool
log_lease_is_short (struct dm_log *log, uint64_t now)
{
  return set_stamps_back (log, now, false) || log->lease < now + LEASE_LEFT;
}

bool
log_want_lease (struct dm_log *log, uint64_t now)
{
  if (!lease_has_run_out (log, now))
    return true;
  set_stamps_back (log, now, true);
  if (!lease_is_wanted (log, now))
    log_extend_lease (log, now);
  return false;
}

/* Nothing is dirty, and the stamps of the legs in sync are up to date: any change from now until
 * the next lease is another program's.
 */
void
log_end_lease (struct dm_log *log)
{
  unsigned long legs = log_all_legs (log) & ~log->absent;
  struct log_leg *leg;

  for (; legs != 0; legs &= legs - 1) {
    leg = &log->legs[__builtin_ctzl (legs)];
    if (leg->info.state != DM_LOG_IN_SYNC || !leg->info.stamp.valid ||
        leg->info.until == 0)
      continue;
    leg->info.until = leg->until = 0;
    log->super_wanted++;
  }
  log_recompute_lease (log);
}

void
log_advance_labels (struct dm_log *log)
{
  for (unsigned long legs = log_all_legs (log) & ~log->absent; legs != 0; legs &= legs - 1) {
    const struct log_super_leg *info = &log->legs[__builtin_ctzl (legs)].info;

    log->super_wanted += info->label != 0 && !info->stamp.valid;
  }
}

static bool
has_leg_with_copy (const struct dm_log *log)
{
  for (unsigned long legs = log_all_legs (log) & ~log->absent; legs != 0; legs &= legs - 1)
    if (log->legs[__builtin_ctzl (legs)].info.label != 0)
      return true;
  return false;
}

/* A crash can leave one copy a superblock ahead of another.  So it takes two to tell the legs that
 * get a write from an image of the clean mirror.
 */
bool
log_want_lead (struct dm_log *log)
{
  if (!log->is_written)
    log->lead_sequence = log->voters == 0 && has_leg_with_copy (log) ? log->durable_sequence + 2 : 0;
  log->is_written = true;
  if (log->durable_sequence >= log->lead_sequence)
    return true;
  log->super_wanted += log->super_wanted == log->super_durable;
  return false;
}

void
log_set_stamp (struct dm_log *log, unsigned int leg,
               const struct bdev_stamp *stamp)
{
  struct bdev_stamp *old = &log->legs[leg].info.stamp;

  if (old->valid == stamp->valid && old->size == stamp->size &&
      old->mtime == stamp->mtime)
    return;
  *old = *stamp;
  log->super_wanted++;
}
