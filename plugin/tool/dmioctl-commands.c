/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What each command of dmioctl does. */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <gio/gio.h>
#include <json-glib/json-glib.h>

#include "base/escape.h"
#include "base/value.h"
#include "cluster/machine.h"
#include "tool/attach/supervisor.h"
#include "tool/attach/attach.h"
#include "tool/dmioctl-check.h"
#include "tool/service/boot-mounts.h"
#include "tool/status/clients.h"
#include "tool/dmioctl-commands.h"
#include "tool/confirm.h"
#include "tool/dmioctl-events.h"
#include "tool/status/health.h"
#include "tool/disks/label.h"
#include "tool/dmioctl-metrics.h"
#include "tool/create/new-file.h"
#include "tool/status/status-private.h"
#include "tool/dmioctl-scrub.h"
#include "tool/dmioctl-server.h"
#include "tool/status/short-names.h"
#include "tool/rpc-client.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* Of scrub start --wait: the list of damage is not empty. */
#define EXIT_DAMAGE 2

static void
print_json (GVariant *value)
{
  g_autoptr (JsonNode) node = json_gvariant_serialize (value);

  value_print_node (node);
}

/* Call a method that answers with a status, and let PRINT print of that what matters.  PARAMS may be
 * floating.
 */
static void
call_and_print (GIOStream *stream, const char *method, GVariant *params,
                void (*print) (GVariant *status))
{
  g_autoptr (GVariant) status = call (stream, method, params);

  if (options.as_json)
    print_json (status);
  else
    print (status);
}

/* For a method without parameters. */
static void
call_alone (const char *method, void (*print) (GVariant *status))
{
  g_autoptr (GIOStream) stream = connect_to_server (0);

  call_and_print (stream, method, no_params (), print);
}

/* Show the status again each second, until the process is ended. */
static void
watch_status (void)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);

  if (!isatty (STDOUT_FILENO))
    die ("status --watch: this is no terminal; 'dmioctl events' is for programs");
  for (;;) {
    g_autoptr (GVariant) status = call (stream, "status", no_params ());

    text_draw_status (status);
    status_print_health (status);
    fflush (stdout);
    g_usleep (G_USEC_PER_SEC);
  }
}

static void
print_scrub (GVariant *status)
{
  g_autoptr (GVariant) scrub = g_variant_lookup_value (status, "scrub", G_VARIANT_TYPE_VARDICT);

  if (scrub != NULL)
    scrub_print (scrub);
}

static void
print_status (GVariant *status)
{
  g_autoptr (GVariant) device = g_variant_lookup_value (status, "device", G_VARIANT_TYPE_VARDICT);
  g_autofree char *path = device != NULL ? value_get_line (device, "path") : NULL;
  g_autofree char *clients = clients_describe (status);

  text_print_status (status);
  scrub_print_integrity (status, false);
  print_scrub (status);
  if (path != NULL)
    printf ("device: %s\n", path);
  if (clients != NULL)
    printf ("clients: %s\n", clients);
  status_print_health (status);
}

/* NAME is NULL for a server that was named by its socket. */
static void
print_for_people (const char *name, GVariant *status)
{
  report_status (name, status);
  if (options.verbose || !g_variant_lookup (status, "health", "*", NULL)) { /* 0.1.0 names no problems */
    printf ("\n");
    print_status (status);
  }
}

/* The status that -m would show, under the name by which dmioctl knows the mirror. */
static void
print_answer_as_json (const struct answer *answer)
{
  g_autoptr (GVariant) object = NULL;
  g_autoptr (JsonNode) node = NULL;
  JsonObject *members;

  object = answer->result != NULL ? g_variant_ref (answer->result) : g_variant_ref_sink (no_params ());
  node = json_gvariant_serialize (object);
  members = json_node_get_object (node);
  json_object_set_string_member (members, "name", answer->mirror->name);
  if (answer->result == NULL)
    json_object_set_string_member (members, "error", answer->error);
  value_print_node (node);
}

