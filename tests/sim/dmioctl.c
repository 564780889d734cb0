/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See dmioctl.h.  This supplies struct host_ops: the start of a server, and its control socket. */

#include <config.h>

#include <json-glib/json-glib.h>
#include <string.h>

#include "cluster/calls.h"
#include "cluster/predecessor.h"
#include "config/dictionary.h"
#include "control/clients.h"
#include "control/control-private.h"
#include "control/device.h"
#include "control/message.h"
#include "dmioctl.h"
#include "hosts.h"
#include "rebuilds.h"
#include "volume/members/cluster.h"

struct dmioctl {
  struct sim_process *process;
  struct host *host;
  dmioctl_command *command;
  void *arg;
  int status;
  unsigned int calls; /* to its own server */
  const char *said;   /* its last message */
  struct server *own; /* the last that it has started, or NULL */
};

/* The last command of each machine, and of all; or NULL. */
static struct dmioctl *commands[SIM_MAX_MACHINES], *latest;
static uint64_t calls_fresh_until; /* those of the last command that was killed */

/*----------------------------------------------------------------------
 * Its own server
 */

/* Only the members are passed on, since server.c gives each server the settings of the history. */
static struct own_server *
start_server (void *context, const GPtrArray *parameters, bool *is_for_now, char **error)
{
  struct dmioctl *d = context;
  GPtrArray *line = g_ptr_array_new ();

  for (unsigned int i = 0; i < parameters->len; i++) {
    const char *parameter = parameters->pdata[i];

    if (g_str_has_prefix (parameter, "region=") || g_str_has_prefix (parameter, "log="))
      g_ptr_array_add (line, g_strdup (parameter));
  }

  struct server *s =
    server_start ((struct start){ sim_process ()->machine, .takeover = true, .if_dead = true,
                                  .is_maintenance = true, .line = line });
  d->own = s;
  if (s != NULL && server_await_start (s)) {
    sim_count ("dmioctl starts a server of its own");
    return (struct own_server *)s;
  }
  refuse (error, "%s", s != NULL && s->refusal != NULL ? s->refusal : "it has ended");
  *is_for_now = strstr (*error, PREDECESSOR_LIVES) != NULL;
  return NULL;
}

static void
stop_server (struct own_server *s)
{
  server_stop ((struct server *)s);
  server_await_end ((struct server *)s);
}

static const char *
control_of (const struct own_server *s)
{
  return "/run/control";
}

static char *
failure_of (struct own_server *s)
{
  return ((struct server *)s)->process->is_alive ? NULL : g_strdup ("its server has ended");
}

/*----------------------------------------------------------------------
 * Calls
 */

struct call {
  char *method;
  GVariant *params, *result;
  char *error;
};

GVariant *
clients_as_variant (pid_t except)
{
  return message_null ();
}

GVariant *
device_as_variant (const struct volume *volume, pid_t *relay)
{
  *relay = 0;
  return message_null ();
}

GVariant *
device_guest_as_variant (const struct volume *volume)
{
  return message_null ();
}

static void
run_call (struct server *s, void *arg)
{
  struct call *call = arg;
  const char *leg = value_get_string (call->params, "leg");

  if (strcmp (call->method, "status") == 0 ||
      user_obey (s, call->method, leg != NULL ? leg : value_get_string (call->params, "spec"),
                 value_get_string (call->params, "to"), &call->error))
    call->result = g_variant_ref_sink (status_as_variant (s->volume));
}

/* The call is not on the stack, as its sender may be killed. */
static GVariant *
call_server (struct server *s, const char *method, GVariant *params, char **error)
{
  struct call *call = g_new (struct call, 1);

  *call = (struct call){ g_strdup (method), .params = g_variant_ref (params) };
  if (!s->process->is_alive || s->is_stopping || !server_call (s, run_call, call))
    refuse (error, "the server is ending");
  else if (call->result == NULL)
    refuse (error, "%s", call->error);
  g_variant_unref (call->params);
  return call->result;
}

/* Only a command's own server has a control socket.  Others are called through their voters. */
static bool
is_stopped (const struct mirror *mirror)
{
  return true;
}

static GVariant *
call_socket (void *context, const char *control, const char *method, GVariant *params,
             bool *is_sent, char **error)
{
  struct dmioctl *d = context;

  *is_sent = true;
  sim_sleep (d->calls++ * 100 * MSEC); /* else a minute of polling costs as much as a history */

  g_autoptr (GVariant) result = call_server (d->own, method, params, error);
  g_autoptr (JsonNode) json = result != NULL ? json_gvariant_serialize (result) : NULL;

  /* Numbers change their type on the way. */
  return json != NULL ? g_variant_take_ref (json_gvariant_deserialize (json, NULL, NULL)) : NULL;
}

