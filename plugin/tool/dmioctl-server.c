/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connection of dmioctl to the server.  A GIOStream owns the socket, and holds its timeout and
 * its path; rpc-client.c does the I/O.  From the first connection on, GLib ignores SIGPIPE.
 */

#include <config.h>

#include <errno.h>

#include "control/attachment.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-server.h"

#define MIRROR_SECONDS 30

char *socket_path;

/* Whose socket that is, unless it was named with -s. */
static struct mirror *chosen;

bool
server_is_named (void)
{
  return mirror_option != NULL || (socket_path != NULL && chosen == NULL);
}

void
choose_server (void)
{
  if (socket_path != NULL)
    return;
  chosen = mirror_choose (NULL);
  socket_path = chosen->control;
}

const struct mirror *
server_mirror (void)
{
  return chosen;
}

static bool
has_device (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attachment_read (mirror->control, &a);
  return a.device != NULL && a.failure == NULL;
}

/* MIRROR, unless it is NULL, is the one to which CONTROL belongs, for the message. */
static GIOStream *
connect_to (const char *control, const struct mirror *mirror, unsigned int seconds, char **error)
{
  bool is_denied;
  const int fd = rpc_client_connect (control, &is_denied);
  g_autoptr (GSocket) socket = fd != -1 ? g_socket_new_from_fd (fd, NULL) : NULL;

  if (socket != NULL) {
    GSocketConnection *connection = g_socket_connection_factory_create_connection (socket);

    g_socket_set_timeout (socket, seconds);
    g_object_set_data_full (G_OBJECT (socket), "path", g_strdup (control), g_free);
    return G_IO_STREAM (connection);
  }

  g_autofree char *why = g_strconcat ("Could not connect: ", g_strerror (is_denied ? EACCES : errno), NULL);

  if (is_denied)
    *error = g_strdup_printf ("%s: no server answers: %s; it is another user's, so use sudo", control, why);
  else if (mirror != NULL)
    *error = g_strdup_printf ("mirror '%s' is not running (%s: %s); 'dmioctl start %s' starts it, or "
                              "says why not%s", mirror->name, control, why, mirror->name,
                              has_device (mirror) ? "; requests to its device wait for that, or for 'dmioctl detach --force'" : "");
  else
    *error = g_strdup_printf ("%s: no server answers: %s; was nbdkit started with "
                              "control=%s, and does it run?", control, why, control);
  return NULL;
}

GIOStream *
try_to_connect (unsigned int seconds, char **error)
{
  choose_server ();
  return connect_to (socket_path, chosen, seconds, error);
}

GIOStream *
connect_to_server (unsigned int seconds)
{
  g_autofree char *error = NULL;
  GIOStream *stream = try_to_connect (seconds, &error);

  if (stream == NULL)
    die ("%s", error);
  return stream;
}

GVariant *
try_to_call (GIOStream *stream, const char *method, GVariant *params, char **error)
{
  GSocket *socket = g_socket_connection_get_socket (G_SOCKET_CONNECTION (stream));

  return rpc_client_call (g_socket_get_fd (socket), g_object_get_data (G_OBJECT (socket), "path"),
                          g_socket_get_timeout (socket), method, params, error);
}

GVariant *
try_to_call_mirror (const struct mirror *mirror, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);
  g_autoptr (GIOStream) stream = connect_to (mirror->control, NULL, MIRROR_SECONDS, error);

  return stream != NULL ? try_to_call (stream, method, owned, error) : NULL;
}

GVariant *
call (GIOStream *stream, const char *method, GVariant *params)
{
  g_autofree char *error = NULL;
  GVariant *result = try_to_call (stream, method, params, &error);

  if (result == NULL)
    die ("%s", error);
  return result;
}

GVariant *
no_params (void)
{
  return g_variant_new_parsed ("@a{sv} {}");
}
