/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror as text for people. */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

#define BAR_WIDTH 40

GPtrArray *
text_get_legs (GVariant *status)
{
  return value_get_list (status, "legs");
}

/*----------------------------------------------------------------------
 * status
 */

char *
text_size (uint64_t bytes)
{
  static const char *const units[] = {
    "bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB",
  };
  double size = bytes;
  unsigned int i;

  for (i = 0; size >= 1024 && i + 1 < G_N_ELEMENTS (units); i++)
    size /= 1024;
  return g_strdup_printf (size < 10 && size != (unsigned int) size ?
                          "%.1f %s" : "%.0f %s", size, units[i]);
}

/* Returns the SPEC of a leg, after its name if it has one. */
static char *
get_title (GVariant *leg)
{
  g_autofree char *name = value_get_line (leg, "name");
  g_autofree char *spec = value_get_line (leg, "spec");

  return *name == '\0' ? g_steal_pointer (&spec) : g_strdup_printf ("%s (%s)", name, spec);
}

static char *
get_state (GVariant *leg)
{
  return value_get_line (leg, "state");
}

static int
widest (GPtrArray *legs, char *(*get) (GVariant *leg))
{
  size_t width = 0;
  guint i;

  for (i = 0; i < legs->len; i++) {
    g_autofree char *s = get (legs->pdata[i]);

    width = MAX (width, strlen (s));
  }
  return width;
}

char *
text_time (GVariant *dict, const char *key)
{
  g_autoptr (GTimeZone) here = g_time_zone_new_local ();
  g_autoptr (GDateTime) now = g_date_time_new_now (here), local = NULL;
  const char *text = value_get_string (dict, key);
  g_autoptr (GDateTime) time = text != NULL ? g_date_time_new_from_iso8601 (text, NULL) : NULL;

  if (time == NULL)
    return g_strdup ("");
  local = g_date_time_to_timezone (time, here);
  return g_date_time_format (local, g_date_time_get_year (now) == g_date_time_get_year (local) &&
                             g_date_time_get_day_of_year (now) == g_date_time_get_day_of_year (local) ?
                             "%R" : "%F %R");
}

/* Returns how long it takes to compare BYTES at RATE bytes per second; empty if that is 0. */
char *
text_time_left (uint64_t bytes, uint64_t rate)
{
  uint64_t seconds = rate == 0 ? 0 : bytes / rate, minutes = (seconds + 59) / 60;

  return rate == 0 ? g_strdup ("") :
    seconds < 90 ? g_strdup_printf (", about %" PRIu64 " seconds", seconds / 10 * 10 + 10) :
    minutes < 120 ? g_strdup_printf (", about %" PRIu64 " minutes", minutes) :
    g_strdup_printf (", about %" PRIu64 " hours", (minutes + 30) / 60);
}

/* Returns what to print about a leg after its state. */
static char *
explain_state (GVariant *leg, uint64_t rate)
{
  uint64_t lacks = value_get_number (leg, "out_of_sync");
  g_autofree char *size = text_size (lacks);
  const char *state = value_get_string (leg, "state");
  g_autofree char *reason = value_get_line (leg, "reason");
  g_autofree char *since = text_time (leg, "since"), *left = text_time_left (lacks, rate);

  if (g_strcmp0 (state, "recovering") == 0)
    return g_strdup_printf ("%3.0f %%  %s to compare%s", value_get_double (leg, "progress"), size, left);
  return g_strdup_printf ("%s%s%s%s%s%s%s", *since != '\0' ? "since " : "", since, *reason != '\0' ? ": " : "", reason,
                          lacks > 0 ? "; " : "", lacks > 0 ? size : "",
                          lacks > 0 ? " out of sync" : "");
}

/* The same, and which leg it replaces. */
static char *
explain (GVariant *leg, uint64_t rate)
{
  g_autofree char *text = explain_state (leg, rate);
  g_autoptr (GVariant) replaces = g_variant_lookup_value (leg, "replaces", G_VARIANT_TYPE_INT64);

  if (replaces == NULL)
    return g_steal_pointer (&text);
  return g_strdup_printf ("%s; replaces region %" PRIi64, text, g_variant_get_int64 (replaces));
}

