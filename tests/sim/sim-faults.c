/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Devices that fail in a history, and the losses of data that this excuses. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "sim-plan.h"

/*----------------------------------------------------------------------
 * What may be lost
 */

/* Is this a leg in sync that nothing is wrong with, so that data which other legs lose can be
 * copied from it?  A leg that the user fails is none, even before the log has recorded that.
 */
static bool
is_sound (const struct sim_record *record, const struct sim_device *dev)
{
  return dev->kind == SIM_LEG && dev->present && sim_in_sync (record, dev) &&
    (mirror == NULL || sim_has_state (dev, DM_MIRROR_IN_SYNC)) &&
    !dev->lost && !dev->leaving && !sim_is_faulty (dev);
}

/* Has the mirror dealt with the loss: is the leg out of sync now, or the only one in sync? */
static bool
loss_is_settled (const struct sim_record *record,
                 const struct sim_device *dev)
{
  if (!sim_in_sync (record, dev))
    return true;
  return !sim_is_faulty (dev) && record->in_sync == 1UL << dev->number;
}

void
sim_update_losses (void)
{
  bool any = false, sound = false;
  struct sim_record record;
  unsigned int i;

  sim_note_looked (0);
  for (i = 0; i < sim_num_devices; i++)
    any |= sim_devices[i]->lost;
  if (!any)
    return;
  any = false;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  for (i = 0; i < sim_num_devices; i++) {
    if (sim_devices[i]->lost && loss_is_settled (&record, sim_devices[i]))
      sim_devices[i]->lost = false;
    any |= sim_devices[i]->lost;
    sound |= is_sound (&record, sim_devices[i]);
  }
  if (any && !sound)
    sim_oracle_weak (true);
  else if (!any)
    sim_oracle_weak (false);
}

void
sim_cache_lost (struct sim_device *dev)
{
  dev->faulty = true;
  if (dev->kind == SIM_SUMS)
    sim_note_journal_lost ();
  if (dev->kind != SIM_LEG)
    return;
  phase.lossy = dev->lost = true;
  dev->losses++;
  sim_news++;
  sim_update_losses ();
}

bool
sim_is_alone (const struct sim_device *dev)
{
  struct sim_record record;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  return dev->kind == SIM_LEG && record.in_sync == 1UL << dev->number;
}

/*----------------------------------------------------------------------
 * Bad luck
 */

static uint64_t
some_time (void)
{
  static const uint64_t longest[] = {
    UINT64_C (1000000), UINT64_C (1000000000), UINT64_C (30000000000),
    SIM_NEVER / 4,
  };

  return sim_now + sim_next (&sim_plan) % longest[sim_below (&sim_plan, 4)];
}

static void
start_failing (struct sim_device *dev)
{
  static const int errnos[] = { EIO, ENOSPC, ETIMEDOUT, EROFS };
  static const unsigned char chances[] = { 100, 100, 50, 10 };

  dev->failing = sim_pick (1, 7);
  dev->fail_chance = chances[sim_below (&sim_plan, 4)];
  dev->fail_errno = errnos[sim_below (&sim_plan, 4)];
  dev->fail_until = some_time ();
}

static void
make_bad_sectors (struct sim_device *dev)
{
  uint32_t n = sim_pick (1, 4), s = dev->start + sim_pick (0, plan.sectors - 1);

  for (; n > 0 && s < dev->sectors; n--, s++)
    if (!(dev->flags[s] & (SIM_BAD | SIM_DIRTY))) {
      dev->flags[s] |= SIM_BAD;
      dev->num_bad++;
    }
}

void
sim_set_clock (void)
{
  static const uint64_t errors[] = { 0, 1, 20, 3600, 100 * 86400 };
  uint64_t error = errors[sim_below (&sim_plan, 5)] * NSEC_PER_SEC;

  sim_clock_error = sim_chance (&sim_plan, 50) ? error : -error;
  sim_trace ("the clock is wrong by %g s", sim_clock_error / 1e9);
}

static void
strike (struct sim_device *dev, unsigned int kind)
{
  dev->faulty = true;
  if (dev->kind == SIM_COPY)
    sim_note_stray (dev);
  sim_count_in_recovery (SIM_FAULT_RECOVERY);
  sim_trace ("%s: fault %u", dev->name, kind);
  if (kind < 4)
    start_failing (dev);
  else if (kind < 7)
    sim_disconnect (dev, some_time ());
  else if (kind == 7 && dev->kind == SIM_LEG)
    make_bad_sectors (dev);
  else if (kind == 8)
    dev->slow_until = sim_now +
      sim_next (&sim_plan) % UINT64_C (20000000000);
  else if (kind == 9) {
    dev->dead = true;
    dev->bdev.offline = true;
    sim_io_abort (dev, EIO);
    sim_lose_cache (dev);
    sim_cache_lost (dev);
  }
  sim_update_losses ();
}

