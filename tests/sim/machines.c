/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs of docs/failover.md, and what dmioctl promises there: that another host could take over
 * (H4), that a machine can be switched off, and that only leftovers are deleted (Q13).
 */

#include <config.h>

#include <string.h>

#include "cluster/machines/switch-off.h"
#include "dmioctl.h"
#include "host/commands/destroy.h"
#include "host/commands/drain.h"
#include "host/commands/heal.h"
#include "host/commands/prune.h"
#include "host/machines.h"
#include "host/parameters.h"
#include "hosts.h"
#include "oracle.h"
#include "snapshots/snapshot-oracle.h"

static const char *const replica_files[] = { "/v/leg.img", "/v/log.img" };

/* With this reason a machine can still be a witness. */
static const char leg_is_deleted[] = "its leg was deleted as a leftover (Q13)";

static struct jobs {
  struct member *drained, *target; /* of a drain that has not succeeded yet; or NULL */
  uint32_t drain_begun;            /* tick */
  bool is_growing;                 /* likewise */
  bool has_pruned;
  uint32_t destroyed; /* tick at which dmioctl has said so, or has deleted a leg for that */
  bool is_deleted[MAX_MEMBERS][G_N_ELEMENTS (replica_files)]; /* for that */
} jobs;

void
machines_reset (void)
{
  jobs = (struct jobs){ .drained = NULL };
  dmioctl_reset ();
  hosts_reset ();
}

/* One that is on, and is not WITHOUT. */
static struct sim_machine *
pick_host (const struct sim_machine *without)
{
  struct sim_machine *chosen = NULL;

  for (unsigned int i = 0, n = 0; i < world.num_machines; i++)
    if (!world.machines[i].is_off && &world.machines[i] != without && pick (0, n++) == 0)
      chosen = &world.machines[i];
  return chosen;
}

/* The same as a choice of the act.  If the host cannot be the default, the schedule decides. */
static struct sim_machine *
choose_host (const char *key, const struct sim_machine *without)
{
  struct sim_machine *any = pick_host (without);
  struct sim_machine *chosen = any != NULL ? choose_machine (key, pick_host (without)) : NULL;

  return chosen != NULL && !chosen->is_off && chosen != without ? chosen : any;
}

static bool
is_member (const struct member *m)
{
  return m->belongs || m->is_listed;
}

static bool
is_leg (const struct member *m)
{
  return m->belongs && m->has_leg;
}

static bool
has_data (const struct member *m)
{
  const struct sim_medium *leg = names_on_drive (m->drive, "/v/leg.img");

  return leg != NULL && medium_count_allocated (leg) > 0;
}

static bool
has_replica (const struct member *m)
{
  return names_on_drive (m->drive, "/v/leg.img") != NULL ||
         names_on_drive (m->drive, "/v/log.img") != NULL;
}

/*----------------------------------------------------------------------
 * What 'list' and 'machine check' say
 */

struct view {
  bool can_take_over, is_served, has_damage;
  const char *objections[MAX_MEMBERS]; /* the first against each machine, or NULL */
  GPtrArray *line;                     /* as 'import' would write it; or NULL */
};

static unsigned int
no_quorum (const struct inventory_volume *v)
{
  return 0;
}

static void *
run_look (void *arg)
{
  struct view *view = arg;
  g_auto (GStrv) addresses = g_new0 (char *, MAX_MEMBERS + 1);

  FOR_EACH_MEMBER (m)
    addresses[m - world.members] = member_spec (m, "");

  g_autoptr (Inventory) all = inventory_take ((const char *const *)addresses, world.timeout);
  const struct inventory_volume *v = inventory_volume (all, world.uuid);

  if (v != NULL)
    *view = (struct view){ inventory_can_serve (v, NULL), v->server != NULL,
                           inventory_damage (v) != 0, .line = parameters_of_members (all, v) };
  FOR_EACH_MEMBER (m) {
    g_autofree char *address = member_spec (m, "");
    g_autoptr (GPtrArray) against =
      switch_off_check (all, inventory_machine (all, address), no_quorum);

    if (against->len > 0)
      view->objections[m - world.members] =
        g_strdup (((const struct objection *)against->pdata[0])->text);
  }
  return NULL;
}

