/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/tombstone.h"
#include "config/config-file.h"
#include "csi/agent.h"
#include "csi/host.h"
#include "csi/mounts.h"
#include "csi/process.h"
#include "csi/volumes.h"

#define MAX_THREADS 128
/* After a chore has failed, the driver has so long to get at the volume. */
#define PAUSE_USEC (3 * G_USEC_PER_SEC)
#define EXIT_NOT_DEAD 2

char *
agent_socket (void)
{
  return host_path ("agent.sock", "", "");
}

static char *
read_line (GSocketConnection *connection)
{
  g_autoptr (GDataInputStream) lines =
    g_data_input_stream_new (g_io_stream_get_input_stream (G_IO_STREAM (connection)));

  g_filter_input_stream_set_close_base_stream (G_FILTER_INPUT_STREAM (lines), FALSE);
  return g_data_input_stream_read_line (lines, NULL, NULL, NULL);
}

static bool
write_line (GSocketConnection *connection, const char *first, const char *rest)
{
  return g_output_stream_printf (g_io_stream_get_output_stream (G_IO_STREAM (connection)), NULL,
                                 NULL, NULL, "%s %s\n", first, rest);
}

bool
agent_ask (struct call *c, const char *verb, const char *name)
{
  g_autofree char *path = agent_socket ();
  g_autoptr (GSocket) socket = host_connect (path, NULL);
  g_autoptr (GSocketConnection) connection =
    socket != NULL ? g_socket_connection_factory_create_connection (socket) : NULL;
  g_autofree char *reply =
    connection != NULL && write_line (connection, verb, name) ? read_line (connection) : NULL;
  char *message;

  if (reply == NULL)
    return call_fail (c, CALL_UNAVAILABLE,
                      "the agent of this node does not answer at %s; see its pod", path);

  const enum call_code code = g_ascii_strtoull (reply, &message, 10);
  return code == CALL_OK || call_fail (c, code, "%s", g_strchug (message));
}

/*----------------------------------------------------------------------
 * Requests
 */

/* A server that hangs has a full queue of connections. */
static bool
is_served (const char *name)
{
  g_autofree char *control = host_control (name);
  g_autoptr (GError) error = NULL;
  g_autoptr (GSocket) socket = host_connect (control, &error);

  return socket != NULL ||
         !(error->code == G_IO_ERROR_NOT_FOUND || error->code == G_IO_ERROR_CONNECTION_REFUSED);
}

/* Without a server the device could not end, so it is made to fail. */
static bool
release (struct call *c, const char *name)
{
  AUTO_CALL cache = { .code = CALL_OK }; /* fails only if the device is gone */
  AUTO_ATTACHMENT a;

  host_read_attachment (name, &a);
  if (!host_has_volume (name))
    return true;
  if (a.failure != NULL || !is_served (name)) {
    g_printerr ("dmio-csi: volume '%s' is released: %s\n", name, a.failure ?: "it has no server");
    if (!DMIOCTL (c, "detach", "--force", "--yes", name))
      return false;
    if (a.device != NULL)
      mounts_drop_cache (&cache, a.device);
  }
  return DMIOCTL (c, "destroy", "--yes", name);
}

/* The volumes whose detach has not succeeded yet.  A kubelet that restarts does not ask for it
 * again. */
static GHashTable *unwanted;
G_LOCK_DEFINE_STATIC (unwanted);

static void
set_unwanted (const char *name, bool is)
{
  G_LOCK (unwanted);
  if (is)
    g_hash_table_add (unwanted, g_strdup (name));
  else
    g_hash_table_remove (unwanted, name);
  G_UNLOCK (unwanted);
}

static bool
is_unwanted (const char *name)
{
  G_LOCK (unwanted);
  const bool is = g_hash_table_contains (unwanted, name);
  G_UNLOCK (unwanted);
  return is;
}

/* The driver has flushed or unmounted the device, but a file system may still have data for it. */
static bool
detach (struct call *c, const char *name)
{
  AUTO_ATTACHMENT a;

  host_read_attachment (name, &a);

  const bool is_held = a.device != NULL && a.failure == NULL && mounts_have_device (a.device);

  set_unwanted (name, true);
  if (is_held)
    return call_fail (c, CALL_UNAVAILABLE,
                      "the file system of volume '%s' is still being written, or a pod with a "
                      "hostPath uses it; wait, or end that pod",
                      name);
  if (!release (c, name))
    return false;
  set_unwanted (name, false);
  return true;
}

/* Q12. */
static bool
start_server (struct call *c, const char *name)
{
  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v = volumes_need (c, seen, name);

  if (v == NULL || !volumes_configure (c, seen, v))
    return false;

  AUTO_RESULT r = process_run (ARGV ("dmioctl", "start", "--takeover-if-dead", name));
  if (r.status == EXIT_NOT_DEAD)
    return call_fail (c, CALL_FAILED_PRECONDITION,
                      "volume '%s' may still be in use on %s; end its pod there, or wait until "
                      "that node counts as dead",
                      name, term_host (&v->log->term));
  return process_check_dmioctl (c, &r);
}

