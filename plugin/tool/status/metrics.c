/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl metrics': prints the metrics of one server or of all, or serves them to Prometheus.
 *
 * Threads: libmicrohttpd answers requests in one thread of its own.  The first thread only waits.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <microhttpd.h>

#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/room.h"
#include "tool/options.h"
#include "tool/status/overview.h"
#include "tool/status/status-private.h"
#include "tool/tool-private.h"

/*----------------------------------------------------------------------
 * The metrics of all mirrors as one text.  All samples of a family have to follow its comments, and
 * these may stand only once.  Servers of different releases have different families.
 */

#define TYPE_LINE "# TYPE "

struct families {
  GPtrArray *texts;    /* GString: comments and samples, in the order of their first appearance */
  GHashTable *by_name; /* the same */
};

static GString *
find_family (struct families *all, const char *type_line, bool *is_new)
{
  const char *const begin = type_line + strlen (TYPE_LINE);
  g_autofree char *name = g_strndup (begin, strcspn (begin, " "));
  GString *family = g_hash_table_lookup (all->by_name, name);

  *is_new = family == NULL;
  if (family == NULL) {
    family = g_string_new (NULL);
    g_ptr_array_add (all->texts, family);
    g_hash_table_insert (all->by_name, g_steal_pointer (&name), family);
  }
  return family;
}

static void
append_sample (GString *family, const char *line, const char *mirror)
{
  const int length = (int)strcspn (line, "{ ");
  const char *const rest = line + length;

  g_string_append_printf (family, "%.*s{mirror=\"%s\"%s%s\n", length, line, mirror,
                          rest[0] == '{' ? "," : "}", rest[0] == '{' ? rest + 1 : rest);
}

static void
add_text (struct families *all, const char *text, const char *mirror)
{
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  GString *family = NULL;
  bool is_new = false;

  for (char *const *line = lines; *line != NULL; line++) {
    if (g_str_has_prefix (*line, TYPE_LINE))
      family = find_family (all, *line, &is_new);
    if (family == NULL || **line == '\0' || strcmp (*line, "# EOF") == 0)
      continue;
    if (**line != '#')
      append_sample (family, *line, mirror);
    else if (is_new)
      g_string_append_printf (family, "%s\n", *line);
  }
}

static void
add_gauge (struct families *all, const char *name, const char *help, const char *labels,
           uint64_t value)
{
  g_autofree char *type = g_strconcat (TYPE_LINE, name, " gauge", NULL);
  bool is_new;
  GString *family = find_family (all, type, &is_new);

  if (is_new) {
    g_string_append_printf (family, "%s\n", type);
    if (g_str_has_suffix (name, "_bytes"))
      g_string_append_printf (family, "# UNIT %s bytes\n", name);
    g_string_append_printf (family, "# HELP %s %s\n", name, help);
  }
  g_string_append_printf (family, "%s{%s} %" PRIu64 "\n", name, labels, value);
}

/* Two volumes on different machines can have one name. */
static void
add_volume (struct families *all, const struct overview_row *row)
{
  g_autofree char *labels = g_strdup_printf ("mirror=\"%s\",uuid=\"%s\"", row->name,
                                             row->volume != NULL ? row->volume->uuid : "");
  g_autofree char *where =
    g_strdup_printf ("%s,where=\"%s\"", labels, overview_served_name (row->served));

  add_gauge (all, "dmio_volume_served",
             "Where a volume on machines is served: here, elsewhere, nowhere or unknown.", where,
             1);
  add_gauge (all, "dmio_volume_whole", "1 if all its legs and voters work.", labels, row->is_whole);
  add_gauge (all, "dmio_volume_takeover", "1 if another host could serve it now.", labels,
             row->can_take_over);
}

static void
add_machine (struct families *all, const struct inventory *inventory,
             const struct inventory_machine *m)
{
  g_autofree char *address = g_uri_escape_string (
    m->address,
    G_URI_RESERVED_CHARS_GENERIC_DELIMITERS G_URI_RESERVED_CHARS_SUBCOMPONENT_DELIMITERS "%",
    FALSE);
  g_autofree char *labels = g_strdup_printf ("machine=\"%s\"", address);

  add_gauge (all, "dmio_machine_up", "1 if its leg server answers.", labels, m->survey != NULL);
  if (m->survey == NULL)
    return;

  const struct room room = room_of (inventory, m);
  add_gauge (all, "dmio_machine_replicas", "Its replicas.", labels, room.replicas);
  add_gauge (all, "dmio_machine_hanging", "Its replicas that hang.", labels, room.hanging);
  add_gauge (all, "dmio_machine_leftovers", "Its replicas that no volume needs.", labels,
             room.leftovers);
  if (!room.has_sizes)
    return;
  add_gauge (all, "dmio_machine_capacity_bytes", "The size of its file system.", labels,
             room.capacity);
  add_gauge (all, "dmio_machine_free_bytes", "What is free there.", labels, room.free);
  add_gauge (all, "dmio_machine_used_bytes", "What its replicas use.", labels, room.used);
  add_gauge (all, "dmio_machine_promised_bytes", "What writes to its legs can still take.", labels,
             room.promised);
}

static void
add_machines (struct families *all, const struct overview *o)
{
  g_autoptr (GPtrArray) machines = overview_machines (o);

  for (unsigned int i = 0; i < o->rows->len; i++)
    if (OVERVIEW_ROW (o, i)->is_on_machines)
      add_volume (all, OVERVIEW_ROW (o, i));
  for (unsigned int i = 0; i < machines->len; i++)
    add_machine (all, o->all, machines->pdata[i]);
}

