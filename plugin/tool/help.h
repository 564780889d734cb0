/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The help of dmioctl, which is made from its table of commands. */

#ifndef DMIO_TOOL_HELP_H
#define DMIO_TOOL_HELP_H

#include <glib.h>

/* A name of two words belongs to the group that its first word names, such as "snapshot". */
struct command {
  const char *name;               /* NULL ends the table */
  const char *arguments;          /* a word for each; [WORD]: it can be left out; WORD...: more */
  void (*run) (char **arguments); /* they end with NULL */
  const GOptionEntry *options;    /* its own, besides the common ones; or NULL */
  const char *summary;            /* a line of --help */
  const char *help;
};

/* All COMMANDS under their headings, to be freed with g_free. */
extern char *help_list_commands (const struct command *commands);

/* The few commands of every day, and how to see the others. */
extern void help_print_overview (const struct command *commands);

extern bool help_is_group (const struct command *commands, const char *word);
extern void help_print_group (const struct command *commands, const char *group);

/* For a terminal: the help of COMMAND, or of dmioctl if that is NULL, with these lists of OPTIONS.
 * They end with NULL.
 */
extern void help_print (const struct command *commands, const struct command *command,
                        const GOptionEntry *const *options);

#endif /* DMIO_TOOL_HELP_H */
