/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands for snapshots.  The server does the work, and goes on with it if dmioctl ends. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "backup/catalog.h"
#include "backup/replicas.h"
#include "base/escape.h"
#include "control/message.h"
#include "host/call.h"
#include "inspect/mounted.h"
#include "tool/backup/backup.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/rpc-client.h"
#include "tool/tool-private.h"

#define POLL_USEC 20000

/* The server of this host; or for a volume on machines, whichever callee_open finds. */
struct server {
  GIOStream *stream;
  struct inventory *all;
  struct callee *callee;
};

static void
server_clear (struct server *s)
{
  callee_close (s->callee);
  g_clear_pointer (&s->all, inventory_free);
  g_clear_object (&s->stream);
}

#define AUTO_SERVER __attribute__ ((cleanup (server_clear))) struct server

static struct server
find_server (void)
{
  g_autoptr (Mirror) mirror = known_mirror_elsewhere ();
  g_autofree char *why = NULL;
  struct server s = { .stream = mirror == NULL ? connect_to_server (0) : NULL };

  if (mirror == NULL)
    return s;
  s.all = known_inventory (NULL, SHARED_TIMEOUT);
  s.callee = callee_open (this_host (), known_volume_or_die (s.all, mirror), &why);
  if (s.callee == NULL)
    die ("%s", why);
  return s;
}

/* Returns what the status says of the snapshots. */
static GVariant *
ask (const struct server *s, const char *method, GVariant *params)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = s->callee != NULL ? callee_call (s->callee, method, params, &why) :
                                                    try_to_call (s->stream, method, params, &why);

  if (status == NULL)
    die ("%s", why);
  confirm_print_remarks (status);

  GVariant *snapshots = value_get_object (status, "snapshots");
  if (snapshots == NULL)
    die ("the server is of a release without snapshots; restart it, and try again");
  return snapshots;
}

/* TEXT is SNAPSHOT or MIRROR@SNAPSHOT.  Returns the former, and chooses the mirror. */
static const char *
take_name (const char *text)
{
  const char *at = strchr (text, '@'), *name = at != NULL ? at + 1 : text;
  g_autofree char *mirror = at != NULL && at > text ? g_strndup (text, at - text) : NULL,
                  *why = NULL;

  if (mirror != NULL &&
      (socket_path != NULL || (mirror_option != NULL && strcmp (mirror, mirror_option) != 0)))
    die ("%s: names a mirror, and so does -m or -s; name one", text);
  if (mirror != NULL && mirror_option == NULL)
    mirror_option = g_steal_pointer (&mirror);
  if (!catalog_check_name (name, &why))
    die ("%s: %s", text, why);
  return name;
}

static GVariant *
find (GVariant *snapshots, const char *name)
{
  g_autoptr (GPtrArray) list = value_get_list (snapshots, "list");

  for (guint i = 0; i < list->len; i++)
    if (g_strcmp0 (value_get_string (list->pdata[i], "name"), name) == 0)
      return g_variant_ref (list->pdata[i]);
  die ("there is no snapshot '%s'; see 'dmioctl snapshot list'", name);
}

static bool
is_in_state (GVariant *snapshot, const char *state)
{
  return g_strcmp0 (value_get_string (snapshot, "state"), state) == 0;
}

static GVariant *
find_complete (GVariant *snapshots, const char *name)
{
  GVariant *snapshot = find (snapshots, name);

  if (is_in_state (snapshot, "making") || is_in_state (snapshot, "incomplete"))
    die ("snapshot '%s' is incomplete; see 'dmioctl snapshot list'", name);
  return snapshot;
}

/* Until the snapshot NAME is made, or the rollback to it has ended or failed. */
static GVariant *
await (const struct server *s, const char *name, const char *what)
{
  struct progress bar = { stderr, .what = what };

  for (;; g_usleep (POLL_USEC)) {
    g_autoptr (GVariant) all = ask (s, "status", no_params ()), snapshot = find (all, name);
    const uint64_t size = value_get_number (snapshot, "size"),
                   left = value_get_number (all, "left");

    if (!is_in_state (snapshot, "making") &&
        (value_get_string (all, "rollback") == NULL || value_get_string (all, "failure") != NULL)) {
      progress_clear (&bar);
      return g_steal_pointer (&all);
    }
    progress_show (&bar, size - MIN (left, size), size, 0);
  }
}

static GVariant *
named (const char *name)
{
  return g_variant_new_parsed ("{'name': <%s>}", name);
}