static bool
attach (struct call *c, const char *name)
{
  AUTO_ATTACHMENT a;

  set_unwanted (name, false);
  host_read_attachment (name, &a);

  const bool has_device = a.device != NULL && a.failure == NULL;
  if (has_device && !is_served (name))
    return call_fail (c, CALL_UNAVAILABLE,
                      "the server of volume '%s' is being started again; see the agent's log",
                      name);
  if ((has_device || (detach (c, name) && start_server (c, name))) && DMIOCTL (c, "attach", name))
    return true;
  if (!has_device)
    detach (c, name);
  return false;
}

static gboolean
on_request (GThreadedSocketService *service, GSocketConnection *connection, GObject *source,
            void *unused)
{
  g_autofree char *line = read_line (connection);
  g_auto (GStrv) words = g_strsplit (line ?: "", " ", 2);
  AUTO_CALL c = { .code = CALL_OK };

  if (g_strv_length (words) != 2 || !volumes_is_name (words[1]) ||
      !g_strv_contains (ARGV (AGENT_ATTACH, AGENT_DETACH), words[0]))
    call_fail (&c, CALL_UNIMPLEMENTED,
               "the agent does not know that request; drain the node, and delete the agent's pod");
  else if (call_claim (&c, words[1]))
    (strcmp (words[0], AGENT_ATTACH) == 0 ? attach : detach) (&c, words[1]);
  call_release (&c);

  g_autofree char *code = g_strdup_printf ("%u", c.code);
  write_line (connection, code, c.message ?: "");
  return TRUE;
}

/*----------------------------------------------------------------------
 * Reviews
 */

enum chore { CHORE_NONE, CHORE_RESTART, CHORE_RELEASE };

static enum chore
find_chore (const char *name)
{
  AUTO_ATTACHMENT a;

  host_read_attachment (name, &a);
  if (!host_has_volume (name))
    return CHORE_NONE;
  if (a.device == NULL || a.failure != NULL ||
      (is_unwanted (name) && !mounts_have_device (a.device)))
    return CHORE_RELEASE;
  return is_served (name) ? CHORE_NONE : CHORE_RESTART;
}

/* Its nodes may only have left the list for a while. */
static bool
check_deleted (struct call *c, const struct volumes *seen, const char *name)
{
  g_autofree char *config = host_config (name);
  g_auto (GStrv) uuids = config_file_values (config, "volume");
  g_autofree char *proof =
    *uuids != NULL ? tombstone_destroyed (seen->all->surveys, *uuids, NULL) : NULL;

  return proof != NULL || call_fail (c, CALL_UNAVAILABLE,
                                     "no leg server has it; bring its nodes back, or end its "
                                     "device with 'dmioctl detach --force --yes %s'",
                                     name);
}

/* Requests wait for the new server.  But if another node has had the volume, they are to fail (D1).
 */
static bool
restart (struct call *c, const char *name)
{
  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v;

  if (!volumes_look_up (c, seen, name, &v) || (v == NULL && !check_deleted (c, seen, name)))
    return false;
  if (v != NULL && volumes_is_ours (v))
    return volumes_configure (c, seen, v) &&
           DMIOCTL (c, "start", v->server != NULL ? "--takeover-if-dead" : "--", name);
  g_printerr ("dmio-csi: volume '%s' has been taken or deleted, so its device here only fails\n",
              name);
  return release (c, name);
}

static void *
do_chore (void *volume)
{
  g_autofree char *name = volume, *turn = g_strconcat ("@", name, NULL);
  AUTO_CALL pause = { .code = CALL_OK }, c = { .code = CALL_OK };

  if (!call_claim (&pause, turn) || !call_claim (&c, name))
    return NULL;

  const enum chore chore = find_chore (name);
  if (chore == CHORE_RESTART)
    restart (&c, name);
  else if (chore == CHORE_RELEASE)
    detach (&c, name);
  call_release (&c);
  if (c.code != CALL_OK) {
    g_printerr ("dmio-csi: volume '%s': %s\n", name, c.message);
    g_usleep (PAUSE_USEC);
  }
  return NULL;
}

static gboolean
review (void *unused)
{
  g_auto (GStrv) names = host_volumes ();

  for (char **name = names; *name != NULL; name++)
    if (find_chore (*name) != CHORE_NONE)
      g_thread_unref (g_thread_new ("chore", do_chore, g_strdup (*name)));
  return G_SOURCE_CONTINUE;
}

void
agent_start (GSocket *listener)
{
  GSocketService *service = g_threaded_socket_service_new (MAX_THREADS);

  unwanted = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  g_signal_connect (service, "run", G_CALLBACK (on_request), NULL);
  g_socket_listener_add_socket (G_SOCKET_LISTENER (service), listener, NULL, NULL);
  g_object_unref (listener);
  g_timeout_add_seconds (1, review, NULL);
}
