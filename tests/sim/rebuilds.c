/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/placement.h"
#include "dmioctl.h"
#include "host/commands/announce.h"
#include "host/commands/heal.h"
#include "host/machines.h"
#include "oracle.h"
#include "rebuilds.h"
#include "volume/machines/rebuilder.h"

static struct rebuilds {
  unsigned int least_delay; /* seconds, of all that were set; 0: none was */
  uint64_t set_at;          /* when the first was */
} rebuilds;

void
rebuilds_reset (void)
{
  rebuilds = (struct rebuilds){ .least_delay = 0 };
}

/*----------------------------------------------------------------------
 * Servers
 */

char **
rebuilds_list_machines (char **error)
{
  char **addresses = g_new0 (char *, MAX_MEMBERS + 1);

  FOR_EACH_MEMBER (m)
    addresses[member_index (m)] = member_spec (m, "");
  return addresses;
}

void
rebuilds_start (struct server *s)
{
  if (rebuilds.least_delay != 0 && !world.is_doomed)
    rebuilder_start (s->volume);
}

struct step {
  const char *method;
  char *what, *to, *error;
  bool ok;
};

static void
obey (struct server *s, void *arg)
{
  struct step *step = arg;

  step->ok = user_obey (s, step->method, step->what, step->to, &step->error);
}

extern rebuilder_step __wrap_volume_rebuild;

/* The oracle has to hear of the command, as of one from another host. */
bool
__wrap_volume_rebuild (struct volume *v, const struct rebuild_plan *plan, char **error)
{
  struct step step = { plan->state == REBUILD_REMOVE ? "remove" : "replace", plan->member->address,
                       .to = plan->state == REBUILD_REPLACE ? rebuild_target_spec (plan) : NULL };
  struct server *s = world.servers;

  while (s->process != sim_process ())
    s++;
  if (sim_now < MAX (s->begun_at, rebuilds.set_at) + rebuilds.least_delay * SECOND)
    sim_fail ("%s is replaced before rebuild-after= has passed (Q19)", step.what);
  if (s->is_stopping || !server_call (s, obey, &step))
    return refuse (error, "the server is ending");
  if (step.ok)
    sim_count ("a server does a step of a rebuild");
  return step.ok || refuse (error, "%s", step.error);
}

static void
set_delay (struct server *s, void *setting)
{
  struct volume_change change = { .what = setting };
  g_autofree char *error = NULL;

  sim_trace ("$ dmioctl set %s", change.what);
  rebuilds_start (s);
  if (volume_set (s->volume, &change, &error))
    act_strikes ("rebuild-after= is set");
}

/* Empty machines come with it, but the end of a history may need some of its own. */
static void
set_rebuild_after (void)
{
  const unsigned int seconds = choose_number ("seconds", 5, 1, 3600, pick (1, 10));

  for (unsigned int n = choose_number ("machines", 1, 0, 2, pick (1, 2));
       n > 0 && world.num_members + 3 < MAX_MEMBERS; n--)
    member_new (MEMBER_MACHINE);
  sim_sleep (MSEC);
  if (server_current () == NULL)
    return;
  rebuilds.set_at = rebuilds.set_at ?: sim_now;
  rebuilds.least_delay = MIN (rebuilds.least_delay ?: seconds, seconds);
  server_call (server_current (), set_delay, g_strdup_printf ("rebuild-after=%u", seconds));
}

/*----------------------------------------------------------------------
 * Hosts
 */

/* A host whose last command has ended; or NULL. */
static struct sim_machine *
choose_idle_host (void)
{
  struct sim_machine *host = choose_machine ("on", world.host);

  return host != NULL && !host->is_off && !dmioctl_runs (host) ? host : NULL;
}

static void
note_outcome (void *host, const struct resync_outcome *outcome)
{
  if (outcome->error != NULL)
    host_fail (host, "volume '%s': %s", outcome->volume->name, outcome->error);
  else
    sim_count ("the timer heals a stopped volume");
}

static bool
run_timer (const struct host *host, void *unused, char **error)
{
  const struct heal_request request = { NULL, note_outcome, (void *)host };
  struct heal_result result;

  return heal_scheduled (host, &request, &result, error);
}