/* A write to the volume would wait for its own copy, if the directory were on it. */
static GVariant *
with_directory (GVariant *params)
{
  g_autofree char *given = path_absolute (options.directory, NULL), *spec = spec_quote (given, "");
  g_autoptr (GPtrArray) below = g_ptr_array_new_with_free_func (g_free);

  probe_or_die (spec, 0);

  g_autofree char *path = realpath (given, NULL);
  if (*options.directory == '\0' || path == NULL || !g_file_test (path, G_FILE_TEST_IS_DIR))
    die ("--dir %s: is no directory; make it, or name another", options.directory);
  mounted_find_mirrors (path, below);
  if (server_mirror () != NULL &&
      g_ptr_array_find_with_equal_func (below, server_mirror ()->socket, g_str_equal, NULL))
    die ("--dir %s: lies on this mirror itself; name another", options.directory);
  if (mirrors_use_systemd () && g_regex_match_simple ("^(/var)?/tmp(/|$)", path, G_REGEX_RAW, 0))
    die ("--dir %s: the server has a private one, which is emptied when it ends; name another",
         options.directory);
  return message_with (params, "to", message_name (path));
}

static void
report_made (GVariant *all, const char *name)
{
  g_autoptr (GVariant) snapshot = find (all, name);
  g_autofree char *time = text_time (snapshot, "instant");
  const uint64_t copies = value_get_number (snapshot, "copies");

  if (is_in_state (snapshot, "incomplete"))
    die ("snapshot '%s' is incomplete: %s; mend that, delete it, and try again", name,
         value_get_string (all, "failure") ?: "its server has ended");
  if (options.as_json)
    value_print (snapshot);
  else
    printf ("snapshot %s: %s, as of %s, in %" PRIu64 " %s\n", name,
            value_get_string (snapshot, "state"), time, copies, copies == 1 ? "copy" : "copies");
  if (!is_in_state (snapshot, "whole"))
    options.exit_status = BACKUP_EXIT_DAMAGE;
}

void
command_snapshot_create (char **arguments)
{
  g_autoptr (GDateTime) now = g_date_time_new_now_local ();
  g_autofree char *date = g_date_time_format (now, "%F-%H%M%S");
  const char *name = take_name (arguments[0] ?: date);
  AUTO_SERVER s = find_server ();
  GVariant *params = options.directory != NULL ? with_directory (named (name)) : named (name);
  struct hook hook = { .pid = 0 };

  g_variant_unref (ask (&s, "status", no_params ()));
  if (s.stream != NULL) /* nothing stays frozen for a server that hangs */
    g_socket_set_timeout (g_socket_connection_get_socket (G_SOCKET_CONNECTION (s.stream)),
                          hook_timeout ());
  hook_freeze (&hook, options.exec);
  g_variant_unref (ask (&s, "snapshot_create", params));
  hook_thaw (&hook);

  const bool is_thawed = hook_end (&hook);
  g_autoptr (GVariant) all = await (&s, name, "snapshot");
  report_made (all, name);
  die_forget_undo ();
  if (hook.unwritten != NULL)
    die ("the snapshot is made, but %s", hook.unwritten);
  if (!is_thawed)
    options.exit_status = EXIT_FAILURE;
}

void
command_snapshot_list (char **unused)
{
  AUTO_SERVER s = find_server ();
  g_autoptr (GVariant) all = ask (&s, "snapshot_list", no_params ()),
                       json = g_variant_lookup_value (all, "list", NULL);
  g_autoptr (GPtrArray) list = value_get_list (all, "list");

  if (options.as_json) {
    value_print (json);
    return;
  }
  printf ("%-16s  %-10s  COPIES  %9s  NAME\n", "TIME", "STATE", "ROOM");
  for (guint i = 0; i < list->len; i++) {
    GVariant *each = list->pdata[i];
    g_autofree char *time = text_time (each, "instant"),
                    *room = text_size (value_get_number (each, "room"));

    printf ("%-16s  %-10s  %6" PRIu64 "  %9s  %s\n", time, value_get_string (each, "state"),
            value_get_number (each, "copies"), room, value_get_string (each, "name"));
  }
}

void
command_snapshot_delete (char **arguments)
{
  const char *name = take_name (arguments[0]);
  AUTO_SERVER s = find_server ();
  g_autoptr (GVariant) all =
    ask (&s, "snapshot_delete",
         options.force ? message_with (named (name), "overwrite", g_variant_new_boolean (TRUE)) :
                         named (name));

  if (options.as_json)
    value_print (all);
  else
    printf ("snapshot %s is deleted\n", name);
}

