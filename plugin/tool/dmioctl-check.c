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
#include "tool/status/health.h"
#include "tool/dmioctl-server.h"
#include "tool/rpc-client.h"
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

static int
check_server (void)
{
  g_autofree char *error = NULL;
  g_autofree char *volume = NULL;
  g_autoptr (GIOStream) stream = try_to_connect (PATIENCE, &error);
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

/* A mirror that is known and does not answer serves nobody. */
static enum level
level_of (const struct answer *answer)
{
  return answer->result != NULL ? (enum level) status_health_level (answer->result) : CRITICAL;
}

static void
append_mirror (GString *line, const struct answer *answer)
{
  g_autofree char *volume = answer->result != NULL ? text_volume (answer->result) : NULL;

  if (answer->result == NULL)
    g_string_append_printf (line, "%s %s", answer->mirror->name, answer->error);
  else {
    g_string_append_printf (line, "%s: %s", answer->mirror->name, volume);
    status_append_problems (answer->result, line);
  }
}

/* The line names the mirrors that are not well, the worst first. */
static int
check_all (void)
{
  g_autoptr (GPtrArray) mirrors = mirrors_list_some ();
  g_autoptr (GPtrArray) answers = rpc_client_ask_all (mirrors, "status", SURVEY_PATIENCE);
  g_autoptr (GString) line = g_string_new (NULL);
  enum level worst = OK;
  unsigned int well = answers->len;

  for (enum level level = CRITICAL; level > OK; level--)
    for (unsigned int i = 0; i < answers->len; i++)
      if (level_of (answers->pdata[i]) == level) {
        append_mirror (line, answers->pdata[i]);
        g_string_append (line, ". ");
        worst = MAX (worst, level);
        well--;
      }
  g_string_append_printf (line, "%u of %u mirrors ok", well, answers->len);
  return say (worst, line->str);
}

int
check_status (void)
{
  return server_is_named () ? check_server () : check_all ();
}