static struct view
look (struct sim_machine *host)
{
  struct sim_process *process = sim_process_new ("dmioctl", host);
  struct view view = { .line = NULL };

  sim_trace ("$ dmioctl list, and machine check, on %s", host->name);
  sim_join (sim_spawn (process, run_look, &view, "dmioctl"));
  sim_kill (process);
  return view;
}

/* Wait until no fault is in effect or unnoticed; members that are away may stay so.  False if that
 * is not to be had, or somebody else is at work on the volume.
 */
static bool
await_calm (void)
{
  for (;;) {
    uint64_t until = 0;

    FOR_EACH_MEMBER (m) {
      if (m->is_restored)
        return false; /* nothing need show that (limit 8) */
      if (m->troubled_until >= SIM_LASTING)
        return false;
      until = MAX (until, MAX (m->troubled_until, m->full_until));
    }
    FOR_EACH_SERVER (s)
      if (s->process->is_alive &&
          (s != server_current () || s->has_command || s->start.is_maintenance))
        return false;
      else if (!s->process->is_alive && server_current () != NULL &&
               server_current ()->is_contested)
        until = MAX (until, s->ended_at + 3 * world.timeout * SECOND); /* it may be fenced */
    if (dmioctl_runs (NULL) || limits_rollback () != LIMIT_NONE || world.is_over)
      return false;
    if (until < sim_now)
      return pick_host (NULL) != NULL;
    sim_sleep (until - sim_now + USEC);
  }
}

static void
break_promise (const char *how, const char *why)
{
  if (world.promise != NULL && limits_rollback () == LIMIT_NONE)
    sim_fail ("promise: %s, and %s%s", world.promise, how, why);
}

/* A client that is told of a loss writes again. */
static void
expect_service (struct server *s)
{
  struct client_order order = { world.hot[0], 1, .flushes = true };
  unsigned int losses;

  do {
    losses = s->losses;
    if (!s->process->is_alive || !server_call (s, client_write, &order)) {
      break_promise ("the server ends", "");
      return;
    }
  } while (!order.ok && s->losses != losses);
  if (!order.ok)
    break_promise ("a block cannot be written", "");
}

/* Of two starts at the same time, one is refused (Q5). */
static bool
has_guest_as_rival (const struct server *s)
{
  FOR_EACH_SERVER (other)
    if (other != s && other->start.guest != NULL && other->process->is_alive &&
        (other->serving == 0 || other->serving > s->begun))
      return true;
  return false;
}

static void
expect_start (struct start how)
{
  struct server *s = server_start (how);

  if (s == NULL)
    return;
  if (server_await_start (s))
    expect_service (s);
  else if (!has_guest_as_rival (s) &&
           (s->refusal == NULL || !oracle_excuses_difference (s->refusal)))
    break_promise ("it does not start: ", s->refusal != NULL ? s->refusal : "it has ended");
}

static void
ask_health (struct server *s, void *allows)
{
  *(bool *)allows = status_allows_takeover (s);
}

void
machines_try_takeover (void)
{
  if (!await_calm ())
    return;

  struct server *old = server_current ();
  struct sim_machine *host = choose_host ("on", old != NULL ? old->start.host : NULL);
  bool allows = false;

  if (host == NULL)
    return;
  act_strikes ("the user asks whether another host could take over");
  world.promise = "health says that another host could take over";

  struct view view = look (host);

  if (old != NULL && old->process->is_alive && old->volume != NULL) /* it may have begun to stop */
    server_call (old, ask_health, &allows);
  /* 'list' waits for dead machines, and the server may have dropped a leg meanwhile. */
  if (old != NULL && view.can_take_over && !allows)
    view = look (host);
  if (view.can_take_over || allows) {
    sim_count ("judged: health allows a takeover, and one is made");
    if (!status_is_whole ())
      sim_count ("judged: the same, of a volume that may not be whole");
    if (old != NULL && choose_flag ("kill", chance (40)))
      server_kill (old);
    expect_start ((struct start){ host, .takeover = true, .line = view.line });
  }
  else
    sim_count ("health rules out a takeover");
  world.promise = NULL;
}

