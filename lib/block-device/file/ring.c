/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Batches of reads and writes through io_uring: see ring.h.
 *
 * From the submission of a call to its completion the kernel uses the iovecs and the memory
 * that they point to.  So ring_end returns only when every submitted call has completed,
 * whatever fails.  If the kernel does not accept a call, for example for lack of memory, the
 * call is taken back.  The rest of the batch is then done by readv and writev of bdev_ops.
 *
 * Bounce pages: between ring_begin and ring_end the thread may do other I/O, and wait for a
 * page of the reserve for that.  So ring_begin takes no page of the reserve, and ring_end waits
 * for one only when none of its calls is in flight.
 */

#include <config.h>

#include <errno.h>
#include <liburing.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/file/ring.h"

/* This thread's batch. */
static __thread struct {
  bool in_use;                  /* from ring_begin to ring_end */
  unsigned int in_flight;       /* calls that have no result, also those not submitted yet */
  unsigned int pause;           /* usec before the next calls */
} own;

/*----------------------------------------------------------------------
 * Calls
 */

static void
end_transfer (struct ring_transfer *rt)
{
  request_age_end (&rt->io->bdev->age, rt->io->generation);
  rt->state = RING_ENDED;
  rt->error = -rt->transfer.error;
  rt->nsec = clock_now () - rt->begun;
}

static void
note_result (struct ring_transfer *rt, ssize_t r)
{
  unsigned int usec = transfer_result (&rt->transfer, r);

  own.pause = MAX (own.pause, usec);
}

static void
call_done (struct uring_call *call, int32_t result)
{
  struct ring_transfer *rt = (struct ring_transfer *) call;
  struct block_device *bdev = rt->io->bdev;

  if (result == URING_NOT_SUBMITTED)
    transfer_undo (&rt->transfer);
  else
    note_result (rt, bdev->ops->ring_result (bdev, rt->io->op, result));
  rt->state = RING_IDLE;
  own.in_flight--;
}

static void
enqueue (struct ring_transfer *rt, const struct io_uring_sqe *sqe)
{
  rt->call = (struct uring_call) { .done = call_done };
  uring_add (&rt->call, sqe);
  rt->state = RING_IN_FLIGHT;
  own.in_flight++;
}

/* Prepare the next call of a transfer, if the ring has room and there is a bounce buffer; or
 * find that the transfer has ended.
 */
static void
prepare (struct ring_transfer *rt, enum transfer_reserve reserve)
{
  struct transfer *t = &rt->transfer;
  struct block_device *bdev = rt->io->bdev;
  struct io_uring_sqe sqe;
  int n, r;

  if (rt->state != RING_IDLE || uring_room () == 0)
    return;
  while ((n = transfer_next (t, rt->iov, RING_IOVECS, reserve)) > 0) {
    memset (&sqe, 0, sizeof sqe);
    r = bdev->ops->ring_prepare (bdev, rt->io->op, rt->iov, n, t->offset,
                                 &sqe);
    if (r == 0) {
      enqueue (rt, &sqe);
      return;
    }
    note_result (rt, r);
    if (own.pause > 0)
      return;
  }
  if (n == 0)
    end_transfer (rt);
}

static void
prepare_all (struct ring_batch *batch, enum transfer_reserve reserve)
{
  struct ring_transfer *rt;

  own.pause = 0;
  for (rt = batch->first; rt != NULL; rt = rt->next)
    prepare (rt, reserve);
}

/* The ring has failed, and has no call of the batch left. */
static void
do_without (struct ring_batch *batch)
{
  struct ring_transfer *rt;

  for (rt = batch->first; rt != NULL; rt = rt->next)
    if (rt->state == RING_IDLE) {
      transfer_run (&rt->transfer);
      end_transfer (rt);
    }
}

/*----------------------------------------------------------------------
 * Batches
 */

void
ring_add (struct ring_batch *batch, struct ring_transfer *transfer,
          struct bdev_io *io)
{
  transfer->io = io;
  transfer->next = batch->first;
  batch->first = transfer;
}

bool
ring_begin (struct ring_batch *batch, bool submit)
{
  uint64_t now = clock_now ();
  struct ring_transfer *rt;

  if (own.in_use || !uring_prepare ())
    return false;
  own.in_use = true;
  for (rt = batch->first; rt != NULL; rt = rt->next) {
    rt->state = RING_IDLE;
    rt->begun = now;
    rt->io->generation = request_age_begin (&rt->io->bdev->age);
    transfer_begin (&rt->transfer, rt->io);
  }
  prepare_all (batch, TRANSFER_NO_RESERVE);
  if (submit)
    uring_submit ();
  return true;
}

static struct ring_transfer *
first_idle (const struct ring_batch *batch)
{
  struct ring_transfer *rt;

  for (rt = batch->first; rt != NULL && rt->state != RING_IDLE; rt = rt->next)
    ;
  return rt;
}

void
ring_end (struct ring_batch *batch)
{
  struct ring_transfer *rt;

  for (;;) {
    if (own.pause > 0)
      g_usleep (own.pause);
    prepare_all (batch, TRANSFER_TRY_RESERVE);
    rt = first_idle (batch);
    if (own.in_flight == 0 && rt == NULL)
      break;
    if (own.in_flight == 0)
      prepare (rt, TRANSFER_WAIT_FOR_RESERVE);
    if (own.in_flight > 0)
      uring_wait ();
    else if (uring_room () == 0)
      do_without (batch);
  }
  own.in_use = false;
}