struct sim_device *
sim_beside (const struct sim_device *dev)
{
  if (!plan.beside || dev->number >= SIM_MAX_LEGS)
    return NULL;
  return dev->kind != SIM_COPY ? copies[dev->number] : legs[dev->number];
}

/* Wait for a change to be sent to the device, so that it can be late. */
static void
await_change (struct sim_device *dev)
{
  dev->awaited = true;
  sim_block (&dev->awaited, sim_now + NSEC_PER_SEC, "a change");
  dev->awaited = false;
}

void
sim_hang (struct sim_device *dev)
{
  uint64_t until = sim_now + sim_next (&sim_plan) % UINT64_C (20000000000);
  struct sim_device *copy = sim_beside (dev);

  sim_trace ("%s: hangs", dev->name);
  sim_io_delay (dev, until);
  if (copy != NULL) {
    sim_io_delay (copy, until);
    await_change (copy);
  }
}

/* Seldom one that has no file yet. */
static struct sim_device *
pick_device (void)
{
  struct sim_device *dev;

  do
    dev = sim_devices[sim_below (&sim_plan, sim_num_devices)];
  while (!dev->exists && sim_chance (&sim_plan, 80));
  return dev;
}

/* A leg and the copy of the log on the same disk often fail together. */
static void
strike_one (void)
{
  struct sim_device *dev = pick_device ();
  struct sim_device *other = sim_beside (dev);
  unsigned int kind = sim_below (&sim_plan, 10);

  if (dev->bdev.late > 0)
    await_change (dev);
  strike (dev, kind);
  if (other != NULL && sim_chance (&sim_plan, 70))
    strike (other, kind);
}

bool
sim_awaits_hang (void)
{
  return sim_with_hangs && !plan.has_left_behind;
}

void
sim_note_given_up (struct sim_device *dev)
{
  if (sim_awaits_hang () && sim_io_oldest (dev) != SIM_NEVER) {
    sim_count (SIM_HANG_HISTORY);
    plan.has_left_behind = true;
    if (phase.cut_later != 0)
      sim_cut_after (phase.cut_later);
  }
  if (dev->kind != SIM_SUMS)
    sim_note_stray (dev);
  sim_update_losses ();
}

/* The file hangs, or all of its disk; or only what is under way there, so that later requests can overtake that. */
static void
hang_until (struct sim_device *dev, uint64_t until)
{
  const unsigned int kind = sim_below (&sim_plan, 3);

  sim_trace ("%s: hangs, kind %u", dev->name, kind);
  sim_io_stall (dev, until);
  for (unsigned int i = 0; kind > 0 && i < sim_num_devices; i++)
    if (sim_devices[i] == dev || (kind == 2 && sim_devices[i]->number == dev->number))
      sim_io_delay (sim_devices[i], until);
}

/* For longer than timeout=, if possible with a change under way. */
static void
hang_file (void)
{
  struct sim_device *dev = pick_device ();

  for (unsigned int i = 0; i < 10 && (dev->remote || !dev->is_open); i++)
    dev = pick_device ();
  for (unsigned int i = sim_pick (0, 2); i > 0; i--)
    await_change (dev);
  hang_until (dev, sim_now + sim_pick (1000, 9000) * UINT64_C (1000000));
}

static bool
answers (const struct sim_device *dev)
{
  return dev->is_open && !sim_is_faulty (dev) && dev->slow_until <= sim_now;
}

static bool
can_be_given_up (const struct sim_device *dev)
{
  for (unsigned int i = 0; !dev->remote && answers (dev) && i < sim_num_devices; i++)
    if (sim_devices[i] != dev && sim_devices[i]->kind == dev->kind && answers (sim_devices[i]))
      return true;
  return false;
}

uint64_t
sim_hang_in_change (void)
{
  struct sim_device *dev = pick_device ();

  for (unsigned int i = 0; i < 20 && !can_be_given_up (dev); i++)
    dev = pick_device ();
  await_change (dev);
  if (sim_io_oldest (dev) == SIM_NEVER)
    return 0;
  const uint64_t until = sim_now + sim_pick (1300, 6000) * UINT64_C (1000000);

  hang_until (dev, until);
  return until;
}

void *
sim_bad_luck (void *unused)
{
  unsigned int i;

  for (i = sim_with_hangs ? sim_pick (1, 2) - sim_awaits_hang () : 0; i > 0; i--)
    hang_file ();
  for (i = 0; i < plan.faults; i++) {
    if (sim_chance (&sim_plan, 50))
      sim_sleep (sim_next (&sim_plan) % 300000);
    else
      sim_sleep (sim_next (&sim_plan) % UINT64_C (5000000000));
    if (plan.clock_jumps && sim_chance (&sim_plan, 50))
      sim_set_clock ();
    strike_one ();
  }
  return NULL;
}