static char *
answer (void *server, const char *request)
{
  g_autoptr (GVariant) call =
    g_variant_take_ref (json_gvariant_deserialize_data (request, -1, NULL, NULL));
  g_autoptr (GVariant) params = value_get_object (call, "params");
  g_autofree char *error = NULL;
  g_autoptr (GVariant) result =
    call_server (server, value_get_string (call, "method"), params, &error);
  g_autoptr (GVariant) reply = g_variant_ref_sink (
    result != NULL ? g_variant_new_parsed ("{'result': %v}", result) :
                     g_variant_new_parsed ("{'error': <{'message': <%s>}>}", error));

  sim_count ("a call reaches a server through a voter");
  return json_gvariant_serialize_data (reply, NULL);
}

void
dmioctl_listen (struct server *s)
{
  cluster_answer_calls (s->volume, answer, s);
  rebuilds_start (s);
}

/*----------------------------------------------------------------------
 * The process
 */

static void
trace_note (void *context, const char *text, bool is_failure)
{
  struct dmioctl *d = context;

  d->said = g_strdup (text);
  if (is_failure)
    d->status = 1;
  sim_trace ("dmioctl: %s", text);
}

static void
ignore_progress (void *context, uint64_t done, uint64_t all)
{
}

static const struct host_ops ops = {
  .note = trace_note,
  .progress = ignore_progress,
  .start_server = start_server,
  .stop_server = stop_server,
  .server_control = control_of,
  .server_failure = failure_of,
  .is_stopped = is_stopped,
  .call = call_socket,
};

void
dmioctl_reset (void)
{
  memset ((void *)commands, 0, sizeof commands);
  latest = NULL;
  calls_fresh_until = 0;
  rebuilds_reset ();
}

static bool
runs_on (const struct dmioctl *d, const struct sim_machine *machine)
{
  return d != NULL && d->process->is_alive && (machine == NULL || machine == d->process->machine);
}

bool
dmioctl_runs (const struct sim_machine *machine)
{
  for (unsigned int i = 0; i < SIM_MAX_MACHINES; i++)
    if (runs_on (commands[i], machine))
      return true;
  return false;
}

bool
dmioctl_has_failed (const struct host *host)
{
  return ((const struct dmioctl *)host->context)->status != 0;
}

static void *
stop_once_started (void *server)
{
  if (server_await_start (server))
    server_stop (server);
  return NULL;
}

static void
end (struct dmioctl *d, int status)
{
  sim_trace ("**** dmioctl ends: %d", status);
  d->status = status;
  if (status == DMIOCTL_KILLED)
    calls_fresh_until = sim_now + CALL_FRESH_SECONDS * SECOND;
  if (d->own != NULL)
    sim_detach (sim_spawn (NULL, stop_once_started, d->own, "nbdkit"));
  sim_kill (d->process);
  sim_wake (d, true);
}

bool
dmioctl_await_stale_calls (void)
{
  if (sim_now >= calls_fresh_until)
    return false;
  sim_sleep (calls_fresh_until - sim_now);
  return true;
}

void
dmioctl_kill (const struct sim_machine *machine)
{
  for (unsigned int i = 0; i < SIM_MAX_MACHINES; i++)
    if (runs_on (commands[i], machine))
      end (commands[i], DMIOCTL_KILLED);
}

static void *
run (void *context)
{
  struct dmioctl *d = context;
  g_autofree char *error = NULL;

  if (!d->command (d->host, d->arg, &error))
    host_fail (d->host, "%s", error);
  g_clear_pointer (&d->host, host_free);
  end (d, d->status);
  return NULL;
}

void
dmioctl_start (struct sim_machine *machine, dmioctl_command *command, void *arg)
{
  struct dmioctl *d = g_new (struct dmioctl, 1);

  g_assert (!dmioctl_runs (machine));
  *d = (struct dmioctl){ sim_process_new ("dmioctl", machine), hosts_prepare (machine), command,
                         arg, .said = "" };
  d->host->ops = &ops;
  d->host->context = d;
  latest = commands[machine->number] = d;
  sim_detach (sim_spawn (d->process, run, d, "dmioctl"));
}

int
dmioctl_await (const struct sim_machine *machine, const char **said)
{
  const struct dmioctl *d = machine != NULL ? commands[machine->number] : latest;

  for (const uint64_t until = sim_now + 1500 * SECOND; runs_on (d, NULL);)
    if (!sim_block (d, until, "dmioctl"))
      sim_fail ("hang: dmioctl does not end");
  *said = d != NULL ? d->said : "";
  return d != NULL ? d->status : 0;
}
