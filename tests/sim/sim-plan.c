/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a history is made of, by its seed: the volume, the legs and copies of the log, and
 * how much happens in it.
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "sim-names.h"
#include "sim-plan.h"

struct sim_rng sim_plan;
struct plan plan;
struct sim_device *legs[SIM_MAX_LEGS], *copies[SIM_MAX_COPIES];

/* Large volumes take much time, so they are rare. */
static void
plan_chunks (void)
{
  unsigned int kind = sim_below (&sim_plan, 200);

  plan.chunk = DM_LOG_MIN_CHUNK;
  plan.chunks = sim_pick (1, 8);
  if (sim_with_wide && kind > 30 && kind < 130)
    plan.chunks = sim_pick (6, 24);
  else if (kind < 16)
    plan.chunks = sim_pick (9, 64);
  else if (kind == 16) {
    plan.chunks = sim_pick (65, SIM_MAX_CHUNKS);
    sim_count (SIM_MANY_WORDS);
  }
  else if (kind < 30) {
    plan.chunk <<= sim_pick (1, 3);
    sim_count (SIM_LARGE_CHUNKS);
  }
  else if (kind == 30) {
    plan.chunk = 2 * inspect_copy_unit ();
    plan.chunks = sim_pick (1, 3);
    sim_count (SIM_MANY_PIECES);
  }
  g_assert (plan.chunks * plan.chunk <= SIM_MAX_SECTORS);
}

static void
plan_volume (void)
{
  static const unsigned char num_legs[] = {
    2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 1, 1, 4, 6,
  };

  plan.num_legs = num_legs[sim_below (&sim_plan, sizeof num_legs)];
  if (sim_with_hangs)
    plan.num_legs = MAX (plan.num_legs, 2);
  plan.num_copies = sim_pick (1, 3);
  plan.quorum = sim_chance (&sim_plan, 15) ?
    MIN (sim_pick (2, 3), plan.num_legs) : 1;
  plan.beside = sim_chance (&sim_plan, 40);
  plan.clock_jumps = sim_chance (&sim_plan, 10);
  plan_chunks ();
  plan.sectors = plan.chunks * plan.chunk;
  if (sim_chance (&sim_plan, 30))
    plan.sectors -= 8 * sim_pick (0, plan.chunk / 8 - 1);
  plan.larger = plan.sectors;
  if (sim_chance (&sim_plan, 25))
    plan.larger = MIN (plan.sectors + 8 * sim_pick (1, 40), SIM_MAX_SECTORS);
  plan.larger = MIN (plan.larger, SIM_MAX_SECTORS); /* MIN above draws a second number */
  plan.block = sim_chance (&sim_plan, 15) ? 8 : 1;
  plan.init_sync = sim_chance (&sim_plan, 25);
}

static void
plan_course (void)
{
  static const unsigned char yields[] = { 100, 50, 20, 5 };
  static const unsigned char ios[] = { 20, 50, 80, 95 };
  static const unsigned char faults[] = { 0, 0, 1, 2, 3, 5 };

  plan.phases = sim_pick (1, 3);
  plan.clients = sim_pick (1, 4);
  plan.requests = sim_pick (1, 8);
  plan.faults = faults[sim_below (&sim_plan, sizeof faults)];
  plan.hot = sim_pick (0, plan.sectors - 1);
  plan.pause = sim_pick (0, 3);
  plan.resync_rate = sim_chance (&sim_plan, 30) ?
    (uint64_t) plan.sectors * DM_IO_SECTOR_SIZE / sim_pick (1, 20) : 0;
  sim_style.yield = yields[sim_below (&sim_plan, 4)];
  sim_style.io = ios[sim_below (&sim_plan, 4)];
  sim_style.jump = sim_chance (&sim_plan, 30) ? 5 : 0;
  sim_style.spurious = sim_chance (&sim_plan, 10) ? 20 : 0;
  sim_style.slow = sim_chance (&sim_plan, 15) ? 20 : 0;
}