/* Each sample of a server gets the label "mirror", and dmio_up says which have answered. */
static char *
merge (GPtrArray *mirrors, char **error)
{
  const struct overview_wish wish = { "metrics", RPC_CLIENT_TIMEOUT, known_timeout (), false };
  g_autoptr (Overview) o = overview_take (mirrors, &wish, error);

  if (o == NULL)
    return NULL;

  const GPtrArray *answers = o->answers;
  struct families all = {
    .texts = g_ptr_array_new (),
    .by_name = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL),
  };
  GString *merged =
    g_string_new (TYPE_LINE "dmio_up gauge\n"
                            "# HELP dmio_up 1 if the server of a known mirror runs and answers.\n");

  for (unsigned int i = 0; i < answers->len; i++) {
    const struct answer *answer = answers->pdata[i];
    const char *text = value_get_string (answer->result, "text");

    append_sample (merged, text != NULL ? "dmio_up 1" : "dmio_up 0", answer->mirror->name);
    if (text != NULL)
      add_text (&all, text, answer->mirror->name);
  }
  add_machines (&all, o);
  for (unsigned int i = 0; i < all.texts->len; i++) {
    g_autoptr (GString) family = all.texts->pdata[i];

    g_string_append (merged, family->str);
  }
  g_ptr_array_unref (all.texts);
  g_hash_table_unref (all.by_name);
  return g_string_free (g_string_append (merged, "# EOF\n"), FALSE);
}

/*----------------------------------------------------------------------
 * The classic text format of Prometheus, version 0.0.4.  It differs only in its comments: it names
 * a counter like its samples, and has no units, no end marker and fewer types.
 */

static char *
classic_from_openmetrics (const char *text)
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
 * The command
 */

/* Returns the text, or NULL with a message in *ERROR; both to be freed with g_free. */
static char *
get_of_server (char **error)
{
  g_autoptr (GIOStream) stream = try_to_connect (SERVER_SECONDS, error);
  g_autoptr (GVariant) answer =
    stream != NULL ? try_to_call (stream, "metrics", no_params (), error) : NULL;
  const char *text = value_get_string (answer, "text");

  if (text == NULL && *error == NULL)
    *error = g_strdup ("the server has no metrics");
  return g_strdup (text);
}

/* The same for the server that is named, or else for all mirrors. */
static char *
get_metrics (bool classic, char **error)
{
  g_autoptr (GPtrArray) mirrors = server_is_named () ? NULL : mirrors_try_to_list (error);
  g_autofree char *text = server_is_named () ? get_of_server (error) :
                          mirrors != NULL    ? merge (mirrors, error) :
                                               NULL;

  return text != NULL && classic ? classic_from_openmetrics (text) : g_steal_pointer (&text);
}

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
  const bool classic = classic_is_preferred (
    MHD_lookup_connection_value (connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT));
  g_autofree char *error = NULL, *text = NULL;

  if (strcmp (method, MHD_HTTP_METHOD_GET) != 0 && strcmp (method, MHD_HTTP_METHOD_HEAD) != 0)
    return respond (connection, MHD_HTTP_METHOD_NOT_ALLOWED, "text/plain",
                    "only GET is possible\n");
  if (strcmp (url, "/metrics") != 0)
    return respond (connection, MHD_HTTP_NOT_FOUND, "text/plain", "the metrics are at /metrics\n");
  text = get_metrics (classic, &error);
  if (text == NULL)
    return respond (connection, MHD_HTTP_SERVICE_UNAVAILABLE, "text/plain; charset=utf-8", error);
  return respond (connection, MHD_HTTP_OK,
                  classic ? "text/plain; version=0.0.4; charset=utf-8" :
                            "application/openmetrics-text; version=1.0.0; charset=utf-8",
                  text);
}

/* Parse "PORT" or "ADDRESS:PORT"; an address with colons is in brackets.  To be freed with
 * freeaddrinfo. */
static struct addrinfo *
parse_address (const char *text)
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
  if (r != 0)
    die (
      "--listen=%s: give a port, or an IP address, a colon and a port, such as 127.0.0.1:9728: %s",
      text, gai_strerror (r));
  return address;
}

/* Serve the metrics over HTTP until the process is ended. */
static void
serve (struct addrinfo *address)
{
  unsigned int flags = MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_ERROR_LOG |
                       (address->ai_family == AF_INET6 ? MHD_USE_IPv6 : 0);

  if (MHD_start_daemon (flags, 0, NULL, NULL, on_request, NULL, MHD_OPTION_SOCK_ADDR,
                        address->ai_addr, MHD_OPTION_CONNECTION_TIMEOUT, SERVER_SECONDS,
                        MHD_OPTION_END) == NULL)
    die ("--listen=%s: cannot listen there: %s", options.listen, g_strerror (errno));
  freeaddrinfo (address);
  for (;;)
    pause ();
}

void
command_metrics (char **unused)
{
  struct addrinfo *address = options.listen != NULL ? parse_address (options.listen) : NULL;
  g_autofree char *error = NULL, *text = NULL;

  /* Exit now if the command line means no mirror. */
  if (server_is_named ())
    choose_server ();
  else
    g_ptr_array_unref (known_mirrors ());
  if (address != NULL)
    serve (address);
  text = get_metrics (options.classic, &error);
  if (text == NULL)
    die ("%s", error);
  printf ("%s", text);
}
