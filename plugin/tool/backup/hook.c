/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl runs the command of --exec to freeze.  A separate shell runs it to thaw: when dmioctl
 * asks for that, or has ended in whatever way.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/value.h"
#include "control/attachment.h"
#include "control/program.h"
#include "control/write-back.h"
#include "tool/backup/backup.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/options.h"

#define DEFAULT_SECONDS 120
/* The shell takes so long to end a freeze. */
#define ENDING_SECONDS 8
#define TURN_POLL_USEC 20000

/* $0 is the command, stdin the socket, and descriptor 3 the lock, if any.  The shell sends "y" when
 * it is ready, and "n" before it thaws.  It receives the process group of the freeze, a line when
 * the freeze has ended, and the end of the file when it is time to thaw.  No signal to all
 * processes of a unit stops the thaw.
 *
 * A freeze that is cut short is ended first, or it could freeze after the thaw.  A freeze that is
 * blocked in the kernel may be waiting for the thaw, or still be freezing: so there is one thaw at
 * once, and another later.
 */
static const char thaw_script[] =
  "exec >&2\n"
  "trap '' HUP INT QUIT TERM PIPE\n"
  "thaw () { /bin/sh -c \"$0\" dmioctl thaw < /dev/null 3<&-; }\n"
  "ends_within () {\n"
  "  left=$1\n"
  "  while kill -0 \"-$group\" 2> /dev/null; do\n"
  "    [ $((left -= 1)) -ge 0 ] && sleep 1 || return\n"
  "  done\n"
  "}\n"
  "printf y >&0 && read -r group || exit 0\n"
  "trap : HUP INT QUIT TERM PIPE\n"
  "read -r _ && group= && read -r _\n"
  "trap '' HUP INT QUIT TERM PIPE\n"
  "printf n >&0 2> /dev/null\n"
  "for signal in TERM KILL; do\n"
  "  [ -n \"$group\" ] && kill -$signal \"-$group\" 2> /dev/null && ! ends_within 3 || group=\n"
  "done\n"
  "[ -z \"$group\" ] || { thaw; ends_within 600; }\n"
  "thaw\n";

unsigned int
hook_timeout (void)
{
  uint64_t usec = (uint64_t)DEFAULT_SECONDS * G_USEC_PER_SEC;
  const char *why =
    options.exec_timeout != NULL ? value_parse_duration (options.exec_timeout, &usec) : NULL;

  if (why != NULL || usec == 0)
    die ("--exec-timeout=%s: %s; give a time such as 30s or 5m", options.exec_timeout,
         why ?: "it is 0");
  return MIN ((usec + G_USEC_PER_SEC - 1) / G_USEC_PER_SEC, INT32_MAX);
}

/* False if it has not ended in time. */
static bool
await_child (GPid pid, unsigned int seconds, int *status)
{
  watchdog_excuse (true);

  const bool has_ended = program_await (pid, seconds * NSEC_PER_SEC, status);

  watchdog_excuse (false);
  return has_ended;
}

static void
undo_freeze (void *hook)
{
  hook_end (hook);
}

/* In the process of the freeze, so that the thawing shell knows of it whenever dmioctl ends.  Its
 * output goes to stderr: GLib would close that if it were asked for this.
 */
static void
announce_group (void *hook)
{
  const struct hook *h = hook;
  char line[16], *first = &line[sizeof line - 1];

  *first = '\n';
  for (pid_t rest = setsid (); rest > 0; rest /= 10)
    *--first = (char)('0' + rest % 10);
  if (dup2 (STDERR_FILENO, STDOUT_FILENO) == -1 ||
      send (h->fd, first, (size_t)(line + sizeof line - first), MSG_NOSIGNAL) == -1)
    _exit (EXIT_FAILURE);
}

/* The bare name of a program gets "freeze" or "thaw" as its argument. */
static char *
script_of (const char *command)
{
  g_autofree char *program = g_find_program_in_path (command);
  g_autofree char *quoted = program != NULL ? g_shell_quote (program) : NULL;

  return quoted != NULL ? g_strconcat (quoted, " \"$1\"", NULL) : g_strdup (command);
}

