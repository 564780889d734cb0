/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "tool/options.h"
#include "tool/terminal.h"

#define LEAST_COLUMNS 40
/* Longer lines are hard to read. */
#define PARAGRAPH_COLUMNS 100
#define LEAST_FLEXIBLE 12
#define GAP 2
#define ROW_INDENT 11

static FILE *bar; /* atomic */

bool
terminal_is_there (void)
{
  return isatty (STDOUT_FILENO);
}

unsigned int
terminal_columns (int fd)
{
  struct winsize size;

  return ioctl (fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? MAX (size.ws_col, LEAST_COLUMNS) :
                                                                 80;
}

void
terminal_put (enum colour colour, const char *text)
{
  static const char *const codes[] = {
    [COLOUR_BOLD] = "1", [COLOUR_GOOD] = "32", [COLOUR_WARNING] = "1;33", [COLOUR_BAD] = "1;31"
  };

  if (colour == COLOUR_NONE || *(g_getenv ("NO_COLOR") ?: "") != '\0' ||
      strcmp (g_getenv ("TERM") ?: "dumb", "dumb") == 0)
    fputs (text, stdout);
  else
    printf ("\033[%sm%s\033[m", codes[colour], text);
}

/* TEXT is UTF-8, as escape_line leaves it. */
static unsigned int
width_of (const char *text)
{
  unsigned int width = 0;

  for (; *text != '\0'; text = g_utf8_next_char (text))
    width += 1 + g_unichar_iswide (g_utf8_get_char (text));
  return width;
}

/* Lines that end before the column END.  The first has reached AT, and the others begin at INDENT.
 */
struct lines {
  GString *text;
  unsigned int at, indent, end;
};

/* A word that is too long, such as a path, is not broken, but begins further left. */
static void
add_word (struct lines *lines, unsigned int gap, const char *word)
{
  const unsigned int width = width_of (word);

  if (lines->at > 0 && lines->at + gap + width > lines->end) {
    g_string_append_c (lines->text, '\n');
    lines->at = 0;
    gap = MIN (lines->indent, lines->end - MIN (width, lines->end));
  }
  g_string_append_printf (lines->text, "%*s%s", (int)gap, "", word);
  lines->at += gap + width;
}

void
terminal_wrap (unsigned int indent, enum colour colour, const char *text)
{
  g_auto (GStrv) words = g_strsplit (text, " ", 0);
  g_autoptr (GString) broken = g_string_new (NULL);
  struct lines lines = { broken, indent, indent,
                         MIN (terminal_columns (STDOUT_FILENO), PARAGRAPH_COLUMNS) };

  for (char **word = words; *word != NULL; word++)
    if (**word != '\0')
      add_word (&lines, broken->len > 0, *word);
  terminal_put (colour, broken->str);
  putchar ('\n');
}

/*----------------------------------------------------------------------
 * Lines
 */

void
terminal_set_bar (FILE *stream)
{
  __atomic_store_n (&bar, stream, __ATOMIC_RELAXED);
}

void
terminal_clear_bar (void)
{
  FILE *stream = __atomic_exchange_n (&bar, NULL, __ATOMIC_RELAXED);

  if (stream == NULL)
    return;
  fputs ("\r\033[K", stream);
  fflush (stream);
}

/* Names in quotes and paths in parentheses stay as they are. */
char *
terminal_words (const char *text)
{
  g_autoptr (GRegex) region = g_regex_new (
    "(?:(?<!\\S)'[^']*'|\\(/[^)]*\\))(*SKIP)(*FAIL)|(?<![^\\s(])region(?=s?(?:[\\s,;:)]|$))",
    G_REGEX_RAW, 0, NULL);

  return g_regex_replace_literal (region, text, -1, 0, "leg", 0, NULL);
}

static char *G_GNUC_PRINTF (1, 0) format_line (const char *format, va_list args)
{
  g_autofree char *text = g_strdup_vprintf (format, args);

  terminal_clear_bar ();
  return terminal_is_there () ? terminal_words (text) : g_steal_pointer (&text);
}

void
terminal_printf (const char *format, ...)
{
  va_list args;

  va_start (args, format);

  g_autofree char *text = format_line (format, args);

  va_end (args);
  fputs (text, stdout);
}

/* Unlike terminal_wrap, this keeps the spaces between columns. */
static void
print_broken (const char *line)
{
  g_autoptr (GString) broken = g_string_new (NULL);
  struct lines lines = { broken, 0, ROW_INDENT, terminal_columns (STDOUT_FILENO) };

  while (*line != '\0') {
    const size_t gap = strspn (line, " ");
    g_autofree char *word = g_strndup (line + gap, strcspn (line + gap, " "));

    add_word (&lines, gap, word);
    line += gap + strlen (word);
  }
  fputs (broken->str, stdout);
}

void
terminal_row (const char *format, ...)
{
  va_list args;

  va_start (args, format);

  g_autofree char *text = format_line (format, args);

  va_end (args);
  if (terminal_is_there ())
    print_broken (text);
  else
    fputs (text, stdout);
  putchar ('\n');
}

bool
terminal_outcome (const char *format, ...)
{
  va_list args;

  if (!terminal_is_there () || options.as_json)
    return false;
  va_start (args, format);

  g_autofree char *text = format_line (format, args);

  va_end (args);
  puts (text);
  return true;
}

/*----------------------------------------------------------------------
 * Tables
 */

struct cell {
  enum colour colour;
  char *text;
};

struct table {
  const char *alignment;
  unsigned int columns, flexible;
  GArray *cells;
};

struct table *
table_new (const char *alignment, unsigned int flexible)
{
  const struct table table = { alignment, strlen (alignment), flexible,
                               g_array_new (FALSE, FALSE, sizeof (struct cell)) };

  return g_memdup2 (&table, sizeof table);
}

void
table_add (struct table *table, enum colour colour, const char *format, ...)
{
  va_list args;

  va_start (args, format);

  const struct cell cell = { colour, g_strdup_vprintf (format, args) };

  va_end (args);
  g_array_append_val (table->cells, cell);
}

void
table_add_titles (struct table *table, const char *titles)
{
  g_auto (GStrv) each = g_strsplit (titles, ",", 0);

  for (char **title = each; *title != NULL; title++)
    table_add (table, COLOUR_BOLD, "%s", *title);
}

/* Returns TEXT with at most WIDTH columns, to be freed with g_free. */
static char *
shorten (const char *text, unsigned int width)
{
  char *shown = g_strdup (text);

  for (glong kept = MIN (g_utf8_strlen (text, -1), (glong)width); width_of (shown) > width;
       kept--) {
    const glong length = g_utf8_strlen (text, -1);
    g_autofree char *head = g_utf8_substring (text, 0, kept / 3);

    g_free (shown);
    shown =
      g_strconcat (head, "...", g_utf8_offset_to_pointer (text, length - (kept - kept / 3)), NULL);
  }
  return shown;
}

/* The first column, and those from FROM up to END. */
static void
print_columns (const struct table *table, const unsigned int *widths, unsigned int indent,
               unsigned int from, unsigned int end)
{
  for (guint i = 0; i < table->cells->len; i++) {
    const struct cell *cell = &g_array_index (table->cells, struct cell, i);
    const unsigned int column = i % table->columns;

    if (column != 0 && (column < from || column >= end))
      continue;

    g_autofree char *text = shorten (cell->text, widths[column]);
    const int spare = (int)(widths[column] - width_of (text));
    const bool is_left = table->alignment[column] == 'l', is_last = column + 1 == end;

    printf ("%*s", (column == 0 ? (int)indent : GAP) + (is_left ? 0 : spare), "");
    terminal_put (cell->colour, text);
    printf ("%*s%s", is_left && !is_last ? spare : 0, "", is_last ? "\n" : "");
  }
}

void
table_print (struct table *table, unsigned int indent)
{
  const unsigned int room = terminal_columns (STDOUT_FILENO);
  unsigned int *widths = g_new0 (unsigned int, table->columns);
  unsigned int all = indent + GAP * (table->columns - 1);

  for (guint i = 0; i < table->cells->len; i++) {
    unsigned int *width = &widths[i % table->columns];

    *width = MAX (*width, width_of (g_array_index (table->cells, struct cell, i).text));
  }
  for (unsigned int i = 0; i < table->columns; i++)
    all += widths[i];
  for (; all > room && table->flexible != TABLE_RIGID && widths[table->flexible] > LEAST_FLEXIBLE;
       all--)
    widths[table->flexible]--;
  for (unsigned int from = 1, end; from < table->columns; from = end) {
    unsigned int used = indent + widths[0] + GAP + widths[from];

    for (end = from + 1; end < table->columns && used + GAP + widths[end] <= room; end++)
      used += GAP + widths[end];
    if (from > 1)
      putchar ('\n');
    print_columns (table, widths, indent, from, end);
  }
  for (guint i = 0; i < table->cells->len; i++)
    g_free (g_array_index (table->cells, struct cell, i).text);
  g_free (widths);
  g_array_unref (table->cells);
  g_free (table);
}
