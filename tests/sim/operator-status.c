/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Only the status makes it certain that a file is in sync or in use; an event ends that at once. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "operator.h"

static unsigned int doubts;

static void
doubt (const char *name)
{
  const struct sim_device *dev = name != NULL ? sim_names_resolve (name) : NULL;

  doubts++;
  world.whole = false;
  if (dev != NULL && !world.line.readonly)
    files[dev->index].latest = false;
}

void
status_notice (void *context, const struct notice *notice)
{
  sim_trace ("event %s: %s", notice_name (notice->kind), notice->message);
  switch (notice->kind) {
  case NOTICE_LEG_FAILED:
  case NOTICE_LEG_OUT_OF_SYNC:
  case NOTICE_LEG_FAILED_BY_USER:
  case NOTICE_LEG_REMOVED:
  case NOTICE_LOG_COPY_FAILED:
  case NOTICE_SUMS_COPY_FAILED:
    if (world.volume != NULL)
      doubt (notice->name);
    break;
  case NOTICE_WRITES_LOST:
    world.losses++;
    break;
  default:
    break;
  }
}

/* False if the status may be about another file, or lag behind. */
static bool
confirm (struct file *f, int leg)
{
  if (!is_served (f) || f->disturbed)
    return false;
  FOR_EACH_FILE (former) /* a leg gets the number of the one that it has replaced */
    if (former->leg == leg && !former->copied && former->dev->kind == f->dev->kind)
      former->leg = -1;
  f->leg = leg;
  f->latest = f->known = true;
  f->copied = f->touched = f->mixed = f->same_time = f->retired = false;
  return true;
}

static bool
is_replaced (const struct dm_mirror_status *status, const struct dm_mirror_leg_status *leg)
{
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (status->legs[i].replaces == (int)leg->number)
      return true;
  return false;
}

/* Returns the slots of all legs. */
static unsigned int
learn_legs (const struct dm_mirror_status *status)
{
  unsigned int slots = 0;

  world.members = 0;
  world.has_missing = world.members_may_change = false;
  for (const struct dm_mirror_leg_status *l = status->legs; l < status->legs + status->num_legs;
       l++) {
    const int slot = slot_of (world.tree, l->name, SIM_LEG);

    if (l->state == DM_MIRROR_REMOVED)
      continue;
    world.has_missing |= l->state == DM_MIRROR_MISSING;
    world.members_may_change |= slot < 0 || is_replaced (status, l);
    if (slot < 0)
      continue;
    slots |= BIT (slot);
    if (is_replaced (status, l))
      continue;
    world.members |= BIT (slot);
    if (world.n_servers > 1 && world.leg_in[slot] != (int)l->number)
      world.founders &= ~BIT (slot);
    world.leg_in[slot] = (int)l->number;
    world.whole &=
      l->state == DM_MIRROR_IN_SYNC && confirm (file_at (here (slot), SIM_LEG), (int)l->number);
  }
  world.founders &= world.members;
  return slots;
}

static void
learn_copies (const struct dm_mirror_status *status)
{
  const bool all_sums = status->integrity && status->sum_copies == status->sum_copies_all;
  unsigned int in_use = 0;

  for (unsigned int i = 0; i < status->log_copies_all; i++) {
    const int slot = slot_of (world.tree, status->copies[i].place, SIM_COPY);

    if (slot < 0 || !status->copies[i].in_use || !((world.members | BIT (LOG_SLOT)) & BIT (slot)) ||
        !confirm (file_at (here (slot), SIM_COPY), world.leg_in[slot]))
      continue;
    in_use |= BIT (slot);
    if (all_sums)
      confirm (file_at (here (slot), SIM_SUMS), world.leg_in[slot]);
  }
  world.whole &= in_use == (world.log_elsewhere ? BIT (LOG_SLOT) : world.members) &&
                 status->log_copies == status->log_copies_all && (all_sums || !status->integrity);
  world.sums_complete = all_sums && status->to_sum == 0;
}

static void
learn (const struct dm_mirror_status *status)
{
  FOR_EACH_FILE (f)
    f->latest = false;
  world.whole = !status->reconciling;
  world.recorded_tree = world.tree;
  const unsigned int slots = learn_legs (status);

  learn_copies (status);
  world.whole &= !world.members_may_change;
  world.meddled &= !world.whole;
  if (slots != 0)
    lines_add (slots, true);
  FOR_EACH_FILE (f)
    if (f->latest && f->dev->kind == SIM_LEG && !status->reconciling)
      client_check_leg (f);
}

void
status_look (void)
{
  struct dm_mirror_status status;
  unsigned int before;

  if (world.line.readonly || oracle_is_in_doubt ())
    return;
  do {
    before = doubts;
    dm_mirror_get_status (volume_mirror (world.volume), &status);
    if (before == doubts)
      learn (&status);
    dm_mirror_status_clear (&status);
  } while (before != doubts);
}

void
status_wait (unsigned int seconds)
{
  const uint64_t until = sim_now + seconds * SECOND;

  status_look ();
  for (uint64_t delay = 10 * MSEC; !world.whole && sim_now < until;
       delay = MIN (5 * delay, SECOND)) {
    sim_sleep (delay);
    status_look ();
  }
}