/* The thaw of one command would end the freeze of another, so those of a volume take turns. Returns
 * the locked directory of the control socket, or 0 if this user cannot open that.
 */
static int
await_turn (void)
{
  g_autofree char *real = socket_path != NULL ? realpath (socket_path, NULL) : NULL;
  g_autofree char *directory = real != NULL ? g_path_get_dirname (real) : NULL;
  const int fd = directory != NULL ? open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
  const uint64_t end = clock_now () + hook_timeout () * NSEC_PER_SEC;

  watchdog_excuse (true);
  while (fd != -1 && flock (fd, LOCK_EX | LOCK_NB) == -1 && errno == EWOULDBLOCK) {
    if (clock_now () > end)
      die (
        "--exec: another snapshot or backup has not thawed within %u seconds, so no new image is "
        "made; try again",
        hook_timeout ());
    g_usleep (TURN_POLL_USEC);
  }
  watchdog_excuse (false);
  return MAX (fd, 0);
}

/* In a session of its own, it outlives a SIGKILL for the process group of dmioctl. */
static void
start_thaw_shell (struct hook *h, const char *script)
{
  const char *const argv[] = { "/bin/sh", "-c", thaw_script, script, NULL };
  const int lock = await_turn ();
  g_autofree char *error = NULL;
  int fds[2];
  char ready;

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == -1)
    die ("--exec: %m");
  h->pid = program_start (
    &(struct program){ argv, .input = fds[1], .listener = lock, .leads_session = true }, &error);
  if (h->pid == 0)
    die ("--exec: %s", error);
  close (fds[1]);
  if (lock != 0)
    close (lock);
  h->fd = fds[0];
  die_add_undo (undo_freeze, h);
  if (read (h->fd, &ready, 1) != 1)
    die ("--exec: a signal has ended the shell that is to thaw, so no new image is made");
}

/* True if the command has succeeded. */
static bool
run_freeze (struct hook *h, const char *script)
{
  const char *const argv[] = { "/bin/sh", "-c", script, "dmioctl", "freeze", NULL };
  g_autofree char *error = NULL;
  int status = -1;
  const pid_t pid =
    program_start (&(struct program){ argv, .prepare = announce_group, .context = h }, &error);

  if (pid == 0)
    die ("--exec: %s", error);
  if (!await_child (pid, hook_timeout (), &status)) {
    kill (-pid, SIGTERM);
    await_child (pid, 1, &status);
    die ("--exec: the freeze has not ended within %u seconds, so no new image is made; mend it, or "
         "give a longer --exec-timeout",
         hook_timeout ());
  }
  return send (h->fd, "\n", 1, MSG_NOSIGNAL) == 1 && status == 0;
}

static bool
may_open_device (void)
{
  static bool has_said;
  AUTO_ATTACHMENT a;

  attachment_read (socket_path, &a);
  if (a.device == NULL || access (a.device, R_OK) == 0 || errno != EACCES)
    return true;
  if (!has_said)
    note ("this user cannot open %s, so the restore point lacks the writes that are cached for it",
          a.device);
  has_said = true;
  return false;
}

void
hook_write_back (struct hook *h)
{
  watchdog_excuse (true);
  if (h->unwritten == NULL && socket_path != NULL && may_open_device ())
    h->unwritten = write_back_device (socket_path, hook_timeout ());
  watchdog_excuse (false);
}

void
hook_freeze (struct hook *h, const char *command)
{
  hook_write_back (h);
  if (command == NULL)
    return;

  g_autofree char *script = script_of (command);
  start_thaw_shell (h, script);
  if (!run_freeze (h, script))
    die ("--exec: '%s' has failed to freeze, so no new image is made", command);
  hook_write_back (h);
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
  if (!await_child (h->pid, hook_timeout () + ENDING_SECONDS, &status))
    kill (-h->pid, SIGKILL);
  h->pid = 0;
  if (status != 0)
    note ("--exec: the command has failed to thaw; see to it that nothing stays frozen");
  return status == 0;
}
