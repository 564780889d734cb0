/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A queue of work and the threads that run it.
 *
 * Locks: users_lock owns the number of users, and with it the start and the end of the pool.
 * workers_put and workers_quiesce hold it while they wait for the workers to end.  pool.lock is
 * taken under it, and owns the queue (also the links of queued work) and the counters.
 * pool.lock is a leaf, and is not held while work is run.
 *
 * A worker is started when work is queued and none is idle, up to MAX_WORKERS.  One that has had
 * no work for a while ends, unless it is the last.  No other sizing is needed: a synchronous request
 * does not depend on a free worker, as the thread that waits for it runs whatever is still
 * queued of it (worker_cancel): its work is optional.  An asynchronous request waits for a worker.
 * Some workers take no optional work, so that it finds one even if a disk hangs for many clients.
 *
 * workers_get starts no thread.  So devices can be opened before a server forks, and also used,
 * if workers_quiesce ends the threads before the fork.
 */

#include <config.h>

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/worker.h"

/* All regions of one request can wait for their devices at the same time: optional work for all
 * but one of them.
 */
#define MAX_OPTIONAL 64         /* workers that run optional work */
#define MAX_WORKERS (MAX_OPTIONAL + 16)
#define LINGER (3 * NSEC_PER_SEC)

static pthread_mutex_t users_lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned int users;      /* calls of workers_get without their workers_put */

static struct {
  pthread_mutex_t lock;
  pthread_cond_t wake;          /* work was queued, or stop was set */
  struct work queue;            /* head of a ring */
  unsigned int queued;          /* length of the queue */
  unsigned int workers;         /* elements of threads that are in use */
  unsigned int idle;            /* of these, waiting for work */
  unsigned int optional;        /* of these, running optional work */
  bool stop;
  pthread_t threads[MAX_WORKERS];
} pool = {
  .lock = PTHREAD_MUTEX_INITIALIZER,
  .wake = PTHREAD_COND_INITIALIZER,
  .queue = { .prev = &pool.queue, .next = &pool.queue },
};

/* link_work, unlink_work and start_worker are called with pool.lock held. */

static void
link_work (struct work *work)
{
  work->prev = pool.queue.prev;
  work->next = &pool.queue;
  work->prev->next = work;
  work->next->prev = work;
  pool.queued++;
}

static void
unlink_work (struct work *work)
{
  work->prev->next = work->next;
  work->next->prev = work->prev;
  work->prev = work->next = NULL;
  pool.queued--;
}

static void *worker_main (void *unused);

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

static void
start_worker (void)
{
  if (create_thread (&pool.threads[pool.workers], worker_main, NULL) == 0)
    pool.workers++;
}

/* Called with pool.lock held.  The next work that a worker may take, or NULL. */
static struct work *
next_work (void)
{
  struct work *work = pool.queue.next;

  while (work != &pool.queue && work->optional && pool.optional == MAX_OPTIONAL)
    work = work->next;
  return work != &pool.queue ? work : NULL;
}

/* Called with pool.lock held.  False if this worker has waited so long that it should end. */
static bool
await_work (void)
{
  const struct timespec until = clock_timespec (clock_now () + LINGER);
  int err;

  pool.idle++;
  err = pool.workers > 1 ? pthread_cond_clockwait (&pool.wake, &pool.lock, CLOCK_MONOTONIC, &until) :
    pthread_cond_wait (&pool.wake, &pool.lock);
  pool.idle--;
  return err != ETIMEDOUT || pool.workers == 1 || pool.queued > 0 || pool.stop;
}

/* Called with pool.lock held, which it releases. */
static void *
retire (void)
{
  unsigned int i = 0;

  while (!pthread_equal (pool.threads[i], pthread_self ()))
    i++;
  pool.threads[i] = pool.threads[--pool.workers];
  pthread_mutex_unlock (&pool.lock);
  pthread_detach (pthread_self ());
  return NULL;
}

static void *
worker_main (void *unused)
{
  struct work *work;
  bool optional;

  pthread_mutex_lock (&pool.lock);
  for (;;) {
    while ((work = next_work ()) == NULL && !pool.stop)
      if (!await_work ())
        return retire ();
    if (work == NULL)
      break;
    unlink_work (work);
    optional = work->optional;
    pool.optional += optional;
    pthread_mutex_unlock (&pool.lock);
    work->run (work);           /* WORK may be gone then */
    pthread_mutex_lock (&pool.lock);
    pool.optional -= optional;
  }
  pthread_mutex_unlock (&pool.lock);
  return NULL;
}

void
workers_get (void)
{
  pthread_mutex_lock (&users_lock);
  users++;
  pthread_mutex_unlock (&users_lock);
}

/* Called with users_lock held.  No work may be pushed meanwhile. */
static void
end_workers (void)
{
  unsigned int i;

  pthread_mutex_lock (&pool.lock);
  assert (pool.queued == 0);
  pool.stop = true;
  pthread_cond_broadcast (&pool.wake);
  pthread_mutex_unlock (&pool.lock);

  for (i = 0; i < pool.workers; i++)
    pthread_join (pool.threads[i], NULL);

  pthread_mutex_lock (&pool.lock);
  pool.workers = 0;
  pool.stop = false;
  pthread_mutex_unlock (&pool.lock);
}

void
workers_put (void)
{
  pthread_mutex_lock (&users_lock);
  assert (users > 0);
  if (--users == 0)
    end_workers ();
  pthread_mutex_unlock (&users_lock);
}

void
workers_quiesce (void)
{
  pthread_mutex_lock (&users_lock);
  end_workers ();
  pthread_mutex_unlock (&users_lock);
}

bool
worker_push (struct work *work)
{
  bool accepted;

  pthread_mutex_lock (&pool.lock);
  if (pool.queued >= pool.idle && pool.workers < MAX_WORKERS)
    start_worker ();
  accepted = pool.workers > 0;
  if (accepted) {
    link_work (work);
    pthread_cond_signal (&pool.wake);
  }
  pthread_mutex_unlock (&pool.lock);
  return accepted;
}

bool
worker_cancel (struct work *work)
{
  bool queued;

  pthread_mutex_lock (&pool.lock);
  queued = work->next != NULL;
  if (queued)
    unlink_work (work);
  pthread_mutex_unlock (&pool.lock);
  return queued;
}