void
machines_try_switch_off (const struct member *m)
{
  static const char promise[] = "'machine check' says yes";

  if (!await_calm ())
    return;
  act_strikes ("dmioctl machine check");
  world.promise = promise;

  struct server *s = server_current ();
  const struct view view = look (choose_host ("asked-on", NULL));
  const bool has_held = world.promise != NULL && (s == NULL || s->process->is_alive);

  world.promise = NULL;
  if (view.objections[m - world.members] != NULL)
    sim_count ("'machine check' says no");
  if (!has_held || view.objections[m - world.members] != NULL || view.line == NULL ||
      (!is_member (m) && !view.can_take_over))
    return;
  if (!status_is_whole ())
    sim_count ("judged: a machine is switched off whose volume may not be whole");
  machine_boot (world.host);
  machine_cut_power (m->machine);
  world.promise = promise;
  if (s != NULL) {
    sim_count ("judged: 'machine check' says yes, and the volume goes on");
    expect_service (s);
  }
  else {
    sim_count ("judged: 'machine check' says yes, and the volume starts");
    expect_start (
      (struct start){ choose_host ("on", NULL), .takeover = view.is_served, .line = view.line });
  }
  world.promise = NULL;
  if (!choose_flag ("stays-off", world.faults & FAULTS_ABSENCE && chance (30)))
    machine_boot (m->machine);
}

bool
machines_may_switch_off (const struct member *m)
{
  return look (pick_host (NULL)).objections[m - world.members] == NULL;
}

static void
switch_off_any (void)
{
  machines_try_switch_off (choose_member ("member"));
}

/* S is NULL if the volume is stopped.  Damage may leave a leg with the only good copy of a block.
 */
static const char *
find_wrong_no (const struct server *s)
{
  const struct view view = look (pick_host (NULL));
  unsigned int legs = 0;

  if (!view.can_take_over)
    return "'list' says that no other host could take over (H4)";
  FOR_EACH_MEMBER (m)
    legs += m->belongs && m->has_leg;
  FOR_EACH_MEMBER (m)
    if (view.objections[m - world.members] != NULL && (s == NULL || s->start.host != m->machine) &&
        !(m->belongs && m->has_leg && (legs <= world.quorum || view.has_damage)))
      return g_strdup_printf ("%s cannot be switched off: %s", m->machine->name,
                              view.objections[m - world.members]);
  return NULL;
}

/* Until then a leg server cannot tell that a host has died, or has hung up while it was cut off,
 * and takes its replica for used.
 */
static void
await_end_of_dead_connections (void)
{
  for (unsigned int n = 0; n < 20 && (network_has_dead_client () || network_has_half_open ()); n++)
    sim_sleep (n == 0 ? 10 * MSEC : 5 * SECOND);
}

static void
expect_yes (const struct server *s)
{
  const char *wrong = find_wrong_no (s);

  if (wrong != NULL && network_has_dead_client ()) {
    await_end_of_dead_connections ();
    wrong = find_wrong_no (s);
  }
  sim_count ("judged: all is whole, and both say yes");
  if (wrong != NULL)
    sim_fail ("promise: all is whole, and %s", wrong);
}

/*----------------------------------------------------------------------
 * Commands
 */

static void
note_outcome (void *host, const struct resync_outcome *outcome)
{
  if (outcome->error != NULL)
    host_fail (host, "volume '%s': %s", outcome->volume->name, outcome->error);
  else
    sim_trace ("dmioctl: volume %s is done", outcome->volume->name);
}

/* ARG is the member.  Another host may finish the same drain first. */
static bool
run_drain (const struct host *host, void *arg, char **error)
{
  struct member *m = arg;
  const uint32_t begun = jobs.drain_begun;
  g_autofree char *machine = member_spec (m, ""), *target = member_spec (jobs.target, "");
  char *to[] = { target, NULL };
  const struct drain_request request = { machine, to, note_outcome, (void *)host, NULL };
  g_autofree char *address = drain_machine (host, &request, error);

  if (address == NULL || dmioctl_has_failed (host))
    return address != NULL;
  sim_count ("dmioctl machine drain");
  /* Unless the user is adding it at the same time. */
  if (m->was_in_use && !m->is_changing && m->last_command < begun)
    m->is_out = "it was drained";
  if (jobs.drained == m)
    jobs.drained = NULL;
  return true;
}

/* One that has not succeeded is given again.  A target that has become a member cannot take more.
 */
