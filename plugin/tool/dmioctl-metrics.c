/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl metrics': prints the metrics of the server, or serves them to Prometheus.
 *
 * Threads: libmicrohttpd answers requests in one thread of its own.  The first thread only waits.
 */

#include <config.h>

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <microhttpd.h>

#include "tool/status/status-private.h"
#include "tool/dmioctl-metrics.h"
#include "tool/names.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"

/* How long the server may take, in seconds. */
#define PATIENCE 10

/* Returns the text, or NULL with a message in *ERROR; both to be freed with g_free. */
static char *
get_of_server (char **error)
{
  g_autoptr (GIOStream) stream = try_to_connect (PATIENCE, error);
  g_autoptr (GVariant) answer = stream != NULL ?
    try_to_call (stream, "metrics", no_params (), error) : NULL;

  const char *text = answer != NULL ? value_get_string (answer, "text") : NULL;

  if (text == NULL && *error == NULL)
    *error = g_strdup ("the server has no metrics");
  return g_strdup (text);
}

/* The same for the server that is named, or else for all mirrors. */
static char *
get_metrics (bool classic, char **error)
{
  g_autofree char *text = server_is_named () ? get_of_server (error) : merge_metrics (error);

  return text != NULL && classic ? classic_from_openmetrics (text) : g_steal_pointer (&text);
}

/* Exit now if the command line means no mirror. */
static void
check_choice (void)
{
  if (server_is_named ())
    choose_server ();
  else
    g_ptr_array_unref (mirrors_list_some ());
}

void
print_metrics (bool classic)
{
  g_autofree char *error = NULL, *text = NULL;

  check_choice ();
  text = get_metrics (classic, &error);
  if (text == NULL)
    die ("%s", error);
  printf ("%s", text);
}

/*----------------------------------------------------------------------
 * The HTTP server
 */

static enum MHD_Result
respond (struct MHD_Connection *connection, unsigned int status, const char *type, const char *text)
{
  struct MHD_Response *response =
    MHD_create_response_from_buffer (strlen (text), (void *) text, MHD_RESPMEM_MUST_COPY);
  enum MHD_Result result;

  if (response == NULL)
    return MHD_NO;
  MHD_add_response_header (response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
  result = MHD_queue_response (connection, status, response);
  MHD_destroy_response (response);
  return result;
}

static enum MHD_Result
on_request (void *context, struct MHD_Connection *connection, const char *url, const char *method,
            const char *version, const char *data, size_t *size, void **request)
{
  const bool classic =
    classic_is_preferred (MHD_lookup_connection_value (connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT));
  g_autofree char *error = NULL, *text = NULL;

  if (strcmp (method, MHD_HTTP_METHOD_GET) != 0 && strcmp (method, MHD_HTTP_METHOD_HEAD) != 0)
    return respond (connection, MHD_HTTP_METHOD_NOT_ALLOWED, "text/plain", "only GET is possible\n");
  if (strcmp (url, "/metrics") != 0)
    return respond (connection, MHD_HTTP_NOT_FOUND, "text/plain", "the metrics are at /metrics\n");
  text = get_metrics (classic, &error);
  if (text == NULL)
    return respond (connection, MHD_HTTP_SERVICE_UNAVAILABLE, "text/plain; charset=utf-8", error);
  return respond (connection, MHD_HTTP_OK, classic ? "text/plain; version=0.0.4; charset=utf-8" :
                  "application/openmetrics-text; version=1.0.0; charset=utf-8", text);
}

/* Parse "PORT" or "ADDRESS:PORT"; an address with colons is in brackets.  To be freed with freeaddrinfo. */
static struct addrinfo *
parse_address (const char *text)
{
  const struct addrinfo hints = {
    .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE, .ai_socktype = SOCK_STREAM,
  };
  const char *colon = strrchr (text, ':'), *port = colon != NULL ? colon + 1 : text;
  g_autofree char *host = colon != NULL ? g_strndup (text, colon - text) : g_strdup ("127.0.0.1");
  size_t length = strlen (host);
  struct addrinfo *address;
  int r;

  if (length > 2 && host[0] == '[' && host[length - 1] == ']') {
    host[length - 1] = '\0';
    memmove (host, host + 1, length - 1);
  }
  r = g_ascii_string_to_unsigned (port, 10, 1, UINT16_MAX, NULL, NULL) ?
    getaddrinfo (host, port, &hints, &address) : EAI_SERVICE;
  if (r != 0)
    die ("--listen=%s: give a port, or an IP address, a colon and a port, such as 127.0.0.1:9728: %s",
         text, gai_strerror (r));
  return address;
}

void
serve_metrics (const char *listen)
{
  struct addrinfo *address = parse_address (listen);
  unsigned int flags = MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_ERROR_LOG |
    (address->ai_family == AF_INET6 ? MHD_USE_IPv6 : 0);
  struct MHD_Daemon *daemon;

  check_choice ();
  daemon = MHD_start_daemon (flags, 0, NULL, NULL, on_request, NULL,
                             MHD_OPTION_SOCK_ADDR, address->ai_addr,
                             MHD_OPTION_CONNECTION_TIMEOUT, PATIENCE, MHD_OPTION_END);
  if (daemon == NULL)
    die ("--listen=%s: cannot listen there: %s", listen, g_strerror (errno));
  freeaddrinfo (address);
  for (;;)
    pause ();
}
