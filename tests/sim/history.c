/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history.  A mirror is made; then clients work while one act follows another, at any step.  At
 * last nothing goes wrong any more, and the mirror has to become whole and right.
 */

#include <config.h>

#include <string.h>

#include "oracle.h"

uint64_t history_steps;

static const struct history_options *options;
static uint64_t seed;

/*----------------------------------------------------------------------
 * Starts and ends
 */

static struct sim_machine *
pick_host (void)
{
  struct sim_machine *machine = member_pick ()->machine;

  return world.setup == SETUP_MACHINES && chance (70) && !machine->is_off ? machine : world.host;
}

static bool
is_any_absent (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && (!member_is_present (m) || m->is_meddled))
      return true;
  return false;
}

/* One leg with its label is enough to find the rest (M1). */
static void
vary (struct start *how)
{
  const struct member *m = member_pick_leg ();
  bool has_moved = false;

  FOR_EACH_MEMBER (other)
    has_moved |= other->is_moved || (other->kind == MEMBER_DISK && !world.has_aliases);
  if (m->has_log && !has_moved && !world.is_named && chance (30)) {
    sim_count ("a start names one leg");
    how->seed = m;
  }
  if (world.faults & FAULTS_CHANGES && operator_has_ended_whole () && chance (10) &&
      world_enlarge_legs ()) {
    sim_count ("a start has grow=yes");
    how->grows = true;
  }
}

static struct server *
start_so (bool if_dead)
{
  struct start how = { .host = pick_host () };

  machine_boot (world.host);
  how.takeover =
    world.setup == SETUP_MACHINES && !world.omits_takeover && (world.is_ending || chance (85));
  how.if_dead = how.takeover && if_dead;
  how.has_device = world.setup == SETUP_MACHINES && chance (30);
  how.degraded = !world.is_named && is_any_absent () && (world.is_ending || chance (70));
  if (!world.is_named &&
      (is_any_absent () || !server_line_has_log ())) /* degraded=yes uses only what is named (M2) */
    server_update_line ();
  if (world.setup != SETUP_MACHINES && !world.is_ending && status_is_whole () && !is_any_absent ())
    vary (&how);
  if (is_any_absent ())
    sim_count ("a start lacks a member");
  return server_start (how);
}

static struct server *
start (void)
{
  return start_so (world.setup == SETUP_MACHINES && !world.is_ending && chance (10));
}

static struct server *
try_rival (bool if_dead)
{
  unsigned int alive = 0;

  FOR_EACH_SERVER (s)
    alive += s->process->is_alive;
  return alive < 3 ? start_so (if_dead) : NULL;
}

static void
start_rival (void)
{
  try_rival (false);
}

static void
kill_a_claimant (void)
{
  struct server *s = try_rival (chance (30));

  if (s == NULL)
    return;
  sim_await_steps (pick (1, 2000), sim_now + 100 * MSEC);
  if (s->process->is_alive && s->serving == 0)
    sim_count ("a claimant is killed");
  server_kill (s);
}

/* The old server lives, is cut off until about then, or is killed; and one or two hosts try. */
static void
take_over_if_dead (void)
{
  struct server *old = server_current ();
  const uint64_t wait = pick (0, 3000 * DEAD_AFTER) * MSEC;
  const unsigned int fate = old != NULL ? pick (0, 3) : 0;

  if (fate == 1)
    fault_cut_off (old->start.host,
                   sim_now + wait + pick (0, chance (50) ? 2000 : 20000000) * USEC);
  else if (fate == 2)
    server_kill (old);
  sim_sleep (wait);
  if (world.is_over)
    return;

  const struct server *s = try_rival (true);

  if (s != NULL && s->is_harmless)
    sim_count ("a start with takeover=if-dead meets a living server");
  if (chance (30))
    try_rival (true);
  if (s != NULL && chance (70))
    server_await_start (s);
}

static void
kill_server (void)
{
  if (server_alive () == NULL)
    return;
  sim_count ("the server is killed");
  server_kill (server_alive ());
}

