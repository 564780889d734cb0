/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of dmioctl that change a running mirror. */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/value.h"
#include "cluster/machine.h"
#include "control/message.h"
#include "tool/attach/attach.h"
#include "tool/service/boot-mounts.h"
#include "tool/dmioctl-commands.h"
#include "tool/confirm.h"
#include "tool/disks/member.h"
#include "tool/create/new-file.h"
#include "tool/machines/grow.h"
#include "tool/machines/set.h"
#include "tool/status/status-private.h"
#include "tool/dmioctl-scrub.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/terminal.h"

/* Of scrub start --wait: the list of damage is not empty. */
#define EXIT_DAMAGE 2

/* Print the RESULT of a method as JSON if that is wanted, or else let PRINT print what matters. */
static void
print_result (GVariant *result, void (*print) (GVariant *result))
{
  if (options.as_json)
    value_print (result);
  else
    print (result);
}

/* Call the method of this command, and print its result.  PARAMS may be floating. */
static void
call_and_print (GVariant *params, void (*print) (GVariant *status))
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = call (stream, options.method, params);

  print_result (status, print);
}

/* Call the method of this command, which changes the mirror, and return the status.  Its parameter KEY is VALUE,
 * and "to" is TO, unless these are NULL.  See call_confirmed for YES_MEANS.
 */
static GVariant *
change (GIOStream *stream, const char *key, const char *value, const char *to, const char *yes_means)
{
  GVariantBuilder params = MESSAGE_OBJECT;

  if (value != NULL)
    message_put (&params, key, g_variant_new_string (value));
  if (to != NULL)
    message_put (&params, "to", g_variant_new_string (to));
  if (options.full)
    message_put (&params, "full", g_variant_new_boolean (TRUE));
  if (options.overwrite)
    message_put (&params, "overwrite", g_variant_new_boolean (TRUE));
  if (options.cancel || strcmp (options.method, "remove") == 0)
    message_put (&params, "attended", g_variant_new_boolean (TRUE));
  return call_confirmed (stream, options.method, g_variant_builder_end (&params), yes_means);
}

static bool
is_number (const char *text)
{
  return text[strspn (text, G_CSET_DIGITS)] == '\0';
}

/* Returns the SPEC in TEXT as the server expects it: with absolute paths, since it may run in another directory. */
static char *
make_absolute (struct spec *(*parse) (const char *text, char **error), const char *text)
{
  g_autofree char *error = NULL, *absolute = NULL;
  AUTO_SPEC *spec = parse (text, &error);

  if (spec == NULL)
    die ("%s", error);
  absolute = spec_absolute_text (spec);
  return escape_name (absolute);
}

/* Returns the server's name for the leg that the command status shows as TEXT, or NULL. */
static char *
find_shown (GVariant *status, const char *text)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  g_autofree char *name = escape_name (text);

  for (guint i = 0; i < legs->len; i++) {
    const char *spec = value_get_string (legs->pdata[i], "spec");
    g_autofree char *shown = value_get_line (legs->pdata[i], "spec");

    if (spec != NULL && (strcmp (spec, name) == 0 || strcmp (shown, text) == 0 ||
                         g_strcmp0 (value_get_string (legs->pdata[i], "name"), name) == 0))
      return g_strdup (spec);
  }
  return NULL;
}

/* What an argument is meant to name. */
enum meaning { OLD_LEG = 1, NEW_PLACE = 2 };

/* Returns TEXT, the number, name or SPEC of a leg, as the server expects it.
 * A new file is made if the options say so.
 */
static char *
name_place (GIOStream *stream, const char *text, unsigned int meanings)
{
  g_autoptr (GVariant) status = NULL;
  AUTO_MACHINE machine = { .address = NULL };
  char *shown;

  if (is_number (text))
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
    g_autofree char *address = spec_quote (machine.address, ""), *witness = g_strconcat (address, MACHINE_WITNESS, NULL);

    return escape_name (witness);
  }
  return make_absolute (spec_parse_region, text);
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

/* Print the line of the leg that is named last. */
void
command_change_leg (char **arguments)
{
  const char *spec = arguments[1];
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_place (stream, arguments[0], spec == NULL ? OLD_LEG | NEW_PLACE : OLD_LEG);
  g_autofree char *to = spec != NULL ? name_place (stream, spec, NEW_PLACE) : NULL;
  g_autoptr (GVariant) status = change (stream, "leg", leg, to, NULL);

  die_forget_undo ();
  boot_mounts_record (server_mirror (), status);
  if (strcmp (options.method, "add") == 0)
    status = await_return (stream, leg, status);
  if (options.as_json)
    value_print (status);
  else
    text_print_leg (status, to != NULL ? to : leg);
}

void
command_remove (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_place (stream, arguments[0], OLD_LEG);
  g_autoptr (GVariant) status = change (stream, "leg", leg, NULL, NULL);
  g_autofree char *volume = text_volume (status), *line = escape_line (leg);

  boot_mounts_record (server_mirror (), status);
  if (options.as_json)
    value_print (status);
  else
    terminal_printf ("region %s is removed; %s\n", line, volume);
}

void
command_replace (char **arguments)
{
  if (options.cancel == (arguments[1] != NULL))
    die ("replace: name what takes the place of '%s', or say --cancel", arguments[0]);
  command_change_leg (arguments);
}

void
command_rename (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *leg = name_place (stream, arguments[0], OLD_LEG);
  g_autofree char *name = escape_name (arguments[1]);
  g_autoptr (GVariant) status = change (stream, "leg", leg, name, NULL);

  if (options.as_json)
    value_print (status);
  else
    text_print_leg (status, name);
}

