/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl metrics': prints the metrics of one server or of all, or serves them to Prometheus.
 *
 * Threads: the exporter answers requests in one thread of its own.  The first thread only waits.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "cluster/room.h"
#include "text/exporter.h"
#include "tool/disks/file-systems.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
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

  if (is_new)
    exporter_begin_gauge (family, name, help);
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
  struct gauge gauges[ROOM_GAUGES];

  for (unsigned int i = 0, n = exporter_room_gauges (&room, gauges); i < n; i++)
    add_gauge (all, gauges[i].name, gauges[i].help, labels, gauges[i].value);
  add_gauge (all, "dmio_machine_leftovers", "Its replicas that no volume needs.", labels,
             room.leftovers);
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

static void
add_file_systems (struct families *all, const GPtrArray *mirrors)
{
  g_autoptr (GPtrArray) local = file_systems_count (mirrors, NULL);

  for (guint i = 0; i < local->len; i++) {
    const struct file_system_room *fs = local->pdata[i];
    g_autofree char *labels =
      g_strdup_printf ("device=\"%u:%u\"", major (fs->device), minor (fs->device));

    add_gauge (all, "dmio_file_system_free_bytes", "What is free in a file system with legs.",
               labels, fs->room.free);
    add_gauge (all, "dmio_file_system_promised_bytes", "What its legs can still take.", labels,
               fs->room.promised);
    add_gauge (all, "dmio_file_system_overcommitted", "1 if over 90 % of what is free is promised.",
               labels, room_is_overcommitted (&fs->room));
  }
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
  add_file_systems (&all, mirrors);
  for (unsigned int i = 0; i < all.texts->len; i++) {
    g_autoptr (GString) family = all.texts->pdata[i];

    g_string_append (merged, family->str);
  }
  g_ptr_array_unref (all.texts);
  g_hash_table_unref (all.by_name);
  return g_string_free (g_string_append (merged, "# EOF\n"), FALSE);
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
get_metrics (void *unused, char **error)
{
  if (server_is_named ())
    return get_of_server (error);

  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (error);
  return mirrors != NULL ? merge (mirrors, error) : NULL;
}

/* Serve the metrics over HTTP until the process is ended. */
static void
serve (struct exporter *exporter)
{
  g_autofree char *error = NULL;

  if (!exporter_start (exporter, get_metrics, NULL, &error))
    die ("--listen=%s: %s", options.listen, error);
  for (;;)
    pause ();
}

void
command_metrics (char **unused)
{
  g_autofree char *error = NULL;
  struct exporter *exporter = options.listen != NULL ? exporter_new (options.listen, &error) : NULL;

  if (error != NULL)
    die ("--listen=%s: %s", options.listen, error);

  /* Exit now if the command line means no mirror.  An exporter may start before the first one. */
  if (server_is_named ())
    choose_server ();
  else if (exporter == NULL)
    g_ptr_array_unref (known_mirrors ());
  if (exporter != NULL)
    serve (exporter);

  g_autofree char *text = get_metrics (NULL, &error);
  if (text == NULL)
    die ("%s", error);

  g_autofree char *classic = options.classic ? exporter_classic (text) : NULL;
  printf ("%s", classic ?: text);
}
