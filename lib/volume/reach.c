/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Old connections outlive a change of the key or of a firewall, but a host that takes over needs
 * new ones (H4).  A job tries one to each member on a leg server, every few minutes, or each minute
 * while the volume is written.  While one is known to fail and the mirror is not idle, it tries
 * more often.
 */

#include <config.h>

#include "base/clock.h"
#include "volume/volume-private.h"

#define ROUND_NSEC (300 * NSEC_PER_SEC)
#define WRITTEN_NSEC (60 * NSEC_PER_SEC)
#define RETRY_NSEC (5 * NSEC_PER_SEC)

struct reach {
  struct volume *v;
  struct job *job;
  uint64_t started_at;
  uint64_t tried_at; /* atomic; 0: never; JOB_NEVER: the job is running */
  bool stopping;     /* atomic */
};

static void
try_device (struct reach *r, const struct device *d)
{
  if (d == NULL || __atomic_load_n (&r->stopping, __ATOMIC_RELAXED))
    return;

  const enum bdev_reach before = bdev_reach (d->region.bdev);

  bdev_try_connection (d->region.bdev);
  if (bdev_reach (d->region.bdev) != before)
    dm_mirror_rouse (r->v->mirror);
}

static uint64_t
try_all (void *context)
{
  struct reach *r = context;
  struct dm_log_copy_status copy;
  struct dm_log_leg leg;

  __atomic_store_n (&r->tried_at, JOB_NEVER, __ATOMIC_RELAXED);
  for (unsigned int i = 0; dm_log_get_copy (r->v->log, i, &copy); i++) {
    AUTO_HELD *d = devices_hold (r->v->devices, copy.bdev);

    try_device (r, d);
  }
  for (unsigned int i = 0; dm_log_next_leg (r->v->log, &i, &leg); i++) {
    AUTO_HELD *d = devices_hold_id (r->v->devices, DEVICE_LEG, leg.id);

    try_device (r, d);
  }
  __atomic_store_n (&r->tried_at, clock_now (), __ATOMIC_RELAXED);
  return clock_now () + ROUND_NSEC;
}

struct reach *
reach_new (struct volume *v)
{
  if (v->log == NULL || dm_log_voters (v->log) == 0 || v->params.readonly)
    return NULL;

  struct reach *r = g_new (struct reach, 1);

  *r = (struct reach){ v, .job = job_new (v->scheduler, try_all, r), .started_at = clock_now () };
  job_schedule (r->job, r->started_at + ROUND_NSEC);
  return r;
}

void
reach_review (struct reach *r, const struct dm_mirror_status *status)
{
  const uint64_t tried_at =
    r != NULL ? __atomic_load_n (&r->tried_at, __ATOMIC_RELAXED) : JOB_NEVER;
  bool is_closed = false;

  for (unsigned int i = 0; i < status->num_legs; i++)
    is_closed |= status->legs[i].reach == BDEV_CLOSED && !status->legs[i].unreachable &&
                 status->legs[i].state == DM_MIRROR_IN_SYNC;
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    is_closed |= status->copies[i].reach == BDEV_CLOSED && status->copies[i].reachable;
  if (is_closed && tried_at != JOB_NEVER)
    job_schedule (r->job, tried_at + RETRY_NSEC);
  else if (tried_at != JOB_NEVER && dm_log_is_dirty (r->v->log))
    job_schedule (r->job, MAX (tried_at, r->started_at) + WRITTEN_NSEC);
}

void
reach_stop (struct reach *r)
{
  if (r == NULL)
    return;
  __atomic_store_n (&r->stopping, true, __ATOMIC_RELAXED);
  job_stop (r->job);
}

void
reach_free (struct reach *r)
{
  job_free (r->job);
  g_free (r);
}
