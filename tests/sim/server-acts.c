/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Acts that make the mirror, and start and end its servers. */

#include <config.h>

#include "oracle.h"

/* Of a new history, world.faults is set before this. */
static void
create (void)
{
  static const unsigned char legs[] = { 1, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 4 };
  static const unsigned char machines[] = { 2, 2, 2, 3, 3, 3, 3, 3, 4 };
  struct plan plan = { choose_name ("setup", setup_names, 0),
                       .faults = act_current ()->is_new ? world.faults : 0 };

  if (plan.setup == SETUP_MACHINES) {
    plan.legs = choose_number ("legs", 3, 2, 4, PICK_FROM (machines));
    plan.witnesses = choose_number ("witnesses", plan.legs == 2, plan.legs == 2, 2,
                                    plan.legs == 2 ? 1 : 2 * (plan.legs == 3 && chance (20)));
  }
  else
    plan.legs = choose_number ("legs", 2, 1, 4, PICK_FROM (legs));
  plan.filled = choose_number ("filled", 100, 0, 100, pick (0, 2) * 50);
  plan.no_integrity = choose_flag ("no-checksums", chance (15));
  plan.is_unusual = choose_flag ("by-hand", chance (plan.setup == SETUP_FILES ? 40 : 15));
  plan.has_log_disk = plan.setup == SETUP_DISKS && choose_flag ("log-disk", chance (12));
  world_create (&plan);
  act_strikes ("a mirror is made");
}

/*----------------------------------------------------------------------
 * Starts
 */

static struct sim_machine *
pick_host (void)
{
  struct sim_machine *machine = member_pick ()->machine;

  return chance (70) && !machine->is_off ? machine : world.host;
}

static bool
is_any_absent (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs &&
        (!member_is_present (m) || m->is_meddled || lasting_hides (m) || server_line_misses (m)))
      return true;
  return false;
}

/* One leg with its label is enough to find the rest (M1). */
static void
vary (struct start *how)
{
  bool has_moved = false;

  FOR_EACH_MEMBER (other)
    has_moved |= other->is_moved || (other->kind == MEMBER_DISK && !world.has_aliases);
  if (!has_moved && !world.is_named && choose_flag ("one-leg", chance (30))) {
    const struct member *m = choose_leg ("member");

    sim_count ("a start names one leg");
    how->seed = m->has_log ? m : NULL;
  }
  if (operator_has_ended_whole () &&
      choose_flag ("grow", world.faults & FAULTS_CHANGES && chance (10)) && world_enlarge_legs ()) {
    sim_count ("a start has grow=yes");
    how->grows = true;
  }
}

struct server *
server_start_as_user (void)
{
  struct start how = { .host = world.host };

  machine_boot (world.host);
  if (world.setup == SETUP_MACHINES) {
    how.host = choose_machine ("on", pick_host ());
    how.takeover =
      !world.omits_takeover && (world.is_ending || !choose_flag ("no-takeover", chance (15)));
    how.if_dead = how.takeover && !world.is_ending && choose_flag ("if-dead", chance (10));
    how.has_device = choose_flag ("attached", chance (30));
  }
  how.degraded = !world.is_named && is_any_absent () &&
                 (world.is_ending || choose_flag ("degraded", chance (70)));
  if (!world.is_named &&
      (is_any_absent () || !server_line_has_log ())) /* degraded=yes uses only what is named (M2) */
    server_update_line ();
  if (world.setup != SETUP_MACHINES && !world.is_ending && status_is_whole () && !is_any_absent ())
    vary (&how);
  if (is_any_absent ())
    sim_count ("a start lacks a member");
  return server_start (how);
}

/* Only on machines can a server have rivals. */
static void
start (void)
{
  unsigned int alive = 0;

  FOR_EACH_SERVER (s)
    alive += s->process->is_alive;
  if (alive >= (world.setup == SETUP_MACHINES ? 3 : 1))
    return;

  const struct server *s = server_start_as_user ();

  if (s == NULL)
    return;
  act_strikes ("a server is started");
  if (s->is_harmless)
    sim_count ("a start with takeover=if-dead meets a living server");
  if (choose_flag ("background", chance (15)))
    return;

  const bool must_succeed = choose_flag ("must-succeed", false);

  if (!server_await_start (s) && must_succeed)
    sim_fail ("it does not start: %s", s->refusal ?: "it has ended");
}

/*----------------------------------------------------------------------
 * Ends
 */

/* The last that was started, or the one that serves. */
static void
kill_server (void)
{
  struct server *s = choose_flag ("serving", false) ? server_current () : server_alive ();

  if (s == NULL)
    return;
  act_strikes ("the server is killed");
  if (s->serving == 0 && world.setup == SETUP_MACHINES)
    sim_count ("a claimant is killed");
  server_kill (s);
}

static void
stop (void)
{
  struct server *s = server_current ();

  if (s == NULL)
    return;
  act_strikes ("the server stops in order");
  server_stop (s);
  if (!choose_flag ("background", chance (20)))
    server_await_end (s);
}

static void
cut_power (void)
{
  struct sim_machine *machine = server_alive () != NULL ? server_alive ()->start.host : world.host;

  act_strikes ("the power of the server is cut");
  machine_cut_power (machine);
  if (world.setup != SETUP_MACHINES ||
      !choose_flag ("stays-off", world.faults & FAULTS_ABSENCE && chance (50)))
    machine_boot (machine);
}

static void
cut_all_power (void)
{
  act_strikes ("all power is cut");
  world_cut_all_power ();
}

const struct act_kind server_acts[] = {
  { "create", create, 0, { 0, 0, 0 } },
  { "start", start, 0, { 0, 0, 0 } },
  { "kill", kill_server, 0, { 8, 8, 8 } },
  { "stop", stop, 0, { 6, 6, 4 } },
  { "cut-power", cut_power, 0, { 8, 8, 4 } },
  { "cut-all-power", cut_all_power, 0, { 1, 1, 2 } },
  { .run = NULL },
};
