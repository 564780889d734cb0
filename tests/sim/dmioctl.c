/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl on a host that knows all machines and has no configuration.  The commands themselves are
 * the product's; here is what they need of the rest of the program, of the host, and of the control
 * socket of a server.  One command runs at a time.
 */

#include <config.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>

#include "cluster/predecessor.h"
#include "control/control-private.h"
#include "control/clients.h"
#include "control/device.h"
#include "control/message.h"
#include "tool/attach/attach.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/follow.h"
#include "tool/machines/known.h"
#include "tool/machines/own-server.h"
#include "tool/options.h"
#include "tool/progress.h"
#include "tool/rpc-client.h"
#include "tool/service/delete-files.h"
#include "tool/service/register.h"
#include "tool/service/service.h"
#include "tool/status/clients.h"
#include "volume/members/cluster.h"
#include "world.h"

struct dmioctl_options options;
char *mirror_option;

static struct dmioctl {
  struct sim_process *process; /* of the last command, or NULL */
  void (*command) (char **arguments);
  char *arguments[2], *to[2];
  int status;
  unsigned int calls; /* to its own server */
  const char *said;   /* its last message */
  struct server *own; /* the last that it has started, or NULL */
} dmioctl;

/*----------------------------------------------------------------------
 * The process
 */

void
dmioctl_reset (void)
{
  dmioctl = (struct dmioctl){ .process = NULL };
}

bool
dmioctl_runs (void)
{
  return dmioctl.process != NULL && dmioctl.process->is_alive;
}

static void *
stop_once_started (void *server)
{
  if (server_await_start (server))
    server_stop (server);
  return NULL;
}

static void
end (int status)
{
  sim_trace ("**** dmioctl ends: %d", status);
  dmioctl.status = status;
  if (dmioctl.own != NULL)
    sim_detach (sim_spawn (NULL, stop_once_started, dmioctl.own, "nbdkit"));
  sim_kill (dmioctl.process);
  sim_wake (&dmioctl, true);
}

void
dmioctl_kill (const struct sim_machine *machine)
{
  if (dmioctl_runs () && (machine == NULL || machine == dmioctl.process->machine))
    end (DMIOCTL_KILLED);
}

static void *
run (void *unused)
{
  dmioctl.command (dmioctl.arguments);
  end (options.exit_status);
  return NULL;
}

void
dmioctl_start (struct sim_machine *host, void (*command) (char **arguments),
               const struct member *argument, const struct member *to)
{
  g_assert (!dmioctl_runs ());
  dmioctl = (struct dmioctl){ sim_process_new ("dmioctl", host), command, .said = "" };
  dmioctl.arguments[0] = argument != NULL ? member_spec (argument, "") : NULL;
  dmioctl.to[0] = to != NULL ? member_spec (to, "") : NULL;
  options = (struct dmioctl_options){ .yes = true, .to = dmioctl.to };
  sim_detach (sim_spawn (dmioctl.process, run, NULL, "dmioctl"));
}

int
dmioctl_await (const char **said)
{
  for (const uint64_t until = sim_now + 1500 * SECOND; dmioctl_runs ();)
    if (!sim_block (&dmioctl, until, "dmioctl"))
      sim_fail ("hang: dmioctl does not end");
  *said = dmioctl.said;
  return dmioctl.status;
}

/*----------------------------------------------------------------------
 * Its output
 */

static void G_GNUC_PRINTF (1, 0) say (const char *fmt, va_list args)
{
  g_autofree char *line = g_strdup_vprintf (fmt, args);

  dmioctl.said = g_strdup (line);
  sim_trace ("dmioctl: %s", line);
}

void
note (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  say (fmt, args);
  va_end (args);
}

void
die (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  say (fmt, args);
  va_end (args);
  end (1);
  sim_yield ();
  g_assert_not_reached ();
}

WRAP (printf);
WRAP (puts);
extern int __wrap___printf_chk (int flag, const char *fmt, ...) G_GNUC_PRINTF (2, 3);

/* What a fiber prints goes into the trace. */
static int G_GNUC_PRINTF (1, 0) print (const char *fmt, va_list args)
{
  if (sim_self () == NULL)
    return vprintf (fmt, args);

  g_autofree char *line = g_strdup_vprintf (fmt, args);

  sim_trace ("dmioctl: %s", g_strchomp (line));
  return 0;
}

int
__wrap_printf (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  const int n = print (fmt, args);
  va_end (args);
  return n;
}

/* What printf becomes with _FORTIFY_SOURCE. */
int
__wrap___printf_chk (int flag, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  const int n = print (fmt, args);
  va_end (args);
  return n;
}

int
__wrap_puts (const char *line)
{
  return __wrap_printf ("%s\n", line);
}

void
progress_show (struct progress *p, uint64_t done, uint64_t all, uint64_t rate)
{
}

void
progress_clear (struct progress *p)
{
}

