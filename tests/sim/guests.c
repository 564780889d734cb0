/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See guests.h.  A device does with lib/volume what the relay, its fetcher and the plugin do.  It
 * fetches only for a request, and its calls reach the server at once.
 *
 * The oracle for the data is that of all clients.  Besides:
 *
 * - Once a device has written and then another, the first fails each request, and gets no server.
 * - A device does not fail for good unless someone else may have written.
 */

#include <config.h>

#include <string.h>

#include "guests.h"
#include "logs.h"
#include "oracle.h"
#include "volume/run.h"

#define MAX_DEVICES 16
#define MOST_SERVERS 3 /* at a time */

struct sim_device {
  unsigned int number;
  struct sim_process *process;
  char *id;              /* NULL until it is attached */
  struct server *server; /* the last that it has used, or NULL */
  bool is_busy;          /* with an act */
  bool has_failed;       /* for good */

  /* For the oracle.  The first is also what the device itself knows. */
  uint32_t settled;  /* the tick since which it has had the run; 0 while it is incoming */
  uint32_t outdated; /* the tick at which a later write of another has succeeded; or 0 */
  bool may_fail;
};

static struct guests {
  struct sim_device devices[MAX_DEVICES];
  unsigned int count;
} guests;

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_GUEST_DEVICE(d)                                                                   \
  for (struct sim_device *d = guests.devices; d < guests.devices + guests.count; d++)
/* NOLINTEND(bugprone-macro-parentheses) */

void
guests_reset (void)
{
  guests = (struct guests){ .count = 0 };
}

bool
guests_exist (void)
{
  return guests.count > 0;
}

bool
guests_is_outdated (const struct sim_device *device)
{
  return device->outdated != 0 && limits_rollback () == LIMIT_NONE;
}

struct guest_device
guests_describe (const struct sim_device *device)
{
  return (struct guest_device){ device->id, device->settled == 0 };
}

void
guests_note_write (const struct server *s, bool is_rollback)
{
  FOR_EACH_GUEST_DEVICE (d)
  d->may_fail |= is_rollback || d->server != s || d->has_failed ||
                 g_strcmp0 (run_id (volume_run (s->volume)), d->id) != 0;
}

bool
guests_is_on (const struct sim_machine *host)
{
  FOR_EACH_GUEST_DEVICE (d)
  if (d->process->is_alive && d->process->machine == host && d->id != NULL && !d->has_failed)
    return true;
  return false;
}

void
guests_kill (const struct sim_machine *machine)
{
  FOR_EACH_GUEST_DEVICE (d)
  if (d->process->is_alive && (machine == NULL || d->process->machine == machine)) {
    sim_kill (d->process);
    sim_wake (d, true);
  }
}

/*----------------------------------------------------------------------
 * Servers
 */

static bool
serves (const struct server *s)
{
  return s != NULL && s->process->is_alive && s->volume != NULL && !s->is_stopping;
}

/* Returns true if the device has one afterwards. */
static bool
start_server (struct sim_device *d, struct start how)
{
  unsigned int alive = 0;

  FOR_EACH_SERVER (s)
    alive += s->process->is_alive;
  how.host = d->process->machine;
  how.takeover = how.has_device = true;
  d->server = alive < MOST_SERVERS ? server_start (how) : NULL;
  if (d->server == NULL)
    return false;
  d->server->is_waited_for = true;
  return server_await_start (d->server);
}

static void
fail_for_good (struct sim_device *d)
{
  sim_trace ("device %u fails for good", d->number);
  sim_count ("a guest's device fails for good");
  d->has_failed = true;
  if (!d->may_fail && limits_rollback () == LIMIT_NONE)
    sim_fail ("promise: device %u fails for good, and nobody else has written", d->number);
}

static bool
fetch (struct sim_device *d)
{
  if (d->server != NULL && d->server->is_stopping)
    server_await_end (d->server);
  if (serves (d->server))
    return true;
  sim_count ("a guest's device fetches its server");
  if (!start_server (d, (struct start){ .guest = d })) {
    if (d->server != NULL && strstr (d->server->refusal ?: "", GUEST_OUTDATED) != NULL)
      fail_for_good (d);
    return false;
  }
  FOR_EACH_GUEST_DEVICE (other)
  if (guests_is_outdated (d) && other->settled > d->settled && other->server != NULL &&
      other->server->has_written && other->server->term < d->server->term)
    sim_fail ("promise: device %u gets a server after another has written", d->number);
  return true;
}

