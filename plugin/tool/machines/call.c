/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <unistd.h>

#include "cluster/calls.h"
#include "config/refuse.h"
#include "offline/offline.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/call.h"
#include "tool/machines/own-server.h"
#include "tool/rpc-client.h"
#include "tool/service/register.h"

#define REPLY_SECONDS 120

/* If so many voters have rung in vain, the fault is with the server. */
#define MAX_UNTAKEN 2

/* If it has neither a mirror nor a server, the volume is served on another host. */
struct callee {
  const struct inventory_volume *v;
  struct mirror *mirror;
  struct own_server *own;
  unsigned int voter; /* the one to try first */
};

struct callee *
callee_open (const struct inventory_volume *v, char **error)
{
  g_autoptr (Mirror) mirror = register_find (v->uuid, NULL, NULL);
  struct callee c = { .v = v };

  if (v->clones != NULL) {
    refuse (error, "the volume %s", v->clones);
    return NULL;
  }
  if (mirror != NULL && !rpc_client_is_stopped (mirror))
    c.mirror = g_steal_pointer (&mirror);
  else if (v->server == NULL && (c.own = own_server_start (v, error)) == NULL)
    return NULL;
  return g_memdup2 (&c, sizeof c);
}

void
callee_close (struct callee *c)
{
  if (c == NULL)
    return;
  own_server_stop (c->own);
  mirror_free (c->mirror);
  g_free (c);
}

bool
callee_is_own (const struct callee *c)
{
  return c->own != NULL;
}

static GVariant *
call_here (const struct callee *c, const char *method, GVariant *params, char **error)
{
  const char *control = c->own != NULL ? own_server_control (c->own) : c->mirror->control;
  bool is_denied;
  const int fd = rpc_client_connect (control, &is_denied);
  GVariant *result = NULL;

  if (fd == -1)
    refuse (error, "its server does not answer at %s: %m; try again", control);
  else {
    result = rpc_client_call (fd, control, REPLY_SECONDS, method, params, error);
    close (fd);
  }

  g_autofree char *failure = result == NULL && c->own != NULL ? own_server_failure (c->own) : NULL;
  if (failure != NULL)
    refuse (error, "%s", failure);
  return result;
}

/*----------------------------------------------------------------------
 * A server on another host
 */

static GVariant *
parse_reply (const char *text, char **error)
{
  GVariant *parsed = json_gvariant_deserialize_data (text, -1, NULL, NULL);
  g_autoptr (GVariant) reply = parsed != NULL ? g_variant_take_ref (parsed) : NULL;
  const bool is_object = reply != NULL && g_variant_is_of_type (reply, G_VARIANT_TYPE_VARDICT);
  g_autoptr (GVariant) refusal = is_object ? value_get_object (reply, "error") : NULL;
  g_autofree char *message = value_get_line (refusal, "message");
  GVariant *result = is_object ? value_get_object (reply, "result") : NULL;

  if (result == NULL)
    refuse (error, "%s", refusal != NULL ? message : "its server has given a wrong answer");
  return result;
}

/* The URI of the voter M, if calls can go through it; else NULL. */
static char *
route_of (const struct inventory_volume *v, const struct inventory_member *m)
{
  if (!m->is_found || m->place.machine->survey->version == NULL ||
      strcmp (m->place.replica->log.report.term.owner, v->server->owner) != 0)
    return NULL;

  const struct machine machine = { .address = m->place.machine->address };
  g_autofree char *text = machine_spec (&machine, v->name, REPLICA_LOG);
  AUTO_SPEC *spec = spec_parse_log (text, NULL);
  return spec != NULL ? g_strdup (spec->absolute) : NULL;
}

/* Another voter is tried only if the call has certainly not run. */
static enum call_outcome
send_through_voters (struct callee *c, const char *request, char **text)
{
  const struct inventory_volume *v = c->v;
  const char *host = term_host (v->server);
  unsigned int routes = 0, untaken = 0;

  for (unsigned int i = 0; i < v->voters->len && untaken < MAX_UNTAKEN; i++) {
    g_autofree char *uri =
      route_of (v, &g_array_index (v->voters, struct inventory_member, c->voter));

    g_clear_pointer (text, g_free);

    const enum call_outcome outcome =
      uri != NULL ? calls_send (uri, request, SHARED_TIMEOUT, text) : CALL_NO_SERVER;
    if (outcome == CALL_OK)
      return outcome;
    c->voter = (c->voter + 1) % v->voters->len;
    if (outcome == CALL_FAILED) {
      refuse (text, "it is served on host %s, and the outcome there is not known: %s; try again",
              host, *text);
      return outcome;
    }
    routes += uri != NULL;
    untaken += outcome == CALL_NOT_TAKEN;
  }
  if (routes > 0 && untaken == 0)
    return CALL_NO_SERVER;
  if (routes == 0)
    refuse (text,
            "it is served on host %s, and its leg servers are too old to pass on a call; upgrade "
            "them, or run this command on that host",
            host);
  else
    refuse (text,
            "its server on host %s takes no calls: it hangs, has no control=, or is of an earlier "
            "release; run this command there, or upgrade and 'dmioctl restart %s' there; if that "
            "host is down, use 'dmioctl start %s --takeover'",
            host, v->name, v->name);
  return CALL_NOT_TAKEN;
}

/* If that server has ended since the inventory was taken, this process starts its own. */
static GVariant *
call_elsewhere (struct callee *c, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) call = g_variant_ref_sink (g_variant_new_parsed (
    "{'volume': <%s>, 'method': <%s>, 'params': %v}", c->v->uuid, method, params));
  g_autofree char *request = json_gvariant_serialize_data (call, NULL), *text = NULL;

  switch (send_through_voters (c, request, &text)) {
  case CALL_OK:
    return parse_reply (text, error);
  case CALL_NO_SERVER:
    c->own = own_server_start (c->v, error);
    return c->own != NULL ? call_here (c, method, params, error) : NULL;
  default:
    refuse (error, "%s", text);
    return NULL;
  }
}

GVariant *
callee_call (struct callee *c, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);

  if (c->own != NULL || c->mirror != NULL)
    return call_here (c, method, owned, error);
  return call_elsewhere (c, method, owned, error);
}