void
command_grow (char **unused)
{
  g_autoptr (GIOStream) stream = options.size == NULL ? connect_to_server (0) : NULL;
  g_autoptr (GVariant) status = stream != NULL ? change (stream, NULL, NULL, NULL, NULL) : grow_to_size ();
  const bool has_device = socket_path != NULL && attach_follow_size (socket_path, status);
  g_autofree char *volume = text_volume (status);

  if (options.as_json)
    value_print (status);
  else
    printf ("%s; clients see the new size when they connect again\n%s", volume,
            has_device ? "the device has it now; enlarge what is on it, as with resize2fs or xfs_growfs\n" : "");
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
  const gint64 limit = parse_rate ("rate", arguments[0]);

  call_and_print (g_variant_new_parsed ("{'limit': <%x>}", limit), text_print_pace);
}

void
command_control_resync (char **unused)
{
  call_and_print (no_params (), text_print_pace);
}

void
command_log (char **arguments)
{
  g_autofree char *error = NULL;

  if (!print_log_of (arguments[0], &error))
    die ("%s: %s", arguments[0], error);
}

/* Returns TEXT, the number or SPEC of a copy of the log, as the server expects it; or NULL for NULL. */
static char *
name_copy (const char *text)
{
  return text == NULL || is_number (text) ? g_strdup (text) : make_absolute (spec_parse_log, text);
}

static void
print_log_result (GVariant *status, void (*print) (GVariant *status))
{
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", NULL);

  if (options.as_json && log != NULL)
    value_print (log);
  else
    print (status);
}

void
command_log_list (char **unused)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = call (stream, "status", no_params ());

  print_log_result (status, text_print_copies);
}

void
command_change_log (char **arguments)
{
  if (strcmp (options.method, "log_remove") != 0)
    new_file_confirm_word (arguments[1] ?: arguments[0]);

  g_autofree char *copy = name_copy (arguments[0]), *to = name_copy (arguments[1]);
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = change (stream, "copy", copy, to, "overwrite");

  boot_mounts_record (server_mirror (), status);
  terminal_outcome ("the copy of the log is %s", to != NULL ? "moved" : strcmp (options.method, "log_add") == 0 ? "added" : "removed");
  print_log_result (status, terminal_is_there () ? text_print_copies : text_print_log);
}

/* A spare that status shows is named as it is there: it may be gone. */
static char *
name_spare (GIOStream *stream, const char *text)
{
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autoptr (GPtrArray) spares = value_get_list (status, "spares");

  for (guint i = 0; i < spares->len; i++)
    if (g_variant_is_of_type (spares->pdata[i], G_VARIANT_TYPE_STRING) &&
        strcmp (g_variant_get_string (spares->pdata[i], NULL), text) == 0)
      return g_strdup (text);
  return make_absolute (spec_parse_region, text);
}

void
command_change_spare (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  new_file_make (stream, arguments[0]);
  g_autofree char *spec = name_spare (stream, arguments[0]);
  g_autoptr (GVariant) status = change (stream, "spec", spec, NULL, "overwrite");

  die_forget_undo ();
  boot_mounts_record (server_mirror (), status);
  print_result (status, text_print_spares);
}

void
command_set (char **arguments)
{
  g_autofree char *setting = escape_name (arguments[0]);
  g_autoptr (GVariant) status = set_elsewhere (setting);
  g_autoptr (GIOStream) stream = status == NULL ? connect_to_server (0) : NULL;

  if (status == NULL)
    status = change (stream, "setting", setting, NULL, NULL);
  print_result (status, text_print_settings);
}

static void
print_integrity (GVariant *status)
{
  scrub_print_integrity (status, true);
}

void
command_integrity (char **unused)
{
  call_and_print (no_params (), print_integrity);
}

static void
print_scrub_and_health (GVariant *status)
{
  scrub_print (status);
  status_print_health (status);
}

static bool
has_damaged_snapshot (GVariant *status)
{
  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) list = value_get_list (snapshots, "list");

  for (guint i = 0; i < list->len; i++)
    if (g_strcmp0 (value_get_string (list->pdata[i], "state"), "damaged") == 0)
      return true;
  return false;
}

void
command_scrub_start (char **unused)
{
  const gint64 rate = options.rate != NULL ? parse_rate ("--rate", options.rate) : 0;
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autofree char *from = options.repair_from != NULL ? name_place (stream, options.repair_from, OLD_LEG) : NULL;
  g_autoptr (GVariant) status = NULL;
  g_autoptr (GPtrArray) damage = NULL;
  GVariant *params;

  if (options.timeout != FOREVER && !options.wait)
    die ("scrub start: --timeout is for --wait");
  params = g_variant_new_parsed ("{'rate': <%x>, 'repair': <%b>}", rate, options.repair);
  if (from != NULL)
    params = message_with (params, "repair_from", g_variant_new_string (from));
  status = call (stream, "scrub_start", params);
  if (options.wait)
    status = scrub_await_end (stream, status, options.timeout);
  print_result (status, options.wait ? print_scrub_and_health : scrub_print);
  damage = value_get_list (status, "damage");
  options.exit_status = options.wait && (damage->len > 0 || has_damaged_snapshot (status)) ? EXIT_DAMAGE : 0;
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
command_control_scrub (char **unused)
{
  call_and_print (no_params (), scrub_print);
}

void
command_scrub_status (char **unused)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = options.as_json ? NULL : call (stream, "status", no_params ());
  g_autoptr (GVariant) scrub = call (stream, "scrub", no_params ());

  print_result (scrub, scrub_print_all);
  if (status != NULL)
    scrub_print_pace (status);
}
