/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The formats differ only in their comments: the classic one names a counter like its samples,
 * and has no units, no end marker and fewer types.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "tool/status/status-private.h"

char *
classic_from_openmetrics (const char *text)
{
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  GString *const classic = g_string_new (NULL);
  const char *suffix = "";

  for (char *const *line = lines; *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 4); /* #, keyword, family, rest */
    const char *rest;

    if (**line != '#' && **line != '\0')
      g_string_append_printf (classic, "%s\n", *line);
    if (**line != '#' || g_strv_length (words) < 4 || strcmp (words[1], "UNIT") == 0)
      continue;
    rest = words[3];
    if (strcmp (words[1], "TYPE") == 0) {
      suffix = strcmp (rest, "counter") == 0 ? "_total" : "";
      rest = strcmp (rest, "stateset") == 0 ? "gauge" : rest; /* of older servers */
    }
    g_string_append_printf (classic, "# %s %s%s %s\n", words[1], words[2], suffix, rest);
  }
  return g_string_free (classic, FALSE);
}

/* The highest weight that ACCEPT gives to TYPE by its name; 0 if it does not name it. */
static double
weight_of (const char *accept, const char *type)
{
  g_auto (GStrv) ranges = g_strsplit (accept, ",", 0);
  double best = 0;

  for (char *const *range = ranges; *range != NULL; range++) {
    g_auto (GStrv) parts = g_strsplit (*range, ";", 0);
    double weight = 1;

    if (parts[0] == NULL || g_ascii_strcasecmp (g_strstrip (parts[0]), type) != 0)
      continue;
    for (char *const *part = parts + 1; *part != NULL; part++)
      if (g_ascii_strncasecmp (g_strstrip (*part), "q=", 2) == 0)
        weight = g_ascii_strtod (*part + 2, NULL);
    best = MAX (best, weight);
  }
  return best;
}

bool
classic_is_preferred (const char *accept)
{
  return accept != NULL && MAX (weight_of (accept, "text/plain"), weight_of (accept, "text/*")) >
                             weight_of (accept, "application/openmetrics-text");
}