static void
fire_timer (void)
{
  struct sim_machine *host = choose_idle_host ();
  const char *said;

  if (host == NULL)
    return;
  sim_trace ("$ dmioctl heal --scheduled");
  act_strikes ("the timer of heal fires");
  dmioctl_start (host, run_timer, NULL);
  if (!choose_flag ("background", chance (50)))
    dmioctl_await (host, &said);
}

struct maintenance {
  char *address;
  uint64_t seconds;
};

static bool
run_away (const struct host *host, void *arg, char **error)
{
  const struct maintenance *a = arg;
  g_autofree char *address = announce_away (host, a->address, a->seconds, error);

  return address != NULL;
}

static void
announce (void)
{
  struct sim_machine *host = choose_idle_host ();
  struct maintenance a = { member_spec (choose_member ("member"), ""),
                           choose_number ("seconds", 60, 1, 3600, pick (1, 60)) };
  const char *said;

  if (host == NULL)
    return;
  sim_trace ("$ dmioctl machine away %s", a.address);
  dmioctl_start (host, run_away, &a);
  if (dmioctl_await (host, &said) == 0)
    act_strikes ("a machine is announced as away");
  world.away_until = MAX (world.away_until, sim_now + (a.seconds + 1) * SECOND);
}

/*----------------------------------------------------------------------
 * What a stored history demands
 */

/* Without an ADDRESS the volume has to be whole.  Else that has to be a member still. */
struct expectation {
  char *address;
  bool leg, vote; /* it has that, and that works */
  bool is_gone;   /* it has to be no member instead */
};

static bool
works_on (const GArray *members, const struct inventory_machine *machine)
{
  const struct inventory_member *m = placement_member_on (members, machine);

  return m != NULL && m->works;
}

static bool
run_check (const struct host *host, void *expectation, char **error)
{
  const struct expectation *e = expectation;
  g_autoptr (Inventory) all = host_inventory (host, NULL, world.timeout, error);
  const struct inventory_volume *v = all != NULL ? inventory_volume (all, world.uuid) : NULL;

  if (v == NULL)
    return refuse (error, "the volume is not found");
  if (e->address == NULL)
    return inventory_is_whole (v) || refuse (error, "the volume is not whole");

  const struct inventory_machine *m = inventory_machine (all, e->address);

  if (e->is_gone)
    return !inventory_has_member (v, m) || refuse (error, "%s is still a member", e->address);
  if (!inventory_has_member (v, m))
    return refuse (error, "%s has been replaced", e->address);
  if (e->leg && !works_on (v->legs, m))
    return refuse (error, "%s has no leg in sync", e->address);
  return !e->vote || works_on (v->voters, m) || refuse (error, "%s has no vote", e->address);
}

static void
expect (struct expectation e)
{
  struct sim_machine *host = choose_idle_host ();
  const char *said;

  if (host == NULL)
    return;
  act_judges ();
  dmioctl_start (host, run_check, &e);
  if (dmioctl_await (host, &said) != 0)
    sim_fail ("promise: %s (Q19)", said);
}

static void
expect_whole (void)
{
  expect ((struct expectation){ .address = NULL });
}

/* For a member that has left, choose_member would give another. */
static void
expect_member (void)
{
  const unsigned int index = choose_number ("member", 0, 0, MAX_MEMBERS - 1, 0);

  if (index >= world.num_members)
    return;

  char *address = member_spec (&world.members[index], "");
  const bool leg = choose_flag ("leg", false), vote = choose_flag ("vote", false);

  expect ((struct expectation){ address, leg, vote, choose_flag ("gone", false) });
}

const struct act_kind rebuild_acts[] = {
  { "rebuild-after", set_rebuild_after, FAULTS_CHANGES, { 0, 0, 4 } },
  { "heal-timer", fire_timer, FAULTS_CHANGES, { 0, 0, 2 } },
  { "machine-away", announce, FAULTS_CHANGES, { 0, 0, 2 } },
  { "expect-whole", expect_whole, 0, { 0, 0, 0 } },
  { "expect-member", expect_member, 0, { 0, 0, 0 } },
  { .run = NULL },
};