static void
print_answer (const struct answer *answer)
{
  const char *name = answer->mirror->name;
  g_autofree char *error = answer->error != NULL ? escape_line (answer->error) : NULL;

  if (terminal_is_there () && answer->result != NULL)
    print_for_people (name, answer->result);
  else if (terminal_is_there ())
    report_silence (answer);
  else if (answer->is_stopped)
    printf ("mirror %s %s; 'dmioctl start %s' starts it, or says why not\n", name, error, name);
  else if (answer->result == NULL)
    printf ("mirror %s %s\n", name, error);
  else {
    printf ("mirror %s\n", name);
    print_status (answer->result);
  }
  if (!terminal_is_there () && answer->result == NULL && supervisor_is_there (answer->mirror))
    printf ("requests to its device wait; 'dmioctl detach --force %s' lets them fail\n", name);
}

static void
print_all_mirrors (void)
{
  g_autoptr (GPtrArray) mirrors = mirrors_list_some ();
  unsigned int silent = 0;

  if (mirror_option != NULL) {
    g_ptr_array_set_size (mirrors, 0);
    g_ptr_array_add (mirrors, mirror_find (mirror_option));
  }
  g_autoptr (GPtrArray) answers = rpc_client_ask_all (mirrors, "status", SURVEY_PATIENCE);

  for (guint i = 0; i < answers->len; i++) {
    const struct answer *answer = answers->pdata[i];

    if (i > 0 && !options.as_json)
      printf ("\n");
    (options.as_json ? print_answer_as_json : print_answer) (answer);
    silent += answer->result == NULL;
  }
  if (silent > 0 && terminal_is_there () && !options.as_json)
    options.exit_status = EXIT_FAILURE;
  else if (silent > 0)
    die ("no status of %u of %u mirrors", silent, answers->len);
}

static void
print_named_status (GVariant *status)
{
  g_autofree char *name = value_get_line (status, "name");

  if (terminal_is_there ()) {
    print_for_people (NULL, status);
    return;
  }
  if (*name != '\0')
    printf ("mirror %s\n", name);
  print_status (status);
}

void
command_status (char **unused)
{
  if (socket_path == NULL && geteuid () == 0)
    supervisor_remove_dead_links (NULL);
  mirrors_show_roots ();
  if (options.check)
    options.exit_status = check_status ();
  else if (options.watch)
    watch_status ();
  else if (server_is_named () && !(mirror_option != NULL && terminal_is_there () && !options.as_json))
    call_alone ("status", print_named_status);
  else
    print_all_mirrors ();
}

void
command_events (char **unused)
{
  follow_events (options.exec, options.since, options.timeout, terminal_is_there () && !options.as_json);
}

void
command_metrics (char **unused)
{
  if (options.listen != NULL)
    serve_metrics (options.listen);
  print_metrics (options.classic);
}

/* Returns the server's name for the leg that the command status shows as TEXT, or NULL. */
static char *
find_shown (GVariant *status, const char *text)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  g_autofree char *name = escape_name (text);
  guint i;

  for (i = 0; i < legs->len; i++) {
    g_autofree char *spec = NULL, *shown = NULL, *given = NULL;

    if (!g_variant_lookup (legs->pdata[i], "spec", "s", &spec))
      continue;
    g_variant_lookup (legs->pdata[i], "name", "s", &given);
    shown = escape_line (spec);
    if (strcmp (spec, name) == 0 || strcmp (shown, text) == 0 ||
        g_strcmp0 (given, name) == 0)
      return g_steal_pointer (&spec);
  }
  return NULL;
}

/* What an argument is meant to name. */
enum meaning { OLD_LEG = 1, NEW_PLACE = 2 };

/* Returns TEXT, the number, name or SPEC of a leg, as the server expects it: with absolute paths, since
 * it may run in another directory.  A new file is made if the options say so.
 */
