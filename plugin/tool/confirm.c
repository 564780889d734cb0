/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server looks, and dmioctl asks.  A server that does not know the parameter "ask" ignores it,
 * and makes the change at once.
 */

#include <config.h>

#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"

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
  g_autofree char *line = escape_line (finding);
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

static void
print_remarks (GVariant *result)
{
  g_autoptr (GVariant) remarks = g_variant_lookup_value (result, "remarks", G_VARIANT_TYPE ("av"));
  gsize i;

  for (i = 0; remarks != NULL && i < g_variant_n_children (remarks); i++) {
    g_autoptr (GVariant) remark = NULL;
    g_autofree char *line = NULL;

    g_variant_get_child (remarks, i, "v", &remark);
    if (!g_variant_is_of_type (remark, G_VARIANT_TYPE_STRING))
      continue;
    line = escape_line (g_variant_get_string (remark, NULL));
    fprintf (stderr, "dmioctl: %s\n", line);
  }
}

/* FLAG, unless it is NULL, is a further parameter, and true. */
static GVariant *
call_with (GIOStream *stream, const char *method, GVariant *params, const char *flag)
{
  GVariantDict all;

  g_variant_dict_init (&all, params);
  if (flag != NULL)
    g_variant_dict_insert (&all, flag, "b", TRUE);
  return call (stream, method, g_variant_dict_end (&all));
}

GVariant *
call_confirmed (GIOStream *stream, const char *method, GVariantDict *params, const char *yes_means)
{
  g_autoptr (GVariant) given = g_variant_ref_sink (g_variant_dict_end (params));
  FILE *terminal = find_terminal ();
  GVariant *result = call_with (stream, method, given, terminal != NULL ? "ask" : NULL);
  const char *finding;

  if (terminal != NULL && g_variant_lookup (result, "would_overwrite", "&s", &finding)) {
    if (!agrees (terminal, finding, "Overwrite it?"))
      die ("nothing was changed");
    g_variant_unref (result);
    result = call_with (stream, method, given, yes_means);
  }
  print_remarks (result);
  return result;
}