/* Only the host that serves the volume knows its clients and its device. */
void
command_snapshot_rollback (char **arguments)
{
  const char *name = take_name (arguments[0]);
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  g_autoptr (GVariant) before = ask (&s, "status", no_params ()),
                       snapshot = find_complete (before, name);
  g_autofree char *time = text_time (snapshot, "instant");
  g_autofree char *warning =
    g_strdup_printf ("a rollback discards all that was written since %s", time);

  if (!options.yes && !confirm (warning, "Roll it back?"))
    die ("%s; say --yes, and to keep that, take a snapshot first", warning);
  g_variant_unref (ask (&s, "snapshot_rollback", named (name)));

  g_autoptr (GVariant) all = await (&s, name, "rollback");
  if (value_get_string (all, "rollback") != NULL)
    die ("the rollback has not ended: %s; the server tries again, and serves no client until then",
         value_get_string (all, "failure"));
  if (options.as_json)
    value_print (all);
  else
    printf ("the volume is as it was at snapshot %s\n", name);
}

void
snapshot_print_uri (const char *text)
{
  const char *name = take_name (text);
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  g_autoptr (GVariant) all = ask (&s, "status", no_params ()), snapshot = find_complete (all, name);
  g_autofree char *plain = mirror_uri (server_mirror ());
  g_autofree char *uri =
    g_strconcat ("nbd+unix:///", value_get_string (snapshot, "export"), strchr (plain, '?'), NULL);

  if (options.as_json)
    value_print (g_variant_new_parsed ("{'name': <%s>, 'uri': <%s>}", server_mirror ()->name, uri));
  else
    printf ("%s\n", uri);
}

/*----------------------------------------------------------------------
 * create --from, which reads the copies itself
 */

bool
snapshot_is_meant (const char *text)
{
  const char *at = strchr (text, '@');
  g_autofree char *name = at != NULL ? g_strndup (text, at - text) : NULL;
  g_autofree char *label = g_strconcat (name ?: "", BACKUP_SIDECAR, NULL),
                  *folder = g_strconcat (name ?: "", POINTS_FOLDER, NULL);

  if (name == NULL || mirror_check_name (name) != NULL || g_file_test (text, G_FILE_TEST_EXISTS))
    return false;

  g_autoptr (Mirror) mirror = mirror_new (name);
  return g_file_test (mirror->config, G_FILE_TEST_EXISTS) ||
         !(g_file_test (label, G_FILE_TEST_EXISTS) || g_file_test (folder, G_FILE_TEST_EXISTS) ||
           g_file_test (name, G_FILE_TEST_IS_SYMLINK));
}

static struct catalog_entry
locate_on_machines (const struct mirror *mirror, const char *name, GStrvBuilder *locations)
{
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  const struct inventory_volume *v = known_volume_or_die (all, mirror);

  for (guint i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);
    g_autofree char *location = leg->is_found ? replicas_location (leg->place) : NULL;

    if (location != NULL)
      g_strv_builder_add (locations, location);
  }
  return catalog_find (v->log->record, name, 0);
}

static struct catalog_entry
locate_by_server (const char *name, GStrvBuilder *locations)
{
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  g_autoptr (GVariant) all = ask (&s, "status", no_params ()), snapshot = find_complete (all, name);
  g_autoptr (GPtrArray) places = value_get_list (all, "places");
  struct catalog_entry e = { value_get_number (snapshot, "id"), CATALOG_WHOLE,
                             value_get_number (snapshot, "size") / DM_IO_SECTOR_SIZE, "" };

  for (guint i = 0; i < places->len; i++) {
    g_autofree char *location = escape_undo (g_variant_get_string (places->pdata[i], NULL));

    g_strv_builder_add (locations, location);
  }
  g_strlcpy (e.name, name, sizeof e.name);
  return e;
}

struct point *
snapshot_open (const char *text)
{
  const char *name = take_name (text);
  g_autoptr (Mirror) mirror = known_mirror_elsewhere ();
  g_autoptr (GStrvBuilder) builder = g_strv_builder_new ();
  const struct catalog_entry e =
    mirror != NULL ? locate_on_machines (mirror, name, builder) : locate_by_server (name, builder);
  g_auto (GStrv) locations = g_strv_builder_end (builder);
  g_autofree char *why = NULL;
  struct point *p = catalog_open (&e, locations, DM_BDEV_TIMEOUT, &why);

  if (p == NULL)
    die ("--from %s: %s", text, why);
  return p;
}
