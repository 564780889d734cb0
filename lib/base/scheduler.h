/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs background jobs at given times, on a pool of threads.
 *
 * A job may block: one thread is always left that runs none and watches the clock, so no job
 * queues behind another.  A job runs in one thread at a time.  Spare threads end, and while no job
 * is due the last one sleeps without a timeout.  Times are clock_now.
 *
 * The scheduler's lock is a leaf: job_schedule can be called with any lock held.
 */

#ifndef DMIO_SCHEDULER_H
#define DMIO_SCHEDULER_H

#include <stdint.h>

#define JOB_NOW UINT64_C (0)
#define JOB_NEVER UINT64_MAX

struct scheduler;
struct job;

/* Does one step of a job, and returns when the next is due. */
typedef uint64_t job_fn (void *context);

/* No job runs, and there is no thread, before scheduler_start: a process can fork until then. */
extern struct scheduler *scheduler_new (void);
/* Returns 0, also if it was started before, or a negative errno. */
extern int scheduler_start (struct scheduler *s);
/* Before scheduler_start: each thread of S is to call SET_UP before its first job. */
extern void scheduler_set_up_threads (struct scheduler *s, void (*set_up) (void *context),
                                      void *context);
/* After all its jobs were freed.  S may be NULL. */
extern void scheduler_free (struct scheduler *s);

/* A job that is not due yet. */
extern struct job *job_new (struct scheduler *s, job_fn *run, void *context);
/* Run the job at WHEN, unless it is due earlier.  If it is running, it runs again.  Never waits. */
extern void job_schedule (struct job *job, uint64_t when);
/* Wait until the job is not running; it never runs again, and job_schedule does nothing.  Not to be
 * called by the job.  job_free does the same first.  JOB may be NULL.
 */
extern void job_stop (struct job *job);
extern void job_free (struct job *job);

#endif /* DMIO_SCHEDULER_H */