/* Unless it EXISTS, the volume creates its file. */
static struct sim_device *
make_copy (unsigned int i, bool beside, bool remote, bool exists)
{
  copies[i] = sim_device_new (SIM_COPY, i, dm_log_new_copy_sectors (plan.sectors, plan.chunk), 0);
  copies[i]->remote = remote;
  if (remote)
    copies[i]->bdev.late = 5 * NSEC_PER_SEC;
  sim_names_add (copies[i], beside, exists);
  if (!remote)
    sim_make_sums (copies[i], beside);
  return copies[i];
}

struct sim_device *
sim_make_place (unsigned int i)
{
  return make_copy (i, false, false, false);
}

struct sim_device *
sim_pick_copy (struct sim_rng *rng)
{
  struct sim_device *dev;

  while ((dev = copies[sim_below (rng, SIM_MAX_COPIES)]) == NULL)
    ;
  return dev;
}

struct sim_device *
sim_make_leg (unsigned int i, uint32_t start, bool remote)
{
  legs[i] = sim_device_new (SIM_LEG, i, plan.larger + start, start);
  legs[i]->room = plan.larger - plan.sectors;
  legs[i]->remote = remote;
  sim_names_add (legs[i], false, true);
  if (plan.beside && !remote)
    make_copy (i, true, false, false);
  return legs[i];
}

/* The default layout needs a leg that is a file, and so does a hang. */
static void
make_leg (unsigned int i)
{
  static const unsigned char write_back[] = { 0, 10, 90 };
  const bool needs_file = plan.beside || sim_with_hangs;
  uint32_t start = sim_chance (&sim_plan, 30) ? 8 : 0;

  sim_make_leg (i, start, sim_chance (&sim_plan, sim_with_hangs ? 15 : 40) && (i > 0 || !needs_file));
  if (legs[i]->remote && sim_chance (&sim_plan, 70))
    legs[i]->bdev.late = 5 * NSEC_PER_SEC;
  legs[i]->write_back = write_back[sim_below (&sim_plan, 3)];
  if (sim_chance (&sim_plan, 15))
    legs[i]->bdev.can_punch = CANNOT_PUNCH;
  if (plan.block > 1 && sim_chance (&sim_plan, 60))
    legs[i]->bdev.block_size = plan.block * DM_IO_SECTOR_SIZE;
}

/* Set what is in a sector of a new leg. */
static void
preset (struct sim_device *leg, uint32_t sector, sim_value value)
{
  leg->stable[leg->start + sector] = value;
  leg->cached[leg->start + sector] = value;
}

/* Checksums need a copy that is a file.  Most places that the user has made have the smaller size of old copies, which
 * have no room for where the others are: reading that takes a sixth of the time.
 */
static void
make_named_copy (unsigned int i)
{
  bool remote = sim_chance (&sim_plan, 25) && (i > 0 || !sim_with_sums);
  struct sim_device *dev = make_copy (i, false, remote, remote || sim_chance (&sim_plan, 70));

  if (dev->exists && sim_chance (&sim_plan, 90))
    dev->room = dev->sectors - dm_log_copy_sectors (plan.sectors, plan.chunk);
}

static void
make_devices (void)
{
  bool zero = sim_chance (&sim_plan, 60);
  unsigned int i;
  sim_value value;
  uint32_t s;

  for (i = 0; i < plan.num_legs; i++)
    make_leg (i);
  for (i = 0; !plan.beside && i < plan.num_copies; i++)
    make_named_copy (i);
  sim_oracle_init (plan.larger);
  if (zero && !plan.init_sync)
    return;
  for (s = 0; s < plan.sectors; s++) {
    value = zero ? 0 : 1 + s / 32;
    sim_oracle_set (s, value);
    for (i = 0; i < plan.num_legs; i++)
      preset (legs[i], s, plan.init_sync && i > 0 ?
              sim_below (&sim_plan, 20) : value);
  }
}

void
sim_make_plan (void)
{
  plan.has_left_behind = false;
  sim_after_give_up = sim_note_given_up;
  plan_volume ();
  plan_course ();
  make_devices ();
}