/* The widths are those of the columns. */
static char *
describe_leg (GVariant *leg, uint64_t rate, int name_width, int state_width)
{
  g_autofree char *explanation = explain (leg, rate);
  g_autofree char *name = get_title (leg);
  g_autofree char *state = get_state (leg);

  return g_strchomp (g_strdup_printf ("region %-2" PRIu64 "  %-*s  %-*s  %s",
                                      value_get_number (leg, "number"), name_width, name, state_width,
                                      state, explanation));
}

/* Bytes that are compared per second.  The server's number is that of the last seconds. */
static uint64_t
get_rate (GVariant *status)
{
  return text_is_paused (status) || text_is_in_sync (status) ? 0 : value_get_number (status, "rate");
}

/*----------------------------------------------------------------------
 * How fast the legs are
 */

/* Returns a number of seconds such as "0.12 ms", to be freed with g_free. */
static char *
get_duration (GVariant *work, const char *key)
{
  double seconds = value_get_double (work, key);
  double shown = seconds < 1 ? seconds * 1000 : seconds;

  return seconds == 0 ? g_strdup ("-") :
    g_strdup_printf (shown < 0.1 ? "%.3f %s" : shown < 1 ? "%.2f %s" : shown < 10 ? "%.1f %s" : "%.0f %s",
                     shown, seconds < 1 ? "ms" : "s");
}

/* The columns of one kind of requests. */
static void
print_work (GVariant *leg, const char *kind)
{
  g_autoptr (GVariant) work = value_get_object (leg, kind);
  g_autofree char *rate = text_size (value_get_number (work, "rate"));
  g_autofree char *mean = get_duration (work, "mean"), *most = get_duration (work, "most");

  if (work != NULL)
    printf ("  %8s/s %8s %8s", rate, mean, most);
}

uint64_t
text_count_errors (GVariant *leg, const char *kind)
{
  g_autoptr (GVariant) work = value_get_object (leg, kind);

  return value_get_number (work, "errors");
}

static uint64_t
count_errors (GVariant *leg)
{
  return text_count_errors (leg, "reads") + text_count_errors (leg, "writes") + text_count_errors (leg, "flushes");
}

/* Returns how fast the leg was lately with one kind of requests; empty if there were none. */
static char *
get_speed (GVariant *leg, const char *kind)
{
  g_autoptr (GVariant) work = value_get_object (leg, kind);
  g_autofree char *rate = text_size (value_get_number (work, "rate"));
  g_autofree char *mean = get_duration (work, "mean"), *most = get_duration (work, "most");

  if (value_get_double (work, "mean") == 0)
    return g_strdup ("");
  return g_strdup_printf ("; %s %s/s, %s (99 %%: %s)", kind, rate, mean, most);
}

/* SPEEDS: also how fast those are that are used, and their errors. */
static void
print_legs (GVariant *status, bool speeds)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  int name_width = widest (legs, get_title), state_width = widest (legs, get_state);
  bool has_log = value_get_string (status, "uuid") != NULL;
  guint i;

  for (i = 0; i < legs->len; i++) {
    GVariant *leg = legs->pdata[i];
    const char *state = value_get_string (leg, "state");
    bool used = g_strcmp0 (state, "in sync") == 0 || g_strcmp0 (state, "recovering") == 0;
    g_autofree char *line = describe_leg (leg, get_rate (status), name_width, state_width);
    g_autofree char *reads = get_speed (leg, "reads"), *writes = get_speed (leg, "writes");
    g_autofree char *wrong = text_size (value_get_number (leg, "wrong"));
    g_autoptr (GString) row = g_string_new (NULL);
    gboolean labelled;

    g_string_append_printf (row, "%s%s%s", line, speeds && used ? reads : "", speeds && used ? writes : "");
    if (speeds && count_errors (leg) > 0)
      g_string_append_printf (row, "; %" PRIu64 " error%s", count_errors (leg), count_errors (leg) == 1 ? "" : "s");
    if (speeds && value_get_number (leg, "wrong") > 0)
      g_string_append_printf (row, "; %s were wrong, and are repaired", wrong);
    if (speeds && g_variant_lookup (leg, "labelled", "b", &labelled) && !labelled && has_log)
      g_string_append_printf (row, "; unlabelled");
    terminal_row ("%s", row->str);
  }
}

