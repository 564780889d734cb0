/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one pool of threads for I/O.  Work never waits for a free thread, so the caller has to limit
 * their number; worker.h puts a queue in front.  Nobody has to wait for work that hangs.
 */

#ifndef DMIO_BASE_IO_THREAD_H
#define DMIO_BASE_IO_THREAD_H

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>

/* To be embedded in the struct that describes the work.  The queue of worker.h owns both
 * links while the work is queued.
 */
struct work {
  struct work *prev, *next; /* both NULL: not queued */
  void (*run) (struct work *work);
  bool optional; /* who has queued it runs it soon, if no worker does */
};

/* pthread_create for threads of the library.  All signals are blocked in them, so that the
 * program's own threads get them.  Returns 0 or an errno.
 */
extern int create_thread (pthread_t *thread, void *(*run) (void *), void *arg);

/* Call work->run, which may hang, in another thread.  False if none can be started. */
extern bool io_thread_start (struct work *work);
/* End all I/O threads, as before a fork.  Those that still work after TIMEOUT nsec are left. */
extern void io_threads_quiesce (uint64_t timeout);

/* For worker.c: the same for work that does not hang, and whose end the second function awaits. */
extern bool io_thread_start_worker (struct work *work);
extern void io_threads_end_workers (void);

/* Take SEM, in spite of signals.  False if UNTIL comes first (clock_now; UINT64_MAX: no limit). */
extern bool semaphore_wait (sem_t *sem, uint64_t until);

#endif /* DMIO_BASE_IO_THREAD_H */
