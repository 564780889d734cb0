/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests to disks go through the io_uring of the thread that waits for them, and those to files
 * through that of a ring thread.  A request is one read or write.  If that transfers only a part,
 * or cannot be submitted, an I/O thread repeats the request with ordinary system calls, which also
 * report a truncated file.
 */

#include <config.h>

#include <liburing.h>

#include "block-device/file/timeout/timeout-private.h"
#include "block-device/transfer.h"

void
timeout_ring_end (struct uring_call *call, int32_t result)
{
  struct transfer_request *t = transfer_of (call);

  request_age_end (&t->io.bdev->age, t->io.generation);
  if (result == -EOPNOTSUPP)
    __atomic_store_n (&t->request.layer->lacks_nowait, true, __ATOMIC_RELAXED);
  if (result == URING_NOT_SUBMITTED || result == -EOPNOTSUPP || result == -EAGAIN ||
      result == -EINTR || result == -ECANCELED ||
      (result >= 0 && (uint64_t)result < t->io.length)) {
    timeout_dispatch (&t->request);
    return;
  }
  t->error = result < 0 ? -transfer_error (result) : 0;
  if (t->error != 0 && t->io.op == DM_IO_READ)
    memory_clear (t->io.data, t->io.length);
  timeout_finish (&t->request);
}

static bool
is_abandoned (const struct uring_call *call)
{
  pthread_mutex_lock (&timeout_lock);
  const bool has_waiter = transfer_of (call)->request.waiter != NULL;
  pthread_mutex_unlock (&timeout_lock);
  return !has_waiter;
}

/* ring_prepare checks the file.  The kernel takes a plain buffer more quickly than its vector. */
bool
timeout_ring_begin (struct transfer_request *t, int flags)
{
  struct block_device *bdev = t->io.bdev;
  const struct iovec iov = { t->request.buffer, t->io.length };
  struct io_uring_sqe sqe = { 0 };

  if (bdev->ops->ring_prepare (bdev, t->io.op, &iov, 1, t->io.offset, &sqe) < 0)
    return false;
  io_uring_prep_rw (t->io.op == DM_IO_READ ? IORING_OP_READ : IORING_OP_WRITE, &sqe, sqe.fd,
                    iov.iov_base, iov.iov_len, t->io.offset);
  sqe.rw_flags = flags;
  t->io.generation = request_age_begin (&bdev->age);
  uring_add (&t->call, &sqe);
  return true;
}

/* Without RWF_NOWAIT, a worker of the kernel would wait for room in the disk's queue.  If the disk
 * hangs, this thread could not exit then, and its client's connection would not end.
 */
bool
timeout_ring_add (struct transfer_request *t)
{
  t->call = (struct uring_call){ .done = timeout_ring_end, .is_abandoned = is_abandoned };
  return t->io.length <= INT32_MAX && uring_prepare () && uring_room () > 0 &&
         timeout_ring_begin (t, RWF_NOWAIT);
}

void
timeout_await (void)
{
  while (uring_has_timed_calls ()) {
    struct blocking_call *call = closer_call_begin (0);

    uring_wait ();
    closer_call_end (call);
  }
}