bool
machines_begin_drain (struct sim_machine *host, struct member *m)
{
  if (jobs.drained == NULL || jobs.target->was_in_use) {
    struct member *target = member_new (MEMBER_MACHINE);

    if (target == NULL)
      return false;
    jobs.target = target;
    sim_sleep (MSEC);
  }
  if (host->is_off)
    return false;
  jobs.drain_begun = tick ();
  if (jobs.drained == NULL)
    jobs.drained = m;
  else
    sim_count ("a drain is given again");
  sim_trace ("$ dmioctl machine drain %s --to %s", jobs.drained->machine->name,
             jobs.target->machine->name);
  dmioctl_start (host, run_drain, jobs.drained);
  return true;
}

static void
begin_drain (struct sim_machine *host)
{
  machines_begin_drain (host, choose_member ("member"));
}

static bool
run_heal (const struct host *host, void *arg, char **error)
{
  struct heal_result result;

  if (!heal_volumes (host, &(struct heal_request){ NULL, note_outcome, (void *)host }, &result,
                     error))
    return false;
  if (!dmioctl_has_failed (host))
    sim_count ("dmioctl heal");
  return true;
}

static void
begin_heal (struct sim_machine *host)
{
  sim_trace ("$ dmioctl heal");
  dmioctl_start (host, run_heal, NULL);
}

/* The server is told the size by user_obey. */
static bool
run_grow (const struct host *host, void *arg, char **error)
{
  g_autoptr (Inventory) all = host_inventory (host, NULL, world.timeout, error);
  const struct inventory_volume *v = all != NULL ? inventory_volume (all, world.uuid) : NULL;
  g_autoptr (Callee) callee = v != NULL ? callee_open (host, v, error) : NULL;
  g_autoptr (GVariant) status =
    callee != NULL ? callee_call (callee, "enlarge", NULL, error) : NULL;

  if (status == NULL)
    return refuse (error, "%s", *error ?: "there is no such volume");
  sim_count ("dmioctl grow --size");
  world.has_grown = true;
  jobs.is_growing = false;
  return true;
}

void
machines_begin_grow (struct sim_machine *host)
{
  sim_trace ("$ dmioctl grow --size");
  jobs.is_growing = true;
  dmioctl_start (host, run_grow, NULL);
}

static void
trace_deleted (void *unused, const struct inventory *all, struct inventory_place at)
{
  sim_trace ("dmioctl: the %s replica on %s is deleted",
             leftover_kind_name (leftover_kind (all, at)), at.machine->address);
}

static bool
run_prune (const struct host *host, void *arg, char **error)
{
  g_auto (PrunePlan) plan = { .all = NULL };

  if (!prune_prepare (host, NULL, &plan, error))
    return false;
  prune_run (host, &plan, trace_deleted, NULL);
  return true;
}

static void
begin_prune (struct sim_machine *host)
{
  sim_trace ("$ dmioctl machine prune");
  jobs.has_pruned = true;
  dmioctl_start (host, run_prune, NULL);
}

static bool
run_destroy (const struct host *host, void *arg, char **error)
{
  g_autoptr (Mirror) mirror = host_mirror (host, "v");
  g_auto (DestroyPlan) plan = { .all = NULL };
  bool is_complete;

  if (!destroy_prepare (host, mirror, NULL, &plan, error) ||
      !destroy_run (host, &plan, &is_complete, error))
    return false;
  sim_count ("dmioctl destroy --data");
  FOR_EACH_MEMBER (m)
    if (is_complete && has_data (m))
      sim_fail ("promise: 'destroy --data' says that all is deleted, and %s has a leg",
                m->machine->name);
  if (jobs.destroyed == 0)
    jobs.destroyed = tick ();
  return true;
}

static void
begin_destroy (struct sim_machine *host)
{
  sim_trace ("$ dmioctl destroy --data");
  dmioctl_start (host, run_destroy, NULL);
}

