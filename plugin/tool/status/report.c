/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/escape.h"
#include "control/attachment.h"
#include "tool/status/guests.h"
#include "tool/status/status-private.h"
#include "tool/status/clients.h"
#include "tool/status/snapshots.h"
#include "tool/progress.h"
#include "tool/dmioctl-server.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* The texts begin in this column, after their keys. */
#define INDENT 9

struct report {
  const char *name;
  GVariant *status;
  GPtrArray *legs, *names;
};

static void G_GNUC_PRINTF (3, 4)
  print_field (const char *key, enum colour colour, const char *format, ...)
{
  va_list args;

  va_start (args, format);

  g_autofree char *text = g_strdup_vprintf (format, args);

  va_end (args);
  printf ("%*s%s ", INDENT - 2, key, *key != '\0' ? ":" : " ");
  terminal_wrap (INDENT, colour, text);
}

static enum colour
colour_of (enum health_level level)
{
  return level == HEALTH_OK ? COLOUR_GOOD : level == HEALTH_WARNING ? COLOUR_WARNING : COLOUR_BAD;
}

/* The command is not wrapped, so that it can be copied. */
static void
print_command (const char *name, const char *command)
{
  g_autofree char *quoted = name == NULL ? g_shell_quote (socket_path) : NULL;
  g_autofree char *socket = quoted != NULL ? escape_line (quoted) : NULL;
  g_autofree char *line =
    g_strdup_printf ("dmioctl -%c %s %s", name != NULL ? 'm' : 's', name ?: socket, command);

  printf ("%*s", INDENT + 2, "");
  terminal_put (COLOUR_BOLD, line);
  putchar ('\n');
}

/*----------------------------------------------------------------------
 * Problems
 */

static bool
is_in_sync (GVariant *leg)
{
  return g_strcmp0 (value_get_string (leg, "state"), "in sync") == 0;
}

static GVariant *
find_leg (const struct report *r, GVariant *object, const char *key)
{
  gint64 number = -1;

  g_variant_lookup (object, key, "x", &number);
  for (guint i = 0; i < r->legs->len; i++)
    if ((gint64)value_get_number (r->legs->pdata[i], "number") == number)
      return r->legs->pdata[i];
  return NULL;
}

static uint64_t
count_unused (GVariant *copies)
{
  return value_get_number (copies, "all") - value_get_number (copies, "copies");
}

/* True if PROBLEM is only a consequence of another.  When a disk or machine is away, so is its copy
 * of the log, and with each copy of the log a copy of the checksums.
 */
static bool
follows_from_others (const struct report *r, GVariant *problem)
{
  const char *cause = value_get_string (problem, "cause") ?: "";
  g_autoptr (GVariant) log = value_get_object (r->status, "log");
  g_autoptr (GVariant) sums = value_get_object (r->status, "integrity");
  g_autoptr (GPtrArray) copies = value_get_list (log, "places");
  gint64 number = -1;

  /* Without a majority no copy is in use, and only its leg shows whether a machine is away. */
  const bool are_all_unused = value_get_number (log, "copies") == 0;

  if (are_all_unused && !value_get_bool (log, "majority"))
    return false;
  if (strcmp (cause, "checksum-copy-unused") == 0)
    return value_get_number (sums, "copies") > 0 && count_unused (sums) <= count_unused (log);
  g_variant_lookup (problem, "copy", "x", &number);
  for (guint i = 0; g_str_has_prefix (cause, "log-copy-") && i < copies->len; i++) {
    GVariant *leg = find_leg (r, copies->pdata[i], "leg");

    if ((gint64)value_get_number (copies->pdata[i], "number") == number)
      return leg != NULL && (!value_get_bool (leg, "reachable") || are_all_unused);
  }
  return false;
}

/* The problem "replacing" covers such a leg. */
static bool
is_recovering_replacement (const struct report *r, GVariant *problem)
{
  GVariant *leg = find_leg (r, problem, "leg");

  return g_strcmp0 (value_get_string (problem, "cause"), "leg-not-in-sync") == 0 && leg != NULL &&
         find_leg (r, leg, "replaces") != NULL && value_get_bool (leg, "reachable");
}

