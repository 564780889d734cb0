/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Clocks that skip the time in which every thread of the test sleeps.
 *
 * For the fast_clock_tests of Makefile.am, the linker sends calls for the time and timed waits
 * here.  They must use mock devices only: files and servers keep the kernel's time.
 * DMIO_REAL_CLOCK=yes turns the skipping off.
 *
 * A ticker thread looks at the other threads every TICK.  If none is running or waiting for a
 * processor, it moves the clocks SKIP ahead.  So work takes its real time, and a busy machine
 * shrinks no margin of a test, as it would if the clocks simply ran faster.
 *
 * There are no locks here, and the atomics have no ordering, so that they hide no race from
 * ThreadSanitizer.
 */

#include <config.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"

#define NSEC_PER_USEC UINT64_C (1000)
#define TICK (NSEC_PER_SEC / 500)
#define SKIP (NSEC_PER_SEC / 25)

int __real_clock_gettime (clockid_t clock, struct timespec *time);
int __real_nanosleep (const struct timespec *time, struct timespec *left);
int __real_pthread_cond_signal (pthread_cond_t *cond);
int __real_pthread_cond_broadcast (pthread_cond_t *cond);
int __real_pthread_cond_timedwait (pthread_cond_t *cond, pthread_mutex_t *lock,
                                   const struct timespec *until);
int __real_sem_timedwait (sem_t *sem, const struct timespec *until);

int __wrap_clock_gettime (clockid_t clock, struct timespec *time);
gint64 __wrap_g_get_monotonic_time (void);
gint64 __wrap_g_get_real_time (void);
void __wrap_g_usleep (gulong usec);
int __wrap_nanosleep (const struct timespec *time, struct timespec *left);
int __wrap_clock_nanosleep (clockid_t clock, int flags, const struct timespec *time,
                            struct timespec *left);
int __wrap_pthread_cond_signal (pthread_cond_t *cond);
int __wrap_pthread_cond_broadcast (pthread_cond_t *cond);
int __wrap_pthread_cond_timedwait (pthread_cond_t *cond, pthread_mutex_t *lock,
                                   const struct timespec *until);
int __wrap_sem_timedwait (sem_t *sem, const struct timespec *until);
int __wrap_sem_clockwait (sem_t *sem, clockid_t clock, const struct timespec *until);

static uint64_t skipped;       /* nanoseconds that the clocks are ahead */
static uint32_t signals[4093]; /* how often conditions were signalled, by a hash of the address */

static uint64_t
nsec_of (const struct timespec *time)
{
  return (uint64_t)time->tv_sec * NSEC_PER_SEC + time->tv_nsec;
}

static uint64_t
real_time (clockid_t clock)
{
  struct timespec time;

  __real_clock_gettime (clock, &time);
  return nsec_of (&time);
}

static uint64_t
fast_time (clockid_t clock)
{
  return real_time (clock) + __atomic_load_n (&skipped, __ATOMIC_RELAXED);
}

static void
real_sleep (uint64_t nsec)
{
  const struct timespec time = clock_timespec (nsec);

  __real_nanosleep (&time, NULL);
}

/* The real time to wait before looking again whether UNTIL has come; 0 if it has. */
static uint64_t
next_wait (clockid_t clock, uint64_t until)
{
  const uint64_t now = fast_time (clock);
  const uint64_t left = until > now ? until - now : 0;

  return MIN (left, MAX (left / (1 + SKIP / TICK), TICK / 2));
}

/*----------------------------------------------------------------------
 * The ticker
 */

static bool
thread_sleeps (DIR *threads, const char *id)
{
  char path[NAME_MAX + sizeof "/stat"], stat[64] = "";
  const char *after_name = NULL;
  int fd;

  g_snprintf (path, sizeof path, "%s/stat", id);
  fd = openat (dirfd (threads), path, O_RDONLY | O_CLOEXEC);
  if (fd == -1)
    return false;
  if (read (fd, stat, sizeof stat - 1) > 0)
    after_name = strrchr (stat, ')');
  close (fd);
  return after_name != NULL && g_str_has_prefix (after_name, ") S");
}

static bool
others_sleep (DIR *threads, pid_t self)
{
  const struct dirent *entry;

  rewinddir (threads);
  while ((entry = readdir (threads)) != NULL) {
    const long id = strtol (entry->d_name, NULL, 10);

    if (id != 0 && id != self && !thread_sleeps (threads, entry->d_name))
      return false;
  }
  return true;
}

