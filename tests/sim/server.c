/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Servers: what nbdkit and the plugin do with lib/volume, and 'dmioctl create' before them. */

#include <config.h>

#include <string.h>

#include "block-device/file/timeout/timeout.h"
#include "cluster/machine.h"
#include "dmioctl.h"
#include "guests.h"
#include "inside.h"
#include "logs.h"
#include "oracle.h"
#include "rebuilds.h"
#include "volume/run.h"

struct user {
  struct server *server;
  void (*run) (struct server *s, void *arg);
  void *arg;
  bool *has_ended;
  struct act *act;
};

/*----------------------------------------------------------------------
 * Which there are
 */

bool
server_has_state (const struct server *s)
{
  return world.is_named && !s->start.is_source;
}

bool
server_is_superseded (const struct server *s)
{
  FOR_EACH_SERVER (other)
    if (other != s && other->serving > (s->serving != 0 ? s->serving : s->begun))
      return true;
  return false;
}

struct server *
server_current (void)
{
  FOR_EACH_SERVER (s)
    if (s->process->is_alive && s->volume != NULL && !s->is_stopping && !server_is_superseded (s))
      return s;
  return NULL;
}

struct server *
server_alive (void)
{
  for (struct server *s = world.servers + world.num_servers; s-- > world.servers;)
    if (s->process->is_alive)
      return s;
  return NULL;
}

static void
await_change (const struct server *s, uint64_t until, const char *what)
{
  if (!sim_block (s, until, what))
    sim_fail ("hang: server %u keeps the user waiting for %s", s->number, what);
}

bool
server_await_start (const struct server *s)
{
  for (const uint64_t until = sim_now + 300 * SECOND; s->process->is_alive && s->volume == NULL;)
    await_change (s, until, "its start");
  return s->process->is_alive;
}

void
server_await_end (const struct server *s)
{
  for (const uint64_t until = sim_now + 600 * SECOND; s->process->is_alive;)
    await_change (s, until, "its end");
}

/* One of its users watches the status. */
void
server_await_idle (const struct server *s)
{
  for (const uint64_t until = sim_now + 1500 * SECOND; s->process->is_alive && s->users > 1;)
    await_change (s, until, "a request or command");
}

/*----------------------------------------------------------------------
 * Users
 */

static void *
run_user (void *arg)
{
  const struct user *user = arg;

  sim_locals ()->act = user->act;
  user->run (user->server, user->arg);
  user->server->users--;
  *user->has_ended = true;
  sim_wake (user->server, true);
  return NULL;
}

static const bool *
spawn (struct server *s, void (*run) (struct server *s, void *arg), void *arg, const char *name)
{
  struct user *user = g_new (struct user, 1);

  *user = (struct user){ s, run, arg, g_new0 (bool, 1), act_current () };
  s->users++;
  sim_detach (sim_spawn (s->process, run_user, user, name));
  return user->has_ended;
}

void
server_spawn (struct server *s, void (*run) (struct server *s, void *arg), void *arg,
              const char *name)
{
  spawn (s, run, arg, name);
}

bool
server_call (struct server *s, void (*run) (struct server *s, void *arg), void *arg)
{
  const bool *has_ended = spawn (s, run, arg, "user");

  for (const uint64_t until = sim_now + 3000 * SECOND; s->process->is_alive && !*has_ended;)
    await_change (s, until, "a request or command");
  return *has_ended;
}

/*----------------------------------------------------------------------
 * Command lines
 */

#define SAY(line, ...) g_ptr_array_add (line, g_strdup_printf (__VA_ARGS__))

/* As with --size, the rest of a larger disk is no part of the leg. */
static void
say_leg (GPtrArray *line, const struct member *m)
{
  g_autofree char *spec = member_spec (m, m->kind == MEMBER_MACHINE ? "/v/leg" : "/");

  if (m->kind == MEMBER_DISK && m->has_log && !m->is_added && world.blocks < LEAST_DISK_BLOCKS)
    SAY (line, "region=%s,count=%u", spec, world.blocks * BLOCK_SECTORS);
  else if (world.file_offset != 0)
    SAY (line, "region=%s,sector=%u", spec, world.file_offset / SECTOR);
  else
    SAY (line, "region=%s%s", spec, world.is_wide && m == &world.members[1] ? ",write-mostly" : "");
}

void
server_update_line (void)
{
  world.line = g_ptr_array_new ();
  FOR_EACH_MEMBER (m) {
    m->is_on_line = m->belongs && (!m->is_added || m->was_in_use);
    if (m->is_added && !m->was_in_use)
      continue; /* the log knows if 'add' has got that far */
    if (m->belongs && m->has_leg)
      say_leg (world.line, m);
    if (m->kind == MEMBER_MACHINE && m->is_added && !m->is_listed)
      continue; /* the new machine of a replace gets its vote later than its leg */
    if ((m->belongs || (m->kind == MEMBER_MACHINE && m->is_removed)) && m->has_log &&
        (world.setup == SETUP_MACHINES || !world.has_labels || (world.says_log && !m->has_leg)))
      SAY (world.line, "log=%s", member_spec (m, "/v/log"));
  }
}

