/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "control/program.h"

/* The pause between two looks at a child grows from the first to the longest. */
#define FIRST_POLL_USEC 500
#define LONGEST_POLL_USEC 10000

struct child {
  const struct program *program;
  pid_t parent;
};

static void
prepare_child (void *child)
{
  const struct child *c = child;
  const struct program *p = c->program;
  sigset_t none;

  if (p->leads_session)
    setsid ();
  else if (p->leads_group)
    setpgid (0, 0);
  if (p->dies_with_us && (prctl (PR_SET_PDEATHSIG, SIGKILL) == -1 || getppid () != c->parent))
    _exit (EXIT_FAILURE);
  if (p->unblocks_signals && sigemptyset (&none) == 0)
    sigprocmask (SIG_SETMASK, &none, NULL);
  if (p->prepare != NULL)
    p->prepare (p->context);
}

static GSpawnFlags
flags_of (const struct program *p, unsigned int more)
{
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): these are flags */
  return (GSpawnFlags)(G_SPAWN_SEARCH_PATH | more |
                       (p->output == PROGRAM_DISCARD ? G_SPAWN_STDOUT_TO_DEV_NULL : 0) |
                       (p->errors == PROGRAM_DISCARD ? G_SPAWN_STDERR_TO_DEV_NULL : 0));
}

static int
descriptor (int fd)
{
  return fd > 0 ? fd : -1;
}

pid_t
program_start (const struct program *p, char **error)
{
  struct child child = { p, getpid () };
  const int activated = STDERR_FILENO + 1;
  g_autoptr (GError) why = NULL;
  GPid pid;

  if (g_spawn_async_with_pipes_and_fds (
        p->directory, p->argv, (const char *const *)p->environment,
        flags_of (p, p->is_orphan ? 0 : G_SPAWN_DO_NOT_REAP_CHILD), prepare_child, &child,
        descriptor (p->input), descriptor (p->output), descriptor (p->errors), &p->listener,
        &activated, p->listener > 0, &pid, NULL, NULL, NULL, &why))
    return pid;
  if (error != NULL)
    *error = g_strdup (why->message);
  return 0;
}

int
program_run (const struct program *p, char **output, char **errors)
{
  struct child child = { p, getpid () };
  g_autoptr (GError) why = NULL;
  int status = -1;

  if (g_spawn_sync (p->directory, (char **)p->argv, p->environment, flags_of (p, 0), prepare_child,
                    &child, output, errors, &status, &why))
    return status;
  if (output != NULL)
    *output = g_strdup ("");
  if (errors != NULL)
    *errors = g_strdup (why->message);
  else if (p->errors != PROGRAM_DISCARD)
    g_message ("%s", why->message);
  return -1;
}

bool
program_await (pid_t pid, uint64_t nsec, int *status)
{
  const uint64_t begun = clock_now ();
  const int flags = nsec == PROGRAM_FOREVER ? 0 : WNOHANG;

  for (gulong pause = FIRST_POLL_USEC; TEMP_FAILURE_RETRY (waitpid (pid, status, flags)) == 0;
       pause = MIN (2 * pause, LONGEST_POLL_USEC)) {
    if (clock_now () - begun >= nsec)
      return false;
    g_usleep (pause);
  }
  return true;
}

char *
program_self (void)
{
  return g_file_read_link ("/proc/self/exe", NULL) ?: g_strdup ("dmioctl");
}
