/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "control/program.h"
#include "tool/backup/backup.h"
#include "tool/task.h"

/* So much processor time is progress, too: one system call clones a whole image. */
#define BUSY_NSEC (NSEC_PER_SEC / 10)

/* Shared with the parent, and atomic: clock_now of the last progress, or UINT64_MAX. */
static uint64_t *alive_at;

void
watchdog_excuse (bool waits)
{
  if (alive_at != NULL)
    __atomic_store_n (alive_at, waits ? UINT64_MAX : clock_now (), __ATOMIC_RELAXED);
}

/* The library asks this between any two steps. */
static bool
is_interrupted (void)
{
  watchdog_excuse (false);
  return die_is_interrupted ();
}

[[noreturn]] static void
watch (pid_t child, const sigset_t *ended, const char *target, unsigned int timeout)
{
  uint64_t busy_at = 0, used = 0;
  clockid_t processor;
  int status = 0;
  const bool has_clock = clock_getcpuclockid (child, &processor) == 0;

  while (!program_await (child, 0, &status)) {
    const uint64_t now = clock_now (), before = used,
                   alive = __atomic_load_n (alive_at, __ATOMIC_RELAXED);

    used = has_clock ? clock_read (processor) : 0;
    if (used - before > BUSY_NSEC)
      busy_at = now;
    if (now - MIN (now, MAX (alive, busy_at)) > timeout * NSEC_PER_SEC)
      die ("%s: does not answer within %u seconds, or TMPDIR does not; try again when it does, or "
           "with a longer --timeout",
           target, timeout);
    sigtimedwait (ended, NULL, &(struct timespec){ .tv_sec = 1 });
    if (clock_now () - now > 2 * NSEC_PER_SEC) /* both were stopped */
      busy_at = clock_now ();
  }
  if (WIFSIGNALED (status))
    raise (WTERMSIG (status));
  status = WIFEXITED (status) ? WEXITSTATUS (status) : EXIT_FAILURE;
  if (stopped_is_served ())
    exit (status);
  _exit (status);
}

void
watchdog_start (const char *target, unsigned int timeout)
{
  void *shared =
    mmap (NULL, sizeof *alive_at, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  const pid_t parent = getpid ();
  sigset_t ended, before;

  if (shared == MAP_FAILED)
    die ("no memory: %m");
  alive_at = shared;
  watchdog_excuse (false);
  signal (SIGCHLD, SIG_DFL);
  sigemptyset (&ended);
  sigaddset (&ended, SIGCHLD);
  sigprocmask (SIG_BLOCK, &ended, &before);

  const pid_t child = fork ();
  if (child == -1)
    die ("cannot start a process: %m");
  if (child > 0)
    watch (child, &ended, target, timeout);
  if (prctl (PR_SET_PDEATHSIG, SIGKILL) == -1 || getppid () != parent)
    _exit (EXIT_FAILURE);
  sigprocmask (SIG_SETMASK, &before, NULL);
  tool_task.is_interrupted = is_interrupted;
}
