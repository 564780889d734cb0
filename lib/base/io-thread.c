/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Idle I/O threads wait on a stack, so the last one to work is used next, and the others end. */

#include <config.h>

#include <errno.h>
#include <signal.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"

#define LINGER (2 * NSEC_PER_SEC)

struct io_thread {
  GList link; /* in idle; data is NULL while it is not */
  pthread_t thread;
  sem_t woken;
  struct work *work; /* atomic: set before woken is posted.  NULL: it is about to be joined */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns idle; a leaf */
static GQueue idle = G_QUEUE_INIT;
static unsigned int io_threads; /* atomic */
static unsigned int may_hang;   /* atomic: of these, the ones that run work of io_thread_start */
static struct work *worker;     /* atomic: that of io_thread_start_worker */

int
create_thread (pthread_t *thread, void *(*run) (void *), void *arg)
{
  sigset_t all, old;
  int err;

  sigfillset (&all);
  pthread_sigmask (SIG_SETMASK, &all, &old);
  err = pthread_create (thread, NULL, run, arg);
  pthread_sigmask (SIG_SETMASK, &old, NULL);
  return err;
}

bool
semaphore_wait (sem_t *sem, uint64_t until)
{
  const struct timespec end = clock_timespec (until);
  int value;

  while ((until == UINT64_MAX ? sem_wait (sem) : sem_clockwait (sem, CLOCK_MONOTONIC, &end)) == -1)
    if (errno != EINTR)
      return false;
  sem_getvalue (sem, &value); /* ThreadSanitizer knows this call, but not sem_clockwait */
  return true;
}

static struct io_thread *
take_idle (void)
{
  pthread_mutex_lock (&lock);
  GList *link = g_queue_pop_head_link (&idle);
  struct io_thread *t = link != NULL ? g_steal_pointer (&link->data) : NULL;
  pthread_mutex_unlock (&lock);
  return t;
}

static void
wake (struct io_thread *t, struct work *work)
{
  __atomic_store_n (&t->work, work, __ATOMIC_RELEASE);
  sem_post (&t->woken);
}

/* False if no work has come for a while: then the thread is to end. */
static bool
await_work (struct io_thread *t)
{
  pthread_mutex_lock (&lock);
  t->link.data = t;
  g_queue_push_head_link (&idle, &t->link);
  pthread_mutex_unlock (&lock);
  if (semaphore_wait (&t->woken, clock_now () + LINGER))
    return true;

  pthread_mutex_lock (&lock);
  const bool is_taken = t->link.data == NULL;
  if (!is_taken)
    g_queue_unlink (&idle, &t->link);
  pthread_mutex_unlock (&lock);
  return is_taken && semaphore_wait (&t->woken, UINT64_MAX);
}

static void *
io_thread_main (void *first)
{
  struct io_thread self = { .thread = pthread_self () };

  sem_init (&self.woken, 0, 0);
  for (struct work *work = first; work != NULL;
       work = __atomic_load_n (&self.work, __ATOMIC_ACQUIRE)) {
    const bool is_worker = work == __atomic_load_n (&worker, __ATOMIC_RELAXED);

    __atomic_add_fetch (&may_hang, !is_worker, __ATOMIC_SEQ_CST);
    work->run (work);
    __atomic_sub_fetch (&may_hang, !is_worker, __ATOMIC_SEQ_CST);
    if (!await_work (&self)) {
      pthread_detach (self.thread);
      break;
    }
  }
  sem_destroy (&self.woken);
  __atomic_sub_fetch (&io_threads, 1, __ATOMIC_RELEASE);
  return NULL;
}

bool
io_thread_start (struct work *work)
{
  struct io_thread *t = take_idle ();
  pthread_t thread;

  if (t != NULL) {
    wake (t, work);
    return true;
  }
  __atomic_add_fetch (&io_threads, 1, __ATOMIC_RELAXED);
  if (create_thread (&thread, io_thread_main, work) == 0)
    return true;
  __atomic_sub_fetch (&io_threads, 1, __ATOMIC_RELAXED);
  return false;
}

bool
io_thread_start_worker (struct work *work)
{
  __atomic_store_n (&worker, work, __ATOMIC_RELAXED);
  return io_thread_start (work);
}

/* Ends an idle thread.  If there is none, waits a moment and returns false. */
static bool
end_one (void)
{
  struct io_thread *t = take_idle ();

  if (t == NULL) {
    g_usleep (100);
    return false;
  }
  const pthread_t thread = t->thread;

  wake (t, NULL);
  pthread_join (thread, NULL);
  return true;
}

void
io_threads_quiesce (uint64_t timeout)
{
  const uint64_t end = clock_now () + timeout;

  while (__atomic_load_n (&io_threads, __ATOMIC_ACQUIRE) > 0 && (end_one () || clock_now () < end))
    continue;
}

void
io_threads_end_workers (void)
{
  while (__atomic_load_n (&io_threads, __ATOMIC_SEQ_CST) >
         __atomic_load_n (&may_hang, __ATOMIC_SEQ_CST))
    end_one ();
}