bool
server_line_misses (const struct member *m)
{
  return m->kind == MEMBER_LOG && m->is_moved &&
         (!m->is_on_line || (world.has_labels && !world.says_log));
}

bool
server_line_has_log (void)
{
  FOR_EACH_MEMBER (m)
    if (m->is_on_line && m->belongs && !m->is_pulled && m->has_log &&
        (m->has_leg || !world.has_labels) && logs_read (m, false).is_valid)
      return true;
  return false;
}

/* In any order.  With labels, one is enough. */
static void
say_members (GPtrArray *line, const struct start *start, bool is_new)
{
  const GPtrArray *members = start->line != NULL ? start->line : world.line;
  const unsigned int n = members->len, first = is_new || world.is_named ?
                                                 0 :
                                                 choose_number ("first-named", 0, 0,
                                                                2 * MAX_MEMBERS, pick (0, n - 1));

  if (start->copy != NULL)
    SAY (line, "region=%s,sector=%u", start->copy, world.file_offset / SECTOR);
  if (start->seed != NULL)
    say_leg (line, start->seed);
  for (unsigned int i = 0; i < n && start->copy == NULL && start->seed == NULL; i++)
    g_ptr_array_add (line, members->pdata[(first + i) % n]);
  if (start->is_source && world.setup == SETUP_MACHINES)
    SAY (line, "log=%s", member_spec (start->seed, "/v/log"));
  if (start->is_source)
    return;
  SAY (line, "name=v");
  if (world.says_log)
    SAY (line, "label-disks=yes");
  if (world.setup == SETUP_MACHINES)
    SAY (line, "log-quorum=majority");
  if (world.timeout != 0)
    SAY (line, "timeout=%u", world.timeout);
}

static void
say_settings (GPtrArray *line, const struct start *start)
{
  const bool is_named = world.is_named && start->copy == NULL && !start->is_source;

  if (is_named)
    SAY (line, "volume=%s", world.uuid);
  if (start->is_maintenance)
    SAY (line, "maintenance=yes");
  else if (is_named)
    SAY (line, "journal=/run/v@journal");
  if (is_named && world.setup != SETUP_MACHINES) {
    SAY (line, "state=/sim/state/v");
    if (!start->degraded)
      SAY (line, "degraded=auto");
  }
  if (start->degraded)
    SAY (line, "degraded=yes");
  if (start->takeover && start->guest == NULL)
    SAY (line, "takeover=%s", start->if_dead ? "if-dead" : "yes");
  if (start->if_dead)
    SAY (line, "dead-after=%u", DEAD_AFTER);
  if (start->grows)
    SAY (line, "grow=yes");
  if (start->readonly)
    SAY (line, "readonly=yes");
  if (start->readonly || start->is_maintenance || world.is_ending)
    return;
  if (!choose_flag ("no-control", chance (30))) /* only then a scrub continues by itself */
    SAY (line, "control=/sim/state/control");
  if (choose_flag ("quick-spares", (world.faults & FAULTS_CHANGES) != 0))
    SAY (line, "spare-after=2");
  if (choose_flag ("read-first", chance (20)))
    SAY (line, "read=first");
  if (choose_flag ("slow-resync", world.faults != 0 && chance (20)))
    SAY (line, "resync-rate=%u",
         world.blocks * BLOCK / choose_number ("resync-seconds", 5, 1, 10, pick (1, 10)));
}

static void
on_message (void *server, GLogLevelFlags level, const char *text)
{
  sim_trace ("log: %s", text);
}

static void
on_takeover (void *server, const char *text)
{
  sim_trace ("log: %s", text);
  if (!world.is_doomed)
    oracle_taken_over (server);
  server_kill (server);
  sim_yield ();
}

const struct volume_owner quiet_owner = { .message = on_message };

/* As the plugin does on a host that has a guest's DEVICE.  Each word of the LINE has a key. */
static struct volume *
fetch (const struct sim_device *device, char *const *line, const struct volume_owner *owner,
       char **error)
{
  const struct guest_device described = guests_describe (device);
  struct volume *v = volume_new (owner);

  for (; *line != NULL; line++) {
    g_auto (GStrv) parts = g_strsplit (*line, "=", 2);

    if (!volume_configure (v, parts[0], parts[1], error))
      sim_fail ("%s", *error);
  }
  if (volume_configure_complete (v, error)) {
    volume_fetch_for (v, &described);
    if (volume_assemble (&v, error))
      return v;
  }
  volume_free (v);
  return NULL;
}