/* The same as a table. */
static void
print_speeds (GPtrArray *legs)
{
  guint i;

  printf ("            reads      mean     99 %%      writes      mean     99 %%  errors\n");
  for (i = 0; i < legs->len; i++) {
    printf ("leg    %-2" PRIu64, value_get_number (legs->pdata[i], "number"));
    print_work (legs->pdata[i], "reads");
    print_work (legs->pdata[i], "writes");
    printf ("  %6" PRIu64 "\n", count_errors (legs->pdata[i]));
  }
}

GPtrArray *
text_log_copies (GVariant *log)
{
  GPtrArray *copies = value_get_list (log, "places");

  g_ptr_array_extend_and_steal (copies, value_get_list (log, "unopened"));
  return copies;
}

/* Returns the places of the copies that are in use, or of those that are not. */
static char *
copies_in_line (GVariant *log, bool in_use)
{
  g_autoptr (GPtrArray) copies = text_log_copies (log);
  GString *line = g_string_new (NULL);
  guint i;

  for (i = 0; i < copies->len; i++) {
    g_autofree char *place = value_get_line (copies->pdata[i], "place");

    if (value_get_bool (copies->pdata[i], "in_use") == in_use)
      g_string_append_printf (line, "%s%s", line->len > 0 ? ", " : "",
                              *place != '\0' ? place : TEXT_NO_PLACE);
  }
  return g_string_free (line, FALSE);
}

/* PLACES: also where the copies are. */
static void
print_log (GVariant *status, bool places)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autofree char *uuid = value_get_line (status, "uuid");
  g_autofree char *used = copies_in_line (log, true), *unused = copies_in_line (log, false);
  g_autoptr (GString) row = g_string_new (NULL);

  if (log == NULL || *uuid == '\0') {
    printf ("no log: nothing that fails is remembered\n");
    return;
  }
  g_string_append_printf (row, "log %s, %" PRIu64 " of %" PRIu64 " copies in use", uuid, value_get_number (log, "copies"),
          value_get_number (log, "all"));
  if (value_get_bool (log, "majority"))
    g_string_append_printf (row, " (term %" PRIu64 ", %" PRIu64 " are needed)", value_get_number (status, "term"),
            value_get_number (log, "all") / 2 + 1);
  if (places)
    g_string_append_printf (row, "%s%s%s%s", *used != '\0' ? ": " : "", used, *unused != '\0' ? "; not in use: " : "", unused);
  terminal_row ("%s", row->str);
}

void
text_print_log (GVariant *status)
{
  print_log (status, true);
}

void
text_print_copies (GVariant *status)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autoptr (GPtrArray) copies = text_log_copies (log);
  guint i;

  if (copies->len == 0)
    printf ("no log: nothing that fails is remembered\n");
  for (i = 0; i < copies->len; i++) {
    g_autofree char *place = value_get_line (copies->pdata[i], "place");
    g_autofree char *number = g_variant_lookup (copies->pdata[i], "number", "*", NULL) ?
      g_strdup_printf ("%" PRIu64, value_get_number (copies->pdata[i], "number")) : g_strdup ("-");

    terminal_row ("copy %-4s  %s  %s", number,
            *place != '\0' ? place : TEXT_NO_PLACE,
            value_get_bool (copies->pdata[i], "in_use") ? "in use" : "not in use");
  }
}

static void
print_compared (GVariant *status)
{
  uint64_t compared = value_get_number (status, "compared");
  uint64_t written = value_get_number (status, "written");
  g_autofree char *compared_size = text_size (compared), *written_size = text_size (written);

  if (compared > 0 || written > 0)
    printf ("since the start: %s compared, %s written from leg to leg\n", compared_size,
            written_size);
}

static void
print_recovery (GVariant *status)
{
  uint64_t to_reconcile = value_get_number (status, "to_reconcile");
  uint64_t rate = get_rate (status);
  uint64_t limit = value_get_number (status, "rate_limit");
  bool paused = text_is_paused (status);
  g_autofree char *bytes = text_size (to_reconcile);
  g_autofree char *speed = text_size (rate);
  g_autofree char *most = text_size (limit);

  if (to_reconcile > 0)
    printf ("%s may differ between the legs, and are made "
            "equal%s\n", bytes, paused ? " only when they are read" : "");
  if (rate > 0)
    printf ("comparing %s/s\n", speed);
  print_compared (status);
  if (limit > 0)
    printf ("recovery is limited to %s/s\n", most);
  if (paused)
    printf ("recovery is paused until 'dmioctl resume'\n");
}

