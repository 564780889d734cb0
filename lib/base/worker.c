/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A queue of work, which threads of io-thread.h run.
 *
 * Locks: users_lock owns the number of users.  workers_put and workers_quiesce hold it while they
 * wait for the workers to end.  pool.lock is taken under it, and owns the queue (also the links of
 * queued work) and the counters.  Only the lock of io-thread.c is taken under pool.lock, which is
 * not held while work is run.
 *
 * A thread becomes a worker when work is queued, up to MAX_WORKERS, and stays one until the queue
 * is empty.  No other sizing is needed: a synchronous request does not depend on a free worker, as
 * the thread that waits for it runs whatever is still queued of it (worker_cancel): its work is
 * optional.  An asynchronous request waits for a worker.
 * Some workers take no optional work, so that it finds one even if a disk hangs for many clients.
 *
 * workers_get starts no thread.  So devices can be opened before a server forks, and also used,
 * if workers_quiesce ends the threads before the fork.
 */

#include <config.h>

#include <assert.h>
#include <pthread.h>
#include <stddef.h>

#include "base/worker.h"

/* All regions of one request can wait for their devices at the same time: optional work for all
 * but one of them.
 */
#define MAX_OPTIONAL 64         /* workers that run optional work */
#define MAX_WORKERS (MAX_OPTIONAL + 16)

static pthread_mutex_t users_lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned int users;      /* calls of workers_get without their workers_put */

static struct {
  pthread_mutex_t lock;
  struct work queue;            /* head of a ring */
  unsigned int queued;          /* length of the queue */
  unsigned int workers;
  unsigned int coming;          /* of these, not yet looking at the queue */
  unsigned int optional;        /* of these, running optional work */
} pool = {
  .lock = PTHREAD_MUTEX_INITIALIZER,
  .queue = { .prev = &pool.queue, .next = &pool.queue },
};

/* link_work and unlink_work are called with pool.lock held. */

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

/* Called with pool.lock held.  The next work that a worker may take, or NULL. */
static struct work *
next_work (void)
{
  struct work *work = pool.queue.next;

  while (work != &pool.queue && work->optional && pool.optional == MAX_OPTIONAL)
    work = work->next;
  return work != &pool.queue ? work : NULL;
}

static void
run_queue (struct work *unused)
{
  struct work *work;

  pthread_mutex_lock (&pool.lock);
  pool.coming--;
  while ((work = next_work ()) != NULL) {
    const bool optional = work->optional;

    unlink_work (work);
    pool.optional += optional;
    pthread_mutex_unlock (&pool.lock);
    work->run (work);           /* WORK may be gone then */
    pthread_mutex_lock (&pool.lock);
    pool.optional -= optional;
  }
  pool.workers--;
  pthread_mutex_unlock (&pool.lock);
}

void
workers_get (void)
{
  pthread_mutex_lock (&users_lock);
  users++;
  pthread_mutex_unlock (&users_lock);
}

void
workers_put (void)
{
  pthread_mutex_lock (&users_lock);
  assert (users > 0);
  if (--users == 0)
    io_threads_end_workers ();
  pthread_mutex_unlock (&users_lock);
}

void
workers_quiesce (void)
{
  pthread_mutex_lock (&users_lock);
  io_threads_end_workers ();
  pthread_mutex_unlock (&users_lock);
}

bool
worker_push (struct work *work)
{
  static struct work worker = { .run = run_queue };
  bool accepted;

  pthread_mutex_lock (&pool.lock);
  if (pool.queued >= pool.coming && pool.workers < MAX_WORKERS && io_thread_start_worker (&worker)) {
    pool.workers++;
    pool.coming++;
  }
  accepted = pool.workers > 0;
  if (accepted)
    link_work (work);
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
