/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads and writes of several devices at the same time through io_uring.  One system call
 * submits all of them and waits.  The thread that submitted them also takes their results.
 */

#ifndef DMIO_RING_H
#define DMIO_RING_H

#include "block-device/block-device.h"
#include "block-device/file/uring.h"
#include "block-device/transfer.h"

/* One transfer of a batch.  io->op is read or write, without flags. */
#define RING_IOVECS 16
struct ring_transfer {
  struct uring_call call;       /* first; for ring.c only */
  struct bdev_io *io;
  int error;                    /* 0 or a positive errno */
  uint64_t nsec;                /* how long it took */

  /* The rest is for ring.c only. */
  struct ring_transfer *next;   /* in the batch */
  enum { RING_IDLE, RING_IN_FLIGHT, RING_ENDED } state;
  uint64_t begun;               /* clock_now */
  struct transfer transfer;
  struct iovec iov[RING_IOVECS];
};

struct ring_batch {
  struct ring_transfer *first;
};

/* Add IO to the batch, which has to be all zero at first. */
extern void ring_add (struct ring_batch *batch, struct ring_transfer *transfer,
                      struct bdev_io *io);

/* Begin the transfers of the batch.  With SUBMIT they are submitted at once, for a thread that
 * has other work before it calls ring_end.  False if this thread can have no ring, or is using
 * it already: then nothing was done, and the caller has to use bdev_run.
 */
extern bool ring_begin (struct ring_batch *batch, bool submit);

/* Wait until all transfers of the batch have ended. */
extern void ring_end (struct ring_batch *batch);

#endif /* DMIO_RING_H */
