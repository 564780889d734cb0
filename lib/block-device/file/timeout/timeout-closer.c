/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A killed process keeps its descriptors, and so its locks and claims, while one of its threads
 * hangs in the kernel.  So while a medium is stalled or a thread is stuck, a second process, the
 * closer, shares the memory and the descriptor table of this one.  The closer waits for the death
 * of the thread that has started it, and then closes the descriptors.
 *
 * The descriptors of a stalled medium stay open, since a request to it may still land.  Their locks
 * are marked, so that the next server knows that the files hang, and are not another server's.
 */

#include <config.h>

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io-thread.h"
#include "block-device/file/file-lock.h"
#include "block-device/file/timeout/timeout-private.h"
#include "block-device/file/timeout/probe.h"

#define ROUND_USEC (G_USEC_PER_SEC / 5)
#define STACK_BYTES (64 << 10)
#define MOST_KEPT 1024
#define MOST_DESCRIPTORS (1 << 20)

/* The sanitizers take clone for fork, and must not see the closer at all. */
/* NOLINTNEXTLINE(*reserved-identifier,cert-dcl*): glibc has this name for it, too */
extern int __clone (int (*run) (void *), void *stack, int flags, void *argument, ...);
#define UNSEEN __attribute__ ((no_sanitize ("address", "thread", "undefined")))

/* timeout_lock owns it.  The closer reads it when no thread is left to write. */
static struct {
  bool is_wanted, is_started;
  unsigned int stuck_threads; /* not counting those of probes */
  pid_t server;
  int descriptors; /* the limit of their numbers */
  unsigned int num_kept;
  int kept[MOST_KEPT];
} closer;

/*----------------------------------------------------------------------
 * The closer.  It has no thread-local memory of its own, so it makes only plain system calls.
 */

UNSEEN static bool
is_kept (int fd)
{
  for (unsigned int i = 0; i < closer.num_kept; i++)
    if (closer.kept[i] == fd)
      return true;
  return false;
}

/* The signal comes again whenever the closer is passed on to another thread, or to init. */
UNSEEN static int
run_closer (void *unused)
{
  const uint64_t death = UINT64_C (1) << (SIGUSR1 - 1);
  const struct timespec grace = { .tv_sec = 1 }; /* for the last requests to the other media */
  const struct flock mark = { .l_type = F_UNLCK,
                              .l_start = FILE_LOCK_ABANDONED,
                              .l_len = FILE_LOCK_PINS - FILE_LOCK_ABANDONED };

  syscall (SYS_prctl, PR_SET_NAME, "dmio-closer", 0, 0, 0);
  syscall (SYS_prctl, PR_SET_PDEATHSIG, SIGUSR1, 0, 0, 0);
  while (syscall (SYS_getppid) == closer.server &&
         syscall (SYS_rt_sigtimedwait, &death, NULL, NULL, sizeof death) == -1)
    continue;
  do
    if (syscall (SYS_getppid) != closer.server)
      return 0;
  while (syscall (SYS_rt_sigtimedwait, &death, NULL, &grace, sizeof death) != -1);

  for (unsigned int i = 0; i < closer.num_kept; i++)
    syscall (SYS_fcntl, closer.kept[i], F_OFD_SETLK, &mark);
  for (int fd = 0; fd < closer.descriptors; fd++)
    if (!is_kept (fd))
      syscall (SYS_close, fd);
  return 0;
}

/*----------------------------------------------------------------------
 * Its parent
 */

static bool
has_stuck_thread (void)
{
  return closer.stuck_threads > 0 || probe_is_under_way ();
}

/* Lists the descriptors that are to stay open.  False if nothing hangs any more. */
static bool
update_kept (void)
{
  pthread_mutex_lock (&timeout_lock);
  closer.num_kept = timeout_list_stalled (closer.kept, MOST_KEPT);

  const bool is_needed = closer.is_started = closer.num_kept > 0 || has_stuck_thread ();

  pthread_mutex_unlock (&timeout_lock);
  return is_needed;
}

/* Without a closer, a start after a kill is refused until the medium has answered. */
static void *
closer_parent_main (void *unused)
{
  char *stack = g_malloc (STACK_BYTES);
  sigset_t all;
  pid_t pid = -1;

  sigfillset (&all);
  pthread_sigmask (SIG_BLOCK, &all, NULL);
  for (; update_kept (); g_usleep (ROUND_USEC))
    if (pid == -1)
      pid = __clone (run_closer, stack + STACK_BYTES, CLONE_VM | CLONE_FILES, NULL);
  if (pid != -1 && kill (pid, SIGKILL) == 0)
    waitpid (pid, NULL, __WALL);
  g_free (stack);
  return NULL;
}

void
timeout_closer_start (void)
{
  struct rlimit limit = { .rlim_cur = MOST_DESCRIPTORS };
  pthread_t thread;

  if (!closer.is_wanted || closer.is_started)
    return;
  getrlimit (RLIMIT_NOFILE, &limit);
  closer.descriptors = (int)MIN (limit.rlim_cur, MOST_DESCRIPTORS);
  closer.server = getpid ();
  closer.is_started = create_thread (&thread, closer_parent_main, NULL) == 0;
  if (closer.is_started)
    pthread_detach (thread);
}

static void
start_if_stuck (void)
{
  pthread_mutex_lock (&timeout_lock);
  if (has_stuck_thread ())
    timeout_closer_start ();
  pthread_mutex_unlock (&timeout_lock);
}

void
timeout_let_go_at_death (void)
{
  pthread_mutex_lock (&timeout_lock);
  closer.is_wanted = true;
  pthread_mutex_unlock (&timeout_lock);
  probe_report_hangs (start_if_stuck);
  start_if_stuck ();
}

void
timeout_note_stuck_thread (bool is_stuck)
{
  pthread_mutex_lock (&timeout_lock);
  closer.stuck_threads += is_stuck ? 1 : -1;
  pthread_mutex_unlock (&timeout_lock);
  start_if_stuck ();
}