static void
print_problem (const struct report *r, GVariant *problem)
{
  GVariant *leg = find_leg (r, problem, "leg");
  const struct advice advice = advice_for (r->status, problem, leg);
  const bool is_ok = g_strcmp0 (value_get_string (problem, "level"), "ok") == 0;
  g_autofree char *text =
    short_names_apply (r->status, r->names, value_get_string (problem, "text") ?: "");

  if (!g_str_has_prefix (text, "state="))
    text[0] = g_ascii_toupper (text[0]);
  print_field (is_ok ? "busy" : "problem", COLOUR_NONE, "%s. %s", text, advice.meaning ?: "");
  if (advice.action != NULL)
    print_field ("action", COLOUR_NONE, "%s", advice.action);
  if (advice.command != NULL) {
    g_autoptr (GString) command = g_string_new (advice.command);
    g_autofree char *number =
      leg != NULL ? g_strdup_printf ("%" PRIu64, value_get_number (leg, "number")) : NULL;
    g_autofree char *witness = advice_lost_witness (r->status, problem);

    g_string_replace (command, "LEG", number ?: "LEG", 0);
    if (witness != NULL) {
      g_autofree char *quoted = g_shell_quote (witness), *line = escape_line (quoted);

      g_string_replace (command, "WITNESS", line, 1);
    }
    print_command (r->name, command->str);
  }
}

static void
print_health (const struct report *r)
{
  const enum health_level level = status_health_level (r->status);
  g_autoptr (GVariant) health = value_get_object (r->status, "health");
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");

  print_field ("health", colour_of (level), "%s", health_level_name (level));
  for (guint i = 0; i < problems->len; i++)
    if (!follows_from_others (r, problems->pdata[i]) &&
        !is_recovering_replacement (r, problems->pdata[i]))
      print_problem (r, problems->pdata[i]);
}

/*----------------------------------------------------------------------
 * Legs
 */

static void
add_state (struct table *table, const struct report *r, GVariant *leg)
{
  g_autofree char *state = value_get_line (leg, "state");
  const bool is_recovering = strcmp (state, "recovering") == 0;
  GVariant *old = find_leg (r, leg, "replaces");

  if (is_recovering)
    table_add (table, old != NULL && is_in_sync (old) ? COLOUR_NONE : COLOUR_WARNING, "%s %.0f %%",
               old != NULL ? "replacing" : state, value_get_double (leg, "progress"));
  else if (is_in_sync (leg) && g_variant_lookup (leg, "reachable", "*", NULL) &&
           !value_get_bool (leg, "reachable"))
    table_add (table, COLOUR_WARNING, "unreachable");
  else
    table_add (table, is_in_sync (leg) ? COLOUR_GOOD : COLOUR_BAD, "%s", state);
}

static void
add_count (struct table *table, uint64_t count)
{
  table_add (table, count > 0 ? COLOUR_WARNING : COLOUR_NONE, "%" PRIu64, count);
}

static void
add_room (struct table *table, GVariant *leg, const char *key)
{
  g_autoptr (GVariant) room = value_get_object (leg, "room");
  g_autofree char *size = room != NULL ? text_size (value_get_number (room, key)) : NULL;

  table_add (table, COLOUR_NONE, "%s", size ?: "-");
}

static void
print_legs (const struct report *r)
{
  static const char *const titles[] = { "LEG",   "NAME",  "STATE", "READ",
                                        "WRITE", "WRONG", "USED",  "FREE" };
  bool has_room = false;

  for (guint i = 0; i < r->legs->len; i++)
    has_room = has_room || g_variant_lookup (r->legs->pdata[i], "room", "@a{sv}", NULL);

  const char *alignment = has_room ? "rllrrrrr" : "rllrrr";
  struct table *table = table_new (alignment, 1);

  for (size_t i = 0; i < strlen (alignment); i++)
    table_add (table, COLOUR_BOLD, "%s", titles[i]);
  for (guint i = 0; i < r->legs->len; i++) {
    GVariant *leg = r->legs->pdata[i];

    table_add (table, COLOUR_NONE, "%" PRIu64, value_get_number (leg, "number"));
    table_add (table, COLOUR_NONE, "%s", (const char *)r->names->pdata[i]);
    add_state (table, r, leg);
    add_count (table, text_count_errors (leg, "reads"));
    add_count (table, text_count_errors (leg, "writes") + text_count_errors (leg, "flushes"));
    add_count (table, (value_get_number (leg, "wrong") + DM_IO_PAGE_SIZE - 1) / DM_IO_PAGE_SIZE);
    if (has_room) {
      add_room (table, leg, "used");
      add_room (table, leg, "free");
    }
  }
  putchar ('\n');
  table_print (table, 4);
  putchar ('\n');
}

