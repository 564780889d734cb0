/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A queue of work, and workers that run it.  Queueing work allocates nothing. */

#ifndef DMIO_WORKER_H
#define DMIO_WORKER_H

#include "base/io-thread.h"

/* Everything that uses the workers calls workers_get first and workers_put last.  The last
 * workers_put ends the workers and waits for that: nothing may be queued then, and a worker
 * must not call it.
 */
extern void workers_get (void);
extern void workers_put (void);

/* End all workers, so that the process can fork.  No work may be queued or running.  The next
 * worker_push starts workers again.
 */
extern void workers_quiesce (void);

/* Queue the work for a worker.  False if there is no worker and none can be started: the caller
 * has to run the work.
 */
extern bool worker_push (struct work *work);

/* Take the work out of the queue.  True if no worker had taken it yet: the caller has to run
 * it.
 */
extern bool worker_cancel (struct work *work);

#endif /* DMIO_WORKER_H */