static char *
name_place (GIOStream *stream, const char *text, unsigned int meanings)
{
  g_autoptr (GVariant) status = NULL;
  g_autofree char *error = NULL, *absolute = NULL;
  AUTO_MACHINE machine = { .address = NULL };
  struct spec *spec;
  char *shown;

  if (text[strspn (text, "0123456789")] == '\0')
    return g_strdup (text);
  status = call (stream, "status", no_params ());
  shown = find_shown (status, text);
  if (shown == NULL && meanings & OLD_LEG)
    shown = short_names_find (status, text, meanings & NEW_PLACE && new_file_is_wanted ());
  if (meanings & NEW_PLACE && (shown == NULL || g_path_is_absolute (text)))
    new_file_make (stream, text);
  if (shown != NULL)
    return shown;
  if (machine_parse (&machine, text) && machine.is_witness) {
    g_autofree char *address = spec_quote (machine.address, "");

    absolute = g_strconcat (address, MACHINE_WITNESS, NULL);
    return escape_name (absolute);
  }
  spec = spec_parse_region (text, &error);
  if (spec == NULL)
    die ("%s", error);
  absolute = spec_absolute_text (spec);
  spec_unref (spec);
  return escape_name (absolute);
}

static char *
name_leg (GIOStream *stream, const char *text)
{
  return name_place (stream, text, OLD_LEG);
}

/* LEG and TO are the method's parameters of that name, as the server expects them; TO may be NULL.
 * Returns the status.
 */
static GVariant *
change_leg (GIOStream *stream, const char *method, const char *leg, const char *to)
{
  GVariantDict params;

  g_variant_dict_init (&params, NULL);
  g_variant_dict_insert (&params, "leg", "s", leg);
  if (to != NULL)
    g_variant_dict_insert (&params, "to", "s", to);
  if (options.full)
    g_variant_dict_insert (&params, "full", "b", TRUE);
  if (options.overwrite)
    g_variant_dict_insert (&params, "overwrite", "b", TRUE);
  return call_confirmed (stream, method, &params, NULL);
}

/* A leg that has been added comes back in a moment, if it can.  Frees STATUS, and returns the one after
 * that.
 */
static GVariant *
await_return (GIOStream *stream, const char *leg, GVariant *status)
{
  unsigned int tries;

  for (tries = 20; tries > 0 && text_has_failed (status, leg); tries--) {
    g_variant_unref (status);
    g_usleep (G_USEC_PER_SEC / 10);
    status = call (stream, "status", no_params ());
  }
  return status;
}

/* Change the leg that the user calls TEXT, and print the line of it, or of the region SPEC if that is
 * not NULL.
 */
static void
change_place (const char *method, const char *text, const char *spec)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_place (stream, text, spec == NULL ? OLD_LEG | NEW_PLACE : OLD_LEG);
  g_autofree char *to = spec != NULL ? name_place (stream, spec, NEW_PLACE) : NULL;
  g_autoptr (GVariant) status = change_leg (stream, method, leg, to);

  die_forget_undo ();
  boot_mounts_record (server_mirror (), status);
  if (strcmp (method, "add") == 0)
    status = await_return (stream, leg, status);
  if (options.as_json)
    print_json (status);
  else
    text_print_leg (status, to != NULL ? to : leg);
}

void
command_fail (char **arguments)
{
  change_place ("fail", arguments[0], NULL);
}

void
command_add (char **arguments)
{
  change_place ("add", arguments[0], NULL);
}

void
command_remove (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_leg (stream, arguments[0]);
  g_autoptr (GVariant) status = change_leg (stream, "remove", leg, NULL);
  g_autofree char *volume = text_volume (status), *line = escape_line (leg);

  boot_mounts_record (server_mirror (), status);
  if (options.as_json)
    print_json (status);
  else
    printf ("region %s is removed; %s\n", line, volume);
}

void
command_replace (char **arguments)
{
  if (options.cancel == (arguments[1] != NULL))
    die ("replace: name the region that takes the place of '%s', or say --cancel", arguments[0]);
  change_place ("replace", arguments[0], arguments[1]);
}

void
command_move (char **arguments)
{
  change_place ("move", arguments[0], arguments[1]);
}

void
command_rename (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_leg (stream, arguments[0]);
  g_autofree char *name = escape_name (arguments[1]);
  g_autoptr (GVariant) status = change_leg (stream, "rename", leg, name);

  if (options.as_json)
    print_json (status);
  else
    text_print_leg (status, name);
}

static void
print_grown (GVariant *status)
{
  g_autofree char *volume = text_volume (status);

  printf ("%s; clients see the new size when they connect again\n", volume);
}

