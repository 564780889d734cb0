/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See history.h.  GLib's functions on files lead into the simulation, so this uses the C library's.
 */

#include <config.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "history.h"

#define DEFAULT_SCHEDULES 40
#define BOM "\xef\xbb\xbf"

/* So many words of a finding tell its kind. */
#define SYMPTOM_WORDS 14

void
usage_error (const char *fmt, ...)
{
  va_list args;

  fflush (stdout);
  va_start (args, fmt);
  vfprintf (stderr, fmt, args);
  va_end (args);
  fputc ('\n', stderr);
  _exit (2);
}

/*----------------------------------------------------------------------
 * Acts
 */

struct word *
act_append (struct act *a, const char *key, const char *value)
{
  if (a->num_words == MAX_WORDS || strlen (key) >= MAX_NAME || strlen (value) >= MAX_NAME)
    return NULL;

  struct word *w = &a->words[a->num_words++];

  *w = (struct word){ .is_used = false };
  g_strlcpy (w->key, key, MAX_NAME);
  g_strlcpy (w->value, value, MAX_NAME);
  return w;
}

struct word *
act_find (const struct act *a, const char *key)
{
  FOR_EACH_WORD (w, a)
    if (strcmp (w->key, key) == 0)
      return (struct word *)w;
  return NULL;
}

void
act_remove (struct act *a, unsigned int word)
{
  memmove (&a->words[word], &a->words[word + 1], (--a->num_words - word) * sizeof *a->words);
}

bool
act_has_struck (const struct act *a)
{
  FOR_EACH_WORD (w, a)
    if (!w->is_used)
      return false;
  return a->has_struck && !a->is_unfit;
}

char *
act_format (const struct act *a)
{
  GString *text = g_string_new (a->name);

  FOR_EACH_WORD (w, a)
    if (!w->is_default)
      g_string_append_printf (text, " %s%s%s", w->key, w->value[0] != '\0' ? "=" : "", w->value);
  g_string_append (text, a->is_optional ? " optional" : "");
  return g_string_free (text, FALSE);
}

/*----------------------------------------------------------------------
 * Histories
 */

void
history_clear (struct history *h)
{
  memset (h, 0, offsetof (struct history, acts));
  h->schedules = DEFAULT_SCHEDULES;
}

void
history_copy (struct history *to, const struct history *from)
{
  memmove (to, from, offsetof (struct history, acts) + from->num_acts * sizeof *from->acts);
  FOR_EACH_ACT (a, to) {
    a->is_new = a->has_struck = a->is_unfit = false;
    for (unsigned int i = a->num_words; i-- > 0;) {
      a->words[i].is_used = false;
      if (a->words[i].is_default)
        act_remove (a, i);
    }
  }
}

struct act *
history_append (struct history *h, const char *line)
{
  g_auto (GStrv) words = g_strsplit_set (line, " \t", -1);

  if (h->num_acts == MAX_ACTS || strlen (words[0]) >= MAX_NAME)
    return NULL;

  struct act *a = memset (&h->acts[h->num_acts++], 0, offsetof (struct act, words));

  g_strlcpy (a->name, words[0], MAX_NAME);
  for (char **word = words + 1; *word != NULL; word++) {
    char *value = *word;
    const char *key = strsep (&value, "=");

    if (strcmp (key, "optional") == 0 && value == NULL)
      a->is_optional = true;
    else if (key[0] != '\0' && act_append (a, key, value != NULL ? value : "") == NULL)
      return NULL;
  }
  return a;
}

void
history_remove (struct history *h, unsigned int first, unsigned int count)
{
  h->num_acts -= count;
  memmove (&h->acts[first], &h->acts[first + count], (h->num_acts - first) * sizeof *h->acts);
}

/*----------------------------------------------------------------------
 * Findings
 */

static char *
symptom_of (const char *finding)
{
  static const char *const names[] = { "host", "north",        "south", "west",  "east",
                                       "five", "six",          "seven", "eight", "nine",
                                       "nbd",  "write-mostly", "",      NULL };
  g_auto (GStrv) words = g_strsplit_set (finding, " ,:;()'", -1);
  GString *symptom = g_string_new ("");

  for (unsigned int i = 0, n = 0; words[i] != NULL && n < SYMPTOM_WORDS; i++)
    if (strpbrk (words[i], "0123456789/") == NULL && !g_strv_contains (names, words[i]) &&
        !g_str_has_prefix (words[i], "sim")) {
      g_string_append (symptom, words[i]);
      n++;
    }
  return g_string_free (symptom, FALSE);
}

/* A line of H may be only the beginning of a finding. */
bool
history_shows (const struct history *h, const char *finding)
{
  g_auto (GStrv) lines = g_strsplit (h->findings, "\n", -1);
  g_autofree char *symptom = symptom_of (finding);

  for (char **line = lines; *line != NULL; line++) {
    g_autofree char *known = symptom_of (*line);

    if (known[0] != '\0' && g_str_has_prefix (symptom, known))
      return true;
  }
  return false;
}

/*----------------------------------------------------------------------
 * Files
 */