static void
stop_server (void)
{
  struct server *s = server_current ();

  if (s == NULL)
    return;
  server_stop (s);
  if (chance (80)) {
    server_await_end (s);
    sim_count ("the server stops in order");
  }
}

static void
cut_power (void)
{
  struct sim_machine *machine = server_alive () != NULL ? server_alive ()->start.host : world.host;

  sim_count ("the power of the server is cut");
  machine_cut_power (machine);
  if (world.setup != SETUP_MACHINES || !(world.faults & FAULTS_ABSENCE) || chance (50))
    machine_boot (machine);
}

static void
cut_all_power (void)
{
  for (unsigned int i = 0; i < world.num_machines; i++)
    machine_cut_power (&world.machines[i]);
  for (unsigned int i = 0; i < world.num_machines; i++)
    machine_boot (&world.machines[i]);
}

/*----------------------------------------------------------------------
 * Work
 */

static bool
takes_clients (const struct server *s)
{
  return s != NULL && s->process->is_alive && s->volume != NULL && !s->is_stopping &&
         !s->start.is_maintenance;
}

/* On servers that have been taken over, too. */
static void
start_clients (void)
{
  FOR_EACH_SERVER (s)
    if (takes_clients (s) && s->users < 5)
      for (unsigned int n = pick (1, 3); n > 0; n--)
        server_spawn (s, client_run, NULL, "client");
}

static void
read_all (void)
{
  if (takes_clients (server_current ()))
    server_spawn (server_current (), client_read_all, NULL, "client");
}

static void
await_whole (struct server *s, void *unused)
{
  user_wait (s, chance (70) ? 3 : 20);
}

static void
wait_a_while (void)
{
  if (server_current () != NULL)
    server_call (server_current (), await_whole, NULL);
}

static void
rest (void)
{
  struct server *s = server_current ();

  if (s == NULL)
    return;
  server_await_idle (s);

  const uint32_t since = tick ();
  const bool was_whole = status_is_whole ();

  sim_sleep (62 * SECOND);
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].written > since || blocks[b].is_lied || blocks[b].is_bad)
      return;
  if (was_whole && server_current () == s && status_suffices (s, since) && status_is_whole () &&
      s->losses == 0 && !s->start.readonly && !(world.is_paused && world.is_reconciling))
    oracle_rested ();
}

/* The old server keeps its clients, and perhaps the leg on its own machine. */
static void
take_over_behind_a_cut (void)
{
  const struct server *old = server_current ();

  if (old == NULL)
    return;
  fault_cut_off (old->start.host, sim_now + pick (10, 40) * SECOND);

  const struct server *s = start ();

  if (s == NULL || s->start.host == old->start.host || !server_await_start (s))
    return;
  for (unsigned int n = 0; n < 3; n++) {
    start_clients ();
    sim_sleep (pick (0, 3000) * MSEC);
  }
}

static void
displace_during_a_start (void)
{
  if (server_current () != NULL) {
    server_stop (server_current ());
    server_await_end (server_alive ());
  }
  if (server_alive () != NULL || start () == NULL)
    return;
  sim_await_steps (pick (1, chance (50) ? 200 : 800), sim_now + 100 * MSEC);
  strangers_displace ();
}

static void
displace_during_a_command (void)
{
  const bool is_before = chance (40);

  if (is_before) {
    strangers_displace ();
    sim_sleep (pick (0, 4000) * MSEC);
  }
  user_begin_command ();
  sim_await_steps (pick (1, chance (50) ? 100 : 600), sim_now + 100 * MSEC);
  if (!is_before)
    strangers_displace ();
}

static const struct act basic_acts[] = {
  { kill_server, 0, { 8, 8, 8 } },
  { stop_server, 0, { 6, 6, 4 } },
  { cut_power, 0, { 8, 8, 4 } },
  { cut_all_power, 0, { 1, 1, 2 } },
  { start_rival, FAULTS_NETWORK, { 0, 0, 10 } },
  { kill_a_claimant, FAULTS_NETWORK, { 0, 0, 5 } },
  { take_over_if_dead, FAULTS_NETWORK, { 0, 0, 10 } },
  { take_over_behind_a_cut, FAULTS_NETWORK, { 0, 0, 4 } },
  { displace_during_a_start, FAULTS_STRANGERS, { 2, 10, 0 } },
  { displace_during_a_command, FAULTS_STRANGERS | FAULTS_CHANGES, { 4, 25, 0 } },
  { read_all, 0, { 4, 4, 4 } },
  { wait_a_while, 0, { 6, 6, 6 } },
  { rest, 0, { 1, 1, 1 } },
  { .run = NULL },
};

