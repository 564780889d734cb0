/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See status/health.h. */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "tool/status/health.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* So many places of damage are printed. */
#define MOST_PRINTED 20

/* NULL from a server of an earlier release, which may still be running after an upgrade. */
static GVariant *
get_health (GVariant *status)
{
  return g_variant_lookup_value (status, "health", G_VARIANT_TYPE_VARDICT);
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

/* What the dmioctl of such a server made of its status. */
static enum health_level
level_of_old_server (GVariant *status)
{
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", G_VARIANT_TYPE_VARDICT);
  g_autoptr (GVariant) sums = g_variant_lookup_value (status, "integrity", G_VARIANT_TYPE_VARDICT);
  g_autoptr (GPtrArray) legs = text_get_legs (status);

  for (guint i = 0; i < legs->len; i++)
    if (value_get_bool (legs->pdata[i], "stuck"))
      return HEALTH_CRITICAL;
  if (value_get_string (status, "writes_refused") != NULL ||
      (sums != NULL && value_get_number (sums, "lost") > 0))
    return HEALTH_CRITICAL;
  if (!text_is_in_sync (status) || (sums != NULL && value_get_number (sums, "copies") == 0) ||
      (log != NULL && value_get_number (log, "copies") != value_get_number (log, "all")))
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

void
status_append_problems (GVariant *status, GString *line)
{
  g_autoptr (GVariant) health = get_health (status);
  g_autoptr (GPtrArray) problems = health != NULL ? value_get_list (health, "problems") : NULL;

  if (problems == NULL && level_of_old_server (status) != HEALTH_OK)
    g_string_append (line, "; 'dmioctl status' says why");
  for (guint i = 0; problems != NULL && i < problems->len; i++) {
    g_autofree char *text = value_get_line (problems->pdata[i], "text");

    if (get_level (problems->pdata[i]) != HEALTH_OK)
      g_string_append_printf (line, "; %s", text);
  }
}

static void
print_damage (GVariant *status)
{
  g_autoptr (GPtrArray) places = value_get_list (status, "damage");

  for (guint i = 0; i < MIN (places->len, MOST_PRINTED); i++) {
    GVariant *const place = places->pdata[i];
    g_autofree char *kind = value_get_line (place, "kind");

    printf ("damage: offset %" PRIu64 ", %s%" PRIu64 " bytes: %s\n",
            value_get_number (place, "offset"), value_get_bool (place, "exact") ? "" : "parts of ",
            value_get_number (place, "length"), kind);
  }
  if (places->len > MOST_PRINTED)
    printf ("damage: %u more places; 'dmioctl status --json' lists all\n",
            places->len - MOST_PRINTED);
}

void
status_print_health (GVariant *status)
{
  g_autoptr (GVariant) health = get_health (status);
  g_autoptr (GPtrArray) problems = NULL;

  if (health == NULL)
    return;
  problems = value_get_list (health, "problems");
  printf ("health: %s\n", health_level_name (get_level (health)));
  for (guint i = 0; i < problems->len; i++) {
    g_autofree char *text = value_get_line (problems->pdata[i], "text");

    printf ("  %s\n", text);
  }
  print_damage (status);
}
