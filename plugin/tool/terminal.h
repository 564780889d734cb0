/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Text for a person at a terminal: colours, paragraphs and tables that fit its width. */

#ifndef DMIO_TOOL_TERMINAL_H
#define DMIO_TOOL_TERMINAL_H

#include <glib.h>
#include <stdio.h>

enum colour { COLOUR_NONE, COLOUR_BOLD, COLOUR_GOOD, COLOUR_WARNING, COLOUR_BAD };

/* True if stdout is a terminal. */
extern bool terminal_is_there (void);

/* Of the terminal at FD; 80 if that is not known. */
extern unsigned int terminal_columns (int fd);

/* A progress bar is on the last line of STREAM, or with NULL no longer.  terminal_clear_bar takes
 * it away, and so do the next three functions that print.
 */
extern void terminal_set_bar (FILE *stream);
extern void terminal_clear_bar (void);

/* Servers and pipes call a leg a region, since programs read that.  Returns TEXT in the words of
 * the manual, to be freed with g_free.
 */
extern char *terminal_words (const char *text);

/* As printf; a terminal gets terminal_words. */
extern void terminal_printf (const char *format, ...) G_GNUC_PRINTF (1, 2);
/* The same for one line of a list, without its newline.  On a terminal it is broken to fit. */
extern void terminal_row (const char *format, ...) G_GNUC_PRINTF (1, 2);
/* A line that says what a command has done, only for a person.  False if nothing is printed. */
extern bool terminal_outcome (const char *format, ...) G_GNUC_PRINTF (1, 2);

/* Prints TEXT in that colour, unless NO_COLOR or TERM forbids it. */
extern void terminal_put (enum colour colour, const char *text);

/* Prints TEXT and a newline, beginning at column INDENT, to which the caller has advanced, and
 * broken between words.
 */
extern void terminal_wrap (unsigned int indent, enum colour colour, const char *text);

/* ALIGNMENT has l or r for each column.  If the table would be too wide, the texts of the column
 * FLEXIBLE lose their middle, unless that is TABLE_RIGID.  Columns that still do not fit follow
 * below, with the first one again.  table_add takes one cell after the other, and table_add_titles
 * several, which are separated by commas.  table_print frees the table.
 */
#define TABLE_RIGID UINT_MAX
struct table;
extern struct table *table_new (const char *alignment, unsigned int flexible);
extern void table_add (struct table *table, enum colour colour, const char *format, ...)
  G_GNUC_PRINTF (3, 4);
extern void table_add_titles (struct table *table, const char *titles);
extern void table_print (struct table *table, unsigned int indent);

#endif /* DMIO_TOOL_TERMINAL_H */
