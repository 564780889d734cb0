/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#include <microhttpd.h>

#include "config/refuse.h"
#include "text/exporter.h"

#define IDLE_SECONDS 10

struct exporter {
  int fd; /* the daemon owns it, once there is one */
  struct MHD_Daemon *daemon;
  exporter_collect *collect;
  void *context;
};

unsigned int
exporter_room_gauges (const struct room *room, struct gauge gauges[ROOM_GAUGES])
{
  struct gauge *g = gauges;

  *g++ = (struct gauge){ "dmio_machine_replicas", "Its replicas.", room->replicas };
  *g++ = (struct gauge){ "dmio_machine_hanging", "Its replicas that hang.", room->hanging };
  if (!room->has_sizes)
    return g - gauges;
  *g++ =
    (struct gauge){ "dmio_machine_capacity_bytes", "The size of its file system.", room->capacity };
  *g++ = (struct gauge){ "dmio_machine_free_bytes", "What is free there.", room->free };
  *g++ = (struct gauge){ "dmio_machine_used_bytes", "What its replicas use.", room->used };
  *g++ = (struct gauge){ "dmio_machine_promised_bytes", "What its replicas can still take.",
                         room->promised };
  *g++ = (struct gauge){ "dmio_machine_points_bytes",
                         "What only snapshots and older restore points use.", room->points };
  *g++ = (struct gauge){ "dmio_machine_reserved_bytes",
                         "What replicas that are being filled still lack.", room->reserved };
  *g++ =
    (struct gauge){ "dmio_machine_overcommitted", "1 if over 90 % of what is free is promised.",
                    room_is_overcommitted (room) };
  return g - gauges;
}

void
exporter_begin_gauge (GString *text, const char *name, const char *help)
{
  g_string_append_printf (text, "# TYPE %s gauge\n", name);
  if (g_str_has_suffix (name, "_bytes"))
    g_string_append_printf (text, "# UNIT %s bytes\n", name);
  g_string_append_printf (text, "# HELP %s %s\n", name, help);
}

/*----------------------------------------------------------------------
 * The classic text format of Prometheus, version 0.0.4.  It differs only in its comments: it names
 * a counter like its samples, and has no units, no end marker and fewer types.
 */

char *
exporter_classic (const char *text)
{
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  GString *const classic = g_string_new (NULL);
  const char *suffix = "";

  for (char *const *line = lines; *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 4); /* #, keyword, family, rest */
    const char *rest;

    if (**line != '#' && **line != '\0')
      g_string_append_printf (classic, "%s\n", *line);
    if (**line != '#' || g_strv_length (words) < 4 || strcmp (words[1], "UNIT") == 0)
      continue;
    rest = words[3];
    if (strcmp (words[1], "TYPE") == 0) {
      suffix = strcmp (rest, "counter") == 0 ? "_total" : "";
      rest = strcmp (rest, "stateset") == 0 ? "gauge" : rest; /* of older servers */
    }
    g_string_append_printf (classic, "# %s %s%s %s\n", words[1], words[2], suffix, rest);
  }
  return g_string_free (classic, FALSE);
}

/* The highest weight that ACCEPT gives to TYPE by its name; 0 if it does not name it. */
static double
weight_of (const char *accept, const char *type)
{
  g_auto (GStrv) ranges = g_strsplit (accept, ",", 0);
  double best = 0;

  for (char *const *range = ranges; *range != NULL; range++) {
    g_auto (GStrv) parts = g_strsplit (*range, ";", 0);
    double weight = 1;

    if (parts[0] == NULL || g_ascii_strcasecmp (g_strstrip (parts[0]), type) != 0)
      continue;
    for (char *const *part = parts + 1; *part != NULL; part++)
      if (g_ascii_strncasecmp (g_strstrip (*part), "q=", 2) == 0)
        weight = g_ascii_strtod (*part + 2, NULL);
    best = MAX (best, weight);
  }
  return best;
}

