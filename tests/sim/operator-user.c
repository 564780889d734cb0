/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The operator gives commands of dmioctl; and disks fail.  No command has --overwrite. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "operator.h"

#define RUN(command, ...) run (command, #command, (struct volume_change){ __VA_ARGS__ })

static bool
run (volume_command *command, const char *name, struct volume_change change)
{
  g_autofree char *error = NULL;

  sim_trace ("$ %s %s %s%s", name, change.what, change.to != NULL ? change.to : "",
             change.full ? " --full" : "");
  world.members_may_change = true;
  const bool ok = command (world.volume, &change, &error);

  sim_trace ("%s: %s", name, ok ? "done" : error);
  return ok;
}

static char *
leg_path (unsigned int slot)
{
  return (char *)path_of (here (slot), SIM_LEG);
}

/* A command may take this leg out, at a moment that a crash can hide. */
static unsigned int
pick_victim (void)
{
  const unsigned int slot = pick_slot (world.members);

  FOR_EACH_KIND (kind, ALL_KINDS)
    if (file_at (here (slot), kind) != NULL)
      file_at (here (slot), kind)->latest = false;
  world.members &= ~BIT (slot);
  world.whole = false;
  world.members_may_change = true;
  return slot;
}

static void
retire (unsigned int slot)
{
  struct file *f = file_at (here (slot), SIM_LEG);

  if (f != NULL && !f->dev->is_open && !f->strange)
    f->retired = true;
}

/* 'add' and 'replace' may overwrite a region that they are given, unless it has a label. */
static void
offer (unsigned int slot)
{
  struct file *leg = file_at (here (slot), SIM_LEG);
  const struct file *log = file_at (here (slot), SIM_COPY);

  if (leg == NULL || (leg->strange && log != NULL && log->strange))
    return;
  leg->strange = leg->retired = false;
  leg->dev->off_limits = NULL;
}

/* A region for 'add' or 'replace', or -1. */
static int
make_new_leg (void)
{
  const int slot = files_new_slot ();
  const bool meddled = world.meddled;

  if (slot < 0)
    return -1;
  if (chance (70) || !act_bring_stranger (slot))
    file_create (here (slot), SIM_LEG);
  world.meddled = meddled;
  offer (slot);
  return slot;
}

/*----------------------------------------------------------------------
 * Commands
 */

static void
fail_leg (void)
{
  if (RUN (volume_leg_fail, .what = leg_path (pick_victim ())))
    sim_count (OP_FAIL);
}

static void
add_again (void)
{
  FOR_EACH_SLOT (slot, world.members) {
    const struct file *f = file_at (here (slot), SIM_LEG);

    if (f == NULL || f->latest)
      continue;
    offer (slot);
    if (!RUN (volume_leg_add, .what = leg_path (slot), .full = chance (15)))
      continue;
    sim_count (OP_ADD_AGAIN);
    FOR_EACH_FILE (former)
      if (former != f && former->leg == world.leg_in[slot] && former->dev->kind == SIM_LEG &&
          !former->copied)
        former->leg = -1;
  }
}

static void
add_leg (void)
{
  const int slot = __builtin_popcount (world.members) < 3 ? make_new_leg () : -1;

  if (slot >= 0 && RUN (volume_leg_add, .what = leg_path (slot)))
    sim_count (OP_ADD);
}

static void
remove_leg (void)
{
  const unsigned int slot = pick_victim ();

  if (!RUN (volume_leg_remove, .what = leg_path (slot)))
    return;
  retire (slot);
  sim_count (OP_REMOVE);
}

static void
replace_leg (void)
{
  const int to = make_new_leg ();

  if (to < 0)
    return;
  const unsigned int slot = pick_victim ();

  if (!RUN (volume_leg_replace, .what = leg_path (slot), .to = leg_path (to)))
    return;
  sim_count (OP_REPLACE);
  if (chance (50))
    return;
  status_wait (3);
  if (world.whole)
    retire (slot);
}

/* What the operator takes for the data of the leg. */
static void
make_target (struct place from, struct place to)
{
  const unsigned int kinds = chance (50) ? BIT (SIM_LEG) : ALL_KINDS, which = pick (0, 9);

  if (which < 2 && !world.own_disks)
    files_rename (from, to, kinds);
  else if (which < 4 && world.n_backups > 0)
    files_copy ((struct place){ '0', from.slot }, to, kinds, pick (RM_CP, RM_CP_A));
  else if (which == 4)
    file_create (to, SIM_LEG);
  else if (which != 5 || !act_bring_stranger (to.slot))
    files_copy (from, to, kinds, pick (RM_CP, RM_CP_A));
}

static void
move_leg (void)
{
  const int to = files_new_slot ();

  if (to < 0)
    return;
  const unsigned int slot = pick_victim ();

  if (chance (40))
    RUN (volume_leg_fail, .what = leg_path (slot));
  make_target (here (slot), here (to));
  if (chance (50))
    client_write_and_flush ();
  if (chance (20))
    sim_sleep (8 * SECOND);
  if (!RUN (volume_leg_move, .what = leg_path (slot), .to = leg_path (to))) {
    sim_count (OP_MOVE_REFUSED);
    return;
  }
  retire (slot);
  sim_count (OP_MOVE);
}

/*----------------------------------------------------------------------
 * The rest
 */

static void
fail_writes (void)
{
  const struct place place = here (pick_slot (world.members));
  const uint64_t until = sim_now + pick (1, chance (50) ? 3 : 100) * SECOND;

  files_disturb (place);
  world.troubled = world.meddled = true;
  FOR_EACH_KIND (kind, chance (50) ? ALL_KINDS : BIT (SIM_LEG)) {
    const struct file *f = file_at (place, kind);

    if (f == NULL || !f->dev->is_open)
      continue;
    sim_trace ("%s: writes fail", f->dev->name);
    f->dev->failing = SIM_FAIL_WRITE;
    f->dev->fail_chance = 100;
    f->dev->fail_errno = EIO;
    f->dev->fail_until = until;
  }
  sim_count (OP_WRITE_ERRORS);
}

static void
change_files (void)
{
  act_on_files ();
  oracle_review ();
}

static void
wait_a_while (void)
{
  if (chance (50))
    status_wait (3);
  else
    sim_sleep (pick (1, 8) * SECOND);
}

/* As the manual says it: a leg is failed, something is done to it, and it is added. */
static void
service_leg (void)
{
  fail_leg ();
  status_look ();
  if (chance (50))
    client_write_and_flush ();
  change_files ();
  add_again ();
}

void
user_act (void)
{
  static void (*const acts[]) (void) = {
    fail_leg, fail_leg,    service_leg, add_again,    add_again,    add_leg,     remove_leg,
    move_leg, replace_leg, fail_writes, change_files, change_files, act_back_up, wait_a_while,
  };

  if (world.members != 0)
    acts[pick (0, G_N_ELEMENTS (acts) - 1)]();
  status_look ();
}