char *
history_format (const struct history *h)
{
  g_auto (GStrv) findings = g_strsplit (h->findings, "\n", -1);
  GString *text = g_string_new (h->comments);

  if (h->cause[0] != '\0')
    g_string_append_printf (text, "cause: %s\n", h->cause);
  for (char **line = findings; *line != NULL && **line != '\0'; line++)
    g_string_append_printf (text, "finding: %s\n", *line);
  g_string_append_printf (text, "schedules: %" PRIu64 " from %" PRIu64 "\n%s%s\n", h->schedules,
                          h->first_schedule, h->is_cut_everywhere ? "cut: everywhere\n" : "",
                          !h->dies_everywhere ? "" :
                          h->has_one_victim   ? "die: at each count\n" :
                                                "die: everywhere\n");
  FOR_EACH_ACT (a, h) {
    g_autofree char *line = act_format (a);

    g_string_append_printf (text, "%s\n", line);
  }
  return g_string_free (text, FALSE);
}

static bool
parse_schedules (struct history *h, const char *text)
{
  g_auto (GStrv) parts = g_strsplit (text, " from ", 2);

  return parts[0] != NULL &&
         g_ascii_string_to_unsigned (parts[0], 10, 1, UINT32_MAX, &h->schedules, NULL) &&
         (parts[1] == NULL ||
          g_ascii_string_to_unsigned (parts[1], 10, 0, UINT64_MAX, &h->first_schedule, NULL));
}

static void
append_line (char *text, const char *line)
{
  g_strlcat (text, line, MAX_TEXT - 1);
  g_strlcat (text, "\n", MAX_TEXT);
}

/* Returns NULL, or what is wrong. */
static const char *
parse_line (struct history *h, char *line)
{
  if (line[0] == '#')
    append_line (h->comments, line);
  if (line[0] == '\0' || line[0] == '#')
    return NULL;
  if (strchr (line, ':') == NULL)
    return history_append (h, line) != NULL ? NULL : "there are too many acts, words or letters";

  const char *key = strsep (&line, ":"), *value = g_strstrip (line);

  if (strcmp (key, "schedules") == 0)
    return parse_schedules (h, value) ? NULL : "write 'schedules: 40' or 'schedules: 40 from 7'";
  if (strcmp (key, "finding") == 0)
    append_line (h->findings, value);
  else if (strcmp (key, "cause") == 0)
    g_strlcpy (h->cause, value, MAX_TEXT);
  else if (strcmp (key, "cut") == 0 && strcmp (value, "everywhere") == 0)
    h->is_cut_everywhere = true;
  else if (strcmp (key, "die") == 0 && strcmp (value, "everywhere") == 0)
    h->dies_everywhere = true;
  else if (strcmp (key, "die") == 0 && strcmp (value, "at each count") == 0)
    h->dies_everywhere = h->has_one_victim = true;
  else
    return "the fields are 'cause:', 'finding:', 'schedules:', 'cut: everywhere', 'die: "
           "everywhere' and 'die: at each count'";
  return NULL;
}

void
history_read (struct history *h, const char *path)
{
  FILE *file = fopen (path, "r");
  char line[2 * MAX_TEXT];

  if (file == NULL)
    usage_error ("%s: %s", path, strerror (errno));
  history_clear (h);
  for (unsigned int number = 1; fgets (line, sizeof line, file) != NULL; number++) {
    const char *wrong =
      parse_line (h, g_strstrip (line + (g_str_has_prefix (line, BOM) ? strlen (BOM) : 0)));

    if (wrong != NULL)
      usage_error ("%s:%u: %s", path, number, wrong);
  }
  fclose (file);
  if (h->num_acts == 0 || strcmp (h->acts[0].name, "create") != 0)
    usage_error ("%s: the first act of a history has to be 'create'", path);
}

void
history_write (const struct history *h, const char *path)
{
  g_autofree char *text = history_format (h);
  g_autofree char *directory = g_path_get_dirname (path), *name = g_path_get_basename (path);
  g_autofree char *new = g_strdup_printf ("%s/.%s.new", directory, name);
  FILE *file = fopen (new, "w");

  if (file == NULL || fputs (text, file) == EOF || fclose (file) == EOF ||
      renameat (AT_FDCWD, new, AT_FDCWD, path) == -1)
    usage_error ("%s: %s; this history is not stored:\n%s", path, strerror (errno), text);
}

GPtrArray *
history_list (const char *directory)
{
  GPtrArray *paths = g_ptr_array_new_with_free_func (g_free);
  static const char *const others[] = { "open", "repeats", "README.md", NULL };
  struct dirent **entries;
  const int n = scandir (directory, &entries, NULL, alphasort);

  if (n == -1)
    usage_error ("%s: %s", directory, strerror (errno));
  for (int i = 0; i < n; i++) {
    const char *name = entries[i]->d_name;

    if (g_str_has_suffix (name, ".history"))
      g_ptr_array_add (paths, g_build_filename (directory, name, NULL));
    else if (name[0] != '.' && !g_strv_contains (others, name))
      usage_error ("%s/%s would not be replayed; end its name with .history", directory, name);
    free (entries[i]);
  }
  free ((void *)entries);
  return paths;
}
