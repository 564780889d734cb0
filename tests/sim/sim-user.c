/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user, who changes legs and copies of the log while the server runs, as dmioctl does it. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "sim-plan.h"

/*----------------------------------------------------------------------
 * Legs are added
 */

static struct dm_mirror_leg
describe (struct sim_device *dev)
{
  return (struct dm_mirror_leg) {
    .region = sim_region_of (dev), .name = dev->name,
  };
}

/* The slot that the log gives the next new leg. */
static int
next_slot (void)
{
  unsigned long reusable = inspect_mirror (mirror).log->reusable;

  return reusable != 0 ? __builtin_ctzl (reusable) : (int) dm_mirror_num_legs (mirror);
}

/* Was it removed from the mirror that is served?  That would close it again at any time: dmioctl opens
 * the file once more, but here a device is only one struct block_device.
 */
static bool
was_removed (const struct sim_device *dev)
{
  unsigned int i;

  for (i = 0; i < dm_mirror_num_legs (mirror); i++)
    if (inspect_leg (mirror, i).state == DM_MIRROR_REMOVED && inspect_leg (mirror, i).bdev == &dev->bdev)
      return true;
  return false;
}

bool sim_is_adding;

void
sim_add_leg (struct sim_device *dev, const struct sim_device *replaced)
{
  struct dm_mirror_leg leg = describe (dev);
  char *error = NULL;

  if (was_removed (dev))
    return;
  sim_is_adding = true;
  if (replaced != NULL)
    leg.replaces = replaced->name;
  if (dm_mirror_find_leg (mirror, dev->name) < 0)
    dev->leg = next_slot ();
  if (dev->leg >= SIM_MAX_SLOTS)
    dev->leg = -1;
  else if (dm_mirror_add (mirror, &leg, &error) < 0)
    sim_trace ("not added: %s", error);
  dev->leg = dm_mirror_find_leg (mirror, dev->name);
  sim_is_adding = false;
  g_free (error);
}

/* What is new may be zero, or anything. */
static void
lengthen (struct sim_device *dev, bool zero)
{
  sim_value value = zero ? 0 : sim_oracle_new_value ();
  uint32_t s;

  for (s = dev->start + plan.sectors; s < dev->sectors; s++)
    dev->stable[s] = dev->cached[s] = value;
  if (!zero)
    sim_write_end (sim_write_begin (plan.sectors, plan.larger - plan.sectors, value), SIM_MAYBE);
  sim_set_room (dev, 0);
  sim_device_touch (dev);
  dev->saved = false;           /* that was smaller */
}

/* Returns a device that is no leg yet, or NULL: there cannot be more. */
static struct sim_device *
new_device (void)
{
  struct sim_device *dev;
  unsigned int i;
  uint32_t s;

  for (i = 0; i < SIM_MAX_LEGS && legs[i] != NULL; i++)
    ;
  if (i == SIM_MAX_LEGS)
    return NULL;
  dev = legs[i] = sim_device_new (SIM_LEG, i, plan.larger, 0);
  sim_set_room (dev, phase.growing ? 0 : plan.larger - plan.sectors);
  dev->remote = sim_chance (&sim_plan, 30);
  if (dev->remote)
    dev->bdev.late = 5 * NSEC_PER_SEC;
  for (s = 0; s < plan.larger; s++)
    dev->stable[s] = dev->cached[s] = sim_below (&sim_plan, 20);
  if (phase.growing)            /* what it has there may soon be the volume's */
    lengthen (dev, false);
  return dev;
}

/* One that was removed while an earlier server ran; or NULL. */
static struct sim_device *
old_device (void)
{
  struct sim_device *dev = legs[sim_below (&sim_plan, SIM_MAX_LEGS)];

  return dev != NULL && dev->leg < 0 && dev->present && !was_removed (dev) ? dev : NULL;
}

static void
add_new_leg (void)
{
  struct sim_device *dev = old_device ();

  if (dev == NULL)
    dev = new_device ();
  if (dev == NULL)
    return;
  sim_trace ("user: add leg %u", dev->number);
  sim_add_leg (dev, NULL);
}

/*----------------------------------------------------------------------
 * Legs go
 */

/* The user is about to do something to a leg: what only that has may be lost.  The copy of the log
 * beside it leaves, too, and cannot be used again if just then all others fail.
 */
static void
begin_to_leave (struct sim_device *dev)
{
  sim_count_in_recovery (SIM_WISH_RECOVERY);
  dev->faulty = true;
  if (sim_beside (dev) != NULL)
    sim_beside (dev)->faulty = true;
  sim_update_losses ();
  dev->leaving = true;
}

static struct sim_device *
pick_leg (void)
{
  struct sim_device *dev = legs[sim_below (&sim_plan, SIM_MAX_LEGS)];

  if (dev == NULL)
    dev = legs[sim_below (&sim_plan, plan.num_legs)];
  if (dev->spared || (sim_beside (dev) != NULL && sim_beside (dev)->spared))
    return NULL;
  return dev->leg < 0 || sim_has_state (dev, DM_MIRROR_REMOVED) ? NULL : dev;
}

