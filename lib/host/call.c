/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <json-glib/json-glib.h>
#include <string.h>

#include "base/escape.h"
#include "cluster/calls.h"
#include "config/dictionary.h"
#include "config/refuse.h"
#include "host/call.h"
#include "host/machines.h"
#include "host/parameters.h"
#include "offline/offline.h"

/* The code of JSON-RPC. */
#define METHOD_NOT_FOUND (-32601)

/* Twice the default of dead-after=.  The voters go on counting, so a later run waits less. */
#define DEAD_USEC (INT64_C (60) * G_USEC_PER_SEC)
#define RETRY_USEC G_USEC_PER_SEC

/* The most servers that one call is offered to. */
#define MAX_SERVERS 3

/* If so many voters have rung in vain, the fault is with the server. */
#define MAX_UNTAKEN 2

/* If it has neither a mirror nor a server, the volume is served on another host. */
struct callee {
  const struct host *host;
  const struct inventory_volume *v;
  struct inventory *later; /* has V, unless that is the caller's */
  struct mirror *mirror;
  struct own_server *own;
  unsigned int voter; /* the one to try first */
};

/* True if a server other than that of this process has the volume.  One that still has connections
 * may only pause, so no command but a takeover ends it.
 */
static bool
find_server (struct callee *c)
{
  g_autoptr (Mirror) mirror = host_mirror_of (c->host, c->v->uuid);

  if (mirror != NULL && !c->host->ops->is_stopped (mirror))
    c->mirror = g_steal_pointer (&mirror);
  return c->mirror != NULL || c->v->server != NULL;
}

/* The same, by a new inventory.  *ERROR is set only if none can be taken. */
static bool
find_server_again (struct callee *c, char **error)
{
  g_autoptr (GPtrArray) addresses = g_ptr_array_new_null_terminated (0, NULL, TRUE);

  for (unsigned int i = 0; i < c->v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (c->v->voters, struct inventory_member, i);

    if (m->is_found)
      g_ptr_array_add (addresses, m->place.machine->address);
  }

  g_autoptr (Inventory) all =
    host_inventory (c->host, (const char *const *)addresses->pdata, SHARED_TIMEOUT, error);
  const struct inventory_volume *v = all != NULL ? inventory_volume (all, c->v->uuid) : NULL;
  if (v == NULL || v->clones != NULL)
    return false;
  g_clear_pointer (&c->later, inventory_free);
  c->later = g_steal_pointer (&all);
  c->v = v;
  c->voter = 0;
  return find_server (c);
}

/* True if no majority can tell who is dead without leg servers of 0.4.0 or earlier. */
static bool
has_old_voters (const struct inventory_volume *v)
{
  uint64_t old = 0, others = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    if (m->is_found)
      *(m->place.machine->survey->version == NULL ? &old : &others) |= UINT64_C (1) << i;
  }
  return old != 0 && !inventory_are_enough (v, others);
}

/* A server without connections may be restarting, or cut off.  So only the voters can tell that the
 * volume is free (Q12).
 */
static bool
start_or_find_server (struct callee *c, char **error)
{
  const int64_t end = g_get_monotonic_time () + DEAD_USEC;

  for (bool is_first = true;; is_first = false) {
    g_autofree char *why = NULL, *unreadable = NULL;
    g_autoptr (GPtrArray) parameters = parameters_for_maintenance (c->v);
    bool is_for_now;

    c->own = c->host->ops->start_server (c->host->context, parameters, &is_for_now, &why);
    if (c->own != NULL)
      return true;

    const bool may_live = is_for_now && !has_old_voters (c->v);
    if (may_live && is_first)
      host_note (c->host, "volume '%s': waiting until its last server returns, or counts as dead",
                 c->v->name);
    if (may_live)
      g_usleep (RETRY_USEC);
    if (find_server_again (c, &unreadable))
      return true;
    if (unreadable != NULL)
      return refuse (error, "%s", unreadable);
    if (!may_live)
      return refuse (error, "%s%s", why,
                     is_for_now ? "; or start the volume, and run this command again" : "");
    if (g_get_monotonic_time () > end)
      return refuse (error, "its last server is not known to be dead (dead-after=); start the "
                            "volume, or run this command again later");
  }
}

struct callee *
callee_open (const struct host *host, const struct inventory_volume *v, char **error)
{
  if (v->clones != NULL) {
    refuse (error, "the volume %s", v->clones);
    return NULL;
  }

  struct callee *c = g_new0 (struct callee, 1);
  c->host = host;
  c->v = v;
  if (find_server (c) || start_or_find_server (c, error))
    return c;
  callee_close (c);
  return NULL;
}

void
callee_close (struct callee *c)
{
  if (c == NULL)
    return;
  if (c->own != NULL)
    c->host->ops->stop_server (c->own);
  mirror_free (c->mirror);
  g_clear_pointer (&c->later, inventory_free);
  g_free (c);
}

const struct host *
callee_host (const struct callee *c)
{
  return c->host;
}

bool
callee_is_own (const struct callee *c)
{
  return c->own != NULL;
}

const char *
callee_control (const struct callee *c)
{
  if (c->own != NULL)
    return c->host->ops->server_control (c->own);
  return c->mirror != NULL ? c->mirror->control : NULL;
}

static bool
changes_nothing (const char *method)
{
  return strcmp (method, "status") == 0;
}

/* Sets *IS_GONE if the mirror's server has ended, and the call can be repeated.  A start that is
 * about to be refused has a control socket, too.
 */
