/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user, who changes legs and copies of the log while the server runs, by the commands of dmioctl. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "sim-names.h"
#include "sim-plan.h"

bool
sim_command (volume_command *command, const char *name, struct volume_change change)
{
  g_autofree char *error = NULL;
  bool ok;

  sim_trace ("dmioctl %s %s %s", name, change.what != NULL ? change.what : "", change.to != NULL ? change.to : "");
  ok = command (volume, &change, &error);
  sim_trace ("dmioctl %s: %s", name, ok ? "done" : error);
  if (ok != (error == NULL))
    sim_fail ("dmioctl %s %s", name, ok ? "succeeds with an error" : "is refused without a reason");
  return ok;
}

/*----------------------------------------------------------------------
 * Legs are added
 */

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

/* The oracles have to know its slot before the command returns.  False if there is none for it. */
static bool
expect_leg (struct sim_device *dev)
{
  if (dm_mirror_find_leg (mirror, dev->spec) < 0)
    dev->leg = next_slot () < SIM_MAX_SLOTS ? next_slot () : -1;
  return dev->leg >= 0;
}

/* No copy of the log could record that a new one is out of use again, and that may be erased in part. */
static void
note_failed_copy (void)
{
  phase.blank = phase.blank || inspect_mirror (mirror).log->dead;
}

void
sim_add_leg (struct sim_device *dev, struct sim_device *replaced)
{
  if (was_removed (dev) || !expect_leg (dev))
    return;
  if (replaced != NULL)
    SIM_COMMAND (volume_leg_replace, "replace", .what = replaced->spec, .to = dev->spec);
  else
    SIM_COMMAND (volume_leg_add, "add", .what = dev->spec, .full = sim_chance (&sim_plan, 10),
                 .dialogue.overwrite = sim_chance (&sim_plan, 10));
  dev->leg = dm_mirror_find_leg (mirror, dev->spec);
}

/* The block size of a volume that is served cannot grow.  The refusal tells the user to say direct=off. */
static void
overwrite_leg (struct sim_device *dev)
{
  if (!SIM_COMMAND (volume_leg_add, "add", .what = dev->spec, .dialogue.overwrite = true) &&
      dev->bdev.block_size > dm_mirror_block_size (mirror))
    dev->bdev.block_size = DM_IO_SECTOR_SIZE;
}

