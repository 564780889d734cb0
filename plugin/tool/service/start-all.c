/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "control/message.h"
#include "control/program.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/import.h"
#include "tool/options.h"
#include "tool/service/service.h"
#include "tool/service/start-all.h"
#include "tool/terminal.h"

/* A start mostly waits, for 5 s if a machine is dead. */
#define AT_ONCE 32

/* The exit status of a process whose mirror had a server here already. */
#define EXIT_WAS_RUNNING 3

#define PREFIX "dmioctl: "

struct child {
  const struct mirror *mirror;
  pid_t pid;
  int messages; /* a file with its stderr */
  char *said;   /* these, when it has ended */
  int status;
};

static void
begin (struct child *c, bool (*start) (const char *name))
{
  fflush (NULL);
  c->messages = memfd_create ("messages", MFD_CLOEXEC);
  c->pid = c->messages != -1 ? fork () : -1;
  if (c->pid == -1)
    die ("cannot start another process: %m; run the command again");
  if (c->pid != 0)
    return;
  dup2 (c->messages, STDERR_FILENO);
  exit (start (c->mirror->name) ? EXIT_SUCCESS : EXIT_WAS_RUNNING);
}

/* The lines in the file FD, without the name of the program. */
static char *
read_messages (int fd)
{
  const off_t size = MAX (lseek (fd, 0, SEEK_END), 0);
  g_autofree char *text = g_malloc0 (size + 1);

  if (pread (fd, text, size, 0) == -1)
    die ("cannot read the messages of a start: %m");

  g_auto (GStrv) lines = g_strsplit (g_strchomp (text), "\n", 0);
  for (char **line = lines; *line != NULL; line++)
    if (g_str_has_prefix (*line, PREFIX))
      memmove (*line, *line + strlen (PREFIX), strlen (*line) - strlen (PREFIX) + 1);

  g_autofree char *joined = g_strjoinv ("\n", lines);
  return g_utf8_make_valid (joined, -1);
}

/* Wait for any of the first N. */
static void
await_one (struct child *children, unsigned int n)
{
  for (;;) {
    int status;
    const pid_t pid = wait (&status);

    if (pid == -1 && errno != EINTR)
      die ("wait: %m");
    for (struct child *c = children; c < children + n; c++)
      if (c->said == NULL && c->pid == pid) {
        c->status = WIFEXITED (status) ? WEXITSTATUS (status) : EXIT_FAILURE;
        c->said = read_messages (c->messages);
        close (c->messages);
        return;
      }
  }
}

static bool
is_served (const struct child *c)
{
  return c->status == EXIT_SUCCESS || c->status == EXIT_WAS_RUNNING;
}

static const char *
outcome_of (const struct child *c)
{
  switch (c->status) {
  case EXIT_SUCCESS:
    return "started";
  case EXIT_WAS_RUNNING:
    return "running";
  case SERVICE_EXIT_NOT_DEAD:
    return "left";
  default:
    return "failed";
  }
}

static void
print_json (const struct child *children, unsigned int n)
{
  g_auto (GVariantBuilder) array = MESSAGE_LIST;

  for (const struct child *c = children; c < children + n; c++) {
    GVariantBuilder object = MESSAGE_OBJECT;
    g_autofree char *uri = is_served (c) ? mirror_uri (c->mirror) : NULL;

    message_put (&object, "name", message_text (c->mirror->name));
    message_put (&object, "outcome", message_text (outcome_of (c)));
    message_put (&object, "uri", message_text (uri));
    message_put (&object, "messages", message_text (c->said));
    g_variant_builder_add_value (&array, g_variant_builder_end (&object));
  }
  value_print (g_variant_builder_end (&array));
}

static void
print_text (const struct child *children, unsigned int n)
{
  int width = 0;

  for (const struct child *c = children; c < children + n; c++) {
    g_auto (GStrv) lines = g_strsplit (c->said, "\n", 0);

    for (char **line = lines; *line != NULL; line++)
      note ("%s: %s", c->mirror->name, *line);
    width = MAX (width, (int)strlen (c->mirror->name));
  }
  for (const struct child *c = children; c < children + n; c++) {
    g_autofree char *uri = mirror_uri (c->mirror);
    const bool has_uri = is_served (c) && !terminal_is_there ();

    printf ("%-*s  %s%s%s\n", width, c->mirror->name, outcome_of (c), has_uri ? "  " : "",
            has_uri ? uri : "");
  }
}

static void
start_mirrors (bool (*start) (const char *name))
{
  g_autoptr (GPtrArray) mirrors = mirrors_list ();
  const unsigned int n = mirrors->len;
  g_autofree struct child *children = g_new0 (struct child, n);

  for (unsigned int begun = 0, ended = 0; ended < n;)
    if (begun < n && begun - ended < AT_ONCE) {
      children[begun].mirror = mirrors->pdata[begun];
      begin (&children[begun++], start);
    }
    else {
      await_one (children, begun);
      ended++;
    }
  (options.as_json ? print_json : print_text) (children, n);
  for (struct child *c = children; c < children + n; c++) {
    if (!is_served (c) && options.exit_status != EXIT_FAILURE)
      options.exit_status = c->status == SERVICE_EXIT_NOT_DEAD ? c->status : EXIT_FAILURE;
    g_free (c->said);
  }
}

/* Asking the machines starts threads, and this process still has to fork. */
static void
import_in_child (void)
{
  int status = W_EXITCODE (EXIT_FAILURE, 0);

  fflush (NULL);

  const pid_t pid = fork ();
  if (pid == 0) {
    machines_find_unserved ();
    exit (options.exit_status);
  }
  if (pid == -1 || !program_await (pid, PROGRAM_FOREVER, &status))
    die ("cannot start another process: %m; run the command again");
  if (WIFSIGNALED (status))
    note ("the import has got signal %d; run the command again", WTERMSIG (status));
  if (status != 0)
    options.exit_status = WIFEXITED (status) ? WEXITSTATUS (status) : EXIT_FAILURE;
}

void
start_all (bool (*start) (const char *name))
{
  if (options.import)
    import_in_child ();
  start_mirrors (start);
  fflush (stdout);
  if (options.takeover_if_dead && !options.import)
    machines_find_unserved ();
}
