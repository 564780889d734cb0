/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "tool/die.h"
#include "tool/status/status-private.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* The path of a SPEC without its options; or of a URI the host and export, or the socket. */
static char *
location_of (GVariant *leg)
{
  g_autofree char *spec = value_get_line (leg, "spec");
  char *options = spec;

  while ((options = strchr (options, ',')) != NULL && options[1] == ',')
    options += 2;
  if (options != NULL)
    *options = '\0';
  if (strstr (spec, "://") == NULL)
    return g_steal_pointer (&spec);

  const char *socket = strstr (spec, "socket="), *host = strstr (spec, "://") + strlen ("://");

  if (socket != NULL)
    return g_strndup (socket + strlen ("socket="), strcspn (socket + strlen ("socket="), "&"));
  return g_strndup (host, strcspn (host, "/?"));
}

/* The last DEPTH parts of LOCATION. */
static const char *
tail_of (const char *location, unsigned int depth)
{
  for (const char *at = location + strlen (location); at > location; at--)
    if (at[-1] == '/' && --depth == 0)
      return at;
  return location;
}

static bool
is_unique (const GPtrArray *locations, guint one, unsigned int depth)
{
  for (guint i = 0; i < locations->len; i++)
    if (strcmp (locations->pdata[i], locations->pdata[one]) != 0 &&
        strcmp (tail_of (locations->pdata[i], depth), tail_of (locations->pdata[one], depth)) == 0)
      return false;
  return true;
}

GPtrArray *
short_names_new (GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  g_autoptr (GPtrArray) locations = g_ptr_array_new_with_free_func (g_free);
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);

  for (guint i = 0; i < legs->len; i++)
    g_ptr_array_add (locations, location_of (legs->pdata[i]));
  for (guint i = 0; i < legs->len; i++) {
    g_autofree char *given = value_get_line (legs->pdata[i], "name");
    unsigned int depth = 1;

    while (!is_unique (locations, i, depth))
      depth++;
    g_ptr_array_add (names,
                     g_strdup (*given != '\0' ? given : tail_of (locations->pdata[i], depth)));
  }
  return names;
}

static bool
is_file_of (GVariant *leg, const struct stat *st)
{
  g_autofree char *location = location_of (leg);
  struct stat own;

  return stat (location, &own) == 0 && own.st_dev == st->st_dev && own.st_ino == st->st_ino;
}

char *
short_names_find (GVariant *status, const char *text, bool is_to_be_made)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status), names = short_names_new (status);
  struct stat st;
  guint i;

  if (g_path_is_absolute (text) || !g_ptr_array_find_with_equal_func (names, text, g_str_equal, &i))
    return NULL;

  for (guint other = i + 1; other < names->len; other++)
    if (strcmp (names->pdata[other], text) == 0 && stat (text, &st) == -1 && !is_to_be_made)
      die ("'%s' is the name of several legs; say the number of one", text);

  const bool exists = stat (text, &st) == 0;
  const uint64_t number = value_get_number (legs->pdata[i], "number");
  g_autofree char *here = g_canonicalize_filename (text, NULL),
                  *location = location_of (legs->pdata[i]);

  if (!exists && !is_to_be_made)
    return g_strdup (value_get_string (legs->pdata[i], "spec"));
  if (terminal_is_there () && strcmp (here, location) != 0 &&
      !(exists && is_file_of (legs->pdata[i], &st)))
    die ("'%s' is the name of leg %" PRIu64 ", and of another file here; say %" PRIu64 " or ./%s",
         text, number, number, text);
  return NULL;
}

static gboolean
put_size (const GMatchInfo *match, GString *text, void *unused)
{
  g_autofree char *digits = g_match_info_fetch (match, 1);
  g_autofree char *size = text_size (g_ascii_strtoull (digits, NULL, 10));

  g_string_append (text, size);
  return FALSE;
}

char *
short_names_tidy (const char *text)
{
  g_autoptr (GRegex) sectors = g_regex_new (",(sector|count)=[0-9]+", 0, 0, NULL);
  g_autoptr (GRegex) region = g_regex_new ("\\bregion(?=s? [0-9])", 0, 0, NULL);
  g_autoptr (GRegex) bytes =
    g_regex_new ("\\b([0-9]{4,})(?: bytes|(?= to [0-9]+ bytes))", 0, 0, NULL);
  g_autofree char *line = escape_line (text);
  g_autofree char *plain = g_regex_replace_literal (sectors, line, -1, 0, "", 0, NULL);
  g_autofree char *with_legs = terminal_is_there () ?
                                 terminal_words (plain) :
                                 g_regex_replace_literal (region, plain, -1, 0, "leg", 0, NULL);

  return g_regex_replace_eval (bytes, with_legs, -1, 0, 0, put_size, NULL, NULL);
}

char *
short_names_apply (GVariant *status, const GPtrArray *names, const char *text)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);
  g_autoptr (GString) named = g_string_new (text);

  for (guint i = 0; i < legs->len; i++) {
    g_autofree char *from = g_strconcat ("(", value_get_string (legs->pdata[i], "spec"), ")", NULL);
    g_autofree char *to = g_strconcat ("(", names->pdata[i], ")", NULL);

    g_string_replace (named, from, to, 0);
  }
  return short_names_tidy (named->str);
}