static struct volume *
assemble (struct server *s, GPtrArray *line, char **error)
{
  const struct volume_owner owner = {
    { status_notice, s },   on_message,  on_takeover, client_pause,
    rebuilds_list_machines, .context = s
  };

  g_ptr_array_add (line, NULL);
  sim_trace ("$ nbdkit dmio %s", g_strjoinv (" ", (char **)line->pdata));
  if (s->start.guest != NULL)
    return fetch (s->start.guest, (char **)line->pdata, &owner, error);
  return volume_from_args ((const char *const *)line->pdata, &owner, error);
}

/*----------------------------------------------------------------------
 * The life of a server
 */

static void
end (struct server *s, bool in_order)
{
  if (!s->process->is_alive)
    return;
  sim_trace ("**** server %u %s", s->number, in_order ? "has ended" : "is killed");
  sim_kill (s->process);
  s->ended = tick ();
  s->ended_at = sim_now;
  if (s->has_command)
    strangers_end_command (false);
  FOR_EACH_MEMBER (m)
    m->is_changing &= !s->has_command && !world.is_ending;
  world.has_dead_claimant |= s->serving == 0 && world.setup == SETUP_MACHINES && !s->is_harmless;
  if (s->serving != 0)
    server_doubt_hearing ();
  if ((s->serving != 0 || !in_order) && !world.is_over)
    oracle_end (s, in_order);
  operator_note_end (s, in_order);
  sim_wake (s, true);
}

void
server_kill (struct server *s)
{
  end (s, false);
}

static void
check_closed (const struct server *s)
{
  if (sim_left_open (s->process) != NULL)
    sim_fail ("%s is left open", sim_left_open (s->process));
}

static void *
run_start (void *server)
{
  struct server *s = server;
  g_autoptr (GPtrArray) line = g_ptr_array_new ();
  g_autofree char *error = NULL;

  sim_locals ()->act = s->act;
  say_members (line, &s->start, false);
  say_settings (line, &s->start);
  struct volume *volume = assemble (s, line, &error);

  if (volume != NULL && guests_exist ())
    volume_begin_run (volume, s->start.host->name);
  sim_trace ("server %u %s", s->number, volume != NULL ? "serves" : error);
  s->term = volume != NULL ? volume_term (volume) : 0;
  if (volume != NULL && !strangers_end_start (s))
    sim_yield ();
  if (!world.is_doomed)
    oracle_started (s, error);
  if (volume == NULL) {
    check_closed (s);
    s->refusal = g_steal_pointer (&error);
    end (s, true);
    return NULL;
  }
  if (strcmp (dm_log_uuid (volume_log (volume)), world.uuid) != 0)
    sim_fail ("wrong data: another mirror is started");
  s->is_contested = server_is_superseded (s);
  FOR_EACH_SERVER (other)
    s->is_contested |= other != s && other->process->is_alive && other->serving == 0;
  timeout_let_go_at_death ();
  if (!volume_start_jobs (volume, &error))
    sim_fail ("its jobs do not start: %s", error);
  s->volume = volume;
  s->users++;
  s->inherited = world.setup == SETUP_MACHINES ? s->losses : 0;
  inside_tune (volume, world.is_wide);
  inside_watch (volume);
  if (!s->start.readonly)
    dmioctl_listen (s);
  if (!world.is_doomed) {
    status_look (s);
    server_spawn (s, status_watch, NULL, "watcher");
  }
  s->users--;
  sim_wake (s, true);
  return NULL;
}

void
server_doubt_hearing (void)
{
  FOR_EACH_SERVER (s)
    if (s->is_harmless && s->process->is_alive) {
      s->is_harmless = false;
      FOR_EACH_SERVER (other)
        other->is_contested |= other != s && other->process->is_alive;
    }
}

static bool
is_heard_by_all (const struct server *s)
{
  return s != NULL && !s->is_contested && !s->start.readonly && !s->start.is_maintenance &&
         status_is_whole ();
}

static struct server *
new_server (struct start start)
{
  struct server *s = &world.servers[world.num_servers];

  *s =
    (struct server){ world.num_servers, .start = start, .ended = UINT32_MAX, .begun_at = sim_now };
  s->act = act_current ();
  s->process = sim_process_new (g_strdup_printf ("server %u", s->number), start.host);
  s->is_harmless = (start.if_dead || (start.guest != NULL && guests_is_outdated (start.guest))) &&
                   is_heard_by_all (server_current ()) &&
                   (start.is_maintenance || !server_current ()->start.is_maintenance);
  if (!s->is_harmless)
    server_doubt_hearing ();
  FOR_EACH_SERVER (other)
    if (other->process->is_alive) {
      other->is_contested |= !s->is_harmless;
      s->is_contested |= other->serving == 0;
    }
  world.num_servers++;
  return s;
}

