/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Threads for work that may never end.  Unlike with worker.h, work never waits for a free thread,
 * and nobody has to wait for a thread at the end.  So the caller has to limit their number.
 */

#ifndef DMIO_BASE_IO_THREAD_H
#define DMIO_BASE_IO_THREAD_H

#include <semaphore.h>
#include <stdint.h>

#include "base/worker.h"

/* Call work->run in another thread.  False if none can be started. */
extern bool io_thread_start (struct work *work);
/* End all I/O threads, as before a fork.  Those that still work after TIMEOUT nsec are left. */
extern void io_threads_quiesce (uint64_t timeout);

/* Take SEM, in spite of signals.  False if UNTIL comes first (clock_now; UINT64_MAX: no limit). */
extern bool semaphore_wait (sem_t *sem, uint64_t until);

#endif /* DMIO_BASE_IO_THREAD_H */