static void
act_from (const struct act *const *lists, size_t n)
{
  const struct act *chosen = NULL;
  unsigned int sum = 0;

  for (size_t i = 0; i < n; i++)
    for (const struct act *a = lists[i]; a->run != NULL; a++) {
      const unsigned int weight = (a->faults & ~world.faults) == 0 ? a->weights[world.setup] : 0;

      sum += weight;
      if (weight > 0 && pick (1, sum) <= weight)
        chosen = a;
    }
  if (chosen != NULL)
    chosen->run ();
}

static void
act (void)
{
  const struct act *const lists[] = { basic_acts,    fault_acts,    user_acts,
                                      operator_acts, stranger_acts, machine_acts };

  act_from (lists, G_N_ELEMENTS (lists));
}

static void
strike (void)
{
  act_from ((const struct act *const[]){ fault_acts }, 1);
}

static void
pause_between_acts (void)
{
  const unsigned int kind = pick (0, 19);

  if (kind < 11)
    sim_await_steps (pick (1, chance (50) ? 100 : 1000), sim_now + 100 * MSEC);
  else if (kind < 16 && server_current () != NULL && status_suffices (server_current (), tick ()))
    server_await_idle (server_current ());
  else if (kind < 18)
    sim_await_steps (pick (1, 2000), sim_now + 8 * SECOND); /* into a checkpoint, or a retry */
  else
    sim_sleep (pick (0, 8000) * MSEC);
}

static void
work (void)
{
  for (unsigned int n = pick (2, 14); n > 0 && !world.is_over; n--) {
    if (limits_rollback () != LIMIT_NONE && server_current () != NULL)
      return;
    if ((server_alive () == NULL || server_alive ()->start.is_maintenance) && chance (60)) {
      sim_sleep (chance (50) ? 10 * MSEC : pick (1, 20) * SECOND);

      const struct server *s = start ();

      if (s != NULL && chance (85))
        server_await_start (s);
    }
    if (world.is_over)
      return;
    if (chance (75))
      start_clients ();
    if (server_alive () != NULL)
      pause_between_acts ();
    if (!world.is_over)
      act ();
  }
  start_clients ();
  pause_between_acts ();
}

/*----------------------------------------------------------------------
 * The end
 */

/* The last file in sync, and the last copy of the log, stay in use although they are gone. */
static bool
has_lost_its_last (const struct server *s)
{
  FOR_EACH_MEMBER (m)
    if ((sim_has_dead_device (s->process, m->drive) ||
         (m->is_meddled && (member_is_remote (m) || m->kind == MEMBER_DISK))) &&
        (!status_has_other (m) || !m->has_log) && (m->kind != MEMBER_DISK || m->is_meddled))
      return true;
  return false;
}

/* The user follows what a refusal says about the members. */
static struct server *
start_at_last (void)
{
  const struct server *s = NULL;

  for (unsigned int tries = 0; tries < 4; tries++) {
    FOR_EACH_SERVER (other)
      if (other != server_current () || other->is_contested || other->start.is_maintenance ||
          has_lost_its_last (other)) {
        server_stop (other);
        if (other->volume == NULL && !other->is_stopping)
          server_kill (other);
        server_await_end (other);
      }
    faults_end ();
    if (server_current () != NULL)
      return server_current ();
    if (tries > 0) {
      sim_sleep (15 * SECOND);
      server_update_line ();
    }
    s = start ();
    if (s != NULL && server_await_start (s))
      return server_current ();
    if (s != NULL && s->refusal != NULL)
      user_heed (s->refusal);
  }
  if (s == NULL || s->refusal == NULL || !oracle_may_stay_refused (s->refusal))
    sim_fail ("in the end it does not start: %s", s != NULL ? s->refusal : "too many servers");
  return NULL;
}

