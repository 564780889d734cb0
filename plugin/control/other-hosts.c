/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls from other hosts (cluster/calls.h).  Whoever has the key of the machines can send them, and
 * must gain no access to this host by that.  So only some methods and parameters are allowed, and
 * the request for the control socket is written anew from those.  A job of the volume does all
 * this.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <json-glib/json-glib.h>

#include "cluster/calls.h"
#include "config/rebuild-after.h"
#include "control/control-private.h"
#include "control/control.h"
#include "control/message.h"
#include "control/request.h"
#include "control/write-back.h"
#include "volume/members/cluster.h"

#define MAX_REPLY (256 << 10)
#define WRITE_BACK_SECONDS 60 /* half of what the caller waits */
/* The caller thaws when it gives up, so this side hangs up before that. */
#define SNAPSHOT_SECONDS 100

static const char *const methods[] = {
  "status",       "replace",         "remove",          "spare_add",     "spare_remove",
  "enlarge",      "snapshot_create", "snapshot_delete", "snapshot_list", "snapshot_repair",
  "guest_expect", "guest_look",      "guest_end",       "guest_open",    NULL,
};
static const char *const plain_keys[] = { "size",    "name",     "setting", "at",
                                          "by_rule", "attended", "device",  NULL };
static const char *const address_keys[] = { "leg", "to", "spec", NULL };

/* An address without its host, port or socket: what is left says which keys are read. */
static char *
kind_of (const char *address)
{
  g_autoptr (GRegex) place =
    g_regex_new ("(?<=://)[^/?]*/?|(?<=[?&]socket=)[^&;#]*", G_REGEX_RAW, 0, NULL);

  return g_regex_replace_literal (place, address, -1, 0, "", 0, NULL);
}

/* True if TEXT is a machine that is reached in the same way as one of the voters. */
static bool
is_like_voter (struct volume *volume, const char *text)
{
  g_auto (GStrv) voters = dm_log_voter_places (volume_log (volume));
  AUTO_MACHINE m = { .address = NULL };

  /* The server would undo escapes. */
  if (strchr (text, '\\') != NULL || !machine_parse (&m, text))
    return false;

  g_autofree char *kind = kind_of (m.address);
  for (char **voter = voters; *voter != NULL; voter++) {
    g_autofree char *address = machine_address_of (*voter, REPLICA_LOG);
    g_autofree char *other = address != NULL ? kind_of (address) : NULL;

    if (g_strcmp0 (kind, other) == 0)
      return true;
  }
  return false;
}

/* Other settings, such as owner=, concern this host. */
static bool
may_call (const char *method, GVariant *params)
{
  const char *setting;

  if (strcmp (method, "set") != 0)
    return g_strv_contains (methods, method);
  return g_variant_n_children (params) == 1 &&
         g_variant_lookup (params, "setting", "&s", &setting) && rebuild_after_is_key_of (setting);
}

static bool
is_allowed (struct volume *volume, const char *key, GVariant *value)
{
  return g_strv_contains (plain_keys, key) ||
         (g_strv_contains (address_keys, key) &&
          g_variant_is_of_type (value, G_VARIANT_TYPE_STRING) &&
          is_like_voter (volume, g_variant_get_string (value, NULL)));
}

