/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Text for a person at a terminal: colours, paragraphs and tables that fit its width. */

#ifndef DMIO_TOOL_TERMINAL_H
#define DMIO_TOOL_TERMINAL_H

#include <glib.h>
#include <stdbool.h>

enum colour { COLOUR_NONE, COLOUR_BOLD, COLOUR_GOOD, COLOUR_WARNING, COLOUR_BAD };

/* True if stdout is a terminal. */
extern bool terminal_is_there (void);

/* Of the terminal at FD; 80 if that is not known. */
extern unsigned int terminal_columns (int fd);

/* Prints TEXT in that colour, unless NO_COLOR or TERM forbids it. */
extern void terminal_put (enum colour colour, const char *text);

/* Prints TEXT and a newline, beginning at column INDENT, to which the caller has advanced, and
 * broken between words.
 */
extern void terminal_wrap (unsigned int indent, enum colour colour, const char *text);

/* ALIGNMENT has l or r for each column.  The texts of the column FLEXIBLE lose their middle if the
 * table would be too wide.  table_add takes one cell after the other.  table_print frees the table.
 */
struct table;
extern struct table *table_new (const char *alignment, unsigned int flexible);
extern void table_add (struct table *table, enum colour colour, const char *format, ...)
  G_GNUC_PRINTF (3, 4);
extern void table_print (struct table *table, unsigned int indent);

#endif /* DMIO_TOOL_TERMINAL_H */