/* A mirror that is whole survives the loss of any member. */
static void
lose_a_member (void)
{
  struct member *m = member_pick ();

  server_update_line ();
  if (!status_has_other (m) || !status_is_whole ())
    return;
  member_pull (m);

  struct server *s = start ();

  if (s != NULL && server_await_start (s))
    server_call (s, client_read_all, NULL);
}

/* False if a limit keeps the mirror from becoming whole. */
static bool
make_whole (void)
{
  sim_trace ("---- nothing goes wrong any more");
  dmioctl_kill (NULL);
  world.is_ending = true;
  faults_end ();

  struct server *s;
  bool is_done;

  do {
    s = world.is_over ? NULL : start_at_last ();
    if (s == NULL)
      return false;
    server_await_idle (s);
    if (limits_rollback () != LIMIT_NONE) {
      server_call (s, client_read_all, NULL);
      sim_sleep (30 * SECOND);
      return false;
    }
    is_done = true;
    is_done = server_call (s, user_mend, &is_done) && is_done && machines_finish (s);
    server_stop (s);
    server_await_end (s);
  } while (!is_done);
  return true;
}

void
history_finish (void)
{
  if (!make_whole ())
    return;

  const bool is_whole = status_is_whole ();

  if (chance (25))
    lose_a_member ();
  if (world.setup == SETUP_MACHINES && world.faults & FAULTS_CHANGES && is_whole && chance (30))
    machines_destroy (strike);
}

/*----------------------------------------------------------------------
 * The plan
 */

/* Each kind in some histories, so that it meets few others as well as many. */
static unsigned int
choose_faults (void)
{
  static const unsigned char percents[FAULTS_KINDS] = { 55, 30, 45, 15, 35, 30, 40, 15, 4, 55 };
  unsigned int faults = 0;

  for (unsigned int i = 0; i < FAULTS_KINDS; i++)
    faults |= (unsigned int)chance (percents[i]) << i;
  return (options->faults >= 0 ? (unsigned int)options->faults : faults) & ~options->bans;
}

static struct plan
choose_plan (void)
{
  static const unsigned char legs[] = { 1, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 4 };
  static const unsigned char machines[][2] = { { 3, 0 }, { 3, 0 }, { 3, 0 }, { 3, 0 }, { 2, 1 },
                                               { 2, 1 }, { 2, 1 }, { 3, 2 }, { 4, 0 } };
  const unsigned char *cluster = PICK_FROM (machines);
  struct plan plan = { options->setup >= 0 ? (enum setup)options->setup : seed % SETUPS,
                       .faults = choose_faults () };

  plan.legs = plan.setup == SETUP_MACHINES ? cluster[0] : PICK_FROM (legs);
  plan.witnesses = plan.setup == SETUP_MACHINES ? cluster[1] : 0;
  plan.filled = pick (0, 2) * 50;
  plan.no_integrity = chance (15);
  plan.is_unusual = chance (plan.setup == SETUP_FILES ? 40 : 15);
  plan.has_log_disk = plan.setup == SETUP_DISKS && chance (12);
  return plan;
}

static void *
cut_at_step (void *unused)
{
  sim_await_steps (options->cut_at, SIM_NEVER);
  if (!world.is_ending)
    cut_all_power ();
  return NULL;
}

static void
run (void)
{
  if (options->scripted >= 0) {
    scripted_cases[options->scripted].run ();
    return;
  }

  const struct plan plan = choose_plan ();

  world_create (&plan);
  sim_trace ("---- %u blocks, faults %#x", world.blocks, world.faults);
  history_steps = sim_steps;
  if (options->cut_at != 0)
    sim_detach (sim_spawn (NULL, cut_at_step, NULL, "cut"));
  server_await_start (start ());
  work ();
  history_steps = sim_steps - history_steps;
  history_finish ();
}

void
history_run (uint64_t number, const struct history_options *how)
{
  options = how;
  seed = number;
  sim_run (run, seed);
}
