/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tool/dmioctl-backup-hook.h"
#include "tool/dmioctl-die.h"

/* $0 is the command, and stdin the socket.  That gets "y" if the command has frozen, and "n"
 * before it thaws.  No signal to all processes of a unit stops the thaw.
 */
static const char guard[] =
  "exec >&2\n"
  "trap : HUP INT QUIT TERM PIPE\n"
  "/bin/sh -c \"$0\" dmioctl freeze < /dev/null && printf y >&0 && read -r _\n"
  "trap '' HUP INT QUIT TERM PIPE\n"
  "printf n >&0 2> /dev/null\n"
  "exec /bin/sh -c \"$0\" dmioctl thaw < /dev/null\n";

static void
undo_freeze (void *hook)
{
  hook_end (hook);
}

/* Then a SIGKILL for the process group of dmioctl leaves it alive. */
static void
leave_group (void *unused)
{
  setsid ();
}

/* The name of a program stands for that with the argument. */
static char *
script_of (const char *command)
{
  g_autofree char *program = g_find_program_in_path (command);
  g_autofree char *quoted = program != NULL ? g_shell_quote (program) : NULL;

  return quoted != NULL ? g_strconcat (quoted, " \"$1\"", NULL) : g_strdup (command);
}

void
hook_freeze (struct hook *h, const char *command)
{
  *h = (struct hook){ .pid = 0 };
  if (command == NULL)
    return;

  g_autofree char *script = script_of (command);
  const char *const argv[] = { "/bin/sh", "-c", guard, script, NULL };
  g_autoptr (GError) error = NULL;
  int fds[2];
  char frozen;

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == -1)
    die ("--exec: %m");
  if (!g_spawn_async_with_fds (NULL, (char **)argv, NULL, G_SPAWN_DO_NOT_REAP_CHILD, leave_group,
                               NULL, &h->pid, fds[1], -1, -1, &error))
    die ("--exec: %s", error->message);
  close (fds[1]);
  h->fd = fds[0];
  die_add_undo (undo_freeze, h);
  if (read (h->fd, &frozen, 1) != 1 || frozen != 'y')
    die ("--exec: '%s' has failed to freeze, so no new image is made", command);
}

void
hook_thaw (const struct hook *h)
{
  if (h->pid == 0)
    return;
  if (poll (&(struct pollfd){ h->fd, .events = POLLIN }, 1, 0) != 0)
    die ("--exec: a signal has ended the freeze too early, so no new image is made");
  shutdown (h->fd, SHUT_WR);
}

bool
hook_end (struct hook *h)
{
  int status = -1;

  if (h->pid == 0)
    return true;
  close (h->fd);
  while (waitpid (h->pid, &status, 0) == -1 && errno == EINTR)
    continue;
  h->pid = 0;
  if (status != 0)
    note ("--exec: the command has failed to thaw; see to it that nothing stays frozen");
  return status == 0;
}
