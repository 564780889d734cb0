/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The ring thread of a direct file.  A file system may block the thread that submits to an
 * io_uring, for example on its journal, and that thread then gets no results from other devices
 * either.  With IOSQE_ASYNC it could not exit.  So clients do not submit requests to files
 * themselves.  They queue them for one I/O thread, which submits and completes many at a time.  The
 * same holds for a disk that does not know RWF_NOWAIT.
 *
 * That thread goes back to the pool when the file is idle.  While it waits for requests, its ring
 * also reads an eventfd, by which clients wake it.
 */

#include <config.h>

#include <liburing.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

/* If the thread cannot get a ring or an eventfd, it takes no requests for so long. */
#define RETRY_NSEC NSEC_PER_SEC

/* The layer has one reference, and the thread another while it runs. */
struct ring_thread {
  struct work work;
  _Atomic dev_t medium;

  pthread_mutex_t lock; /* owns the next five; a leaf */
  GQueue queued;
  bool is_running;
  bool needs_waking;
  int eventfd; /* -1 until the first run, and constant from then on */
  uint64_t not_before;

  /* These belong to the running thread. */
  unsigned int in_flight;
  bool reads_eventfd;
  struct uring_call wake_up;
  eventfd_t count;
  struct iovec count_iov;
};

static void
clear (void *thread)
{
  struct ring_thread *r = thread;

  if (r->eventfd != -1)
    close (r->eventfd);
  pthread_mutex_destroy (&r->lock);
}

void
ring_thread_unref (struct ring_thread *r)
{
  g_atomic_rc_box_release_full (r, clear);
}

static void
take_wake_up (struct uring_call *call, int32_t result)
{
  struct ring_thread *r =
    (struct ring_thread *)((char *)call - offsetof (struct ring_thread, wake_up));

  r->reads_eventfd = false;
}

static void
read_eventfd (struct ring_thread *r)
{
  struct io_uring_sqe sqe = { 0 };

  r->count_iov = (struct iovec){ &r->count, sizeof r->count };
  r->wake_up = (struct uring_call){ .done = take_wake_up };
  io_uring_prep_readv (&sqe, r->eventfd, &r->count_iov, 1, 0);
  uring_add (&r->wake_up, &sqe);
  r->reads_eventfd = true;
}

/* After the last request, the read of the eventfd has to end, too. */
static void
take_result (struct uring_call *call, int32_t result)
{
  struct ring_thread *r = transfer_of (call)->request.layer->ring_thread;

  timeout_ring_end (call, result);
  if (--r->in_flight == 0 && r->reads_eventfd)
    eventfd_write (r->eventfd, 1);
}

static bool
prepare (struct ring_thread *r)
{
  const bool has_ring = uring_prepare ();

  pthread_mutex_lock (&r->lock);
  if (has_ring && r->eventfd == -1)
    r->eventfd = eventfd (0, EFD_CLOEXEC);
  const bool ok = has_ring && r->eventfd != -1;

  r->not_before = ok ? 0 : clock_now () + RETRY_NSEC;
  pthread_mutex_unlock (&r->lock);
  return ok;
}

/* False if nothing is left to do.  Then the next request starts another run. */
static bool
take_queued (struct ring_thread *r, GQueue *requests)
{
  pthread_mutex_lock (&r->lock);
  const bool goes_on = r->queued.length > 0 || r->in_flight > 0 || r->reads_eventfd;

  *requests = r->queued;
  g_queue_init (&r->queued);
  r->is_running = goes_on;
  r->needs_waking = goes_on && r->eventfd != -1;
  pthread_mutex_unlock (&r->lock);
  return goes_on;
}

/* Without a ring, each request gets an I/O thread of its own. */
static void
serve (struct ring_thread *r, bool has_ring)
{
  GQueue requests;

  while (take_queued (r, &requests)) {
    struct blocking_call *call = closer_call_begin (r->medium);

    while (requests.length > 0) {
      struct transfer_request *t = g_queue_pop_head_link (&requests)->data;

      t->call = (struct uring_call){ .done = take_result };
      if (has_ring && uring_room () > 1 && timeout_ring_begin (t, 0))
        r->in_flight++;
      else
        timeout_dispatch (&t->request);
    }
    if (r->in_flight > 0 && !r->reads_eventfd && uring_room () > 0)
      read_eventfd (r);
    if (r->in_flight > 0 || r->reads_eventfd)
      uring_wait ();
    closer_call_end (call);
  }
  ring_thread_unref (r);
}

static void
run (struct work *work)
{
  struct ring_thread *r = (struct ring_thread *)work;

  serve (r, prepare (r));
}

struct ring_thread *
ring_thread_new (void)
{
  struct ring_thread *r = g_atomic_rc_box_new0 (struct ring_thread);

  r->work.run = run;
  r->eventfd = -1;
  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
ring_thread_set_medium (struct ring_thread *r, dev_t medium)
{
  r->medium = medium;
}

bool
ring_thread_add (struct ring_thread *r, struct transfer_request *t)
{
  pthread_mutex_lock (&r->lock);
  const bool is_usable = r->not_before == 0 || clock_now () >= r->not_before;
  const bool starts = is_usable && !r->is_running, wakes = is_usable && r->needs_waking;

  if (is_usable) {
    t->queue_link = (GList){ .data = t };
    g_queue_push_tail_link (&r->queued, &t->queue_link);
    r->is_running = true;
    r->needs_waking = false;
  }
  pthread_mutex_unlock (&r->lock);
  if (wakes)
    eventfd_write (r->eventfd, 1);
  if (starts && !io_thread_start (&g_atomic_rc_box_acquire (r)->work))
    serve (r, false);
  return is_usable;
}