static void
fail_leg (void)
{
  struct sim_device *dev = pick_leg ();
  int r;

  if (dev == NULL)
    return;
  sim_trace ("user: fail leg %u", dev->number);
  begin_to_leave (dev);
  if (sim_chance (&sim_plan, 30))
    sim_hang (dev);
  r = dm_mirror_fail (mirror, dev->leg);
  if (inspect_mirror (mirror).log->given_up != NULL)
    sim_count (SIM_GIVE_UP);
  dev->leaving = false;
  sim_oracle_leg_left ();
  sim_pause ();
  if (r == 0)
    sim_edit_wished (dev);
  if (sim_chance (&sim_plan, 60) && dev->present) {
    sim_trace ("user: add leg %u again", dev->number);
    sim_add_leg (dev, NULL);
  }
}

/* Not while no copy can be written, as the control socket refuses that.
 *
 * False if the log cannot do without this copy.  If all others fail meanwhile, it cannot be used again
 * before one of them.
 */
static bool
remove_copy (struct sim_device *dev)
{
  int r;

  if (inspect_mirror (mirror).log->dead || dev->spared)
    return false;
  dev->faulty = true;
  r = dm_log_remove_copy (inspect_mirror (mirror).log, &dev->bdev, NULL, NULL);
  sim_trace ("user: remove %s: %s", dev->name, r == 0 ? "done" : g_strerror (-r));
  if (r == 0)
    sim_count (SIM_REMOVE_COPY);
  return r == 0 || r == -ENODEV;
}

/* The copy of the log beside it goes first. */
static void
remove_leg (void)
{
  struct sim_device *dev = pick_leg ();
  char *error = NULL;

  if (dev == NULL || !dm_mirror_may_remove (mirror, dev->leg, &error) ||
      (sim_beside (dev) != NULL && !remove_copy (sim_beside (dev)))) {
    g_free (error);
    return;
  }
  begin_to_leave (dev);
  if (dm_mirror_remove (mirror, dev->leg, &error) == 0)
    sim_count (SIM_REMOVE_LEG);
  sim_trace ("user: remove leg %u: %s", dev->number, error == NULL ? "done" : error);
  dev->leaving = false;
  sim_oracle_leg_left ();
  g_free (error);
}

static void
replace_leg (void)
{
  struct sim_device *old = pick_leg (), *new = old != NULL ? new_device () : NULL;

  if (new == NULL)
    return;
  sim_trace ("user: replace leg %u by leg %u", old->number, new->number);
  sim_add_leg (new, old);
  if (new->leg >= 0)
    sim_count (SIM_REPLACE_LEG);
}

/*----------------------------------------------------------------------
 * Legs move
 */

/* Copy all of a leg to a new device, at once.  Returns that, or NULL if it cannot be read now. */
static struct sim_device *
copy_device (struct sim_device *old)
{
  struct sim_device *new;
  uint32_t s;

  if (old->num_bad > 0 || old->dead || old->bdev.offline || old->bdev.failed || old->edited ||
      old->behind || sim_is_busy (old) || sim_late_pending (old))
    return NULL;
  new = new_device ();
  for (s = 0; new != NULL && s < plan.sectors; s++)
    new->stable[s] = new->cached[s] = old->cached[old->start + s];
  return new;
}

/* If it cannot be moved it is used again where it was. */
static void
move_leg (void)
{
  struct sim_device *old = pick_leg (), *new = NULL;
  struct dm_mirror_leg to;
  char *error = NULL;

  if (old == NULL)
    return;
  begin_to_leave (old);
  if (dm_mirror_set_aside (mirror, old->leg) == 0)
    new = copy_device (old);
  old->leaving = false;
  sim_oracle_leg_left ();
  if (new != NULL && (new->leg = next_slot ()) < SIM_MAX_SLOTS) {
    to = describe (new);
    dm_mirror_move (mirror, old->leg, &to, &error);
    new->leg = dm_mirror_find_leg (mirror, new->name);
    sim_trace ("user: leg %u moves to leg %u: %s", old->number, new->number,
               error == NULL ? "done" : error);
    g_free (error);
    if (new->leg >= 0)
      sim_count (SIM_MOVE_LEG);
  }
  if (new == NULL || new->leg < 0)
    sim_add_leg (old, NULL);
}

/*----------------------------------------------------------------------
 * Copies of the log
 */

static bool
is_in_log (const struct sim_device *copy)
{
  unsigned int i;

  for (i = 0; i < inspect_mirror (mirror).log->num_copies; i++)
    if (inspect_mirror (mirror).log->copies[i].region.bdev == &copy->bdev)
      return true;
  return false;
}

