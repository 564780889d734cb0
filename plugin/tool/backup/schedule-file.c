/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "tool/backup/schedule-file.h"
#include "tool/die.h"

#define BLANKS " \t\r"

static void
free_entry (void *data)
{
  g_autofree struct config_entry *entry = data;

  g_free (entry->key);
  g_free (entry->value);
}

/* TEXT begins with a quote.  Returns what follows the closing one, or NULL. */
static const char *
append_quoted (GString *value, const char *text)
{
  const char quote = *text++;

  for (; *text != quote && *text != '\0'; text++) {
    const bool is_escape = quote == '"' && *text == '\\' && strspn (text + 1, "\"\\`$\n") > 0;

    text += is_escape;
    if (!is_escape || *text != '\n')
      g_string_append_c (value, *text);
  }
  return *text == quote ? text + 1 : NULL;
}

/* The value at *TEXT as systemd.exec(5) reads it, or NULL.  *TEXT is moved to its end. */
static char *
read_as_systemd (const char **text)
{
  g_autoptr (GString) value = g_string_new (NULL);
  const char *at = *text;

  for (at += strspn (at, BLANKS); *at == '"' || *at == '\''; at += strspn (at, BLANKS))
    if ((at = append_quoted (value, at)) == NULL)
      return NULL;

  size_t length = value->len; /* without the blanks at the end */
  for (; *at != '\n' && *at != '\0'; at++) {
    const bool is_escape = *at == '\\' && at[1] != '\0';

    at += is_escape;
    if (*at != '\n')
      g_string_append_c (value, *at);
    if (is_escape || strchr (BLANKS, *at) == NULL)
      length = value->len;
  }
  *text = at;
  return g_strndup (value->str, length);
}

/* In words for a shell, a '#' between quotes begins no comment.  Returns the value of such a LINE
 * without its comment, or NULL.
 */
static char *
shell_words_of (const char *line)
{
  g_auto (GStrv) parts =
    g_regex_split_simple ("^(?i:options|exec)\\s*=\\s*+(?![\"'#])"
                          "((?:\\\\.?|\"(?:\\\\.|[^\"])*+\"|'[^']*'|(?<!\\s)#|[^#])*+)",
                          line, G_REGEX_RAW, 0);

  return g_strv_length (parts) > 1 ? g_strdup (g_strchomp (parts[1])) : NULL;
}

/* Both syntaxes take these lines, but only one as they are meant: a line that is continued, and a
 * variable in capitals with an escape.
 */
static bool
is_for_systemd (const char *line)
{
  g_autofree char *words = shell_words_of (line);

  return (words != NULL && g_str_has_suffix (words, "\\") && g_str_has_suffix (line, words)) ||
         g_regex_match_simple ("^[^#]*\\\\$|^[A-Z_0-9]+\\s*=[^#]*\\\\[ $`\\\\]", line, G_REGEX_RAW,
                               0);
}

/* Returns the end of the entry at TEXT. */
static const char *
parse_entry (const char *path, const char *text, struct config_entry *entry)
{
  g_autofree char *line = g_strndup (text, strcspn (text, "\n")), *why = NULL;
  const size_t n = strspn (text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-");
  const char *rest = text + n + strspn (text + n, BLANKS);
  const bool has_key = n > 0 && *text != '-' && *rest++ == '=';

  if (!is_for_systemd (line) && config_file_parse_line (line, entry, &why) &&
      (*entry->key == '\0' || strcmp (entry->key, "region") == 0))
    g_clear_pointer (&entry->key, g_free);
  if (!has_key)
    return text + strlen (line);

  const bool is_parsed = entry->key != NULL;
  g_free (entry->key);
  entry->key = g_strndup (text, n);

  char *words = is_parsed ? shell_words_of (line) : NULL;
  if (is_parsed && words == NULL)
    return text + strlen (line);
  g_free (entry->value);
  entry->value = words;
  if (words != NULL)
    return text + strlen (line);
  entry->value = why == NULL || !g_ascii_islower (*text) ? read_as_systemd (&rest) : NULL;
  if (entry->value == NULL)
    die ("%s:%u: %s", path, entry->line, why ?: "a closing quote is missing");
  return rest;
}

GPtrArray *
schedule_file_read (const char *path)
{
  g_autofree char *why = NULL;
  g_auto (GStrv) lines = config_file_lines (path, &why);
  GPtrArray *entries = g_ptr_array_new_with_free_func (free_entry);
  unsigned int number = 1;

  if (lines == NULL)
    die ("%s", why);

  g_autofree char *joined = g_strjoinv ("\n", lines);
  g_autoptr (GString) text = g_string_new (joined);
  g_string_replace (g_string_append_c (text, '\n'), "\r\n", "\n", 0);
  for (const char *at = text->str, *end = at; *at != '\0'; number += *at++ == '\n')
    if (at < end || strchr (BLANKS "\n\f\v", *at) != NULL)
      continue;
    else if (*at == '#' || *at == ';')
      end = at + strcspn (at, "\n");
    else {
      struct config_entry *entry = g_new0 (struct config_entry, 1);

      entry->line = number;
      g_ptr_array_add (entries, entry);
      end = parse_entry (path, at, entry);
    }
  return entries;
}
