/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How healthy a volume is, and why (H1, H2).  Status, wait, events, metrics and alerts all show
 * this one answer.  It is a function of the mirror's status alone.
 */

#ifndef DMIO_MIRROR_MONITOR_HEALTH_H
#define DMIO_MIRROR_MONITOR_HEALTH_H

#include <glib.h>

#include "base/clock.h"
#include "dm-mirror/dm-mirror.h"

/* The numbers are exit codes of 'dmioctl status --check', and values of a metric. */
enum health_level { HEALTH_OK = 0, HEALTH_WARNING = 1, HEALTH_CRITICAL = 2 };

/* dmio(7) describes each. */
enum health_cause {
  HEALTH_WRITES_REFUSED,
  HEALTH_LEG_STUCK,
  HEALTH_LEG_NOT_IN_SYNC,
  HEALTH_LEG_UNREACHABLE,
  HEALTH_LEG_UNFLUSHED,
  HEALTH_LEG_HANGING,
  HEALTH_LEG_SLOW,
  HEALTH_LEG_UNRELIABLE,
  HEALTH_NO_FLUSH,
  HEALTH_SPACE_LOW,
  HEALTH_RECONCILING,
  HEALTH_REPLACING,
  HEALTH_REPLACE_STUCK,
  HEALTH_LOG_COPY_UNUSED,
  HEALTH_LOG_COPY_UNREACHABLE,
  HEALTH_CHECKSUM_COPY_UNUSED,
  HEALTH_CHECKSUMS_FILLING,
  HEALTH_DAMAGE_REPAIRABLE,
  HEALTH_DAMAGE_UNDECIDED,
  HEALTH_DAMAGE_UNREADABLE,
  HEALTH_DAMAGE_LOST,
  HEALTH_NO_TAKEOVER,
  HEALTH_LABEL_DAMAGED,
  HEALTH_SPARE_UNUSABLE,
  HEALTH_STATE_UNWRITABLE,
  HEALTH_DEVICE_FAILED,
  HEALTH_DEVICE_MISUSED,
  HEALTH_SNAPSHOT_COPYING,
  HEALTH_SNAPSHOT_DEGRADED,
  HEALTH_ROLLING_BACK,
  HEALTH_CAUSES
};

/* A leg with so many faults in 24 hours is unreliable. */
#define HEALTH_FAULTS 10

/* A device hangs if a request is as old as TIMEOUT, and at least 5 seconds old. */
static inline uint64_t
health_hanging_after (uint64_t timeout)
{
  return MAX (timeout, 5 * NSEC_PER_SEC);
}

struct health_problem {
  enum health_cause cause;
  int leg;    /* its number, or -1 */
  int copy;   /* of the log: its number, or -1 */
  char *name; /* of that leg or copy, or NULL */
  char *text; /* for people */
};

struct health {
  enum health_level level; /* the worst of the problems */
  bool complete;           /* every leg and every copy is complete and in use */
  GArray *problems;        /* struct health_problem, the worst first */
};

/* Set *HEALTH, to be freed with health_clear. */
extern void health_assess (const struct dm_mirror_status *status, struct health *health);
extern void health_clear (struct health *health);

static inline const struct health_problem *
health_problem (const struct health *health, unsigned int i)
{
  return &g_array_index (health->problems, struct health_problem, i);
}

/* The texts of all problems, or only of those that keep the volume from being complete, with "; "
 * between them.  To be freed with g_free.
 */
extern char *health_describe (const struct health *health, bool only_incomplete);

extern const char *health_level_name (enum health_level level);
extern const char *health_cause_name (enum health_cause cause);
extern enum health_level health_cause_level (enum health_cause cause);
extern bool health_cause_holds_wait (enum health_cause cause);

#endif /* DMIO_MIRROR_MONITOR_HEALTH_H */
