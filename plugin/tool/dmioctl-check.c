/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl status --check': the state of the mirror as Nagios, Icinga and scripts expect it: one line, and
 * an exit status.
 */

#include <config.h>

#include <stdio.h>

#include "text/escape.h"
#include "tool/dmioctl-check.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* How long the server may take, in seconds. */
#define PATIENCE 10

enum level { OK, WARNING, CRITICAL, UNKNOWN };

static int
say (enum level level, const char *text)
{
  static const char *const names[] = { "OK", "WARNING", "CRITICAL", "UNKNOWN" };
  g_autofree char *line = escape_line (text);

  printf ("DMIO %s - %s\n", names[level], line);
  return level;
}

/* How bad it is that a leg is as it is. */
static enum level
judge_leg (GVariant *leg)
{
  if (value_get_bool (leg, "stuck"))
    return CRITICAL;
  return g_strcmp0 (value_get_string (leg, "state"), "in sync") == 0 &&
    value_get_string (leg, "reason") == NULL ? OK : WARNING;
}

/* Append what is wrong with the copies of the log. */
static enum level
judge_log (GVariant *status, GString *line)
{
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", G_VARIANT_TYPE_VARDICT);
  uint64_t used = log != NULL ? value_get_number (log, "copies") : 0;
  uint64_t all = log != NULL ? value_get_number (log, "all") : 0;

  if (used == all)
    return OK;
  g_string_append_printf (line, "; %" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT " copies of the log in use",
                          used, all);
  return WARNING;
}

/* Append what is wrong with the checksums. */
static enum level
judge_integrity (GVariant *status, GString *line)
{
  g_autoptr (GVariant) integrity = g_variant_lookup_value (status, "integrity", G_VARIANT_TYPE_VARDICT);

  if (integrity == NULL)
    return OK;
  if (value_get_number (integrity, "lost") > 0) {
    g_string_append (line, "; blocks were needed that no leg has right");
    return CRITICAL;
  }
  if (value_get_number (integrity, "copies") > 0)
    return OK;
  g_string_append (line, "; no copy of the checksums can be written");
  return WARNING;
}

int
check_status (void)
{
  g_autofree char *error = socket_path == NULL ? g_strdup ("name the socket with -s SOCKET") : NULL;
  g_autofree char *volume = NULL, *refused = NULL;
  g_autoptr (GIOStream) stream = error == NULL ? try_to_connect (PATIENCE, &error) : NULL;
  g_autoptr (GVariant) status = stream != NULL ?
    try_to_call (stream, "status", no_params (), &error) : NULL;
  g_autoptr (GPtrArray) legs = NULL;
  g_autoptr (GString) line = NULL;
  enum level level, of_sums;
  guint i;

  if (status == NULL)
    return say (UNKNOWN, error);
  volume = text_volume (status);
  line = g_string_new (volume);
  level = judge_log (status, line);
  of_sums = judge_integrity (status, line);
  level = MAX (level, of_sums);
  refused = value_get_line (status, "writes_refused");
  if (*refused != '\0') {
    g_string_append_printf (line, "; writes are refused: %s", refused);
    level = CRITICAL;
  }
  legs = text_get_legs (status);
  for (i = 0; i < legs->len; i++)
    if (judge_leg (legs->pdata[i]) != OK) {
      g_autofree char *text = text_leg (legs->pdata[i], status);

      g_string_append_printf (line, "; %s", text);
      level = MAX (level, judge_leg (legs->pdata[i]));
    }
  if (value_get_number (status, "to_reconcile") > 0)
    level = MAX (level, WARNING);
  return say (level, line->str);
}
