/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connection of dmioctl to the server. */

#include <config.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include <gio/gunixsocketaddress.h>
#include <jsonrpc-glib.h>

#include "control/attachment.h"
#include "control/control-socket.h"
#include "tool/names.h"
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

GIOStream *
try_to_connect (unsigned int seconds, char **error)
{
  g_autoptr (GSocketAddress) address = NULL;
  g_autoptr (GSocketClient) client = g_socket_client_new ();
  g_autoptr (GError) problem = NULL;
  GSocketConnection *connection;

  choose_server ();
  g_autofree char *status = control_socket_status_path (socket_path);
  g_socket_client_set_timeout (client, seconds);
  address = g_unix_socket_address_new (socket_path);
  connection = g_socket_client_connect (client, G_SOCKET_CONNECTABLE (address),
                                        NULL, &problem);
  if (g_error_matches (problem, G_IO_ERROR, G_IO_ERROR_PERMISSION_DENIED) && status != NULL) {
    g_autoptr (GSocketAddress) other = g_unix_socket_address_new (status);

    connection = g_socket_client_connect (client, G_SOCKET_CONNECTABLE (other), NULL, NULL);
  }
  if (connection == NULL && g_error_matches (problem, G_IO_ERROR, G_IO_ERROR_PERMISSION_DENIED))
    *error = g_strdup_printf ("%s: no server answers: %s; it is another user's, so use sudo", socket_path,
                              problem->message);
  else if (connection == NULL && chosen != NULL)
    *error = g_strdup_printf ("mirror '%s' is not running (%s: %s); 'dmioctl start %s' starts it, or "
                              "says why not%s", chosen->name, socket_path, problem->message, chosen->name,
                              has_device (chosen) ? "; requests to its device wait for that, or for 'dmioctl detach --force'" : "");
  else if (connection == NULL)
    *error = g_strdup_printf ("%s: no server answers: %s; was nbdkit started with "
                              "control=%s, and does it run?", socket_path, problem->message,
                              socket_path);
  return (GIOStream *) connection;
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

static bool
send_request (GIOStream *stream, const char *method, GVariant *params, GError **error)
{
  g_autoptr (JsonrpcOutputStream) out =
    jsonrpc_output_stream_new (g_io_stream_get_output_stream (stream));
  g_autoptr (GVariant) message = NULL;
  GVariantDict dict;

  g_variant_dict_init (&dict, NULL);
  g_variant_dict_insert (&dict, "jsonrpc", "s", "2.0");
  g_variant_dict_insert (&dict, "id", "x", G_GINT64_CONSTANT (1));
  g_variant_dict_insert (&dict, "method", "s", method);
  g_variant_dict_insert_value (&dict, "params", params);
  message = g_variant_ref_sink (g_variant_dict_end (&dict));
  g_filter_output_stream_set_close_base_stream
    (G_FILTER_OUTPUT_STREAM (out), FALSE);
  return jsonrpc_output_stream_write_message (out, message, NULL, error);
}

static GVariant *
receive_answer (GIOStream *stream, GError **error)
{
  g_autoptr (JsonrpcInputStream) in =
    jsonrpc_input_stream_new (g_io_stream_get_input_stream (stream));
  GVariant *message = NULL;

  g_filter_input_stream_set_close_base_stream (G_FILTER_INPUT_STREAM (in),
                                               FALSE);
  return jsonrpc_input_stream_read_message (in, NULL, &message, error) ? message : NULL;
}

GVariant *
try_to_call (GIOStream *stream, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) answer = NULL, problem = NULL;
  g_autoptr (GError) failure = NULL;
  GVariant *result = NULL;
  const char *text;

  if (send_request (stream, method, params, &failure))
    answer = receive_answer (stream, &failure);
  else if (g_error_matches (failure, G_IO_ERROR, G_IO_ERROR_BROKEN_PIPE))
    answer = receive_answer (stream, NULL); /* a server that refuses a client says why */
  if (answer != NULL && g_variant_is_of_type (answer, G_VARIANT_TYPE_VARDICT)) {
    problem = g_variant_lookup_value (answer, "error", G_VARIANT_TYPE_VARDICT);
    result = g_variant_lookup_value (answer, "result", G_VARIANT_TYPE_VARDICT);
  }
  if (problem != NULL && g_variant_lookup (problem, "message", "&s", &text))
    *error = g_strdup (text);
  else if (answer == NULL)
    *error = g_strdup_printf ("%s: the server has ended the connection: %s", socket_path,
                              failure != NULL ? failure->message : "no answer");
  else if (result == NULL)
    *error = g_strdup_printf ("%s: the server has answered something else than an object",
                              socket_path);
  return result;
}

GVariant *
try_to_call_mirror (const struct mirror *mirror, const char *method, GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);
  char *const before = socket_path;

  socket_path = mirror->control;
  g_autoptr (GIOStream) stream = try_to_connect (MIRROR_SECONDS, error);
  GVariant *result = stream != NULL ? try_to_call (stream, method, owned, error) : NULL;
  socket_path = before;
  return result;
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
