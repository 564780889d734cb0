/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands for snapshots.  The server does the work, and goes on with it if dmioctl ends. */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "backup/catalog.h"
#include "backup/replicas.h"
#include "base/escape.h"
#include "control/message.h"
#include "host/call.h"
#include "inspect/stack.h"
#include "tool/backup/backup.h"
#include "tool/backup/rollback-watch.h"
#include "tool/backup/snapshot-rule.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/rpc-client.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

#define POLL_USEC 20000
#define MAX_POLL_USEC 200000
#define REPAIR_SECONDS 120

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

static GVariant *
try_to_ask (const struct server *s, const char *method, GVariant *params, char **error)
{
  return s->callee != NULL ? callee_call (s->callee, method, params, error) :
                             try_to_call (s->stream, method, params, error);
}

/* Returns what the status says of the snapshots. */
static GVariant *
ask (const struct server *s, const char *method, GVariant *params)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_ask (s, method, params, &why);

  if (status == NULL)
    die ("%s", why);
  confirm_print_remarks (status);

  GVariant *snapshots = value_get_object (status, "snapshots");
  if (snapshots == NULL)
    die ("the server is of a release without snapshots; restart it, and try again");
  return snapshots;
}

/* True if the log has no feature, so that releases without snapshots can start the volume. */
static bool
admits_early_releases (const struct server *s)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_ask (s, "status", no_params (), &why);

  if (status == NULL)
    die ("%s", why);

  g_autoptr (GPtrArray) missing = value_get_list (status, "missing_features");
  return missing->len == (guint)__builtin_popcount (DM_LOG_FEATURES);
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
  die_as (REFUSAL_NOT_FOUND, "there is no snapshot '%s'; see 'dmioctl snapshot list'", name);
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