char *
text_volume (GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  g_autofree char *size = text_size (value_get_number (status, "size"));
  g_autoptr (GVariant) health = value_get_object (status, "health");
  const bool is_planned = g_strcmp0 (value_get_string (health, "level"), "ok") == 0;
  const bool is_degraded = value_get_bool (status, "degraded") && !(is_planned && terminal_is_there ());

  return g_strdup_printf ("volume %s, %" PRIu64 " of %u legs in sync%s", size,
                          value_get_number (status, "in_sync"), legs->len,
                          is_degraded ? ", degraded" : "");
}

static void
print_refusal (GVariant *status)
{
  g_autofree char *why = value_get_line (status, "writes_refused");

  if (*why != '\0')
    terminal_printf ("writes are refused: %s\n", why);
  if (value_get_number (status, "old_servers") > 0)
    printf ("%" PRIu64 " legs and copies of the log are on leg servers of an older release: until those are upgraded,\n"
            "a disk that is swapped or set back is not always noticed\n", value_get_number (status, "old_servers"));
}

static void
print_mirror (GVariant *status, bool speeds)
{
  g_autofree char *volume = text_volume (status);

  printf ("%s\n", volume);
  print_refusal (status);
  print_legs (status, speeds);
  print_recovery (status);
}

void
text_print_spares (GVariant *status)
{
  g_autoptr (GPtrArray) spares = value_get_list (status, "spares");
  g_autoptr (GString) all = g_string_new (NULL);
  g_autofree char *line = NULL;

  for (guint i = 0; i < spares->len; i++)
    if (g_variant_is_of_type (spares->pdata[i], G_VARIANT_TYPE_STRING))
      g_string_append_printf (all, "%s%s", i > 0 ? ", " : "", g_variant_get_string (spares->pdata[i], NULL));
  line = escape_line (all->str);
  printf ("spares: %s\n", spares->len > 0 ? line : "none");
}

void
text_print_settings (GVariant *status)
{
  g_autoptr (GVariant) settings = value_get_object (status, "settings");
  const gsize n = settings != NULL ? g_variant_n_children (settings) : 0;

  printf ("recorded settings:%s", n == 0 ? " none" : "");
  for (gsize i = 0; i < n; i++) {
    g_autofree char *shown = NULL, *value = NULL;
    const char *key;

    g_variant_get_child (settings, i, "{&sv}", &key, NULL);
    shown = escape_line (key);
    value = value_get_line (settings, key);
    printf (" %s=%s", shown, value);
  }
  printf ("\n");
}

char *
text_age (uint64_t seconds)
{
  return seconds < 120 ? g_strdup_printf ("%" PRIu64 " s", seconds) :
    seconds < 2 * 3600 ? g_strdup_printf ("%" PRIu64 " minutes", seconds / 60) :
    seconds < 2 * 86400 ? g_strdup_printf ("%" PRIu64 " hours", seconds / 3600) :
    g_strdup_printf ("%" PRIu64 " days", seconds / 86400);
}

static void
print_backups (GVariant *status)
{
  g_autoptr (GPtrArray) backups = value_get_list (status, "backups");

  for (guint i = 0; i < backups->len; i++) {
    GVariant *backup = backups->pdata[i];
    g_autofree char *target = value_get_line (backup, "target"), *failure = value_get_line (backup, "failure");
    g_autofree char *age = text_age (value_get_number (backup, "age"));

    if (value_get_bool (backup, "whole"))
      printf ("backup %s: whole, %s old", target, age);
    else
      printf ("backup %s: not whole", target);
    printf ("%s%s%s\n", value_get_bool (backup, "running") ? ", running" : "",
            *failure != '\0' ? "; the last attempt failed: " : "", failure);
  }
}

