/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The state of a read or write that takes several calls of the device: it says which call comes
 * next, and evaluates the result.  The caller makes the calls: transfer_run by system calls,
 * ring.c through io_uring.
 */

#ifndef DMIO_TRANSFER_H
#define DMIO_TRANSFER_H

#include "block-device/block-device.h"

struct transfer {
  struct bdev_io *io;           /* what follows the current part */
  int error;                    /* the first error, negative; or 0 */

  /* What is left of the current part.  The next call begins there. */
  uint64_t offset;
  uint64_t length;
  struct memory_cursor data;
  int attempts;                 /* how often that call has failed with EAGAIN */

  /* The buffer for memory that the device cannot use directly; or NULL. */
  void *bounce;
  size_t bounce_size;
  bool bounce_is_page;          /* it belongs to bdev_bounce_pages */
  bool bounced;                 /* the current call uses it */
};

/* May a bounce buffer come from the reserve when malloc fails?  A thread may wait for a page of
 * the reserve only while none of its own transfers has one, or it could wait for itself.
 */
enum transfer_reserve {
  TRANSFER_NO_RESERVE,
  TRANSFER_TRY_RESERVE,
  TRANSFER_WAIT_FOR_RESERVE,
};

/* Begin a transfer.  IO must live until the transfer has ended; its offset, length and data
 * advance meanwhile.
 */
extern void transfer_begin (struct transfer *t, struct bdev_io *io);

/* Prepare the next call: it is for these iovecs, at most MAX, at t->offset.  Returns how many
 * iovecs there are; 0 if the transfer has ended, with its result in t->error; or -EAGAIN if
 * there is no bounce buffer now.
 */
extern int transfer_next (struct transfer *t, struct iovec *iov, int max,
                          enum transfer_reserve reserve);

/* The call returned R, like readv in struct bdev_ops.  Returns how many microseconds to wait
 * before the next call.
 */
extern unsigned int transfer_result (struct transfer *t, ssize_t r);

/* The error of a transfer whose call has failed with ERROR.  Both are negative. */
extern int transfer_error (int error);

/* The prepared call will not be made: give back its page of the reserve, if it has one. */
extern void transfer_undo (struct transfer *t);

/* Make all calls that are left, and return t->error. */
extern int transfer_run (struct transfer *t);

/* A whole transfer, by system calls.  Returns its first error, negative, or 0.  IO is used up. */
extern int transfer_all (struct bdev_io *io);

/* True if the call that returned R should be repeated, after *USEC microseconds: after EINTR
 * always, after EAGAIN for half a minute.  *ATTEMPTS counts, from 0 on.
 */
extern bool transfer_retry (ssize_t r, int *attempts, unsigned int *usec);

/* The same, but wait before returning true. */
extern bool transfer_retry_now (int r, int *attempts);

#endif /* DMIO_TRANSFER_H */
