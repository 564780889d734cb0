/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The background jobs that watch a mirror; lifecycle.c schedules them. */

#ifndef DMIO_MONITOR_PRIVATE_H
#define DMIO_MONITOR_PRIVATE_H

#include "dm-mirror/mirror-private.h"

/* monitor.c: The jobs that look at the legs every second.  They are apart because a server that
 * does not answer can make the last two wait as long as timeout= says.
 */
extern struct monitor *monitor_new (void);
extern void monitor_free (struct monitor *monitor);

/* Drops legs whose device has failed, ends outages (W4) and doubts (S5), and reports the health. */
extern uint64_t monitor_watch_job (struct dm_mirror *m);
/* Examines legs that return, and alone starts their recovery.  Stamps those that have left (S4),
 * and removes those that were replaced.
 */
extern uint64_t monitor_retry_job (struct dm_mirror *m);

/* Tell if writes are refused from now on, or no longer, and let the watcher look. */
extern void monitor_report_health (struct dm_mirror *m);

/* checkpoint.c: Checkpoints: flush the legs and the checksums, record the stamps of the legs, and
 * mark dirty chunks clean that are idle (W2, I1).  And the lease, during which legs may be written
 * (S4).
 */
#define CHECKPOINT_NSEC (2 * NSEC_PER_SEC)

extern struct checkpoint *checkpoint_new (void);
extern void checkpoint_free (struct checkpoint *c);

/* A job.  It also notices files of legs and of log copies that are deleted or replaced while they
 * are in use, restores copies of the log that have failed, and finds out when the mirror is idle.
 */
extern uint64_t checkpoint_job (struct dm_mirror *m);
/* A job of its own, so that it never waits for a leg. */
extern uint64_t checkpoint_lease_job (struct dm_mirror *m);

/* One checkpoint.  It leaves dirty what was written since the last. */
extern void checkpoint_clean (struct dm_mirror *m);
/* Only record the stamps.  False if a leg cannot be flushed, the log cannot be written, or legs
 * have changed meanwhile.
 */
extern bool checkpoint_stamp (struct dm_mirror *m);
/* The last, when no job runs and no client writes any more. */
extern void checkpoint_final (struct dm_mirror *m);

/* outside-check.c: The job that tells of legs that are questioned (outside-writes.h), and compares
 * all of them with the others.  One that is found wrong fails, and is then recovered in full.
 */
extern struct outside_check *outside_check_new (void);
extern void outside_check_free (struct outside_check *c);

extern uint64_t outside_check_job (struct dm_mirror *m);
/* How many sectors are still to be compared.  Never waits. */
extern sector_t outside_check_left (const struct dm_mirror *m);

/* probation.c: A leg that has held clients up proves itself with the mirror's own I/O, before they
 * wait for it again (P3).  That may take long, so it has a job of its own.
 */
extern struct probations *probations_new (void);
extern void probations_free (struct probations *p);

/* These two are for the retry job.  True if the leg has to be left alone: its proof is under way,
 * or not due yet.
 */
extern bool probation_is_awaited (struct dm_mirror *m, unsigned int leg);
/* Checks since VERSION have shown that the leg may be written.  False if it owes no proof. */
extern bool probation_begin (struct dm_mirror *m, unsigned int leg, uint64_t version);

extern uint64_t probation_job (struct dm_mirror *m);

/* watchdog.c: Fails legs that hang, and gives up copies of the log and of the checksums that do
 * (P2, P3).
 *
 * Every other thread may be waiting for such a device, so this job never waits for one, nor for a
 * commit.  It runs until the mirror is freed.
 */
extern struct watchdog *watchdog_new (void);
extern void watchdog_free (struct watchdog *w);

extern uint64_t watchdog_job (struct dm_mirror *m);
/* Makes durable what that has done. */
extern uint64_t watchdog_commit_job (struct dm_mirror *m);

#endif /* DMIO_MONITOR_PRIVATE_H */
