/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Threads for work that may never end.  Unlike a worker, a runner is there at once for each piece
 * of work, and nobody has to wait for it at the end.  So whoever starts them bounds their number.
 */

#ifndef DMIO_BASE_IO_THREAD_H
#define DMIO_BASE_IO_THREAD_H

#include <semaphore.h>
#include <stdint.h>

#include "base/worker.h"

/* Call work->run in another thread.  False if none can be started. */
extern bool io_thread_start (struct work *work);
/* End all runners, as before a fork.  Those that still have work after PATIENCE nsec are left. */
extern void io_threads_quiesce (uint64_t patience);

/* Take SEM, in spite of signals.  False if UNTIL comes first (clock_now; UINT64_MAX: no limit). */
extern bool semaphore_wait (sem_t *sem, uint64_t until);

#endif /* DMIO_BASE_IO_THREAD_H */
