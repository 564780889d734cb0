/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Only one thread at a time touches a ring, so it has no lock.  It may pass to another thread, so
 * it is not made with IORING_SETUP_SINGLE_ISSUER.
 *
 * A transfer that has to wait for a lock, or for blocks of a file to be allocated, is made by a
 * thread of the kernel.  After its completion the kernel may keep the file open until the ring is
 * next entered.  So nothing that others wait for, such as a lock, may depend on that file being
 * closed.
 *
 * A child process has copies of its parent's rings.  It must not use them, and they keep open the
 * files that the parent has used.  So rings should be ended before a fork.
 */

#include <config.h>

#include <errno.h>
#include <liburing.h>
#include <pthread.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "block-device/file/uring.h"
#include "dm-io.h"

/* A waiting thread checks so often whether its calls were abandoned. */
#define NOTICE_NSEC (NSEC_PER_SEC / 10)
/* After a ring could not be made, or has failed, the thread does without one for so long. */
#define RETRY_NSEC NSEC_PER_SEC
/* How long to wait when the kernel cannot even report completions. */
#define POLL_USEC 1000

struct ring {
  struct work work;
  struct io_uring uring;
  GQueue calls;       /* that have no result, in the order of submission */
  unsigned int timed; /* so many of them can be abandoned */
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key; /* its destructor ends the ring */
static int key_error;

static int refused; /* atomic: the negative errno with which every thread fails; or 0 */
static bool said;   /* atomic: the failure was logged */
/* Atomic.  It shows ThreadSanitizer that a ring was freed before another is mapped in its place. */
static unsigned int order;

static thread_local struct ring storage; /* so that I/O needs no allocation */
static thread_local struct ring *own;    /* that, or NULL */
static thread_local uint64_t not_before;

/*----------------------------------------------------------------------
 * Making and ending a ring
 */

/* IORING_SETUP_COOP_TASKRUN needs Linux 5.19. */
static int
init_uring (struct io_uring *uring)
{
  struct io_uring_params fast = { .flags = IORING_SETUP_COOP_TASKRUN }, plain = { 0 };
  const int r = io_uring_queue_init_params (DM_IO_MAX_REGIONS, uring, &fast);

  return r != -EINVAL ? r : io_uring_queue_init_params (DM_IO_MAX_REGIONS, uring, &plain);
}

int
uring_probe (void)
{
  struct io_uring uring;
  const int r = init_uring (&uring);

  if (r == 0)
    io_uring_queue_exit (&uring);
  return r;
}

static void
end_ring (void *ring)
{
  __atomic_add_fetch (&order, 1, __ATOMIC_RELEASE);
  io_uring_queue_exit (&((struct ring *)ring)->uring);
}

static struct ring *
release_own (void)
{
  pthread_setspecific (key, NULL);
  return g_steal_pointer (&own);
}

void
uring_quiesce (void)
{
  if (own != NULL)
    end_ring (release_own ());
  not_before = 0;
}

static void
make_key (void)
{
  key_error = -pthread_key_create (&key, end_ring);
  if (key_error == 0)
    key_error = -pthread_atfork (NULL, NULL, uring_quiesce);
}

/* The descriptor is registered: so the ring works, and its calls can be waited for, even if the
 * program closes all descriptors that it does not know.
 */
static int
make_own (void)
{
  pthread_once (&once, make_key);
  struct ring *r = &storage;

  *r = (struct ring){ 0 };
  const int error = key_error != 0 ? key_error : init_uring (&r->uring);

  if (error < 0)
    return error;
  __atomic_load_n (&order, __ATOMIC_ACQUIRE);
  io_uring_register_ring_fd (&r->uring);
  if (pthread_setspecific (key, r) != 0) {
    end_ring (r);
    return -ENOMEM;
  }
  own = r;
  return 0;
}

bool
uring_prepare (void)
{
  if (own != NULL || __atomic_load_n (&refused, __ATOMIC_RELAXED) != 0 || clock_now () < not_before)
    return own != NULL;
  const int r = make_own ();

  if (r == 0)
    return true;
  not_before = clock_now () + RETRY_NSEC;
  if (r != -ENOMEM && r != -EAGAIN && r != -EMFILE && r != -ENFILE)
    __atomic_store_n (&refused, r, __ATOMIC_RELAXED);
  if (!__atomic_exchange_n (&said, true, __ATOMIC_RELAXED))
    g_warning ("io_uring cannot be used (%s): direct I/O to several devices at once takes a thread "
               "for each instead, which is slower",
               g_strerror (-r));
  return false;
}

void
uring_drain (void)
{
  if (own != NULL)
    io_uring_get_events (&own->uring);
}

/*----------------------------------------------------------------------
 * Calls
 */

unsigned int
uring_room (void)
{
  return own != NULL ? io_uring_sq_space_left (&own->uring) : 0;
}

bool
uring_has_timed_calls (void)
{
  return own != NULL && own->timed > 0;
}

void
uring_add (struct uring_call *call, const struct io_uring_sqe *sqe)
{
  struct io_uring_sqe *copy = io_uring_get_sqe (&own->uring);

  *copy = *sqe;
  io_uring_sqe_set_data (copy, call);
  call->link = (GList){ .data = call };
  g_queue_push_tail_link (&own->calls, &call->link);
  own->timed += call->is_abandoned != NULL;
}

/* Linux hands calls to their devices in one go only if three or more are submitted together.  A
 * mirror with two legs submits two.  So add one that does nothing, and reports nothing.
 */
static void
add_filler (struct ring *r)
{
  if (io_uring_sq_ready (&r->uring) != 2 || !(r->uring.features & IORING_FEAT_CQE_SKIP))
    return;
  struct io_uring_sqe *sqe = io_uring_get_sqe (&r->uring);

  io_uring_prep_nop (sqe);
  io_uring_sqe_set_flags (sqe, IOSQE_CQE_SKIP_SUCCESS);
  io_uring_sqe_set_data (sqe, NULL);
}

void
uring_submit (void)
{
  if (own == NULL || io_uring_sq_ready (&own->uring) == 0)
    return;
  add_filler (own);
  io_uring_submit (&own->uring); /* uring_wait notices if that has failed */
}

static void
end_call (struct ring *r, struct uring_call *call, int32_t result)
{
  g_queue_unlink (&r->calls, &call->link);
  r->timed -= call->is_abandoned != NULL;
  call->done (call, result);
}

/* False if no result has arrived. */
static bool
reap (struct ring *r)
{
  bool any = false;

  for (struct io_uring_cqe *cqe; io_uring_peek_cqe (&r->uring, &cqe) == 0; any = true) {
    struct uring_call *call = io_uring_cqe_get_data (cqe);
    const int32_t result = cqe->res;

    io_uring_cqe_seen (&r->uring, cqe);
    if (call != NULL) /* else the filler has failed */
      end_call (r, call, result);
  }
  return any;
}

/*----------------------------------------------------------------------
 * Waiting, and leaving a ring
 */

/* Submits nothing. */
static void
await_result (struct ring *r)
{
  struct io_uring_cqe *cqe;
  const int error = io_uring_wait_cqe (&r->uring, &cqe);

  if (error < 0 && error != -EINTR)
    g_usleep (POLL_USEC);
  reap (r);
}

static void
drain (struct ring *r)
{
  while (r->calls.length > 0)
    await_result (r);
  end_ring (r);
}

static void
drain_and_free (struct work *work)
{
  drain ((struct ring *)work);
  g_free (work);
}

/* The calls that were not submitted are taken back.  This thread waits for those that cannot be
 * abandoned, and an I/O thread for the rest.
 */
static void
leave_own (void)
{
  struct ring *r = release_own ();
  const struct io_uring_sq *sq = &r->uring.sq;

  for (unsigned int n = io_uring_sq_ready (&r->uring); n > 0; n--) {
    const uint64_t data = sq->sqes[(sq->sqe_tail - n) & *sq->kring_mask].user_data;

    if (data != 0)
      end_call (r, (struct uring_call *)(uintptr_t)data, URING_NOT_SUBMITTED);
  }
  while (r->calls.length > r->timed)
    await_result (r);
  io_uring_unregister_ring_fd (&r->uring); /* that holds only for this thread */
  r->work.run = drain_and_free;
  struct ring *moved = r->calls.length > 0 ? g_try_new (struct ring, 1) : NULL;

  if (moved == NULL) {
    drain (r);
    return;
  }
  *moved = *r;
  if (!io_thread_start (&moved->work))
    drain_and_free (&moved->work);
}

static bool
are_all_abandoned (const struct ring *r)
{
  for (const GList *l = r->calls.head; l != NULL; l = l->next) {
    const struct uring_call *call = l->data;

    if (call->is_abandoned == NULL || !call->is_abandoned (call))
      return false;
  }
  return true;
}

void
uring_wait (void)
{
  struct __kernel_timespec limit = { .tv_nsec = NOTICE_NSEC };
  struct io_uring_cqe *cqe;

  add_filler (own);
  const int r = own->timed > 0 ?
                  io_uring_submit_and_wait_timeout (&own->uring, &cqe, 1, &limit, NULL) :
                  io_uring_submit_and_wait (&own->uring, 1);
  const bool has_failed = r < 0 && r != -ETIME && r != -EINTR;

  if (reap (own) || (!has_failed && !are_all_abandoned (own)))
    return;
  not_before = has_failed ? clock_now () + RETRY_NSEC : 0;
  leave_own ();
}