void
sim_overwrite_foreign (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    /* After the clock was set back, a leg may seem to have been written later than the log. */
    if (legs[i] != NULL && (legs[i]->ever_edited || plan.clock_jumps) &&
        (sim_has_state (legs[i], DM_MIRROR_FAILED) || sim_has_state (legs[i], DM_MIRROR_MISSING)))
      overwrite_leg (legs[i]);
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
  dev->room = 0;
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
  dev = sim_make_leg (i, 0, sim_chance (&sim_plan, 30));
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
  if (dev != NULL)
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

static void
end_leaving (struct sim_device *dev)
{
  dev->leaving = false;
  sim_oracle_leg_left ();
}

static struct sim_device *
pick_leg (void)
{
  struct sim_device *dev = legs[sim_below (&sim_plan, SIM_MAX_LEGS)];

  if (dev == NULL)
    dev = legs[sim_below (&sim_plan, plan.num_legs)];
  return dev->leg < 0 || sim_has_state (dev, DM_MIRROR_REMOVED) ? NULL : dev;
}

static bool
fail (struct sim_device *dev)
{
  bool ok;

  begin_to_leave (dev);
  if (sim_chance (&sim_plan, 30))
    sim_hang (dev);
  ok = SIM_COMMAND (volume_leg_fail, "fail", .what = dev->spec);
  if (inspect_mirror (mirror).log->given_up != NULL)
    sim_count (SIM_GIVE_UP);
  end_leaving (dev);
  return ok;
}

static void
fail_leg (void)
{
  struct sim_device *dev = pick_leg ();
  bool ok;

  if (dev == NULL)
    return;
  ok = fail (dev);
  sim_pause ();
  if (ok)
    sim_edit_wished (dev);
  if (sim_chance (&sim_plan, 60) && dev->present)
    sim_add_leg (dev, NULL);
}

/* Mostly when that is possible: the oracles expect less of a leg that the user is after. */
static void
remove_leg (void)
{
  struct sim_device *dev = pick_leg ();
  g_autofree char *error = NULL;

  if (dev == NULL || (!dm_mirror_may_remove (mirror, dev->leg, &error) && sim_chance (&sim_plan, 80)))
    return;
  sim_note_stray (dev);
  begin_to_leave (dev);
  if (SIM_COMMAND (volume_leg_remove, "remove", .what = dev->spec))
    sim_count (SIM_REMOVE_LEG);
  end_leaving (dev);
}

static void
replace_leg (void)
{
  struct sim_device *old = pick_leg (), *new = old != NULL ? new_device () : NULL;

  if (new == NULL)
    return;
  if (sim_beside (old) != NULL)  /* it is removed with the leg */
    sim_beside (old)->faulty = true;
  sim_note_stray (old);
  sim_add_leg (new, old);
  if (new->leg < 0)
    return;
  sim_count (SIM_REPLACE_LEG);
  if (sim_chance (&sim_plan, 80))
    return;
  sim_pause ();
  begin_to_leave (new);
  if (SIM_COMMAND (volume_leg_replace, "replace --cancel", .what = old->spec))
    sim_count (SIM_CANCEL_REPLACE);
  end_leaving (new);
}

static void
rename_leg (void)
{
  struct sim_device *dev = pick_leg ();
  char name[] = { 'a' + sim_below (&sim_plan, 3), '\0' };

  if (dev != NULL && SIM_COMMAND (volume_leg_rename, "rename", .what = dev->spec, .to = name))
    sim_count (SIM_RENAME_LEG);
}

/*----------------------------------------------------------------------
 * Legs move
 */

static struct sim_device *moving;

/* Copy all of the leg that moves to a new device, at once.  False if it cannot be read now. */
static bool
copy_device (struct sim_device *new)
{
  struct sim_device *old = moving;
  uint32_t s;

  if (old->leaving)
    end_leaving (old);
  if (!old->present || old->num_bad > 0 || old->dead || old->bdev.offline || old->bdev.failed ||
      old->edited || old->behind || sim_is_busy (old) || sim_late_pending (old))
    return false;
  for (s = 0; s < plan.sectors; s++)
    new->stable[s] = new->cached[s] = old->cached[old->start + s];
  sim_edited_now (new);
  new->edited = false;
  return true;
}

/* The user fails the leg, and copies it.  Or the command has to take it out of use, and the new place has the same
 * data by then, as another way to the same disk would.
 */
static void
move_leg (void)
{
  struct sim_device *old = pick_leg (), *new = old != NULL ? new_device () : NULL;
  bool fail_first = sim_chance (&sim_plan, 50), ready = true;

  if (new == NULL)
    return;
  moving = old;
  sim_note_stray (old);
  if (fail_first)
    ready = fail (old) && copy_device (new);
  else {
    begin_to_leave (old);
    new->before_open = copy_device;
  }
  if (ready && expect_leg (new) && SIM_COMMAND (volume_leg_move, "move", .what = old->spec, .to = new->spec))
    sim_count (SIM_MOVE_LEG);
  new->before_open = NULL;
  new->leg = dm_mirror_find_leg (mirror, new->spec);
  if (old->leaving)
    end_leaving (old);
  if (fail_first && new->leg < 0)
    sim_add_leg (old, NULL);
}

/*----------------------------------------------------------------------
 * Copies of the log
 */

/* A place that is beside no leg and has no copy in use, or NULL. */
static struct sim_device *
free_place (void)
{
  unsigned int i = sim_pick (SIM_MAX_LEGS, SIM_MAX_COPIES - 1);

  if (copies[i] == NULL)
    return sim_make_place (i);
  return copies[i]->is_open ? NULL : copies[i];
}

static void
add_copy (struct sim_device *dev)
{
  if (dev == NULL)
    return;
  dev->joining = !dev->held;
  if (SIM_COMMAND (volume_log_add, "log add", .what = dev->spec, .dialogue.overwrite = sim_chance (&sim_plan, 20)))
    sim_count (SIM_ADD_COPY);
  else
    note_failed_copy ();
  dev->joining = false;
}

/* To the place TO, if that is not NULL.  If all others fail meanwhile, it cannot be used again before one of them. */
static bool
remove_copy (struct sim_device *dev, struct sim_device *to)
{
  struct sim_device *meant = sim_names_is_link (dev) ? sim_names_resolve (dev->name) : dev;
  bool ok;

  if (meant == NULL)
    return false;
  meant->faulty = true;
  if (to != NULL)
    ok = SIM_COMMAND (volume_log_move, "log move", .what = dev->spec, .to = to->spec);
  else
    ok = SIM_COMMAND (volume_log_remove, "log remove", .what = dev->spec);
  if (ok)
    sim_count (to != NULL ? SIM_MOVE_COPY : SIM_REMOVE_COPY);
  else if (to != NULL)
    note_failed_copy ();
  return ok;
}

static void
change_copies (void)
{
  struct sim_device *dev = sim_pick_copy (&sim_plan);

  if (sim_chance (&sim_plan, 25))
    add_copy (free_place ());
  else if (!dev->is_open && sim_chance (&sim_plan, 80))
    add_copy (dev);
  else if (remove_copy (dev, sim_chance (&sim_plan, 30) ? free_place () : NULL) && sim_chance (&sim_plan, 50)) {
    sim_pause ();
    add_copy (dev);
  }
}

/*----------------------------------------------------------------------
 * The volume grows
 */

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
  if (!SIM_COMMAND (volume_grow, "grow"))
    return;
  if (dm_mirror_sectors (mirror) != plan.larger)
    sim_fail ("the volume has grown to %u sectors, not %u", (unsigned) dm_mirror_sectors (mirror), plan.larger);
  sim_count (SIM_GROW);
  plan.sectors = plan.larger;
  phase.growing = false;
}

/*----------------------------------------------------------------------
 * All that the user does
 */

/* Legs and copies of the log that were missing are there again. */
static void
bring_back (void)
{
  unsigned int i;

  for (i = 0; i < sim_num_devices; i++)
    if (!sim_devices[i]->present) {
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
  uint64_t rate = sim_chance (&sim_plan, 50) ? 0 : (uint64_t) plan.sectors * DM_IO_SECTOR_SIZE / sim_pick (1, 20);
  g_autofree char *error = NULL;

  sim_trace ("dmioctl %s", paused ? "pause" : "resume");
  if (!volume_resync_pause (volume, paused, &error) || !volume_resync_rate (volume, rate, &error))
    sim_fail ("the pace of recovery cannot be changed: %s", error);
}

static void
change_legs (void)
{
  switch (sim_below (&sim_plan, 8)) {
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
  case 5:
    rename_leg ();
    break;
  default:
    change_copies ();
  }
}

void *
sim_user (void *unused)
{
  static void (*const wishes[]) (void) = {
    fail_leg, change_legs, change_legs, bring_back, look, sim_edit_lost, change_pace,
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