/*----------------------------------------------------------------------
 * The rest
 */

static void
print_resync (GVariant *status)
{
  const uint64_t left = text_left_to_do (status), rate = value_get_number (status, "rate");
  g_autofree char *size = text_size (left), *speed = progress_describe (left, rate);

  if (left > 0 && rate > 0 && !text_is_paused (status))
    print_field ("resync", COLOUR_NONE, "%s to compare, %s", size, speed);
}

static void
print_mount (const char *path)
{
  g_autofree char *shown = escape_line (path);
  struct statvfs fs;

  if (statvfs (path, &fs) == -1) {
    print_field ("mounted", COLOUR_NONE, "%s", shown);
    return;
  }

  g_autofree char *used = text_size ((fs.f_blocks - fs.f_bfree) * fs.f_frsize);
  g_autofree char *free = text_size (fs.f_bavail * fs.f_frsize);

  print_field ("mounted", COLOUR_NONE, "%s, %s used, %s free", shown, used, free);
}

/* The device of an earlier release shows only by its link. */
static void
print_device (const struct report *r)
{
  g_autoptr (GVariant) device = value_get_object (r->status, "device");
  g_autoptr (Mirror) mirror = r->name != NULL ? mirror_new (r->name) : NULL;
  g_autofree char *real = mirror != NULL ? realpath (mirror->device, NULL) : NULL;
  g_autofree char *path = device != NULL ? value_get_line (device, "path") : g_strdup (real);

  if (path == NULL)
    return;
  if (value_get_string (device, "failure") != NULL)
    print_field ("device", COLOUR_BAD, "%s, failed", path);
  else if (mirror != NULL && g_strcmp0 (real, path) == 0)
    print_field ("device", COLOUR_NONE, "%s (%s)", mirror->device, strrchr (path, '/') + 1);
  else
    print_field ("device", COLOUR_NONE, "%s", path);

  g_autoptr (GPtrArray) mounts = attachment_list_mounts (path);

  for (guint i = 0; i < mounts->len; i++)
    print_mount (mounts->pdata[i]);
}

static void
print_guest (const struct report *r)
{
  g_autofree char *text = status_describe_guest (r->status);

  if (text != NULL)
    print_field ("guest", COLOUR_NONE, "%s", text);
}

static char *
describe_findings (GVariant *result)
{
  const uint64_t different = value_get_number (result, "different");
  const uint64_t unread = value_get_number (result, "unread");
  g_autofree char *differ = text_size (different), *cannot = text_size (unread);
  g_autofree char *repaired = text_size (value_get_number (result, "repaired"));
  GString *text = g_string_new ("no difference");

  if (different > 0)
    g_string_printf (text, "%s differed, %s repaired", differ, repaired);
  if (unread > 0)
    g_string_append_printf (text, ", %s unreadable", cannot);
  return g_string_free (text, FALSE);
}

static void
print_scrub (GVariant *status)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub"),
                       now = value_get_object (scrub, "now");
  g_autoptr (GVariant) last = value_get_object (scrub, "last");

  if (now == NULL && last == NULL) {
    print_field ("scrub", COLOUR_NONE, "none yet");
    return;
  }

  const double percent = value_get_double (now ?: last, "progress");
  const double left = (double)value_get_number (status, "size") * (1 - percent / 100);
  g_autofree char *found = describe_findings (now ?: last),
                  *state = value_get_line (scrub, "state");
  g_autofree char *speed = progress_describe ((uint64_t)left, value_get_number (scrub, "rate"));
  g_autofree char *ended = text_time (now ?: last, "ended");

  if (now != NULL)
    print_field ("scrub", COLOUR_NONE, "%.0f %% done, %s, %s", percent,
                 *speed != '\0' ? speed : state, found);
  else if (percent < 100)
    print_field ("scrub", COLOUR_NONE, "stopped at %.0f %% at %s, %s", percent, ended, found);
  else
    print_field ("scrub", COLOUR_NONE, "ended at %s, %s", ended, found);
}

