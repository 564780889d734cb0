/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "tool/help.h"
#include "tool/terminal.h"

/* The width of the column with the usage of a command, and of that with an option. */
#define USAGE_COLUMNS 22
#define OPTION_COLUMNS 24

#define FOR_EACH_COMMAND(c, commands)                                                              \
  for (const struct command *(c) = (commands); (c)->name != NULL; (c)++)

static const char *
heading_of (const struct command *command)
{
  static const struct {
    const char *first, *title;
  } headings[] = {
    { "create", "Mirrors" },
    { "machine add", "Machines" },
    { "examine", "Disks" },
    { "status", "Watching" },
    { "fail", "Legs and settings" },
    { "rate", "Recovery" },
    { "log", "Copies of the log" },
    { "integrity on", "Checksums and scrubs" },
    { "snapshot create", "Snapshots and backups" },
    { "help", "Help" },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (headings); i++)
    if (strcmp (headings[i].first, command->name) == 0)
      return headings[i].title;
  return NULL;
}

static char *
usage_of (const struct command *command)
{
  return g_strjoin (" ", command->name, command->arguments, NULL);
}

char *
help_list_commands (const struct command *commands)
{
  GString *text = g_string_new ("Commands:\n");

  FOR_EACH_COMMAND (c, commands)
  {
    g_autofree char *usage = usage_of (c);

    if (heading_of (c) != NULL)
      g_string_append_printf (text, "%s\n", heading_of (c));
    g_string_append_printf (text, "  %-*s  %s\n", USAGE_COLUMNS, usage, c->summary);
  }
  g_string_append (text, "\n'dmioctl help COMMAND' says more about each.  See dmioctl(1).");
  return g_string_free (text, FALSE);
}

/* TERM in a column of that WIDTH, and TEXT beside it or, if TERM is too long, below it. */
static void
print_item (const char *term, int width, const char *text)
{
  if (strlen (term) > (size_t)width)
    printf ("  %s\n%*s", term, width + 4, "");
  else
    printf ("  %-*s  ", width, term);
  terminal_wrap (width + 4, COLOUR_NONE, text);
}

static void
print_summary (const struct command *command)
{
  g_autofree char *usage = usage_of (command);

  print_item (usage, USAGE_COLUMNS + 4, command->summary);
}

void
help_print_overview (const struct command *commands)
{
  static const char *const daily[] = {
    "create",  "list", "status", "attach",          "start",  "stop", "wait",
    "replace", "grow", "scrub",  "snapshot create", "backup", NULL,
  };

  printf ("Usage: dmioctl [-m MIRROR] COMMAND\n\n");
  for (const char *const *name = daily; *name != NULL; name++)
    FOR_EACH_COMMAND (c, commands)
  if (strcmp (c->name, *name) == 0)
    print_summary (c);
  printf ("\n'dmioctl help' lists all commands, and 'dmioctl help COMMAND' explains one.\n");
}

static bool
is_in_group (const struct command *command, const char *group)
{
  return g_ascii_strncasecmp (command->name, group, strlen (group)) == 0 &&
         command->name[strlen (group)] == ' ';
}

bool
help_is_group (const struct command *commands, const char *word)
{
  FOR_EACH_COMMAND (c, commands)
  if (is_in_group (c, word))
    return true;
  return false;
}

static void
print_members (const struct command *commands, const char *group)
{
  FOR_EACH_COMMAND (c, commands)
  if (is_in_group (c, group))
    print_summary (c);
}

void
help_print_group (const struct command *commands, const char *group)
{
  printf ("Usage: dmioctl %s COMMAND\n\n", group);
  print_members (commands, group);
  printf ("\n'dmioctl help %s COMMAND' explains one.\n", group);
}

static void
print_option (const GOptionEntry *entry)
{
  g_autofree char *letter =
    entry->short_name != '\0' ? g_strdup_printf ("-%c, ", entry->short_name) : NULL;
  g_autofree char *term =
    g_strdup_printf ("%s--%s%s%s", letter ?: "", entry->long_name,
                     entry->arg_description != NULL ? "=" : "", entry->arg_description ?: "");

  print_item (term, OPTION_COLUMNS, entry->description);
}

void
help_print (const struct command *commands, const struct command *command,
            const GOptionEntry *const *options)
{
  if (command != NULL) {
    g_autofree char *text = g_strdelimit (g_strdup (command->help), "\n", ' ');

    printf ("Usage: dmioctl %s [OPTION...] %s\n\n", command->name, command->arguments);
    terminal_wrap (0, COLOUR_NONE, text);
  }
  else {
    printf ("Usage: dmioctl [OPTION...] COMMAND\n");
    FOR_EACH_COMMAND (c, commands)
    {
      if (heading_of (c) != NULL)
        printf ("\n%s\n", heading_of (c));
      print_summary (c);
    }
  }
  printf ("\nOptions\n");
  for (; *options != NULL; options++)
    for (const GOptionEntry *entry = *options; entry->long_name != NULL; entry++)
      print_option (entry);
  if (command == NULL)
    printf ("\n'dmioctl help COMMAND' says more about each.  See dmioctl(1).\n");
  else if (help_is_group (commands, command->name)) {
    printf ("\nRelated commands\n");
    print_members (commands, command->name);
  }
}