/* Until the snapshot NAME is made. */
static GVariant *
await (const struct server *s, const char *name)
{
  struct progress bar = { stderr, .what = "snapshot" };

  for (gulong usec = POLL_USEC;; g_usleep (usec), usec = MIN (usec + usec / 8, MAX_POLL_USEC)) {
    g_autoptr (GVariant) all = ask (s, "status", no_params ()), snapshot = find (all, name);
    const uint64_t size = value_get_number (snapshot, "size"),
                   left = value_get_number (all, "left");

    if (!is_in_state (snapshot, "making")) {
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
checked_directory (const struct server *s, const char *option, const char *directory)
{
  g_autofree char *given = path_absolute (directory, NULL), *spec = spec_quote (given, "");

  probe_or_die (spec, 0);

  g_autofree char *path = realpath (given, NULL);
  if (*directory == '\0' || path == NULL || !g_file_test (path, G_FILE_TEST_IS_DIR))
    die ("%s%s: is no directory; make it, or name another", option, directory);

  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_ask (s, "status", no_params (), &why);
  if (status == NULL)
    die ("%s", why);
  if (server_mirror () != NULL &&
      stack_lies_on (path, server_mirror ()->socket, value_get_string (status, "uuid")))
    die ("%s%s: lies on this mirror itself; name another", option, directory);
  if (mirrors_use_systemd () && g_regex_match_simple ("^(/var)?/tmp(/|$)", path, G_REGEX_RAW, 0))
    die ("%s%s: the server has a private one, which is emptied when it ends; name another", option,
         directory);
  return message_name (path);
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

static GVariant *
params_for_create (const struct server *s, const char *name)
{
  GVariant *params = named (name);

  if (options.directory != NULL)
    params = message_with (params, "to", checked_directory (s, "--dir ", options.directory));
  if (!snapshot_server_is_revised (try_to_ask, s))
    return params;
  if (options.keep != NULL && snapshot_rule_frees_room (try_to_ask, s, name))
    params = message_with (params, "by_rule", g_variant_new_boolean (TRUE));
  return message_with (params, "attended", g_variant_new_boolean (TRUE));
}

/* The server has to see the end of the connection before anything is thawed. */
static void
take_instant (const struct server *s, GVariant *params)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_ask (s, "snapshot_create", params, &why);

  if (status == NULL && s->stream != NULL)
    g_socket_shutdown (g_socket_connection_get_socket (G_SOCKET_CONNECTION (s->stream)), TRUE, TRUE,
                       NULL);
  if (status == NULL)
    die ("%s", why);
  confirm_print_remarks (status);
}

void
command_snapshot_create (char **arguments)
{
  g_autoptr (GDateTime) now = g_date_time_new_now_local ();
  g_autofree char *date = g_date_time_format (now, "%F-%H%M%S");
  g_autofree char *text = snapshot_rule_complete (arguments[0], date);
  const char *given = take_name (text);
  AUTO_SERVER s = find_server ();
  g_autofree char *name =
    options.keep != NULL ? snapshot_rule_begin (try_to_ask, &s) : g_strdup (given);

  if (options.dry_run)
    return;

  GVariant *params = params_for_create (&s, name);
  struct hook hook = { .pid = 0 };

  g_variant_unref (ask (&s, "status", no_params ()));
  if (isatty (STDIN_FILENO) && admits_early_releases (&s))
    confirm ("releases that know no snapshots will no longer start this volume", "Take it?");
  if (s.stream != NULL) /* nothing stays frozen for a server that hangs */
    g_socket_set_timeout (g_socket_connection_get_socket (G_SOCKET_CONNECTION (s.stream)),
                          hook_timeout ());
  hook_freeze (&hook, options.exec);
  take_instant (&s, params);
  hook_thaw (&hook);

  const bool is_thawed = hook_end (&hook);
  g_autoptr (GVariant) all = await (&s, name);
  report_made (all, name);
  die_forget_undo ();
  if (hook.unwritten != NULL)
    die ("the snapshot is made, but %s", hook.unwritten);
  if (options.keep != NULL)
    snapshot_rule_end (try_to_ask, &s, name);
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
  if (list->len == 0 &&
      terminal_outcome ("there is no snapshot; 'dmioctl snapshot create' takes one"))
    return;
  printf ("%-16s  %-10s  COPIES  %9s  NAME\n", "TIME", "STATE", "ROOM");
  for (guint i = 0; i < list->len; i++) {
    GVariant *each = list->pdata[i];
    g_autofree char *time = text_time (each, "instant"),
                    *room = text_size (value_get_number (each, "room"));

    terminal_row ("%-16s  %-10s  %6" PRIu64 "  %9s  %s", time, value_get_string (each, "state"),
                  value_get_number (each, "copies"), room, value_get_string (each, "name"));
  }
}

void
command_snapshot_delete (char **arguments)
{
  const char *name = take_name (arguments[0]);
  AUTO_SERVER s = find_server ();

  if (!options.force && snapshot_has_device (name) && !snapshot_server_is_revised (try_to_ask, &s))
    die_as (REFUSAL_IN_USE,
            "snapshot '%s' is being read as a device; use 'dmioctl detach' on it first, or --force",
            name);

  g_autoptr (GVariant) all =
    ask (&s, "snapshot_delete",
         options.force ? message_with (named (name), "overwrite", g_variant_new_boolean (TRUE)) :
                         named (name));

  if (options.as_json)
    value_print (all);
  else
    printf ("snapshot %s is deleted\n", name);
}

/* True if any snapshot has no copy. */
static bool
note_missing (GVariant *snapshots)
{
  g_autoptr (GPtrArray) list = value_get_list (snapshots, "list");
  bool any = false;

  for (guint i = 0; i < list->len; i++)
    if (is_in_state (list->pdata[i], "missing")) {
      note ("snapshot '%s' is still missing; name the directory that has its folder, whose name "
            "must end in " POINTS_FOLDER,
            value_get_string (list->pdata[i], "name"));
      any = true;
    }
  return any;
}

void
command_snapshot_use (char **arguments)
{
  g_autofree char *line = escape_line (arguments[0]);
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  g_autoptr (GVariant) all =
    ask (&s, "snapshot_use",
         g_variant_new_parsed ("{'directory': %v}", checked_directory (&s, "", arguments[0])));
  const bool lacks_any = note_missing (all);

  if (options.as_json)
    value_print (all);
  else
    printf ("directory %s keeps a copy of each snapshot%s\n", line,
            lacks_any ? " that is found" : "");
}

/* The directory may be gone, or have become a link.  So a link is followed only if the server does
 * not know its path.
 */
void
command_snapshot_forget (char **arguments)
{
  g_autofree char *given = path_absolute (arguments[0], NULL), *real = realpath (given, NULL);
  g_autofree char *path = g_canonicalize_filename (given, NULL), *line = escape_line (path);
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  GVariant *params = snapshot_server_is_revised (try_to_ask, &s) ?
                       g_variant_new_parsed ("{'directory': %v, 'to': %v, 'attended': <true>}",
                                             message_name (path), message_name (real ?: path)) :
                       g_variant_new_parsed ("{'directory': %v}", message_name (real ?: path));
  g_autoptr (GVariant) all =
    ask (&s, "snapshot_forget",
         message_with (params, "overwrite", g_variant_new_boolean (options.force)));

  if (options.as_json)
    value_print (all);
  else
    printf ("directory %s gets no more snapshots\n", line);
}

/* Returns what the status says of the snapshots when it has ended or failed; or NULL. */
static GVariant *
roll_back (GIOStream *stream, const char *name, char **error)
{
  for (GVariant *status = try_to_call (stream, "snapshot_rollback", named (name), error);
       status != NULL; status = try_to_call (stream, "status", no_params (), error)) {
    g_autoptr (GVariant) all = value_get_object (status, "snapshots");

    g_variant_unref (status);
    if (value_get_string (all, "rollback") == NULL || value_get_string (all, "failure") != NULL)
      return g_steal_pointer (&all);
    g_usleep (POLL_USEC);
  }
  return NULL;
}

/* A rollback has cured all other damage. */
static void
note_lost_blocks (const struct server *s)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_ask (s, "status", no_params (), &why);

  if (status == NULL)
    die ("%s", why);

  g_autoptr (GPtrArray) damage = value_get_list (status, "damage");
  for (guint i = 0; i < damage->len; i++)
    if (g_strcmp0 (value_get_string (damage->pdata[i], "kind"), "repairable") != 0) {
      note (
        "the blocks that the snapshot lacks are still damaged; 'dmioctl scrub status' lists them");
      options.exit_status = BACKUP_EXIT_DAMAGE;
      return;
    }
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

  g_autofree char *why = NULL;
  struct rollback_watch *watch = rollback_watch_begin (name);
  g_autoptr (GVariant) all = roll_back (s.stream, name, &why);
  rollback_watch_end (watch);
  if (all == NULL)
    die ("%s", why);
  if (value_get_string (all, "rollback") != NULL)
    die ("the rollback has not ended: %s; the server tries again, and serves no client until then",
         value_get_string (all, "failure"));
  if (options.as_json)
    value_print (all);
  else
    printf ("the volume is as it was at snapshot %s\n", name);
  if (is_in_state (snapshot, "damaged"))
    note_lost_blocks (&s);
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

  if (admits_early_releases (&s))
    note ("a release that knows no snapshots would serve the volume itself at this URI; 'dmioctl "
          "upgrade' prevents that");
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

static void
add_places (GStrvBuilder *locations, GVariant *snapshots)
{
  g_autoptr (GPtrArray) places = value_get_list (snapshots, "places");

  for (guint i = 0; i < places->len; i++) {
    g_autofree char *location = escape_undo (g_variant_get_string (places->pdata[i], NULL));

    g_strv_builder_add (locations, location);
  }
}

static struct catalog_entry
locate_by_server (const char *name, GStrvBuilder *locations)
{
  AUTO_SERVER s = { .stream = connect_to_server (0) };
  g_autoptr (GVariant) all = ask (&s, "status", no_params ()), snapshot = find_complete (all, name);
  struct catalog_entry e = { value_get_number (snapshot, "id"),
                             is_in_state (snapshot, "whole") ? CATALOG_WHOLE : CATALOG_DAMAGED,
                             value_get_number (snapshot, "size") / DM_IO_SECTOR_SIZE, "" };

  add_places (locations, all);
  g_strlcpy (e.name, name, sizeof e.name);
  return e;
}

/* Tells the volume of rot (B12).  Its server is sought only then. */
struct rot_reporter {
  struct catalog_entry entry;
  struct mirror *mirror; /* if its server is not on this host */
  struct server server;
  uint64_t next;  /* the server has heard of all before this offset */
  bool is_silent; /* it has not told where the copies are */
  bool is_unverified;
};

static bool
reach_server (struct rot_reporter *r, char **error)
{
  struct server *s = &r->server;

  if (r->mirror == NULL) { /* it may have been restarted */
    g_clear_object (&s->stream);
    return (s->stream = try_to_connect (REPAIR_SECONDS, error)) != NULL;
  }
  if (s->callee != NULL)
    return true;
  s->all = known_inventory (NULL, SHARED_TIMEOUT);

  const struct inventory_volume *v = known_volume (s->all, r->mirror);
  if (v == NULL)
    return refuse (error, "its machines do not answer");
  return (s->callee = callee_open (this_host (), v, error)) != NULL;
}

static bool
report_rot (void *reporter, uint64_t offset)
{
  struct rot_reporter *r = reporter;

  if (offset < r->next)
    return false;

  g_autofree char *why = NULL, *at = g_strdup_printf ("%s:%" PRIu64, r->entry.name, offset);
  g_autoptr (GVariant) status =
    reach_server (r, &why) ?
      try_to_ask (&r->server, "snapshot_repair", g_variant_new_parsed ("{'at': <%s>}", at), &why) :
      NULL;
  if (status == NULL)
    note (
      "a copy of snapshot '%s' is damaged, and its volume cannot be told (%s); run a scrub on it",
      r->entry.name, why);
  else if (r->next == 0)
    note ("a copy of snapshot '%s' was damaged; its volume has repaired or listed that",
          r->entry.name);
  r->next = status != NULL ? (offset / FOLDER_MAX_WORK + 1) * FOLDER_MAX_WORK : UINT64_MAX;
  return status != NULL;
}

/* The locations that another host uses may not work here.  Without any, the read reports its error.
 */
static char **
locate_again (void *reporter)
{
  struct rot_reporter *r = reporter;
  g_autoptr (GStrvBuilder) locations = g_strv_builder_new ();
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = r->mirror == NULL && !r->is_silent && reach_server (r, &why) ?
                                  try_to_ask (&r->server, "status", no_params (), &why) :
                                  NULL;
  g_autoptr (GVariant) all = status != NULL ? value_get_object (status, "snapshots") : NULL;

  r->is_silent = all == NULL;
  if (all != NULL)
    add_places (locations, all);
  return g_strv_builder_end (locations);
}

static void
rot_reporter_free (void *reporter)
{
  g_autofree struct rot_reporter *r = reporter;

  server_clear (&r->server);
  g_clear_pointer (&r->mirror, mirror_free);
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
  struct rot_reporter *r = g_new (struct rot_reporter, 1);

  *r = (struct rot_reporter){ e, .mirror = g_steal_pointer (&mirror) };

  struct point *p = catalog_open (
    &e, locations,
    (struct catalog_reader){ DM_BDEV_TIMEOUT, true, report_rot, locate_again, rot_reporter_free, r,
                             options.salvage ? &r->is_unverified : NULL },
    &why);
  if (p == NULL)
    die ("--from %s: %s", text, why);
  if (r->is_unverified)
    note ("--from %s: its label is lost, so its image is copied unverified; check the data", text);
  return p;
}