struct server *
server_start (struct start start)
{
  if (world.num_servers >= MAX_SERVERS - (world.is_ending ? 0 : 20) || start.host->is_off)
    return NULL;

  struct server *s = new_server (start);

  sim_trace ("**** server %u starts on %s", s->number, start.host->name);
  FOR_EACH_MEMBER (m) {
    if (network_is_cut (start.host, m->machine) || start.host->asleep_until > sim_now)
      status_doubt (m, MAX (m->troubled_until, start.host->asleep_until));
    FOR_EACH_MEMBER (other)
      m->may_be_foreign |= other->belongs && other->copies_since == 0 && other->has_log;
  }
  oracle_start (s);
  sim_detach (sim_spawn (s->process, run_start, s, "main"));
  return s;
}

static void *
run_stop (void *server)
{
  struct server *s = server;

  status_wake (s);
  while (s->users > 0)
    sim_block (s, SIM_NEVER, "clients");

  struct volume *volume = g_steal_pointer (&s->volume);

  s->stopped = tick ();
  inside_watch (NULL);
  if (!s->start.has_device && (s->start.is_maintenance || !guests_is_on (s->start.host)))
    run_note_stop (volume_run (volume));
  volume_free (volume);
  check_closed (s);
  end (s, true);
  return NULL;
}

void
server_stop (struct server *s)
{
  if (!s->process->is_alive || s->volume == NULL || s->is_stopping)
    return;
  sim_trace ("**** server %u is to stop", s->number);
  s->is_stopping = true;
  server_doubt_hearing ();
  sim_detach (sim_spawn (s->process, run_stop, s, "main"));
}

/*----------------------------------------------------------------------
 * The first
 */

static void
make_export (const struct member *m, const char *export, uint64_t size)
{
  g_autofree char *spec = member_spec (m, export);
  AUTO_MACHINE_ERROR error = { MACHINE_OK };
  uint32_t token;

  if (!machine_create (spec, world.timeout, &size, &token, &error))
    sim_fail ("%s is not made: %s", spec, error.text);
}

/* As from an image: each run of blocks is data or a hole. */
static void
fill (struct server *s, unsigned int percent)
{
  for (uint32_t b = 0, n; b < world.blocks; b += n) {
    n = pick (1, 24);
    n = MIN (n, world.blocks - b);
    if (chance (percent))
      client_write (s, &(struct client_order){ .block = b, .count = n });
  }
  client_write (s, &(struct client_order){ .flushes = true });
}

static void
create (struct server *s, void *arg)
{
  const struct plan *plan = arg;
  g_autoptr (GPtrArray) line = g_ptr_array_new ();
  g_autofree char *error = NULL;

  FOR_EACH_MEMBER (m) {
    if (m->kind == MEMBER_MACHINE)
      make_export (m, "/v/leg", (uint64_t)world.blocks * BLOCK);
    if (world.setup == SETUP_MACHINES)
      make_export (m, "/v/log", machine_log_size ((uint64_t)world.blocks * BLOCK));
  }
  say_members (line, &s->start, true);
  if (world.has_labels && world.setup != SETUP_MACHINES && !world.says_log)
    SAY (line, "label-disks=yes");
  if (world.has_labels && world.setup == SETUP_DISKS)
    SAY (line, "size=%u", world.blocks * BLOCK);
  if (world.is_named && world.setup != SETUP_MACHINES)
    SAY (line, "state=/sim/state/v");
  if (world.quorum > 1)
    SAY (line, "quorum=%u", world.quorum);
  SAY (line, "init=%s",
       plan->is_unusual && choose_flag ("init-sync", chance (30)) ? "sync" : "clean");
  SAY (line, "integrity=%s", world.integrity ? "on" : "off");
  SAY (line, "chunk=%u", world.chunk_blocks * BLOCK);
  s->volume = assemble (s, line, &error);
  if (s->volume == NULL || !volume_start_jobs (s->volume, &error))
    sim_fail ("the mirror is not made: %s", error);
  s->serving = tick ();
  if (plan->filled > 0)
    fill (s, plan->filled);
  g_strlcpy (world.uuid, dm_log_uuid (volume_log (s->volume)), sizeof world.uuid);
  if (!user_wait (s, 30))
    sim_fail ("a new mirror does not become whole");
}

void
server_create (const struct plan *plan)
{
  struct server *s = new_server ((struct start){ .host = world.host });

  server_update_line ();
  s->begun = tick ();
  server_call (s, create, (void *)plan);
  server_stop (s);
  server_await_end (s);
}
