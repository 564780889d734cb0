/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* New histories.  A mirror is made; then clients work while one act follows another, at any event.
 * This file changes the world only by acts, so the list of those is all that a replay needs.
 */

#include <config.h>

#include "dmioctl.h"
#include "guests.h"
#include "oracle.h"
#include "snapshots/snapshot-oracle.h"

#define ROLL(expression) ((uint32_t)DRAW (STREAM_FAULTS, expression))

static void
wait_for_events (uint32_t most, uint32_t msec)
{
  perform ("wait count=%u within=%ums", ROLL (pick (1, most)), msec);
}

static void
start_clients (void)
{
  for (unsigned int i = 0; server_for_clients (i) != NULL; i++)
    for (unsigned int n = server_for_clients (i)->users < 5 ? DRAW (STREAM_CLIENTS, pick (1, 3)) :
                                                              0;
         n > 0; n--)
      perform ("client older-server=%u", i);
}

/*----------------------------------------------------------------------
 * Acts that would seldom meet by chance
 */

static void
start_rival (void)
{
  perform ("start background if-dead=no");
}

static void
kill_a_claimant (void)
{
  const struct server *before = server_alive ();

  perform ("start background if-dead%s", ROLL (chance (30)) ? "" : "=no");
  wait_for_events (400, 100);
  if (server_alive () != before)
    perform ("kill");
}

/* The old server lives, is cut off until about then, or is killed; and one or two hosts try. */
static void
take_over_if_dead (void)
{
  const uint32_t msec = ROLL (pick (0, 3000 * DEAD_AFTER));
  const unsigned int fate = server_current () != NULL ? ROLL (pick (0, 3)) : 0;

  if (fate == 1)
    perform ("cut-off for=%uus", 1000 * msec + ROLL (pick (0, chance (50) ? 2000 : 20000000)));
  else if (fate == 2)
    perform ("kill serving");
  perform ("sleep for=%ums", msec);
  if (ROLL (chance (30)))
    perform ("start background if-dead");
  perform ("start if-dead");
}

/* The old server keeps its clients, and perhaps the leg on its own machine. */
static void
take_over_behind_a_cut (void)
{
  const struct server *old = server_current ();

  if (old == NULL)
    return;
  perform ("cut-off for=%us", ROLL (pick (10, 40)));
  perform ("start background=no");
  for (unsigned int n = 0; n < 3 && server_current () != old; n++) {
    start_clients ();
    perform ("sleep for=%ums", ROLL (pick (0, 3000)));
  }
}

static void
displace_during_a_start (void)
{
  perform ("stop background=no");
  if (server_alive () != NULL)
    return;
  perform ("start background");
  wait_for_events (ROLL (chance (50)) ? 50 : 150, 100);
  perform ("displace");
}

static void
displace_during_a_command (void)
{
  const bool is_before = ROLL (chance (40));

  if (is_before) {
    perform ("displace");
    perform ("sleep for=%ums", ROLL (pick (0, 4000)));
  }
  perform ("dmioctl");
  wait_for_events (ROLL (chance (50)) ? 25 : 150, 100);
  if (!is_before)
    perform ("displace");
}

static void
die_during_a_drain (void)
{
  perform ("drain background stop-first=no");
  wait_for_events (1500, 10000);
  perform ("die");
}

static void
test_a_failed_leg (void)
{
  const unsigned int member = ROLL (member_index (member_pick_leg ()));

  perform ("dmioctl command=fail member=%u background=no and-add=no", member);
  perform ("sleep");
  perform ("hold-open member=%u", member);
}

static void act (unsigned int without);

static void
strike_during_a_snapshot (void)
{
  if (server_current () == NULL)
    return;
  perform ("snapshot until=%s", ROLL (chance (50)) ? "begun" : "recorded");
  start_clients ();
  wait_for_events (world.setup == SETUP_MACHINES ? 250 : 50, 100);
  act (FAULTS_SNAPSHOTS);
}

static void
strike_during_a_rollback (void)
{
  if (server_current () == NULL)
    return;
  if (snapshot_oracle_count_listed () == 0) {
    perform ("snapshot until=done");
    start_clients ();
  }
  perform ("roll-back at-once=no until=%s", ROLL (chance (30)) ? "begun" : "recorded");
  wait_for_events (world.setup == SETUP_MACHINES ? 200 : 70, 100);
  act (FAULTS_SNAPSHOTS);
}

static void
strike_during_a_rebuild (void)
{
  perform ("rebuild-after");
  perform ("die");
  if (ROLL (chance (60)))
    perform ("wait for=rebuild-started within=30s");
  else {
    perform ("stop background=no");
    perform ("heal-timer background=no");
    perform ("sleep for=10s");
    perform ("heal-timer background");
  }
  wait_for_events (1500, 10000);
  act (0);
}

/* Both ends use their devices, migrations are given up or left behind, and anything else strikes.
 */
static void
migrate_a_guest (void)
{
  if (!guests_exist () || ROLL (chance (30))) {
    perform ("stop background=no");
    if (server_alive () != NULL || ROLL (chance (40)))
      perform ("sleep for=%us", DEAD_AFTER + 1);
    perform ("start-guest background=no");
  }
  perform ("attach-incoming background=no");
  for (unsigned int n = ROLL (pick (2, 10)); n > 0 && !play_is_work_over (); n--) {
    static const char *const steps[] = { "attach-incoming", "detach-guest", "start-guest" };
    const uint32_t kind = ROLL (pick (0, 11));

    if (kind == G_N_ELEMENTS (steps))
      act (0);
    else
      perform ("%s", kind < G_N_ELEMENTS (steps) ? steps[kind] : "guest-request");
    wait_for_events (400, 100);
  }
}

