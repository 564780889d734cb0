/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server checks what a change would overwrite, and dmioctl asks the user.  A server that does
 * not know the parameter "ask" ignores it, and makes the change at once.
 */

#include <config.h>

#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "cluster/room.h"
#include "control/message.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/terminal.h"

/* Seconds for which a machine is asked about its size. */
#define SIZE_TIMEOUT 2

/* Where a person would see a question that can be answered; NULL in a script.  A job in the
 * background, as under timeout(1), would be stopped when it reads the terminal.
 */
static FILE *
find_terminal (void)
{
  const pid_t foreground = tcgetpgrp (STDIN_FILENO);

  if (!isatty (STDIN_FILENO) || (foreground > 0 && foreground != getpgrp ()))
    return NULL;
  if (isatty (STDERR_FILENO))
    return stderr;
  return isatty (STDOUT_FILENO) ? stdout : NULL;
}

static bool
agrees (FILE *terminal, const char *finding, const char *question)
{
  g_autofree char *escaped = escape_line (finding), *line = terminal_words (escaped);
  char answer[256];

  fprintf (terminal, "dmioctl: %s.\n%s [y/N] ", line, question);
  fflush (terminal);
  if (fgets (answer, sizeof answer, stdin) == NULL) {
    fputc ('\n', terminal);
    return false;
  }
  g_strstrip (answer);
  return g_ascii_strcasecmp (answer, "y") == 0 || g_ascii_strcasecmp (answer, "yes") == 0;
}

bool
confirm (const char *warning, const char *question)
{
  FILE *const terminal = find_terminal ();

  if (terminal != NULL && !agrees (terminal, warning, question))
    die ("nothing was changed");
  return terminal != NULL;
}

void
confirm_size (const char *const *legs, unsigned int n, uint64_t size)
{
  g_autofree char *warning = room_check_size (legs, n, size, SIZE_TIMEOUT);

  if (warning != NULL && (options.yes || !confirm (warning, "Use this size anyway?")))
    note ("%s", warning);
}

void
confirm_deletion (const char *warning)
{
  if (!options.yes && !confirm (warning, "Delete?"))
    die ("%s; say --yes to go ahead", warning);
}

void
confirm_print_remarks (GVariant *result)
{
  g_autoptr (GPtrArray) remarks = value_get_list (result, "remarks");

  for (guint i = 0; i < remarks->len; i++)
    if (g_variant_is_of_type (remarks->pdata[i], G_VARIANT_TYPE_STRING))
      note ("%s", g_variant_get_string (remarks->pdata[i], NULL));
}

/* FLAG, unless it is NULL, is a further parameter, and true. */
static GVariant *
call_with (GIOStream *stream, const char *method, GVariant *params, const char *flag)
{
  return call (stream, method,
               flag != NULL ? message_with (params, flag, g_variant_new_boolean (TRUE)) : params);
}

GVariant *
call_confirmed (GIOStream *stream, const char *method, GVariant *params, const char *yes_means)
{
  g_autoptr (GVariant) given = g_variant_ref_sink (params);
  FILE *terminal = find_terminal ();
  GVariant *result = call_with (stream, method, given, terminal != NULL ? "ask" : NULL);
  const char *finding;

  if (terminal != NULL && g_variant_lookup (result, "would_overwrite", "&s", &finding)) {
    if (!agrees (terminal, finding, "Overwrite it?"))
      die ("nothing was changed");
    g_variant_unref (result);
    result = call_with (stream, method, given, yes_means);
  }
  confirm_print_remarks (result);
  return result;
}
