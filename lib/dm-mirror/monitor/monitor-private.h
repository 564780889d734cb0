/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The background jobs that watch a mirror; lifecycle.c schedules them. */

#ifndef DMIO_MONITOR_PRIVATE_H
#define DMIO_MONITOR_PRIVATE_H

#include "dm-mirror/mirror-private.h"

/* monitor.c: two jobs that check the legs every second.  They are separate because a server that
 * does not answer can make the retry job wait as long as timeout= says.
 */
extern struct monitor *monitor_new (void);
extern void monitor_free (struct monitor *monitor);

/* Drops legs whose device has failed, ends outages (W4) and doubts (S5), and reports the health. */
extern uint64_t monitor_watch_job (struct dm_mirror *m);
/* Examines legs that return, and is the only job that starts their resync.  Stamps the legs that
 * have left (S4), and removes those that were replaced.
 */
extern uint64_t monitor_retry_job (struct dm_mirror *m);

/* Fail the legs of dm_log_rolled_back.  The watch job does that while it runs. */
extern void monitor_reject_rolled_back (struct dm_mirror *m);

/* Call dm_log_restore, and wake the jobs that wait for a voter which has returned. */
extern void monitor_restore_log (struct dm_mirror *m);

/* Report if writes begin or cease to be refused, and call the watcher. */
extern void monitor_report_health (struct dm_mirror *m);

/* checkpoint.c: a checkpoint flushes the legs and the checksums, records the stamps of the legs,
 * and marks idle dirty chunks clean (W2, I1).  Another job extends the mtime window (S4).
 */
#define CHECKPOINT_NSEC (2 * NSEC_PER_SEC)

extern struct checkpoint *checkpoint_new (void);
extern void checkpoint_free (struct checkpoint *c);

/* A job.  It also notices files of legs and of log copies that are deleted or replaced while they
 * are in use, restores copies of the log that have failed, and finds out when the mirror is idle.
 */
extern uint64_t checkpoint_job (struct dm_mirror *m);
/* Extends the mtime window, and looks for rollbacks (L2).  It is a separate job, so that it never
 * waits for a leg.
 */
extern uint64_t checkpoint_lease_job (struct dm_mirror *m);

/* One checkpoint.  Chunks that were written since the last stay dirty.  Unless it is THOROUGH, it
 * does not flush the legs for only a few chunks.
 */
extern void checkpoint_clean (struct dm_mirror *m, bool thorough);
/* Only record the stamps.  False if a leg cannot be flushed, the log cannot be written, or legs
 * have changed or were touched meanwhile.
 */
extern bool checkpoint_stamp (struct dm_mirror *m);
/* The last checkpoint, when no job runs and no client writes any more. */
extern void checkpoint_final (struct dm_mirror *m);

/* outside-check.c: this job reports suspect legs (outside-writes.h), and compares them in full with
 * the others.  A leg that is found wrong fails, and is then resynced in full.
 */
extern struct outside_check *outside_check_new (void);
extern void outside_check_free (struct outside_check *c);

extern uint64_t outside_check_job (struct dm_mirror *m);
/* How many sectors are still to be compared.  Never waits. */
extern sector_t outside_check_left (const struct dm_mirror *m);

/* probation.c: a leg that was slow or hung has to pass test writes of the mirror's own before
 * clients wait for it again (P3).  That may take long, so it is a separate job.
 */
extern struct probations *probations_new (void);
extern void probations_free (struct probations *p);

/* These two are for the retry job.  True if the leg has to be left alone: its probation is under
 * way, or not due yet.
 */
extern bool probation_is_awaited (struct dm_mirror *m, unsigned int leg);
/* Checks since VERSION have shown that the leg may be written.  False if it needs no probation. */
extern bool probation_begin (struct dm_mirror *m, unsigned int leg, uint64_t version);

extern uint64_t probation_job (struct dm_mirror *m);

/* watchdog.c: fails legs that hang, and abandons copies of the log and of the checksums that hang
 * (P2, P3).
 *
 * Every other thread may be waiting for such a device, so this job never waits for a device or a
 * commit.  It runs until the mirror is freed.
 */
extern struct watchdog *watchdog_new (void);
extern void watchdog_free (struct watchdog *w);

extern uint64_t watchdog_job (struct dm_mirror *m);
/* Commits the changes of the watchdog. */
extern uint64_t watchdog_commit_job (struct dm_mirror *m);
/* Brings back voters that were left out for holding clients up: a witness as soon as its pause is
 * over, and any of them when the majority is lost.
 */
extern uint64_t watchdog_voters_job (struct dm_mirror *m);

#endif /* DMIO_MONITOR_PRIVATE_H */