void
command_grow (char **unused)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_auto (GVariantDict) params = G_VARIANT_DICT_INIT (NULL);
  g_autoptr (GVariant) status = call_confirmed (stream, "grow", &params, NULL);
  const bool has_device = attach_follow_size (socket_path, status);

  if (options.as_json)
    print_json (status);
  else
    print_grown (status);
  if (has_device && !options.as_json)
    printf ("the device has it now; enlarge what is on it, as with resize2fs or xfs_growfs\n");
}

/* Returns what TEXT says, in bytes per second; 0: no limit.  PARAMETER is what stands before it. */
static uint64_t
parse_rate (const char *parameter, const char *text)
{
  uint64_t rate;
  const char *why = value_parse_rate (text, &rate);

  if (why != NULL)
    die ("%s %s: %s; give a number of bytes per second, such as 50M or 50MB/s, or 'none' for no limit",
         parameter, text, why);
  return rate;
}

void
command_rate (char **arguments)
{
  uint64_t limit = parse_rate ("rate", arguments[0]);
  g_autoptr (GIOStream) stream = NULL;
  GVariantDict params;

  stream = connect_to_server (0);
  g_variant_dict_init (&params, NULL);
  g_variant_dict_insert (&params, "limit", "x", (gint64) limit);
  call_and_print (stream, "rate", g_variant_dict_end (&params), text_print_pace);
}

void
command_pause (char **unused)
{
  call_alone ("pause", text_print_pace);
}

void
command_resume (char **unused)
{
  call_alone ("resume", text_print_pace);
}

void
command_log (char **arguments)
{
  g_autofree char *error = NULL;

  if (!print_log_of (arguments[0], &error))
    die ("%s: %s", arguments[0], error);
}

/* Returns TEXT, the number or SPEC of a copy of the log, as the server expects it. */
static char *
name_copy (const char *text)
{
  g_autofree char *error = NULL, *absolute = NULL;
  struct spec *spec;

  if (text[strspn (text, "0123456789")] == '\0')
    return g_strdup (text);
  spec = spec_parse_log (text, &error);
  if (spec == NULL)
    die ("%s", error);
  absolute = spec_absolute_text (spec);
  spec_unref (spec);
  return escape_name (absolute);
}

/* METHOD has the parameters COPY and TO, unless these are NULL.  PRINT prints what matters. */
static void
change_log (const char *method, const char *copy, const char *to,
            void (*print) (GVariant *status))
{
  g_autofree char *name = copy != NULL ? name_copy (copy) : NULL;
  g_autofree char *new = to != NULL ? name_copy (to) : NULL;
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = NULL, log = NULL;
  GVariantDict params;

  g_variant_dict_init (&params, NULL);
  if (name != NULL)
    g_variant_dict_insert (&params, "copy", "s", name);
  if (new != NULL)
    g_variant_dict_insert (&params, "to", "s", new);
  if (options.overwrite)
    g_variant_dict_insert (&params, "overwrite", "b", TRUE);
  status = call_confirmed (stream, method, &params, "overwrite");
  if (name != NULL)
    boot_mounts_record (server_mirror (), status);
  log = g_variant_lookup_value (status, "log", NULL);
  if (options.as_json && log != NULL)
    print_json (log);
  else
    print (status);
}

void
command_log_list (char **unused)
{
  change_log ("status", NULL, NULL, text_print_copies);
}

void
command_log_add (char **arguments)
{
  change_log ("log_add", arguments[0], NULL, text_print_log);
}

void
command_log_remove (char **arguments)
{
  change_log ("log_remove", arguments[0], NULL, text_print_log);
}

void
command_log_move (char **arguments)
{
  change_log ("log_move", arguments[0], arguments[1], text_print_log);
}

/* A spare that status shows is named as it is there: it may be gone. */
static char *
name_spare (GIOStream *stream, const char *text)
{
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autoptr (GPtrArray) spares = value_get_list (status, "spares");
  g_autofree char *error = NULL, *absolute = NULL;
  AUTO_SPEC *spec = NULL;

  for (guint i = 0; i < spares->len; i++)
    if (g_variant_is_of_type (spares->pdata[i], G_VARIANT_TYPE_STRING) &&
        strcmp (g_variant_get_string (spares->pdata[i], NULL), text) == 0)
      return g_strdup (text);
  spec = spec_parse_region (text, &error);
  if (spec == NULL)
    die ("%s", error);
  absolute = spec_absolute_text (spec);
  return escape_name (absolute);
}

