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
struct monitor {
  uint64_t outage_since; /* when the watch job saw an outage begin; or 0 */
  /* The rest belongs to the retry job. */
  unsigned long in_use_elsewhere;            /* legs that another program was using */
  uint64_t waiting_since[DM_IO_MAX_REGIONS]; /* for a copy of the log */
  unsigned int reported[DM_IO_MAX_REGIONS];  /* a hash of why the leg does not return; or 0 */
};

/* Drops legs whose device has failed, ends outages (W4) and doubts (S5), and reports the health. */
extern uint64_t monitor_watch_job (struct dm_mirror *m);
/* Examines legs that return, and is the only job that starts their resync.  Stamps the legs that
 * have left (S4), and removes those that were replaced.
 */
extern uint64_t monitor_retry_job (struct dm_mirror *m);

/* Report if writes begin or cease to be refused, and call the watcher. */
extern void monitor_report_health (struct dm_mirror *m);

/* checkpoint.c: a checkpoint flushes the legs and the checksums, records the stamps of the legs,
 * and marks idle dirty chunks clean (W2, I1).  Another job extends the mtime window (S4).
 */
#define CHECKPOINT_NSEC (2 * NSEC_PER_SEC)

struct checkpoint {
  unsigned int round;
  unsigned long displaced; /* legs whose files are gone; a warning was logged */
  /* outside_writes_version and outside_writes_unstamped when stamps were recorded last. */
  uint64_t outside_writes;
  unsigned long unstamped;
};

/* A job.  It also notices files of legs and of log copies that are deleted or replaced while they
 * are in use, restores copies of the log that have failed, and finds out when the mirror is idle.
 */
extern uint64_t checkpoint_job (struct dm_mirror *m);
/* Extends the mtime window.  It is a separate job, so that it never waits for a leg. */
extern uint64_t checkpoint_lease_job (struct dm_mirror *m);

/* One checkpoint.  Chunks that were written since the last stay dirty.  Unless it is THOROUGH, it
 * does not flush the legs for only a few chunks.
 */
extern void checkpoint_clean (struct dm_mirror *m, bool thorough);
/* Only record the stamps.  False if a leg cannot be flushed, the log cannot be written, or legs
 * have changed meanwhile.
 */
extern bool checkpoint_stamp (struct dm_mirror *m);
/* The last checkpoint, when no job runs and no client writes any more. */
extern void checkpoint_final (struct dm_mirror *m);

/* outside-check.c: this job reports suspect legs (outside-writes.h), and compares them in full with
 * the others.  A leg that is found wrong fails, and is then resynced in full.
 */
struct outside_check {
  unsigned long reported, reported_last; /* legs reported as suspect; and as the last in sync */
  unsigned long legs;                    /* those that this pass compares */
  uint64_t version;                      /* outside_writes_version when this pass began */
  sector_t at;                           /* atomic to read */
  sector_t singly_until;                 /* there is a bad sector before this */
};

extern uint64_t outside_check_job (struct dm_mirror *m);
/* How many sectors are still to be compared.  Never waits. */
extern sector_t outside_check_left (const struct dm_mirror *m);

/* probation.c: a leg that was slow or hung has to pass test writes of the mirror's own before
 * clients wait for it again (P3).  That may take long, so it is a separate job.
 */
struct probations {
  unsigned long begun; /* atomic: the retry job sets a bit after the version; this job clears it */
  uint64_t version[DM_IO_MAX_REGIONS];
};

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
struct watchdog {
  uint64_t due;
  unsigned long hung; /* legs that this job has abandoned, as opposed to the start */
};

extern uint64_t watchdog_job (struct dm_mirror *m);
/* Commits the changes of the watchdog. */
extern uint64_t watchdog_commit_job (struct dm_mirror *m);

#endif /* DMIO_MONITOR_PRIVATE_H */