/* A command for the server of a volume. */
struct call {
  volume_command *command;
  const char *id; /* its argument, or NULL */
  char *run_id;   /* of the server after a success, or NULL */
};

static void
run_call (struct server *s, void *call)
{
  struct call *c = call;
  struct volume_change change = { .what = g_strdup (c->id) };
  g_autofree char *error = NULL;

  if (c->command (s->volume, &change, &error))
    c->run_id = g_strdup (run_id (volume_run (s->volume)));
  sim_trace ("a call of a guest's device: %s", error ?: "done");
}

static char *
call (struct server *s, volume_command *command, const char *id)
{
  struct call *c = g_new (struct call, 1);

  *c = (struct call){ command, id, NULL };
  return serves (s) && server_call (s, run_call, c) ? c->run_id : NULL;
}

/*----------------------------------------------------------------------
 * The work of a device
 */

static void
expect (bool ok, const char *what)
{
  if (choose_flag ("must-succeed", false) && !ok)
    sim_fail ("promise: %s fails", what);
  if (choose_flag ("must-fail", false) && ok)
    sim_fail ("promise: %s succeeds", what);
}

static void
begin_guest (struct sim_device *d)
{
  if (start_server (d, (struct start){ .if_dead = true })) {
    FOR_EACH_GUEST_DEVICE (other)
    other->may_fail |= other != d;
    d->id = call (d->server, volume_guest_begin, NULL);
    d->settled = tick ();
  }
  sim_trace ("device %u: %s", d->number, d->id ?: "refused");
  expect (d->id != NULL, "the start of a guest");
}

static void
begin_incoming (struct sim_device *d)
{
  const bool is_open = choose_flag ("open", chance (50));
  uint64_t sequence = 0;

  d->may_fail = true;
  FOR_EACH_GUEST_DEVICE (other)
  d->may_fail &= other->settled == 0 || other->may_fail || other->id == NULL;
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_log)
      sequence = MAX (sequence, logs_read (m, false).sequence);
  d->id = guest_make_id (sequence);
  sim_trace ("device %u: %s", d->number, d->id);
  call (server_current (), is_open ? volume_guest_open : volume_guest_expect, d->id);
}

struct device_request {
  struct sim_device *device;
  struct client_order order;
  bool is_write;
};

/* The relay compares the ids when it connects, and the plugin looks at its state file then. */
static void
run_request (struct server *s, void *request)
{
  struct device_request *r = request;
  struct sim_device *d = r->device;
  const struct guest_device device = guests_describe (d);
  struct run *run = volume_run (s->volume);

  r->order.block %= dm_mirror_sectors (volume_mirror (s->volume)) / BLOCK_SECTORS; /* it may grow */
  run_serve_guest (run, &device);
  if (g_strcmp0 (run_id (run), d->id) != 0)
    fail_for_good (d);
  else
    (r->is_write ? client_write : client_read) (s, &r->order);
}

static void
note_success (struct sim_device *d, uint32_t begun)
{
  if (d->settled == 0) {
    sim_count ("a guest moves");
    d->settled = tick ();
  }
  FOR_EACH_GUEST_DEVICE (other)
  if (other != d && other->settled != 0 && other->settled < begun && other->outdated == 0)
    other->outdated = tick ();
}

/* A server that was displaced ends during the request, which is then repeated. */
static void
make_request (struct sim_device *d)
{
  struct device_request *r = g_new (struct device_request, 1);
  const bool is_outdated = guests_is_outdated (d);
  const uint32_t begun = tick ();
  const uint64_t begun_at = sim_now, within = choose_time ("within", 0, 0);

  *r = (struct device_request){ d,
                                { choose_block (), 1,
                                  .flushes = !choose_flag ("no-flush", chance (30)) },
                                .is_write = !choose_flag ("reads", chance (40)) };
  for (unsigned int tries = 0; tries < 2 && !d->has_failed && fetch (d); tries++) {
    if (server_call (d->server, run_request, r))
      break;
    r->order.ok = false;
  }
  if (r->order.ok && is_outdated && guests_is_outdated (d))
    sim_fail ("promise: device %u works after another has written", d->number);
  if (r->order.ok && r->is_write)
    note_success (d, begun);
  expect (r->order.ok, "a request of a guest");
  if (within != 0 && sim_now - begun_at > within)
    sim_fail ("promise: a request of a guest takes too long");
}