/* One that was removed, or was missing at the start. */
static void
add_copy (struct sim_device *dev)
{
  const struct dm_log_copy copy = {
    .region = { .bdev = &dev->bdev, .count = dev->sectors }, .name = dev->name, .place = dev->name,
    .leg = sim_beside (dev) != NULL ? sim_beside (dev)->name : NULL,
  };

  if (dev->bdev.late > 0 || !dev->present)
    return;
  dm_log_add_copy (inspect_mirror (mirror).log, &copy);
  if (dm_log_restore_copy (inspect_mirror (mirror).log, &dev->bdev))
    sim_count (SIM_ADD_COPY);
  else {
    dm_log_remove_copy (inspect_mirror (mirror).log, &dev->bdev, NULL, NULL);
    /* No copy could record that this one is out of use again, and it may be erased in part. */
    phase.blank = phase.blank || inspect_mirror (mirror).log->dead;
  }
  sim_trace ("user: add %s: %s", dev->name, is_in_log (dev) ? "done" : "refused");
}

static void
change_copies (void)
{
  struct sim_device *dev = copies[sim_below (&sim_plan, plan.num_copies)];

  if (!is_in_log (dev))
    add_copy (dev);
  else if (remove_copy (dev) && sim_chance (&sim_plan, 50)) {
    sim_pause ();
    add_copy (dev);
  }
}

/*----------------------------------------------------------------------
 * The volume grows
 */

void
sim_grow (void)
{
  sector_t sizes[DM_IO_MAX_REGIONS] = { 0 };
  unsigned int i;
  int r;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0)
      sizes[legs[i]->leg] = sim_region_of (legs[i]).count;
  r = dm_mirror_grow (mirror, plan.larger, sizes);
  sim_trace ("user: the volume grows from %u to %u: %d", plan.sectors, plan.larger, r);
  if (r == 0) {
    plan.sectors = plan.larger;
    phase.growing = false;
  }
}

/* Are all legs there, as the mirror has left them? */
static bool
can_grow (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL &&
        (!legs[i]->present || legs[i]->edited || legs[i]->behind || legs[i]->bdev.released ||
         sim_has_state (legs[i], DM_MIRROR_MISSING)))
      return false;
  return plan.larger > plan.sectors && !phase.growing;
}

static void
make_larger (void)
{
  bool zero = sim_chance (&sim_plan, 50);
  unsigned int i;

  if (!can_grow ())
    return;
  phase.growing = true;
  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL)
      lengthen (legs[i], zero);
  sim_pause ();
  sim_count (SIM_GROW);
  sim_grow ();
}

/*----------------------------------------------------------------------
 * All that the user does
 */

/* Legs that were missing are there again. */
static void
bring_back (void)
{
  unsigned int i;

  for (i = 0; i < sim_num_devices; i++)
    if (!sim_devices[i]->present && sim_devices[i]->kind == SIM_LEG) {
      sim_devices[i]->present = true;
      sim_devices[i]->faulty = true;
    }
}

static void
look (void)
{
  struct dm_mirror_status status;
  unsigned int i;

  dm_mirror_get_status (mirror, &status);
  for (i = 0; i < status.num_legs; i++)
    if (status.legs[i].out_of_sync > status.size + status.chunk)
      sim_fail ("leg %u lacks more than all", status.legs[i].number);
  if (status.in_sync == 0)
    sim_fail ("W4: no leg is in sync");
  dm_mirror_status_clear (&status);
}

/* Recovery is paused or goes on, and has another rate. */
static void
change_pace (void)
{
  bool paused = sim_chance (&sim_plan, 50);

  sim_trace ("user: recovery %s", paused ? "is paused" : "goes on");
  dm_mirror_set_paused (mirror, paused);
  dm_mirror_set_rate (mirror, sim_chance (&sim_plan, 50) ? 0 :
                      (uint64_t) plan.sectors * DM_IO_SECTOR_SIZE / sim_pick (1, 20));
}

static void
change_legs (void)
{
  switch (sim_below (&sim_plan, 6)) {
  case 0:
    add_new_leg ();
    break;
  case 1:
    remove_leg ();
    break;
  case 2:
    replace_leg ();
    break;
  case 3:
    move_leg ();
    break;
  case 4:
    make_larger ();
    break;
  default:
    change_copies ();
  }
}

void *
sim_user (void *unused)
{
  static void (*const wishes[]) (void) = {
    fail_leg, change_legs, bring_back, look, sim_edit_lost, change_pace,
  };
  unsigned int i, n = sim_pick (1, 3), wish;

  for (i = 0; i < n; i++) {
    sim_pause ();
    wish = sim_below (&sim_plan, 8);
    if (wish < G_N_ELEMENTS (wishes))
      wishes[wish] ();
    else
      sim_sleep (sim_next (&sim_plan) % UINT64_C (10000000000));
  }
  return NULL;
}