static GVariant *
call_here (struct callee *c, const char *method, GVariant *params, bool *is_gone, char **error)
{
  const struct host_ops *ops = c->host->ops;
  const char *control = callee_control (c);
  bool is_sent;
  GVariant *result = ops->call (c->host->context, control, method, params, &is_sent, error);
  g_autofree char *failure = result == NULL && c->own != NULL ? ops->server_failure (c->own) : NULL;

  if (failure != NULL)
    refuse (error, "%s", failure);
  *is_gone = result == NULL && c->mirror != NULL && (!is_sent || changes_nothing (method)) &&
             ops->is_stopped (c->mirror);
  if (*is_gone)
    g_clear_pointer (&c->mirror, mirror_free);
  return result;
}

/*----------------------------------------------------------------------
 * A server on another host
 */

char *
callee_refusal (GVariant *error)
{
  gint64 code;

  if (error != NULL && g_variant_lookup (error, "code", "x", &code) && code == METHOD_NOT_FOUND)
    return g_strdup ("the server is of an earlier release, which cannot do that; use 'dmioctl "
                     "restart' on its host first");
  return g_strdup (value_get_string (error, "message"));
}

enum refusal
callee_refusal_kind (GVariant *error)
{
  g_autoptr (GVariant) data = value_get_object (error, "data");

  return refusal_called (value_get_string (data, "reason"));
}

static GVariant *
parse_reply (const struct host *host, const char *text, bool *is_gone, char **error)
{
  GVariant *parsed = json_gvariant_deserialize_data (text, -1, NULL, NULL);
  g_autoptr (GVariant) reply = parsed != NULL ? g_variant_take_ref (parsed) : NULL;
  const bool is_object = reply != NULL && g_variant_is_of_type (reply, G_VARIANT_TYPE_VARDICT);
  g_autoptr (GVariant) refusal = is_object ? value_get_object (reply, "error") : NULL;
  g_autofree char *said = callee_refusal (refusal);
  g_autofree char *message = escape_line (said ?: "its server has given a wrong answer");
  GVariant *result = is_object ? value_get_object (reply, "result") : NULL;
  gint64 code;

  *is_gone =
    refusal != NULL && g_variant_lookup (refusal, "code", "x", &code) && code == CALL_NOT_RUN;
  if (host != NULL && host->ops->answered != NULL)
    host->ops->answered (callee_refusal_kind (refusal));
  if (result == NULL)
    refuse (error, "%s", message);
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

/* Sets *IS_GONE if that server may have ended since the inventory, and the call can be repeated. */
static GVariant *
call_elsewhere (struct callee *c, const char *method, GVariant *params, bool *is_gone, char **error)
{
  g_autoptr (GVariant) call = g_variant_ref_sink (g_variant_new_parsed (
    "{'volume': <%s>, 'method': <%s>, 'params': %v}", c->v->uuid, method, params));
  g_autofree char *request = json_gvariant_serialize_data (call, NULL), *text = NULL;
  const enum call_outcome outcome = send_through_voters (c, request, &text);

  if (outcome == CALL_OK)
    return parse_reply (c->host, text, is_gone, error);
  *is_gone = outcome == CALL_NO_SERVER || (outcome == CALL_FAILED && changes_nothing (method));
  refuse (error, "%s", outcome == CALL_NO_SERVER ? "its server keeps ending; try again" : text);
  return NULL;
}

GVariant *
callee_remote_call (const struct inventory_volume *v, const char *method, GVariant *params,
                    char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params ?: g_variant_new ("a{sv}", NULL));
  bool is_gone;

  return call_elsewhere (&(struct callee){ .v = v }, method, owned, &is_gone, error);
}

GVariant *
callee_remote_status (const struct inventory_volume *v, char **error)
{
  return callee_remote_call (v, "status", NULL, error);
}

/* True if another server has taken the volume from that of this process, which is ended anyway. */
static bool
follow_successor (struct callee *c, char **error)
{
  c->host->ops->stop_server (g_steal_pointer (&c->own));
  return find_server_again (c, error) && (c->mirror != NULL || !term_is_maintenance (c->v->server));
}

/* A call goes to another server only if it has not run, or changes nothing (Q14). */
GVariant *
callee_call (struct callee *c, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params ?: g_variant_new ("a{sv}", NULL));

  for (unsigned int servers = 1;; servers++) {
    g_autofree char *why = NULL;
    bool is_gone = false;
    GVariant *result = c->own != NULL || c->mirror != NULL ?
                         call_here (c, method, owned, &is_gone, &why) :
                         call_elsewhere (c, method, owned, &is_gone, &why);

    if (result != NULL)
      return result;
    if (servers == MAX_SERVERS ||
        !(is_gone || (c->own != NULL && changes_nothing (method) && follow_successor (c, &why)))) {
      refuse (error, "%s", why);
      return NULL;
    }
    if (is_gone && !start_or_find_server (c, error))
      return NULL;
  }
}

bool
callee_change (struct callee *c, const char *method, const char *key, const char *value,
               const char *to, char **error)
{
  GVariantBuilder params = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE_VARDICT);
  g_autofree char *first = escape_name (value), *second = to != NULL ? escape_name (to) : NULL;

  g_variant_builder_add (&params, "{sv}", key, g_variant_new_string (first));
  if (second != NULL)
    g_variant_builder_add (&params, "{sv}", "to", g_variant_new_string (second));

  g_autoptr (GVariant) result = callee_call (c, method, g_variant_builder_end (&params), error);
  return result != NULL;
}
