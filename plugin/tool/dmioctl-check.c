/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl status --check': the state of the mirror as Nagios, Icinga and scripts expect it: one line, and
 * an exit status.
 */

#include <config.h>

#include <stdio.h>

#include "base/escape.h"
#include "tool/dmioctl-check.h"
#include "tool/dmioctl-health.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"

/* How long the server may take, in seconds. */
#define PATIENCE 10

enum level { OK = HEALTH_OK, WARNING = HEALTH_WARNING, CRITICAL = HEALTH_CRITICAL, UNKNOWN };

static int
say (enum level level, const char *text)
{
  static const char *const names[] = { "OK", "WARNING", "CRITICAL", "UNKNOWN" };
  g_autofree char *escaped = escape_line (text);
  g_autoptr (GString) line = g_string_new (escaped);

  g_string_replace (line, "|", "\\x7c", 0); /* it would begin performance data */
  printf ("DMIO %s - %s\n", names[level], line->str);
  return level;
}

int
check_status (void)
{
  g_autofree char *error = socket_path == NULL ? g_strdup ("name the socket with -s SOCKET") : NULL;
  g_autofree char *volume = NULL;
  g_autoptr (GIOStream) stream = error == NULL ? try_to_connect (PATIENCE, &error) : NULL;
  g_autoptr (GVariant) status = stream != NULL ?
    try_to_call (stream, "status", no_params (), &error) : NULL;
  g_autoptr (GString) line = NULL;

  if (status == NULL)
    return say (UNKNOWN, error);
  volume = text_volume (status);
  line = g_string_new (volume);
  status_append_problems (status, line);
  return say ((enum level) status_health_level (status), line->str);
}
