/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The io_uring of a thread, so that one system call submits transfers to several devices, and
 * waits. A thread makes its ring when it first needs one, and keeps it until it ends.  The batches
 * of ring.h and the requests of the timeout layer share it.
 */

#ifndef DMIO_URING_H
#define DMIO_URING_H

#include <stdint.h>

#include <glib.h>

struct io_uring_sqe;

/* The result of a call that the kernel has not accepted. */
#define URING_NOT_SUBMITTED INT32_MIN

struct uring_call {
  /* Called once, by uring_wait.  The kernel uses the memory of the call until then.  It must not
   * call any function here.
   */
  void (*done) (struct uring_call *call, int32_t result);
  /* NULL if the thread waits for the call whatever happens.  Else, once all calls in the ring are
   * abandoned, an I/O thread takes the ring over, and calls done.
   */
  bool (*is_abandoned) (const struct uring_call *call);
  GList link; /* for uring.c */
};

/* True if this thread has a ring, or could make one. */
extern bool uring_prepare (void);
/* How many calls uring_add can take now.  0 if the thread has no ring. */
extern unsigned int uring_room (void);
/* Queue a copy of SQE.  There must be room. */
extern void uring_add (struct uring_call *call, const struct io_uring_sqe *sqe);

/* Submit what is queued, for a thread that has other work before it waits. */
extern void uring_submit (void);
/* Submit what is queued, and wait until a call has ended, or for a while if any can be abandoned.
 * There must be a call.  If the ring fails, the thread has neither calls nor a ring afterwards.
 */
extern void uring_wait (void);
/* True if this thread's ring has calls that can be abandoned. */
extern bool uring_has_timed_calls (void);

/* Let the kernel close the files that ended calls of this thread have used. */
extern void uring_drain (void);
/* End this thread's ring, which has no calls, before a fork. */
extern void uring_quiesce (void);
/* Returns 0 if this process can use io_uring, else a negative errno. */
extern int uring_probe (void);

#endif /* DMIO_URING_H */
