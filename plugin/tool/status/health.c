/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "tool/status/status-private.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/terminal.h"

/* At most so many damaged ranges are printed. */
#define MOST_PRINTED 20

/* NULL from a server of an earlier release, which may still be running after an upgrade. */
static GVariant *
get_health (GVariant *status)
{
  return value_get_object (status, "health");
}

/* A level that this program does not know is critical. */
static enum health_level
get_level (GVariant *object)
{
  const char *const name = value_get_string (object, "level");
  enum health_level level = HEALTH_OK;

  while (level < HEALTH_CRITICAL && g_strcmp0 (name, health_level_name (level)) != 0)
    level++;
  return level;
}

/* For a server without "health": the level that the dmioctl of its release derives. */
static enum health_level
level_of_old_server (GVariant *status)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autoptr (GVariant) sums = value_get_object (status, "integrity");
  g_autoptr (GPtrArray) legs = text_get_legs (status);

  for (guint i = 0; i < legs->len; i++)
    if (value_get_bool (legs->pdata[i], "stuck"))
      return HEALTH_CRITICAL;
  if (value_get_string (status, "writes_refused") != NULL || value_get_number (sums, "lost") > 0)
    return HEALTH_CRITICAL;
  if (!text_is_in_sync (status) || (sums != NULL && value_get_number (sums, "copies") == 0) ||
      value_get_number (log, "copies") != value_get_number (log, "all"))
    return HEALTH_WARNING;
  return HEALTH_OK;
}

enum health_level
status_health_level (GVariant *status)
{
  g_autoptr (GVariant) health = get_health (status);

  return health != NULL ? get_level (health) : level_of_old_server (status);
}

bool
status_is_complete (GVariant *status)
{
  g_autoptr (GVariant) health = get_health (status);

  return health != NULL ? value_get_bool (health, "complete") : text_is_in_sync (status);
}

char *
status_summarize (GVariant *status)
{
  g_autoptr (GVariant) health = get_health (status);
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");
  g_autofree char *volume = text_volume (status);
  GString *line = g_string_new (volume);

  if (health == NULL && level_of_old_server (status) != HEALTH_OK)
    g_string_append (line, "; 'dmioctl status' says why");
  for (guint i = 0; i < problems->len; i++) {
    g_autofree char *text = value_get_line (problems->pdata[i], "text");

    if (get_level (problems->pdata[i]) != HEALTH_OK)
      g_string_append_printf (line, "; %s", text);
  }
  return g_string_free (line, FALSE);
}

static bool
has_whole_snapshot (GVariant *status)
{
  g_autoptr (GVariant) all = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) list = value_get_list (all, "list");

  for (guint i = 0; i < list->len; i++)
    if (g_strcmp0 (value_get_string (list->pdata[i], "state"), "whole") == 0)
      return true;
  return false;
}

static void
print_damage (GVariant *status)
{
  g_autoptr (GPtrArray) ranges = value_get_list (status, "damage");

  for (guint i = 0; i < MIN (ranges->len, MOST_PRINTED); i++) {
    GVariant *const range = ranges->pdata[i];
    g_autofree char *kind = value_get_line (range, "kind");

    printf ("damage: offset %" PRIu64 ", %s%" PRIu64 " bytes: %s\n",
            value_get_number (range, "offset"), value_get_bool (range, "exact") ? "" : "parts of ",
            value_get_number (range, "length"), kind);
  }
  if (ranges->len > MOST_PRINTED)
    printf ("damage: %u more places; 'dmioctl status --json' lists all\n",
            ranges->len - MOST_PRINTED);
  if (ranges->len > 0 && has_whole_snapshot (status))
    printf ("  if no scrub repairs that, copy the data from a snapshot, or roll back to one, even "
            "a second time\n");
}

void
status_print_health (GVariant *status)
{
  g_autoptr (GVariant) health = get_health (status);
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");

  if (health == NULL)
    return;
  printf ("health: %s\n", health_level_name (get_level (health)));
  for (guint i = 0; i < problems->len; i++) {
    g_autofree char *text = value_get_line (problems->pdata[i], "text");

    terminal_row ("  %s", text);
  }
  print_damage (status);
}
