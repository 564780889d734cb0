/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* When the mirror's background jobs run, and whether the mirror is in use.
 *
 * A mirror that is complete, clean and unused is idle: only its checkpoint is scheduled, so a
 * machine can have hundreds.  Code that may cause work calls dm_mirror_rouse, and the next
 * checkpoint finds any other work.  Only jobs_stop waits.
 */

#ifndef DMIO_JOBS_H
#define DMIO_JOBS_H

#include "base/scheduler.h"
#include "dm-mirror/mirror-private.h"

enum job_kind {
  JOB_WATCH = 1 << 0,
  JOB_RETRY = 1 << 1,
  JOB_SPACE = 1 << 2,
  JOB_CHECKPOINT = 1 << 3,
  JOB_LEASE = 1 << 4,
  JOB_FILL_SUMS = 1 << 5,
  JOB_RESYNC = 1 << 6,
  JOB_OUTSIDE_CHECK = 1 << 7,
  JOB_WATCHDOG = 1 << 8, /* goes on after jobs_stop, since the last steps may hang, too */
  JOB_COMMIT = 1 << 9,
  JOB_PROBATION = 1 << 10,
  JOB_VOTERS = 1 << 11,
};

struct mirror_job {
  enum job_kind kind;
  uint64_t (*run) (struct dm_mirror *m); /* returns when it is due again, or JOB_NEVER */
  uint64_t delay;                        /* after the start, or after idleness; or JOB_NEVER */
};

extern struct jobs *jobs_new (void);
extern void jobs_free (struct jobs *jobs);
/* TABLE has to outlive the mirror.  Returns 0 or a negative errno. */
extern int jobs_start (struct dm_mirror *m, const struct mirror_job *table, unsigned int n);
/* Set the flag for jobs_are_stopping, call INTERRUPT, and wait until no job runs. */
extern void jobs_stop (struct dm_mirror *m, void (*interrupt) (struct dm_mirror *m));
/* True after jobs_stop, and after another server has taken over. */
extern bool jobs_are_stopping (const struct dm_mirror *m);

/* For jobs that are not in the table.  NULL unless jobs_start has succeeded. */
extern struct scheduler *jobs_scheduler (const struct dm_mirror *m);

/* Run the jobs of these kinds at once. */
extern void jobs_wake (struct dm_mirror *m, unsigned int kinds);
/* Run the jobs of these kinds at WHEN, even if the mirror is idle. */
extern void jobs_schedule (struct dm_mirror *m, unsigned int kinds, uint64_t when);
/* How often jobs_wake was called for JOB_RESYNC. */
extern unsigned int jobs_resync_wakeups (const struct dm_mirror *m);

/* A checkpoint has found nothing to do.  If the previous checkpoint did so, too, and nobody has
 * called dm_mirror_rouse since, the mirror is idle.
 */
extern void jobs_mark_quiet (struct dm_mirror *m);
extern bool jobs_are_idle (const struct dm_mirror *m);

/* Each job and each request begins with JOBS_VISIT.  Until the end of that block it may use the
 * slots of legs that are removed meanwhile.  jobs_have_left is true if all visits have ended that
 * had begun when jobs_era returned ERA.  Only one thread at a time may call these two functions.
 */
extern unsigned int *jobs_enter (const struct dm_mirror *m);
static inline void
jobs_leave (unsigned int *const *visitors)
{
  __atomic_sub_fetch (*visitors, 1, __ATOMIC_RELEASE);
}
#define JOBS_VISIT(m)                                                                              \
  __attribute__ ((cleanup (jobs_leave), unused)) unsigned int *const visit = jobs_enter (m)
extern unsigned int jobs_era (const struct dm_mirror *m);
extern bool jobs_have_left (struct dm_mirror *m, unsigned int era);

/* A client has sent a request: for a while clients count as active, and get most of the time. */
extern void jobs_note_request (struct dm_mirror *m);
extern bool jobs_clients_are_active (struct dm_mirror *m);
/* True for two seconds longer, since a client that is held up sends no more. */
extern bool jobs_clients_may_wait (struct dm_mirror *m);

#endif /* DMIO_JOBS_H */