/* ACCEPT is the header of a client, or NULL. */
static bool
classic_is_preferred (const char *accept)
{
  return accept != NULL && MAX (weight_of (accept, "text/plain"), weight_of (accept, "text/*")) >
                             weight_of (accept, "application/openmetrics-text");
}

/*----------------------------------------------------------------------
 * HTTP
 */

static enum MHD_Result
respond (struct MHD_Connection *connection, unsigned int status, const char *type, const char *text)
{
  struct MHD_Response *response =
    MHD_create_response_from_buffer (strlen (text), (void *)text, MHD_RESPMEM_MUST_COPY);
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
  const struct exporter *e = context;
  const bool classic = classic_is_preferred (
    MHD_lookup_connection_value (connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT));
  g_autofree char *error = NULL, *text = NULL;

  if (strcmp (method, MHD_HTTP_METHOD_GET) != 0 && strcmp (method, MHD_HTTP_METHOD_HEAD) != 0)
    return respond (connection, MHD_HTTP_METHOD_NOT_ALLOWED, "text/plain",
                    "only GET is possible\n");
  if (strcmp (url, "/metrics") != 0)
    return respond (connection, MHD_HTTP_NOT_FOUND, "text/plain", "the metrics are at /metrics\n");
  text = e->collect (e->context, &error);
  if (text == NULL)
    return respond (connection, MHD_HTTP_SERVICE_UNAVAILABLE, "text/plain; charset=utf-8", error);
  if (!classic)
    return respond (connection, MHD_HTTP_OK,
                    "application/openmetrics-text; version=1.0.0; charset=utf-8", text);

  g_autofree char *converted = exporter_classic (text);
  return respond (connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", converted);
}

/* Parse "PORT" or "ADDRESS:PORT"; an address with colons is in brackets.  To be freed with
 * freeaddrinfo; NULL with *ERROR. */
static struct addrinfo *
parse_address (const char *text, char **error)
{
  const struct addrinfo hints = {
    .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE,
    .ai_socktype = SOCK_STREAM,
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
        getaddrinfo (host, port, &hints, &address) :
        EAI_SERVICE;
  if (r == 0)
    return address;
  refuse (error, "give a port, or an IP address, a colon and a port, such as 127.0.0.1:9728: %s",
          gai_strerror (r));
  return NULL;
}

/* Returns a socket, or -1 with errno. */
static int
listen_at (const struct addrinfo *address)
{
  const int on = 1, fd = socket (address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

  if (fd == -1 ||
      (setsockopt (fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
       (address->ai_family != AF_INET6 ||
        setsockopt (fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) == 0) &&
       bind (fd, address->ai_addr, address->ai_addrlen) == 0 && listen (fd, SOMAXCONN) == 0))
    return fd;

  const int err = errno;
  close (fd);
  errno = err;
  return -1;
}

struct exporter *
exporter_new (const char *address, char **error)
{
  struct addrinfo *parsed = parse_address (address, error);

  if (parsed == NULL)
    return NULL;

  const struct exporter e = { .fd = listen_at (parsed) };
  if (e.fd == -1)
    refuse (error, "cannot listen there: %s", g_strerror (errno));
  freeaddrinfo (parsed);
  return e.fd != -1 ? g_memdup2 (&e, sizeof e) : NULL;
}

/* Without MHD_USE_AUTO it would use select, and a leg server has too many descriptors for that. */
bool
exporter_start (struct exporter *e, exporter_collect *collect, void *context, char **error)
{
  e->collect = collect;
  e->context = context;
  e->daemon = MHD_start_daemon (MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_ITC | MHD_USE_ERROR_LOG, 0,
                                NULL, NULL, on_request, e, MHD_OPTION_LISTEN_SOCKET, e->fd,
                                MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS, MHD_OPTION_END);
  return e->daemon != NULL || refuse (error, "cannot serve HTTP: %s", g_strerror (errno));
}

void
exporter_free (struct exporter *e)
{
  if (e == NULL)
    return;
  if (e->daemon != NULL)
    MHD_stop_daemon (e->daemon);
  else
    close (e->fd);
  g_free (e);
}
