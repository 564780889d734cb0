/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "tool/terminal.h"

#define LEAST_COLUMNS 40
/* Longer lines are hard to read. */
#define PARAGRAPH_COLUMNS 100
#define LEAST_FLEXIBLE 12
#define GAP 2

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

/* A word that is too long, such as a path, is not broken. */
void
terminal_wrap (unsigned int indent, enum colour colour, const char *text)
{
  const unsigned int end = MIN (terminal_columns (STDOUT_FILENO), PARAGRAPH_COLUMNS);
  g_auto (GStrv) words = g_strsplit (text, " ", 0);
  g_autoptr (GString) lines = g_string_new (NULL);
  unsigned int at = indent;

  for (char **word = words; *word != NULL; word++) {
    if (**word == '\0')
      continue;
    if (at > indent && at + 1 + width_of (*word) > end) {
      g_string_append_printf (lines, "\n%*s", (int)indent, "");
      at = indent;
    }
    g_string_append_printf (lines, "%s%s", at > indent ? " " : "", *word);
    at += (at > indent) + width_of (*word);
  }
  terminal_put (colour, lines->str);
  putchar ('\n');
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

void
table_print (struct table *table, unsigned int indent)
{
  const unsigned int room = terminal_columns (STDOUT_FILENO);
  unsigned int *widths = g_new0 (unsigned int, table->columns);
  unsigned int all = indent + GAP * (table->columns - 1), *flexible = &widths[table->flexible];

  for (guint i = 0; i < table->cells->len; i++) {
    unsigned int *width = &widths[i % table->columns];

    *width = MAX (*width, width_of (g_array_index (table->cells, struct cell, i).text));
  }
  for (unsigned int i = 0; i < table->columns; i++)
    all += widths[i];
  for (; all > room && *flexible > LEAST_FLEXIBLE; all--)
    (*flexible)--;
  for (guint i = 0; i < table->cells->len; i++) {
    const struct cell *cell = &g_array_index (table->cells, struct cell, i);
    const unsigned int column = i % table->columns;
    g_autofree char *text = shorten (cell->text, widths[column]);
    const int spare = (int)(widths[column] - width_of (text));
    const bool is_left = table->alignment[column] == 'l', is_last = column + 1 == table->columns;

    printf ("%*s", (column == 0 ? (int)indent : GAP) + (is_left ? 0 : spare), "");
    terminal_put (cell->colour, text);
    printf ("%*s%s", is_left && !is_last ? spare : 0, "", is_last ? "\n" : "");
    g_free (cell->text);
  }
  g_free (widths);
  g_array_unref (table->cells);
  g_free (table);
}