/*----------------------------------------------------------------------
 * The machines that the host knows
 */

char **
known_addresses (void)
{
  char **addresses = g_new0 (char *, MAX_MEMBERS + 1);

  FOR_EACH_MEMBER (m)
    addresses[m - world.members] = member_spec (m, "");
  return addresses;
}

struct inventory *
known_inventory (const char *const *more, unsigned int timeout)
{
  g_auto (GStrv) addresses = known_addresses ();

  return inventory_take ((const char *const *)addresses, timeout);
}

const struct inventory_machine *
known_find (const struct inventory *all, const char *text)
{
  return inventory_machine (all, text);
}

const struct inventory_volume *
known_volume (const struct inventory *all, const struct mirror *mirror)
{
  return inventory_volume (all, world.uuid);
}

void
known_refuse_clones (const struct inventory *all, const char *uuid)
{
  if (g_hash_table_size (all->clones) > 0)
    sim_fail ("false alarm: a machine is taken for a clone");
}

int
known_lock (void)
{
  return -1;
}

GPtrArray *
known_read (void)
{
  return g_ptr_array_new ();
}

void
known_append (GPtrArray *list, const char *address, const char *id)
{
}

void
known_write (const GPtrArray *list)
{
}

void
follow_all (const struct inventory *all)
{
}

static void
say_members (GPtrArray *line, const struct inventory_volume *v, const GArray *members)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (m->spec != NULL)
      g_ptr_array_add (line, g_strconcat (m->slot >= 0 ? "region=" : "log=", m->spec,
                                          m->slot >= 0 ? v->log->legs[m->slot].names.options : NULL,
                                          NULL));
  }
}

GPtrArray *
dmioctl_import (const struct inventory_volume *v)
{
  GPtrArray *line = g_ptr_array_new ();

  say_members (line, v, v->legs);
  say_members (line, v, v->voters);
  return line;
}

/*----------------------------------------------------------------------
 * Its own server
 */

struct own_server *
own_server_start (const struct inventory_volume *v, bool *is_for_now, char **error)
{
  struct server *s =
    server_start ((struct start){ sim_process ()->machine, .takeover = true, .if_dead = true,
                                  .is_maintenance = true, .line = dmioctl_import (v) });

  dmioctl.own = s;
  if (s != NULL && server_await_start (s)) {
    sim_count ("dmioctl starts a server of its own");
    return (struct own_server *)s;
  }
  refuse (error, "%s", s != NULL && s->refusal != NULL ? s->refusal : "it has ended");
  *is_for_now = strstr (*error, PREDECESSOR_LIVES) != NULL;
  return NULL;
}

void
own_server_stop (struct own_server *s)
{
  if (s == NULL)
    return;
  server_stop (dmioctl.own);
  server_await_end (dmioctl.own);
}

const char *
own_server_control (const struct own_server *s)
{
  return "/run/control";
}

const char *
own_server_address (const struct inventory_member *m)
{
  return m->address;
}

char *
own_server_failure (struct own_server *s)
{
  return dmioctl.own->process->is_alive ? NULL : g_strdup ("its server has ended");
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
no_params (void)
{
  return g_variant_new ("a{sv}", NULL);
}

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

int
rpc_client_connect (const char *control, bool *is_denied)
{
  return eventfd (0, 0);
}

GVariant *
rpc_client_call (int fd, const char *control, unsigned int seconds, const char *method,
                 GVariant *params, char **error)
{
  sim_sleep (dmioctl.calls++ * 100 *
             MSEC); /* else a minute of polling costs as much as a history */

  g_autoptr (GVariant) result = call_server (dmioctl.own, method, params, error);
  g_autoptr (JsonNode) json = result != NULL ? json_gvariant_serialize (result) : NULL;

  /* Numbers change their type on the way. */
  return json != NULL ? g_variant_take_ref (json_gvariant_deserialize (json, NULL, NULL)) : NULL;
}

char *
rpc_client_refusal (GVariant *error)
{
  return g_strdup (value_get_string (error, "message"));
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
}

/*----------------------------------------------------------------------
 * No mirror is configured on the host, and nobody is asked
 */

struct mirror *
register_find (const char *uuid, const char *location, const struct inspection *seen)
{
  return NULL;
}

void
mirror_free (struct mirror *mirror)
{
  g_assert (mirror == NULL);
}

bool
rpc_client_is_stopped (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

bool
mirror_is_shared (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

void
register_forget (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

bool
service_stop (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

void
attach_detach (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

void
attach_refuse_if_in_use (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

void
clients_confirm_cut (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

void
delete_files_check (const struct mirror *mirror)
{
  g_assert_not_reached ();
}

bool
delete_files (const struct mirror *mirror, const char *uuid)
{
  g_assert_not_reached ();
}

bool
confirm (const char *warning, const char *question)
{
  g_assert_not_reached ();
}

char *
text_size (uint64_t bytes)
{
  g_assert_not_reached ();
}
