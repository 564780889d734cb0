/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A killed process keeps its descriptors, and so its locks and claims, while one of its threads
 * hangs in the kernel.  So while a system call is overdue, a second process, the closer, shares the
 * memory and the descriptor table of this one.  The closer waits for the death of the thread that
 * has started it, and then closes the descriptors.  That thread, its parent, times the calls, and
 * exists only while calls are made.
 *
 * The descriptors of a medium that still holds a thread stay open, since a request to it may land.
 * Their locks are marked, so that the next server knows that the files hang, and are not another
 * server's.
 *
 * The closer does not run all the time, because it outlives the server for a moment.  Whoever has
 * waited for the end of a killed server could then find its files still in use.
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

#include <glib.h>

#include "base/io-thread.h"
#include "block-device/file/file-lock.h"
#include "block-device/file/timeout/closer.h"

#define ROUND_USEC (G_USEC_PER_SEC / 20)
/* A call is overdue when the parent has seen it in so many rounds. */
#define OVERDUE_ROUNDS 3
/* The parent ends when it has seen no call in so many. */
#define IDLE_ROUNDS 4
#define STACK_BYTES (64 << 10)
#define MOST_CALLS 1024
#define MOST_FILES 1024
#define MOST_DESCRIPTORS (1 << 20)

/* The sanitizers take clone for fork, and must not see the closer at all. */
/* NOLINTNEXTLINE(*reserved-identifier,cert-dcl*): glibc has this name for it, too */
extern int __clone (int (*run) (void *), void *stack, int flags, void *argument, ...);
#define UNSEEN __attribute__ ((no_sanitize ("address", "thread", "undefined")))

/* Each has a cache line, since threads claim them for every inline write. */
struct blocking_call {
  alignas (64) pid_t thread; /* atomic; 0: this entry is free */
  unsigned int rounds;       /* atomic */
  dev_t medium;
};

/* The closer reads this when no thread is left to write.  A killed thread may have left a list
 * half changed, so these are arrays.
 */
static struct {
  struct blocking_call calls[MOST_CALLS];
  closer_list_fn *list;
  pid_t server;
  unsigned int unlisted;                 /* atomic: calls that found no free entry */
  bool is_wanted, has_parent, has_stall; /* atomic */

  /* These belong to the parent. */
  int descriptors; /* the limit of their numbers */
  unsigned int num_files;
  struct listed_file files[MOST_FILES];
} closer;

static thread_local pid_t own_id;
static thread_local unsigned int own_entry; /* the last that this thread has had */

/*----------------------------------------------------------------------
 * The closer.  It has no thread-local memory of its own, so it makes only plain system calls.
 */

/* A thread that was killed in a call has left its entry behind, so the kernel has to be asked.  On
 * a stalled medium, close itself may hang.
 */
UNSEEN static bool
must_stay_open (const struct listed_file *file)
{
  for (const struct blocking_call *c = closer.calls; c < closer.calls + MOST_CALLS; c++)
    if (c->thread != 0 && c->medium == file->medium &&
        syscall (SYS_tgkill, closer.server, c->thread, 0) == 0)
      return true;
  return file->is_stalled || closer.unlisted > 0;
}

UNSEEN static void
close_files (bool marks_the_rest)
{
  const struct flock mark = { .l_type = F_UNLCK,
                              .l_start = FILE_LOCK_ABANDONED,
                              .l_len = FILE_LOCK_PINS - FILE_LOCK_ABANDONED };

  for (const struct listed_file *f = closer.files; f < closer.files + closer.num_files; f++)
    if (!must_stay_open (f))
      syscall (SYS_close, f->fd);
    else if (marks_the_rest)
      syscall (SYS_fcntl, f->fd, F_OFD_SETLK, &mark);
}

UNSEEN static bool
is_listed (int fd)
{
  for (unsigned int i = 0; i < closer.num_files; i++)
    if (closer.files[i].fd == fd)
      return true;
  return false;
}

/* The signal comes again whenever the closer is passed on to another thread, or to init.  The
 * sockets are closed after the files, since dmioctl starts the next server when they are gone.
 */
UNSEEN static int
run_closer (void *unused)
{
  const uint64_t death = UINT64_C (1) << (SIGUSR1 - 1);
  const struct timespec grace = { .tv_sec = 1 }; /* for the last requests to the other media */
  int fd = 0;

  syscall (SYS_prctl, PR_SET_PDEATHSIG, SIGUSR1, 0, 0, 0);
  syscall (SYS_prctl, PR_SET_NAME, "dmio-closer", 0, 0, 0);
  while (syscall (SYS_getppid) == closer.server &&
         syscall (SYS_rt_sigtimedwait, &death, NULL, NULL, sizeof death) == -1)
    continue;
  while (syscall (SYS_getppid) == closer.server) {
    if (syscall (SYS_rt_sigtimedwait, &death, NULL, &grace, sizeof death) != -1)
      continue;
    close_files (true);
    for (; fd < closer.descriptors; fd++)
      if (!is_listed (fd))
        syscall (SYS_close, fd);
  }
  close_files (false); /* exit would free all of the server's memory first */
  return 0;
}

/*----------------------------------------------------------------------
 * Its parent
 */

/* Count a round for each call.  Returns the rounds of the oldest, or 0 if there is none. */
static unsigned int
age_calls (void)
{
  unsigned int oldest = 0;

  for (struct blocking_call *c = closer.calls; c < closer.calls + MOST_CALLS; c++)
    if (__atomic_load_n (&c->thread, __ATOMIC_SEQ_CST) != 0) {
      const unsigned int rounds = __atomic_add_fetch (&c->rounds, 1, __ATOMIC_RELAXED);

      oldest = MAX (oldest, rounds);
    }
  return oldest;
}

