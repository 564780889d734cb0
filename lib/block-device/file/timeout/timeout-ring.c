/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests to disks go through an io_uring of the thread that waits for them, so that one system
 * call submits a write to all legs, and waits.  If only abandoned requests remain, an I/O thread
 * takes the ring over.  So, unlike that of ring.c, this ring is not bound to its thread.
 *
 * A request is one read or write.  If that transfers only a part, or cannot be submitted, an I/O
 * thread repeats the request with ordinary system calls.
 */

#include <config.h>

#include <liburing.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"
#include "block-device/transfer.h"

/* The waiting thread checks so often whether its requests were abandoned. */
#define NOTICE_NSEC (NSEC_PER_SEC / 10)
/* How long a thread does without a ring when it could not have one. */
#define RETRY_NSEC (10 * NSEC_PER_SEC)

struct request_ring {
  struct work work;
  struct io_uring uring;
  GQueue requests; /* in the order of submission */
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key; /* its destructor ends the ring */
static bool has_key;
/* Atomic.  It shows ThreadSanitizer that a ring was freed before another is mapped in its place. */
static unsigned int order;

static __thread struct request_ring *own;
static __thread uint64_t not_before;

static void
free_ring (void *ring)
{
  __atomic_add_fetch (&order, 1, __ATOMIC_RELEASE);
  io_uring_queue_exit (&((struct request_ring *)ring)->uring);
  g_free (ring);
}

static void
make_key (void)
{
  has_key = pthread_key_create (&key, free_ring) == 0;
}

/* IORING_SETUP_COOP_TASKRUN needs Linux 5.19. */
static void
make_own (void)
{
  struct request_ring *r = g_new0 (struct request_ring, 1);

  pthread_once (&once, make_key);
  not_before = clock_now () + RETRY_NSEC;
  if (!has_key ||
      io_uring_queue_init (DM_IO_MAX_REGIONS, &r->uring, IORING_SETUP_COOP_TASKRUN) < 0) {
    g_free (r);
    return;
  }
  __atomic_load_n (&order, __ATOMIC_ACQUIRE);
  if (pthread_setspecific (key, r) == 0)
    own = r;
  else
    free_ring (r);
}

static struct request_ring *
release_own (void)
{
  pthread_setspecific (key, NULL);
  return g_steal_pointer (&own);
}

void
timeout_ring_quiesce (void)
{
  if (own != NULL)
    free_ring (release_own ());
  not_before = 0;
}

bool
timeout_ring_add (struct transfer_request *t)
{
  if (own == NULL && clock_now () >= not_before)
    make_own ();
  struct io_uring_sqe *sqe =
    own != NULL && t->io.length <= INT32_MAX ? io_uring_get_sqe (&own->uring) : NULL;

  if (sqe == NULL)
    return false;
  io_uring_prep_rw (t->io.op == DM_IO_READ ? IORING_OP_READ : IORING_OP_WRITE, sqe,
                    t->request.layer->file->fd, t->request.buffer, t->io.length, t->io.offset);
  io_uring_sqe_set_data (sqe, t);
  t->io.generation = request_age_begin (&t->io.bdev->age);
  t->in_ring.data = t;
  g_queue_push_tail_link (&own->requests, &t->in_ring);
  return true;
}

static void
take_result (struct request_ring *r, struct transfer_request *t, int32_t result)
{
  g_queue_unlink (&r->requests, &t->in_ring);
  request_age_end (&t->io.bdev->age, t->io.generation);
  if (result < 0 ? result == -EAGAIN || result == -EINTR || result == -ECANCELED :
                   (uint64_t)result < t->io.length) {
    timeout_dispatch (&t->request);
    return;
  }
  t->error = result < 0 ? -transfer_error (result) : 0;
  if (t->error != 0 && t->io.op == DM_IO_READ)
    memory_clear (t->io.data, t->io.length);
  timeout_finish (&t->request);
}

/* False if no result has arrived. */
static bool
reap (struct request_ring *r)
{
  bool any = false;

  for (struct io_uring_cqe *cqe; io_uring_peek_cqe (&r->uring, &cqe) == 0; any = true) {
    take_result (r, io_uring_cqe_get_data (cqe), cqe->res);
    io_uring_cqe_seen (&r->uring, cqe);
  }
  return any;
}

static void
drain_and_free (struct work *work)
{
  struct request_ring *r = (struct request_ring *)work;

  for (struct io_uring_cqe *cqe; r->requests.length > 0; reap (r))
    if (io_uring_wait_cqe (&r->uring, &cqe) < 0)
      g_usleep (NOTICE_NSEC / 1000);
  free_ring (r);
}

/* Gives the ring to an I/O thread.  Requests not submitted yet get threads of their own. */
static void
hand_over_own (void)
{
  struct request_ring *r = release_own ();

  for (unsigned int n = io_uring_sq_ready (&r->uring); n > 0; n--)
    take_result (r, r->requests.tail->data, -EAGAIN);
  r->work.run = drain_and_free;
  if (!io_thread_start (&r->work))
    drain_and_free (&r->work);
}

static bool
has_waiter (const struct request_ring *r)
{
  bool any = false;

  pthread_mutex_lock (&timeout_lock);
  for (const GList *l = r->requests.head; l != NULL; l = l->next)
    any = any || ((const struct timed_request *)l->data)->waiter != NULL;
  pthread_mutex_unlock (&timeout_lock);
  return any;
}

void
timeout_submit (void)
{
  if (own != NULL && io_uring_sq_ready (&own->uring) > 0)
    io_uring_submit (&own->uring); /* timeout_await notices if that has failed */
}

void
timeout_await (void)
{
  while (own != NULL && own->requests.length > 0) {
    struct __kernel_timespec limit = { .tv_nsec = NOTICE_NSEC };
    struct io_uring_cqe *cqe;
    const int r = io_uring_submit_and_wait_timeout (&own->uring, &cqe, 1, &limit, NULL);

    if (!reap (own) && ((r < 0 && r != -ETIME && r != -EINTR) || !has_waiter (own)))
      hand_over_own ();
  }
}