void
sim_on_removal (const struct sim_medium *medium)
{
  struct member *m = world.members;

  snapshot_oracle_removal (medium);
  while (m < world.members + world.num_members && m->drive != medium->drive)
    m++;
  for (size_t i = 0; i < G_N_ELEMENTS (replica_files); i++)
    if (world.is_doomed && m < world.members + world.num_members &&
        medium == names_on_drive (m->drive, replica_files[i]))
      jobs.is_deleted[m - world.members][i] = true;
  if (medium_count_allocated (medium) == 0)
    return;
  if (m == world.members + world.num_members || !(jobs.has_pruned || world.is_doomed)) {
    if (medium->leg != NULL)
      sim_fail ("lost copy: the leg %s is removed", medium->name);
  }
  else if (world.is_doomed) {
    if (medium->leg != NULL && m->belongs && jobs.destroyed == 0)
      jobs.destroyed = tick ();
  }
  else if (medium->leg != NULL || medium == names_on_drive (m->drive, "/v/log.img")) {
    sim_count ("judged: a file of a leftover is deleted");
    if (m->leg_since != 0 && !m->is_leaving && limits_rollback () == LIMIT_NONE)
      sim_fail ("lost copy: %s is deleted, which the volume needs (Q13)", medium->name);
    if (medium == names_on_drive (m->drive, "/v/log.img"))
      m->is_out = "its replica was deleted as a leftover (Q13)";
    else if (m->is_out == NULL)
      m->is_out = leg_is_deleted;
  }
}

static void
give (void (*begin) (struct sim_machine *host))
{
  const char *said;

  if ((dmioctl_runs (NULL) && !choose_flag ("alongside", chance (50))) || pick_host (NULL) == NULL)
    return;

  struct sim_machine *host = choose_host ("on", NULL);
  if (dmioctl_runs (host))
    return;
  begin (host);
  if (dmioctl_runs (host))
    act_strikes ("a command is given for machines");
  if (!choose_flag ("background", chance (70)))
    dmioctl_await (host, &said);
}

static void
kill_dmioctl (void)
{
  if (dmioctl_runs (NULL))
    act_strikes ("dmioctl is killed");
  dmioctl_kill (NULL);
}

static void
give_perhaps_stopped (void (*begin) (struct sim_machine *host), unsigned int percent)
{
  struct server *s = server_current ();

  if (s != NULL && !dmioctl_runs (NULL) && choose_flag ("stop-first", chance (percent))) {
    server_stop (s);
    server_await_end (s);
  }
  give (begin);
}

static void
drain (void)
{
  give_perhaps_stopped (begin_drain, 30);
}

static void
heal (void)
{
  give_perhaps_stopped (begin_heal, 70);
}

static void
grow (void)
{
  give_perhaps_stopped (machines_begin_grow, 30);
}

static void
prune (void)
{
  give (begin_prune);
}

const struct act_kind machine_acts[] = {
  { "check-takeover", machines_try_takeover, 0, { 0, 0, 5 } },
  { "check-machine", switch_off_any, 0, { 0, 0, 6 } },
  { "drain", drain, FAULTS_CHANGES, { 0, 0, 10 } },
  { "heal", heal, FAULTS_CHANGES, { 0, 0, 4 } },
  { "grow-machines", grow, FAULTS_CHANGES, { 0, 0, 4 } },
  { "prune", prune, FAULTS_CHANGES, { 0, 0, 5 } },
  { "kill-dmioctl", kill_dmioctl, 0, { 0, 0, 0 } },
  { .run = NULL },
};

/*----------------------------------------------------------------------
 * The end
 */

static void
expect_success (const char *command)
{
  const char *said;

  if (dmioctl_await (NULL, &said) != 0)
    sim_fail ("nothing goes wrong any more, and '%s' fails: %s", command, said);
}

static bool
has_leftover (const struct member *m)
{
  return is_member (m) ? !is_leg (m) && has_data (m) : has_replica (m);
}

static bool
has_any_leftover (void)
{
  FOR_EACH_MEMBER (m)
    if (has_leftover (m))
      return true;
  return false;
}

/* Replicas without a label are no leftovers, and neither are restored ones that may know more,
 * or legs that may have the only right copy of a block (Q13).
 */
static void
prune_at_last (void)
{
  if (!has_any_leftover ())
    return;
  await_end_of_dead_connections ();
  begin_prune (pick_host (NULL));
  expect_success ("machine prune");
  sim_count ("judged: nothing is left over after a prune");
  FOR_EACH_MEMBER (m)
    if (has_leftover (m) && m->was_in_use && !m->is_spare && !m->was_replaced &&
        !(world.keeps_damage && member_leg (m) != NULL))
      sim_fail ("after a prune a replica is left over on %s", m->machine->name);
}