static void
print_missing_features (GVariant *status)
{
  g_autoptr (GPtrArray) features = value_get_list (status, "missing_features");

  for (guint i = 0; i < features->len; i++) {
    g_autofree char *name = value_get_line (features->pdata[i], "feature");

    printf ("%s%s", i == 0 ? "features that it lacks until 'dmioctl upgrade': " : ", ", name);
  }
  if (features->len > 0)
    putchar ('\n');
}

static void
print_rebuild (GVariant *status)
{
  g_autoptr (GVariant) rebuild = value_get_object (status, "rebuild");
  g_autofree char *text = value_get_line (rebuild, "text");

  if (rebuild != NULL)
    terminal_row ("rebuild: %s", text);
}

void
text_print_status (GVariant *status)
{
  g_autoptr (GPtrArray) spares = value_get_list (status, "spares");

  print_mirror (status, true);
  if (spares->len > 0)
    text_print_spares (status);
  print_rebuild (status);
  print_backups (status);
  text_print_log (status);
  print_missing_features (status);
}

/* Progress bars for the legs that are recovering. */
static void
print_bars (GPtrArray *legs)
{
  static const char full[BAR_WIDTH + 1] = "########################################";
  guint i;

  for (i = 0; i < legs->len; i++) {
    double percent = value_get_double (legs->pdata[i], "progress");
    int width = CLAMP (percent, 0, 100) * BAR_WIDTH / 100;

    if (g_strcmp0 (value_get_string (legs->pdata[i], "state"), "recovering") == 0)
      printf ("leg    %-2" PRIu64 "  [%.*s%*s] %3.0f %%\n",
              value_get_number (legs->pdata[i], "number"), width, full, BAR_WIDTH - width, "", percent);
  }
}

/* The terminal cuts lines that are too long, as long as it is told so: those of legs with a long name, or
 * reason.
 */
void
text_draw_status (GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);

  printf ("\033[?7l\033[H\033[J");
  print_mirror (status, false);
  print_backups (status);
  print_log (status, false);
  print_speeds (legs);
  print_bars (legs);
  printf ("\033[?7h");
  fflush (stdout);
}

/*----------------------------------------------------------------------
 * What has been changed, in one line
 */

/* Returns the one of LEGS that has this number, name or SPEC; or NULL. */
static GVariant *
find_leg (GPtrArray *legs, const char *text)
{
  for (guint i = 0; i < legs->len; i++) {
    GVariant *leg = legs->pdata[i];
    g_autofree char *number = g_strdup_printf ("%" PRIu64, value_get_number (leg, "number"));

    if (strcmp (number, text) == 0 || g_strcmp0 (value_get_string (leg, "name"), text) == 0 ||
        g_strcmp0 (value_get_string (leg, "spec"), text) == 0)
      return leg;
  }
  return NULL;
}

void
text_print_leg (GVariant *status, const char *text)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  GVariant *leg = find_leg (legs, text); /* NULL: the server knows it by another name */
  g_autofree char *line = leg != NULL ? describe_leg (leg, get_rate (status), 0, 0) : text_volume (status);

  terminal_row ("%s", line);
}

bool
text_has_failed (GVariant *status, const char *text)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);

  return g_strcmp0 (value_get_string (find_leg (legs, text), "state"), "failed") == 0;
}

void
text_print_pace (GVariant *status)
{
  uint64_t limit = value_get_number (status, "rate_limit");
  g_autofree char *most = text_size (limit);

  printf ("recovery is %s%s", text_is_paused (status) ? "paused until 'dmioctl resume', and then " : "",
          limit > 0 ? "limited to " : "not limited\n");
  if (limit > 0)
    printf ("%s/s\n", most);
}

/*----------------------------------------------------------------------
 * wait
 */

bool
text_is_in_sync (GVariant *status)
{
  return value_get_bool (status, "mirrored");
}

bool
text_is_paused (GVariant *status)
{
  return value_get_bool (status, "paused");
}

uint64_t
text_left_to_do (GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  uint64_t left = value_get_number (status, "to_reconcile");
  guint i;

  for (i = 0; i < legs->len; i++)
    if (g_strcmp0 (value_get_string (legs->pdata[i], "state"), "failed") != 0 &&
        g_strcmp0 (value_get_string (legs->pdata[i], "state"), "missing") != 0)
      left += value_get_number (legs->pdata[i], "out_of_sync");
  return left;
}