static const struct act_kind sequences[] = {
  { NULL, die_during_a_drain, FAULTS_LASTING | FAULTS_CHANGES, { 0, 0, 5 } },
  { NULL, strike_during_a_rebuild, FAULTS_LASTING | FAULTS_CHANGES, { 0, 0, 8 } },
  { NULL, test_a_failed_leg, FAULTS_LASTING | FAULTS_CHANGES, { 4, 4, 2 } },
  { NULL, migrate_a_guest, 0, { 0, 0, 8 } },
  { NULL, start_rival, FAULTS_NETWORK, { 0, 0, 10 } },
  { NULL, kill_a_claimant, FAULTS_NETWORK, { 0, 0, 5 } },
  { NULL, take_over_if_dead, FAULTS_NETWORK, { 0, 0, 10 } },
  { NULL, take_over_behind_a_cut, FAULTS_NETWORK, { 0, 0, 4 } },
  { NULL, displace_during_a_start, FAULTS_STRANGERS, { 2, 10, 0 } },
  { NULL, displace_during_a_command, FAULTS_STRANGERS | FAULTS_CHANGES, { 4, 25, 0 } },
  { NULL, strike_during_a_snapshot, FAULTS_SNAPSHOTS, { 12, 12, 12 } },
  { NULL, strike_during_a_rollback, FAULTS_SNAPSHOTS, { 24, 24, 24 } },
  { .run = NULL },
};

/*----------------------------------------------------------------------
 * Work
 */

struct lottery {
  const struct act_kind *winner;
  unsigned int sum;
  unsigned int faults; /* that may win */
};

static void
enter (struct lottery *lottery, const struct act_kind *list)
{
  for (const struct act_kind *a = list; a->run != NULL; a++) {
    const unsigned int weight = (a->faults & ~lottery->faults) == 0 ? a->weights[world.setup] : 0;

    lottery->sum += weight;
    if (weight > 0 && ROLL (pick (1, lottery->sum)) <= weight)
      lottery->winner = a;
  }
}

/* A command on machines that it begins may be killed at any event. */
static void
perform_command (const char *name)
{
  const bool has_run = dmioctl_runs (NULL);

  perform ("%s", name);
  if (!has_run && dmioctl_runs (NULL) && ROLL (chance (57))) {
    wait_for_events (1U << ROLL (pick (6, 11)), 10000);
    perform ("kill-dmioctl");
  }
}

static void
act (unsigned int without)
{
  struct lottery lottery = { .faults = world.faults & ~without };

  enter (&lottery, sequences);
  for (size_t i = 0; all_acts[i] != NULL; i++)
    enter (&lottery, all_acts[i]);
  if (lottery.winner->name != NULL)
    perform_command (lottery.winner->name);
  else
    lottery.winner->run ();
}

static void
pause_between_acts (void)
{
  const unsigned int kind = ROLL (pick (0, 19));

  if (kind < 11)
    wait_for_events (ROLL (chance (50)) ? 25 : 250, 100);
  else if (kind < 16 && server_current () != NULL &&
           status_suffices (server_current (), UINT32_MAX))
    perform ("wait-until-idle");
  else if (kind < 18)
    wait_for_events (400, 8000); /* into a checkpoint, or a retry */
  else
    perform ("sleep");
}

static void
work (void)
{
  for (unsigned int n = ROLL (pick (2, 14)); n > 0 && !play_is_work_over (); n--) {
    if ((server_alive () == NULL || server_alive ()->start.is_maintenance) && ROLL (chance (60))) {
      perform ("sleep for=%ums", ROLL (chance (50) ? 10 : pick (1, 20) * 1000));
      perform ("start");
    }
    if (ROLL (chance (75)))
      start_clients ();
    if (server_alive () != NULL)
      pause_between_acts ();
    act (0);
  }
  start_clients ();
  pause_between_acts ();
}

/*----------------------------------------------------------------------
 * The end
 */

static void
perhaps_strike (unsigned int percent)
{
  struct lottery lottery = { .faults = world.faults };

  enter (&lottery, fault_acts);
  if (lottery.winner != NULL && ROLL (chance (percent)))
    perform ("%s", lottery.winner->name);
}

void
history_destroy (void)
{
  for (unsigned int n = ROLL (pick (1, 4)); n > 0 && world.is_doomed; n--) {
    if (ROLL (chance (70)))
      perform ("sleep for=31s"); /* until the last server is dead (Q12) */
    perhaps_strike (50);
    perform_command ("destroy");
    perhaps_strike (30);
    if (ROLL (chance (50)))
      perform ("start-destroyed");
  }
  ending_finish ();
}

void
history_finish (void)
{
  perform ("mend");
  if (ROLL (chance (25)))
    perform ("start-without");
  if (world.setup == SETUP_MACHINES && world.faults & FAULTS_CHANGES && ROLL (chance (30))) {
    perform ("give-up-volume");
    history_destroy ();
  }
}

/* Each kind in some histories, so that it meets few others as well as many. */
static unsigned int
pick_faults (void)
{
  static const unsigned char percents[FAULTS_KINDS] = { 55, 30, 45, 15, 35, 30,
                                                        40, 15, 4,  55, 15, 25 };
  unsigned int faults = 0;

  for (unsigned int i = 0; i < FAULTS_KINDS; i++)
    faults |= (unsigned int)chance (percents[i]) << i;
  return faults;
}

void
generate_history (const struct play *how)
{
  const unsigned int faults = ROLL (pick_faults ());

  world.faults = (how->faults >= 0 ? (unsigned int)how->faults : faults) & ~how->bans;
  perform ("create setup=%s",
           setup_names[how->setup >= 0 ? (uint64_t)how->setup : how->number % SETUPS]);
  perform ("start background=no");
  work ();
  history_finish ();
}