static void
change_spare (const char *method, const char *text)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  new_file_make (stream, text);
  g_autofree char *spec = name_spare (stream, text);
  g_autoptr (GVariant) status = NULL;
  GVariantDict params;

  g_variant_dict_init (&params, NULL);
  g_variant_dict_insert (&params, "spec", "s", spec);
  if (options.overwrite)
    g_variant_dict_insert (&params, "overwrite", "b", TRUE);
  status = call_confirmed (stream, method, &params, "overwrite");
  die_forget_undo ();
  boot_mounts_record (server_mirror (), status);
  if (options.as_json)
    print_json (status);
  else
    text_print_spares (status);
}

void
command_spare_add (char **arguments)
{
  change_spare ("spare_add", arguments[0]);
}

void
command_spare_remove (char **arguments)
{
  change_spare ("spare_remove", arguments[0]);
}

void
command_set (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *setting = escape_name (arguments[0]);
  g_autoptr (GVariant) status = NULL;
  GVariantDict params;

  g_variant_dict_init (&params, NULL);
  g_variant_dict_insert (&params, "setting", "s", setting);
  status = call_confirmed (stream, "set", &params, NULL);
  if (options.as_json)
    print_json (status);
  else
    text_print_settings (status);
}

static void
print_integrity (GVariant *status)
{
  scrub_print_integrity (status, true);
}

void
command_integrity_on (char **unused)
{
  call_alone ("integrity_on", print_integrity);
}

void
command_integrity_off (char **unused)
{
  call_alone ("integrity_off", print_integrity);
}

/* PARAMS, those of scrub_start, may be floating. */
static void
scrub_and_wait (GIOStream *stream, GVariant *params)
{
  g_autoptr (GVariant) status = scrub_await_end (stream, call (stream, "scrub_start", params), options.timeout);
  g_autoptr (GPtrArray) damage = value_get_list (status, "damage");

  if (options.as_json)
    print_json (status);
  else {
    print_scrub (status);
    status_print_health (status);
  }
  options.exit_status = damage->len > 0 ? EXIT_DAMAGE : 0;
}

void
command_scrub_start (char **unused)
{
  uint64_t rate = options.rate != NULL ? parse_rate ("--rate", options.rate) : 0;
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *from = options.repair_from != NULL ? name_leg (stream, options.repair_from) : NULL;
  GVariantDict params;

  if (options.timeout != FOREVER && !options.wait)
    die ("scrub start: --timeout is for --wait");
  g_variant_dict_init (&params, NULL);
  g_variant_dict_insert (&params, "rate", "x", (gint64) rate);
  g_variant_dict_insert (&params, "repair", "b", options.repair);
  if (from != NULL)
    g_variant_dict_insert (&params, "repair_from", "s", from);
  if (options.wait)
    scrub_and_wait (stream, g_variant_dict_end (&params));
  else
    call_and_print (stream, "scrub_start", g_variant_dict_end (&params), print_scrub);
}

/* As with zpool, the mirror has to be named. */
void
command_scrub (char **arguments)
{
  if (!server_is_named ())
    die ("scrub: name a mirror to scrub and repair it, or say start, pause, resume, stop or status");
  options.repair = TRUE;
  command_scrub_start (arguments);
}

void
command_scrub_pause (char **unused)
{
  call_alone ("scrub_pause", print_scrub);
}

void
command_scrub_resume (char **unused)
{
  call_alone ("scrub_resume", print_scrub);
}

void
command_scrub_stop (char **unused)
{
  call_alone ("scrub_stop", print_scrub);
}

void
command_scrub_status (char **unused)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = options.as_json ? NULL : call (stream, "status", no_params ());

  call_and_print (stream, "scrub", no_params (), scrub_print_all);
  if (status != NULL)
    scrub_print_pace (status);
}