/* Returns the parameters for the control socket, and sets *NAME to the method; or NULL. */
static GVariant *
admit (struct volume *volume, const char *text, char **name, char **error)
{
  struct span span;
  GVariant *parsed =
    span_parse (text, strlen (text), &span, error) && span_type (span) == SPAN_OBJECT ?
      span_to_variant (span) :
      NULL;
  g_autoptr (GVariant) call = g_variant_ref_sink (parsed ?: g_variant_new ("a{sv}", NULL));
  g_autoptr (GVariant) params = g_variant_lookup_value (call, "params", G_VARIANT_TYPE_VARDICT);
  const char *method, *uuid, *key;
  GVariantIter iter;
  GVariant *each;

  if (params == NULL || !g_variant_lookup (call, "method", "&s", &method) ||
      !g_variant_lookup (call, "volume", "&s", &uuid) ||
      strcmp (uuid, dm_log_uuid (volume_log (volume))) != 0) {
    refuse (error, "that is no call for this volume");
    return NULL;
  }
  if (!may_call (method, params)) {
    refuse (error, "other hosts may not call '%s'; do that on host %s", method, g_get_host_name ());
    return NULL;
  }
  for (g_variant_iter_init (&iter, params); g_variant_iter_next (&iter, "{&sv}", &key, &each);) {
    g_autoptr (GVariant) value = each;

    if (!is_allowed (volume, key, value)) {
      refuse (error,
              "parameter '%s': other hosts may only name machines, with the scheme and the key "
              "that the volume uses already; do that on host %s",
              key, g_get_host_name ());
      return NULL;
    }
  }
  *name = g_strdup (method);
  return g_steal_pointer (&params);
}

enum passing { NOT_PASSED_ON, NO_RESULT, HAS_RESULT };

/* Returns the reply of the control socket at PATH; or NULL, also after SECONDS unless they are 0.
 * A server that is ending has closed that socket, and may still have taken a call.
 */
static char *
pass_on (const char *path, const char *method, GVariant *params, time_t seconds,
         enum passing *outcome, char **error)
{
  const int fd = request_connect (path, 0);

  if (fd == -1) {
    *outcome = NOT_PASSED_ON;
    refuse (error, "%s on host %s: %s; restart the mirror there", path, g_get_host_name (),
            g_strerror (errno));
    return NULL;
  }

  struct request r = request_send (fd, method, params);
  char *reply = NULL;

  request_collect (
    &r, 1, seconds == 0 ? INT64_MAX : g_get_monotonic_time () + seconds * G_TIME_SPAN_SECOND);
  if (r.frame == FRAME_COMPLETE && r.length <= MAX_REPLY)
    reply = g_strndup (r.received->str + r.begin, r.length);
  else
    refuse (error, "the server on host %s is ending%s; try again", g_get_host_name (),
            seconds != 0 ? " or busy" : "");
  if (r.message != NULL && g_variant_is_of_type (r.message, G_VARIANT_TYPE_VARDICT) &&
      g_variant_lookup (r.message, "result", "*", NULL))
    *outcome = HAS_RESULT;
  request_clear (&r);
  close (fd);
  return reply;
}

/* dmioctl on another host cannot write back the cache of this host's device. */
static char *
handle (void *volume, const char *text)
{
  const char *control = volume_control_path (volume);
  const int64_t begun = g_get_monotonic_time ();
  g_autofree char *why = NULL, *method = NULL;
  g_autoptr (GVariant) params = admit (volume, text, &method, &why);
  const bool is_snapshot = g_strcmp0 (method, "snapshot_create") == 0;
  enum passing outcome = NO_RESULT;
  g_autofree char *unwritten = is_snapshot ? write_back_device (control, WRITE_BACK_SECONDS) : NULL;
  const time_t left = SNAPSHOT_SECONDS - (g_get_monotonic_time () - begun) / G_USEC_PER_SEC;
  g_autofree char *reply =
    params != NULL ?
      pass_on (control, method, params, is_snapshot ? MAX (left, 1) : 0, &outcome, &why) :
      NULL;

  if (reply != NULL && (unwritten == NULL || outcome != HAS_RESULT))
    return g_steal_pointer (&reply);
  if (reply != NULL)
    refuse (&why, "the snapshot is being made, but %s", unwritten);

  g_autoptr (GVariant) refusal = g_variant_ref_sink (g_variant_new_parsed (
    "{'jsonrpc': <'2.0'>, 'id': <1>, 'error': <{'code': <%i>, 'message': %v}>}",
    outcome == NOT_PASSED_ON ? CALL_NOT_RUN : RPC_FAILED, message_string (why)));
  return json_gvariant_serialize_data (refusal, NULL);
}

void
control_answer_other_hosts (struct volume *volume)
{
  cluster_answer_calls (volume, handle, volume);
}