static void
check_size (struct server *s, void *unused)
{
  if (dm_mirror_sectors (volume_mirror (s->volume)) != world.blocks * BLOCK_SECTORS)
    sim_fail ("wrong data: the volume has not the size to which it has grown");
}

bool
machines_finish (struct server *s)
{
  if (world.setup != SETUP_MACHINES || !status_is_whole () || limits_rollback () != LIMIT_NONE ||
      lasting_dead_member () != NULL)
    return true;
  FOR_EACH_MEMBER (m)
    if (m->is_out != NULL && (m->is_out == leg_is_deleted ? is_leg (m) : is_member (m)))
      sim_fail ("lost copy: %s is a member, although %s", m->machine->name, m->is_out);
  if (has_any_leftover () && dmioctl_await_stale_calls ())
    return false; /* a replace that begins now would rightly hold up the prune */
  if (world.has_grown)
    server_call (s, check_size, NULL);
  if (chance (30)) {
    server_stop (s);
    server_await_end (s);
    sim_sleep (10 * MSEC);
  }
  expect_yes (s->process->is_alive ? s : NULL);
  prune_at_last ();
  if (jobs.is_growing || jobs.drained != NULL)
    await_end_of_dead_connections ();
  if (jobs.is_growing) {
    machines_begin_grow (pick_host (NULL));
    expect_success ("grow --size");
    return false;
  }
  if (jobs.drained != NULL && world.away_until > sim_now)
    sim_sleep (world.away_until - sim_now);
  if (jobs.drained == NULL || !machines_begin_drain (pick_host (NULL), NULL))
    return true;
  expect_success ("machine drain");
  return false;
}

/*----------------------------------------------------------------------
 * After the end
 */

static void
kill_servers (void)
{
  FOR_EACH_SERVER (s)
    server_kill (s);
}

/* Until a majority has recorded the destruction, the volume has only lost votes. */
void
machines_start_doomed (void)
{
  struct sim_machine *host = world.is_doomed ? choose_host ("on", NULL) : NULL;
  const bool is_destroyed = jobs.destroyed != 0;
  struct server *s = host != NULL ? server_start ((struct start){ host, .takeover = true }) : NULL;

  if (s == NULL)
    return;
  act_strikes ("a volume is started that is to be destroyed");
  if (is_destroyed)
    sim_count ("judged: a destroyed volume does not start");
  if (!server_await_start (s))
    return;
  if (is_destroyed)
    sim_fail ("wrong data: a destroyed volume is served (Q13)");
  sim_sleep (choose_time ("for", 0, pick (0, 5000) * MSEC));
  if (choose_flag ("kill", chance (50)))
    server_kill (s);
  server_stop (s);
  server_await_end (s);
}

/* A request to make a file anew can arrive after its server has ended, and after the deletion.  The
 * empty file has no label, so it is no leftover (Q13).
 */
static bool
has_undeleted_file (const struct member *m)
{
  for (size_t i = 0; i < G_N_ELEMENTS (replica_files); i++) {
    const struct sim_medium *file = names_on_drive (m->drive, replica_files[i]);

    if (file != NULL &&
        (!jobs.is_deleted[m - world.members][i] || medium_count_allocated (file) > 0))
      return true;
  }
  return false;
}

void
machines_doom (void)
{
  act_strikes ("the user gives a volume up");

  sim_trace ("---- the volume is to be destroyed");
  kill_servers ();
  world.is_doomed = world.is_over = true;
  world.is_ending = false;
  server_update_line ();
}

void
machines_destroy (void)
{
  if (world.is_doomed)
    give (begin_destroy);
}

void
machines_finish_destroy (void)
{
  const char *said;

  dmioctl_kill (NULL);
  world.is_ending = true;
  faults_end ();
  sim_sleep (100 * SECOND); /* hangs end, and so do the connections of hosts that have died */
  begin_destroy (world.host);
  dmioctl_await (NULL, &said);
  sim_count ("judged: nothing is left over after a destruction");
  FOR_EACH_MEMBER (m)
    if (is_member (m) && has_undeleted_file (m))
      sim_fail ("after 'destroy --data' a replica is left over on %s: %s", m->machine->name, said);
  machines_start_doomed ();
}