static void
print_backups (GVariant *status)
{
  g_autoptr (GPtrArray) backups = value_get_list (status, "backups");

  if (backups->len == 0)
    print_field ("backup", COLOUR_NONE, "none");
  for (guint i = 0; i < backups->len; i++) {
    GVariant *backup = backups->pdata[i];
    g_autofree char *target = value_get_line (backup, "target");
    g_autofree char *failure = value_get_line (backup, "failure");
    g_autofree char *age = text_age (value_get_number (backup, "age"));
    const bool is_consistent = value_get_bool (backup, "whole");

    print_field ("backup", *failure != '\0' ? COLOUR_WARNING : COLOUR_NONE, "%s, %s%s%s%s%s",
                 target, is_consistent ? age : "not whole", is_consistent ? " old" : "",
                 value_get_bool (backup, "running") ? ", running" : "",
                 *failure != '\0' ? "; the last attempt failed: " : "", failure);
  }
}

static void
print_spares (GVariant *status)
{
  g_autoptr (GPtrArray) spares = value_get_list (status, "spares");

  for (guint i = 0; i < spares->len; i++) {
    g_autofree char *spec = g_variant_is_of_type (spares->pdata[i], G_VARIANT_TYPE_STRING) ?
                              escape_line (g_variant_get_string (spares->pdata[i], NULL)) :
                              NULL;

    print_field ("spare", COLOUR_NONE, "%s", spec ?: "");
  }
}

static void
print_rebuild (GVariant *status)
{
  g_autoptr (GVariant) rebuild = value_get_object (status, "rebuild");
  g_autofree char *text = value_get_line (rebuild, "text");

  if (rebuild != NULL)
    print_field ("rebuild", COLOUR_NONE, "%s", text);
}

void
report_status (const char *name, GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status), names = short_names_new (status);
  g_autoptr (GPtrArray) features = value_get_list (status, "missing_features");
  g_autoptr (GVariant) integrity = value_get_object (status, "integrity");
  g_autofree char *recorded = value_get_line (status, "name"), *clients = clients_describe (status);
  g_autofree char *size = text_size (value_get_number (status, "size"));
  g_autofree char *snapshots = status_describe_snapshots (status);
  const struct report r = { name, status, legs, names };

  print_field ("mirror", COLOUR_BOLD, "%s", name ?: *recorded != '\0' ? recorded : "(no name)");
  print_health (&r);
  print_legs (&r);
  print_field ("size", COLOUR_NONE, "%s, %s checksums%s", size,
               integrity != NULL ? "with" : "without",
               value_get_string (status, "uuid") != NULL ? "" : ", without a log");
  print_resync (status);
  print_rebuild (status);
  print_spares (status);
  print_device (&r);
  print_guest (&r);
  if (clients != NULL)
    print_field ("clients", COLOUR_NONE, "%s", clients);
  print_scrub (status);
  if (snapshots != NULL)
    print_field ("points", COLOUR_NONE, "%s", snapshots);
  print_backups (status);
  if (features->len > 0)
    print_field ("format", COLOUR_NONE, "of an earlier release; see 'dmioctl upgrade --dry-run'");
}

void
report_no_answer (const struct answer *answer)
{
  const char *name = answer->mirror->name;
  g_autofree char *error = escape_line (answer->error);
  AUTO_ATTACHMENT a;

  attachment_read (answer->mirror->control, &a);
  print_field ("mirror", COLOUR_BOLD, "%s", name);
  print_field ("health", COLOUR_BAD, "%s", answer->is_stopped ? "stopped" : "not known");
  print_field ("problem", COLOUR_NONE, "Its server %s.%s", error,
               a.device != NULL && a.failure == NULL ? " Requests to its device wait." : "");
  print_field ("action", COLOUR_NONE, "%s",
               answer->is_stopped ? "Start it, or see why that is refused:" :
                                    "If that lasts, start another:");
  print_command (name, answer->is_stopped ? "start" : "restart");
  if (a.device != NULL && a.failure == NULL) {
    print_field ("", COLOUR_NONE, "If it will not return, end the device:");
    print_command (name, "detach --force");
  }
}

void
report_guest_elsewhere (const char *name, const char *guest)
{
  print_field ("mirror", COLOUR_BOLD, "%s", name);
  print_field ("health", COLOUR_NONE, "not served on this host");
  print_field ("guest", COLOUR_NONE, "%s", guest);
}