static void *
ticker (void *threads)
{
  const pid_t self = gettid ();

  for (;;) {
    real_sleep (TICK);
    if (others_sleep (threads, self))
      __atomic_add_fetch (&skipped, SKIP, __ATOMIC_RELAXED);
  }
  return NULL;
}

__attribute__ ((constructor)) static void
start_ticker (void)
{
  DIR *threads;
  pthread_t thread;
  sigset_t all, before;

  if (g_strcmp0 (getenv ("DMIO_REAL_CLOCK"), "yes") == 0)
    return;
  threads = opendir ("/proc/self/task");
  g_assert_nonnull (threads);
  sigfillset (&all);
  pthread_sigmask (SIG_SETMASK, &all, &before);
  g_assert_cmpint (pthread_create (&thread, NULL, ticker, threads), ==, 0);
  pthread_detach (thread);
  pthread_sigmask (SIG_SETMASK, &before, NULL);
}

/*----------------------------------------------------------------------
 * What the test and the library call
 */

int
__wrap_clock_gettime (clockid_t clock, struct timespec *time)
{
  if (clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID)
    return __real_clock_gettime (clock, time);
  *time = clock_timespec (fast_time (clock));
  return 0;
}

gint64
__wrap_g_get_monotonic_time (void)
{
  return (gint64)(fast_time (CLOCK_MONOTONIC) / NSEC_PER_USEC);
}

gint64
__wrap_g_get_real_time (void)
{
  return (gint64)(fast_time (CLOCK_REALTIME) / NSEC_PER_USEC);
}

static void
fast_sleep (uint64_t nsec)
{
  const uint64_t until = fast_time (CLOCK_MONOTONIC) + nsec;
  uint64_t wait;

  while ((wait = next_wait (CLOCK_MONOTONIC, until)) > 0)
    real_sleep (wait);
}

void
__wrap_g_usleep (gulong usec)
{
  fast_sleep (usec * NSEC_PER_USEC);
}

int
__wrap_nanosleep (const struct timespec *time, struct timespec *left)
{
  fast_sleep (nsec_of (time));
  return 0;
}

int
__wrap_clock_nanosleep (clockid_t clock, int flags, const struct timespec *time,
                        struct timespec *left)
{
  g_assert_cmpint (flags, ==, 0);
  return __wrap_nanosleep (time, left);
}

static uint32_t *
signals_of (const pthread_cond_t *cond)
{
  return &signals[(uintptr_t)cond / sizeof (void *) % G_N_ELEMENTS (signals)];
}

int
__wrap_pthread_cond_signal (pthread_cond_t *cond)
{
  __atomic_add_fetch (signals_of (cond), 1, __ATOMIC_RELAXED);
  return __real_pthread_cond_signal (cond);
}

int
__wrap_pthread_cond_broadcast (pthread_cond_t *cond)
{
  __atomic_add_fetch (signals_of (cond), 1, __ATOMIC_RELAXED);
  return __real_pthread_cond_broadcast (cond);
}

/* One wait is made of several short ones.  A signal that falls between two shows in the count. */
int
__wrap_pthread_cond_timedwait (pthread_cond_t *cond, pthread_mutex_t *lock,
                               const struct timespec *until)
{
  /* The condition's clock cannot be asked for, but the two are decades apart. */
  const uint64_t end = nsec_of (until);
  const clockid_t clock = end > real_time (CLOCK_REALTIME) / 2 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  const uint32_t before = __atomic_load_n (signals_of (cond), __ATOMIC_RELAXED);

  for (;;) {
    const struct timespec next = clock_timespec (real_time (clock) + next_wait (clock, end));
    const int error = __real_pthread_cond_timedwait (cond, lock, &next);

    if (error != ETIMEDOUT || fast_time (clock) >= end)
      return error;
    if (__atomic_load_n (signals_of (cond), __ATOMIC_RELAXED) != before)
      return 0;
  }
}

int
__wrap_sem_clockwait (sem_t *sem, clockid_t clock, const struct timespec *until)
{
  for (;;) {
    const uint64_t wait = next_wait (clock, nsec_of (until));
    const struct timespec next = clock_timespec (real_time (CLOCK_REALTIME) + wait);
    const int result = __real_sem_timedwait (sem, &next);

    if (result == 0 || errno != ETIMEDOUT || wait == 0)
      return result;
  }
}

int
__wrap_sem_timedwait (sem_t *sem, const struct timespec *until)
{
  return __wrap_sem_clockwait (sem, CLOCK_REALTIME, until);
}