/* As 'dmioctl stop' does.  An incoming device may get the run (G4), which outdates older ones. */
static void
detach (struct sim_device *d)
{
  FOR_EACH_GUEST_DEVICE (other)
  other->may_fail |= other->settled == 0 && d->settled != 0;
  d->has_failed = true;
  call (serves (d->server) ? d->server : server_current (), volume_guest_end, d->id);
  if (serves (d->server)) {
    d->server->start.has_device = false;
    world.promise = NULL; /* nothing is promised of a server that the user stops */
    server_stop (d->server);
    server_await_end (d->server);
  }
  d->id = NULL;
}

/*----------------------------------------------------------------------
 * Acts
 */

struct work {
  struct sim_device *device;
  void (*run) (struct sim_device *d);
  struct act *act;
};

static void *
run_work (void *work)
{
  const struct work *w = work;

  sim_locals ()->act = w->act;
  w->run (w->device);
  w->device->is_busy = false;
  sim_wake (w->device, true);
  return NULL;
}

static void
begin_work (struct sim_device *d, void (*run) (struct sim_device *d))
{
  struct work *w = g_new (struct work, 1);
  const bool is_awaited = !choose_flag ("background", chance (35));

  *w = (struct work){ d, run, act_current () };
  d->is_busy = true;
  sim_detach (sim_spawn (d->process, run_work, w, "device"));
  while (is_awaited && d->is_busy && d->process->is_alive)
    sim_block (d, SIM_NEVER, "a guest's device");
}

static bool
is_attached (const struct sim_device *d)
{
  return d->process->is_alive && (d->id != NULL || d->is_busy);
}

static struct sim_machine *
pick_host (void)
{
  return chance (25) ? world.host : member_pick ()->machine;
}

/* A host has one device and one server.  NULL if it cannot have a new one. */
static struct sim_device *
new_device (void)
{
  struct sim_machine *host = choose_machine ("on", pick_host ());

  if (world.setup != SETUP_MACHINES || guests.count == MAX_DEVICES || host->is_off)
    return NULL;
  FOR_EACH_GUEST_DEVICE (d)
  if (is_attached (d) && d->process->machine == host)
    return NULL;

  struct sim_device *d = &guests.devices[guests.count];

  *d = (struct sim_device){ guests.count, .process = sim_process_new ("device", host) };
  guests.count++;
  return d;
}

/* The newest that is attached and idle, or one that is so much older; or NULL. */
static struct sim_device *
choose_device (uint32_t drawn)
{
  uint32_t older = choose_number ("older", 0, 0, MAX_DEVICES, drawn);

  for (struct sim_device *d = guests.devices + guests.count; d-- > guests.devices;)
    if (is_attached (d) && older-- == 0)
      return d->is_busy ? NULL : d;
  return NULL;
}

static void
start_guest (void)
{
  struct sim_device *d = new_device ();

  if (d == NULL)
    return;
  act_strikes ("a guest starts");
  begin_work (d, begin_guest);
}

static void
attach_incoming (void)
{
  struct sim_device *d = guests_exist () ? new_device () : NULL;

  if (d == NULL)
    return;
  act_strikes ("an incoming device is attached");
  begin_work (d, begin_incoming);
}

static void
guest_request (void)
{
  struct sim_device *d = choose_device (chance (85) ? pick (0, 1) : 2);

  if (d == NULL)
    return;
  act_strikes ("a guest makes a request");
  begin_work (d, make_request);
}

static void
detach_guest (void)
{
  struct sim_device *d = choose_device (pick (0, 1));

  if (d == NULL)
    return;
  act_strikes ("a guest's device is detached");
  begin_work (d, detach);
}

const struct act_kind guest_acts[] = {
  { "start-guest", start_guest, 0, { 0, 0, 0 } },
  { "attach-incoming", attach_incoming, 0, { 0, 0, 0 } },
  { "guest-request", guest_request, 0, { 0, 0, 0 } },
  { "detach-guest", detach_guest, 0, { 0, 0, 0 } },
  { .run = NULL },
};
