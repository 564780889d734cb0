/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See play.h.  Any list of acts is a history that the oracle can judge: an act whose time is not
 * right does nothing.  That is what lets a history be shrunk.
 */

#include <config.h>

#include <string.h>

#include "../guests.h"
#include "../rebuilds.h"
#include "../oracle.h"

const struct act_kind *const all_acts[] = {
  server_acts,   client_acts,   fault_acts,   lasting_acts, user_acts,
  operator_acts, stranger_acts, machine_acts, rebuild_acts, snapshot_acts,
  guest_acts,    ending_acts,   NULL,
};

static struct player {
  struct history *history;
  const struct play *how;
  uint64_t schedule;
  uint32_t last_hash;           /* of the name of the last act */
  uint64_t first_event, events; /* after 'create'; from then to 'mend' */
  bool has_gone_back;           /* the volume, to an older state */
} player;

static const struct act_kind *
find_kind (const char *name, const struct act_kind **list)
{
  for (size_t i = 0; (*list = all_acts[i]) != NULL; i++)
    for (const struct act_kind *kind = *list; kind->run != NULL; kind++)
      if (kind->name != NULL && strcmp (kind->name, name) == 0)
        return kind;
  return NULL;
}

/* An act that does not run asks for none of its words, so they are checked beforehand. */
static void
check_words (const struct act *a, const char *path)
{
  FOR_EACH_WORD (w, a)
    if (!choice_exists (w->key) && !client_has_request (w->key))
      usage_error ("%s: %s: no act has the word '%s'; --seed N --print shows examples", path,
                   a->name, w->key);
    else if (strcmp (a->name, "wait") == 0 && strcmp (w->key, "for") == 0 &&
             !sim_events_exists (w->value))
      usage_error ("%s: wait: there is no event '%s'; sim/README.md lists them", path, w->value);
}

void
play_check (const struct history *h, const char *path)
{
  g_autoptr (GString) names = g_string_new ("");
  const struct act_kind *list;

  for (size_t i = 0; all_acts[i] != NULL; i++)
    for (const struct act_kind *kind = all_acts[i]; kind->run != NULL; kind++)
      if (kind->name != NULL)
        g_string_append_printf (names, " %s", kind->name);
  FOR_EACH_ACT (a, h)
    if (find_kind (a->name, &list) == NULL)
      usage_error ("%s: '%s' is none of the acts:%s", path, a->name, names->str);
    else if (a > h->acts && strcmp (a->name, "create") == 0)
      usage_error ("%s: only the first act can be 'create'", path);
    else
      check_words (a, path);
}

bool
play_is_fault (const struct act *a)
{
  const struct act_kind *list;

  return find_kind (a->name, &list)->faults != 0;
}

bool
play_tries_neighbours (void)
{
  return player.schedule % 4 == 3;
}

bool
play_is_work_over (void)
{
  return world.is_over || world.is_ending || player.has_gone_back;
}

/* What an act leaves open does not depend on how much has been drawn before it. */
static void
reseed (const struct act *a)
{
  const uint32_t hash = g_str_hash (strcmp (a->name, "wait") == 0 ? "sleep" : a->name);
  const uint64_t seed =
    player.schedule * UINT64_C (0x2545f4914f6cdd1d) + hash + ((uint64_t)player.last_hash << 32);

  player.last_hash = hash;
  sim_seed (STREAM_DEVICES, seed);
  sim_seed (STREAM_SCHEDULER, seed);
}

static void *
cut_at_event (void *unused)
{
  sim_events_await_any (player.how->cut_at, SIM_NEVER);
  if (!world.is_ending)
    world_cut_all_power ();
  return NULL;
}

static bool
is_due (const struct act *a, const struct act_kind *list)
{
  static const char *const while_doomed[] = { "wait", "sleep", "kill-dmioctl", NULL };

  return strcmp (a->name, "create") == 0 || list == ending_acts || !play_is_work_over () ||
         (world.is_doomed && (list == fault_acts || g_strv_contains (while_doomed, a->name)));
}

/* One that is never drawn is for all. */
static bool
suits_setup (const struct act_kind *kind)
{
  const unsigned int *weights = kind->weights;

  return weights[world.setup] > 0 ||
         weights[SETUP_FILES] + weights[SETUP_DISKS] + weights[SETUP_MACHINES] == 0;
}

static void
carry_out (struct act *a)
{
  const struct act_kind *list, *kind = find_kind (a->name, &list);

  if (!is_due (a, list) || !suits_setup (kind))
    return;
  sim_trace ("==== %s", act_format (a));
  reseed (a);
  sim_locals ()->act = a;
  kind->run ();
  sim_locals ()->act = NULL;
  if (strcmp (a->name, "create") == 0) {
    player.first_event = sim_events_count ();
    if (player.how->cut_at != 0)
      sim_detach (sim_spawn (NULL, cut_at_event, NULL, "cut"));
  }
  if (!play_is_work_over ())
    player.events = sim_events_count () - player.first_event;
  /* The oracle follows a volume that has gone back for its clients, and for one more act. */
  player.has_gone_back |= list != client_acts && strcmp (a->name, "start") != 0 &&
                          limits_rollback () != LIMIT_NONE && server_current () != NULL;
}

void
perform (const char *fmt, ...)
{
  char line[MAX_TEXT];
  va_list args;

  va_start (args, fmt);
  g_vsnprintf (line, sizeof line, fmt, args);
  va_end (args);

  struct act *a = history_append (player.history, line);

  if (a == NULL)
    sim_fail ("the history has no room for the act %s", line);
  a->is_new = true;
  carry_out (a);
}

static void
run (void)
{
  if (player.how->source == PLAY_CASE) {
    scripted_cases[player.how->scripted].run ();
    return;
  }
  if (player.how->source == PLAY_NEW)
    generate_history (player.how);
  else
    FOR_EACH_ACT (a, player.history)
      carry_out (a);
  ending_finish ();
}

uint64_t
play_history (struct history *h, const struct play *how)
{
  player = (struct player){ h, how, .schedule = how->number * (how->source == PLAY_NEW ? 4 : 1) };
  if (how->source == PLAY_STORED)
    history_copy (h, h);
  else {
    history_clear (h);
    h->first_schedule = player.schedule;
  }
  sim_events_reset ();
  ending_reset ();
  sim_run (run, player.schedule);
  return player.events;
}