static bool
is_any_stalled (void)
{
  for (unsigned int i = 0; i < closer.num_files; i++)
    if (closer.files[i].is_stalled)
      return true;
  return false;
}

/* Returns when no call is overdue and no medium is stalled.  Without a closer, a start after a kill
 * is refused until the medium has answered.
 */
static void
keep_closer (void)
{
  char *stack = g_malloc (STACK_BYTES);
  struct rlimit limit = { .rlim_cur = MOST_DESCRIPTORS };
  pid_t pid = -1;

  getrlimit (RLIMIT_NOFILE, &limit);
  closer.descriptors = (int)MIN (limit.rlim_cur, MOST_DESCRIPTORS);
  do {
    __atomic_store_n (&closer.has_stall, false, __ATOMIC_RELAXED);
    closer.num_files = closer.list (closer.files, MOST_FILES);
    if (pid == -1)
      pid = __clone (run_closer, stack + STACK_BYTES, CLONE_VM | CLONE_FILES, NULL);
    g_usleep (ROUND_USEC);
  } while (age_calls () >= OVERDUE_ROUNDS || is_any_stalled ());
  if (pid != -1 && kill (pid, SIGKILL) == 0)
    waitpid (pid, NULL, __WALL);
  g_free (stack);
}

/* True if the caller is to provide the parent. */
static bool
claim_parent (void)
{
  return !__atomic_load_n (&closer.has_parent, __ATOMIC_SEQ_CST) &&
         !__atomic_exchange_n (&closer.has_parent, true, __ATOMIC_SEQ_CST);
}

/* A call that begins while this thread ends either starts another, or is seen by the last check. */
static void *
closer_parent_main (void *unused)
{
  sigset_t all;

  sigfillset (&all);
  pthread_sigmask (SIG_BLOCK, &all, NULL);
  do {
    for (unsigned int idle = 0; idle < IDLE_ROUNDS; g_usleep (ROUND_USEC)) {
      const unsigned int oldest = age_calls ();

      idle = oldest == 0 ? idle + 1 : 0;
      if (oldest >= OVERDUE_ROUNDS || __atomic_load_n (&closer.has_stall, __ATOMIC_RELAXED))
        keep_closer ();
    }
    __atomic_store_n (&closer.has_parent, false, __ATOMIC_SEQ_CST);
  } while (age_calls () > 0 && claim_parent ());
  return NULL;
}

/* If no thread can be started, the next call tries again. */
static void
start_parent (void)
{
  pthread_t thread;

  if (!__atomic_load_n (&closer.is_wanted, __ATOMIC_ACQUIRE) || !claim_parent ())
    return;
  if (create_thread (&thread, closer_parent_main, NULL) == 0)
    pthread_detach (thread);
  else
    __atomic_store_n (&closer.has_parent, false, __ATOMIC_SEQ_CST);
}

/*----------------------------------------------------------------------
 * The server's threads
 */

static bool
claim_entry (struct blocking_call *c)
{
  pid_t nobody = 0;

  return __atomic_compare_exchange_n (&c->thread, &nobody, own_id, false, __ATOMIC_SEQ_CST,
                                      __ATOMIC_RELAXED);
}

struct blocking_call *
closer_call_begin (dev_t medium)
{
  if (own_id == 0)
    own_id = gettid ();
  for (unsigned int i = 0; i < MOST_CALLS; i++, own_entry = (own_entry + 1) % MOST_CALLS) {
    struct blocking_call *c = &closer.calls[own_entry];

    if (claim_entry (c)) {
      c->medium = medium;
      __atomic_store_n (&c->rounds, 0, __ATOMIC_RELAXED);
      start_parent ();
      return c;
    }
  }
  __atomic_add_fetch (&closer.unlisted, 1, __ATOMIC_SEQ_CST);
  return NULL;
}

void
closer_call_end (struct blocking_call *call)
{
  if (call == NULL)
    __atomic_sub_fetch (&closer.unlisted, 1, __ATOMIC_SEQ_CST);
  else {
    __atomic_store_n (&call->rounds, 0, __ATOMIC_RELAXED);
    __atomic_store_n (&call->thread, 0, __ATOMIC_RELEASE);
  }
}

void
closer_note_stall (void)
{
  __atomic_store_n (&closer.has_stall, __atomic_load_n (&closer.is_wanted, __ATOMIC_RELAXED),
                    __ATOMIC_RELAXED);
  start_parent ();
}

/* After a fork, this thread has another id, and the threads that hung are not in this process.
 * Without one, calls that the start has left behind are overdue.
 */
void
closer_enable (closer_list_fn *list)
{
  closer.list = list;
  own_id = 0;
  closer.server = getpid ();
  for (struct blocking_call *c = closer.calls; c < closer.calls + MOST_CALLS; c++) {
    pid_t thread = __atomic_load_n (&c->thread, __ATOMIC_SEQ_CST);

    if (thread == 0)
      continue;
    if (tgkill (closer.server, thread, 0) == 0)
      __atomic_store_n (&c->rounds, OVERDUE_ROUNDS, __ATOMIC_RELAXED);
    else
      __atomic_compare_exchange_n (&c->thread, &thread, 0, false, __ATOMIC_SEQ_CST,
                                   __ATOMIC_RELAXED);
  }
  __atomic_store_n (&closer.is_wanted, true, __ATOMIC_SEQ_CST);
  start_parent ();
}
