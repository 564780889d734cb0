/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Builds a mirror from its modules, starts its jobs, and shuts it down. */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/slots.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/leg-probes.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/scan.h"
#include "dm-mirror/repair/scrub.h"
#include "dm-mirror/repair/unverified.h"

/* Without a log only the first job may run.  A read-only mirror runs the first three. */
static const struct mirror_job jobs[] = {
  { JOB_WATCH, monitor_watch_job, 0 },
  { JOB_RETRY, monitor_retry_job, 0 },
  { JOB_WATCHDOG, watchdog_job, 0 },
  { JOB_COMMIT, watchdog_commit_job, JOB_NEVER },
  { JOB_VOTERS, watchdog_voters_job, JOB_NEVER },
  { JOB_PROBATION, probation_job, JOB_NEVER },
  { JOB_CHECKPOINT, checkpoint_job, CHECKPOINT_NSEC },
  { JOB_LEASE, checkpoint_lease_job, CHECKPOINT_NSEC },
  { JOB_SPACE, space_job, 0 },
  { JOB_FILL_SUMS, fill_job, 0 },
  { JOB_OUTSIDE_CHECK, outside_check_job, 0 },
  { JOB_RESYNC, resync_job, 0 },
  { JOB_RESYNC, resync_job, 0 },
  { JOB_RESYNC, resync_job, 0 },
  { JOB_RESYNC, resync_job, 0 },
};

static void
set_geometry (struct dm_mirror *m, unsigned int num_legs, const struct dm_mirror_leg *legs)
{
  sector_t smallest = legs[0].region.count;

  m->block_size = MAX (m->options.block_size, DM_IO_SECTOR_SIZE);
  for (unsigned int i = 0; i < num_legs; i++) {
    if (legs[i].region.bdev != NULL)
      m->block_size = MAX (m->block_size, dm_bdev_block_size (legs[i].region.bdev));
    smallest = MIN (smallest, legs[i].region.count);
  }
  m->sectors = m->log != NULL ? dm_log_volume (m->log) :
                                smallest - smallest % (m->block_size / DM_IO_SECTOR_SIZE);
}

static void
init_parts (struct dm_mirror *m, unsigned int num_legs, const struct dm_mirror_leg *legs)
{
  range_locks_init (m->ranges);
  range_locks_init (m->held);
  m->jobs = jobs_new ();
  members_init (m, num_legs, legs);
  m->outside_writes = outside_writes_new ();
  m->slow_legs = slow_legs_new ();
  m->leg_io = leg_io_new ();
  mirror_damage_init (m);
  m->throttle = scan_throttle_new (m->options.resync_rate);
  m->reconcile = reconcile_new ();
  m->resync = resync_new ();
  m->space = space_new ();
  m->repair_counts = repair_counts_new ();
  m->repair_io = repair_io_new ();
  m->unverified = unverified_new ();
  m->recent = recent_new ();
  m->remote_compare = remote_compare_new ();
  m->outside_check = outside_check_new ();
  m->slots = slots_new ();
  m->probations = probations_new ();
  m->leg_probes = leg_probes_new ();
  m->watchdog = watchdog_new ();
  m->monitor = monitor_new ();
  m->checkpoint = checkpoint_new ();
}

static void
free_parts (struct dm_mirror *m)
{
  jobs_free (m->jobs);
  remote_compare_disconnect (m);
  checkpoint_free (m->checkpoint);
  monitor_free (m->monitor);
  watchdog_free (m->watchdog);
  leg_probes_free (m->leg_probes);
  probations_free (m->probations);
  slots_free (m->slots);
  outside_check_free (m->outside_check);
  g_free (m->sum_fill);
  remote_compare_free (m->remote_compare);
  recent_free (m->recent);
  unverified_free (m->unverified);
  repair_io_free (m->repair_io);
  repair_counts_free (m->repair_counts);
  space_free (m->space);
  resync_free (m->resync);
  reconcile_free (m->reconcile);
  scan_throttle_free (m->throttle);
  mirror_damage_fini (m);
  leg_io_free (m->leg_io);
  slow_legs_free (m->slow_legs);
  outside_writes_free (m->outside_writes);
  members_fini (m);
  range_locks_fini (m->held);
  range_locks_fini (m->ranges);
  g_free (m);
}

struct dm_mirror *
dm_mirror_new (unsigned int num_legs, const struct dm_mirror_leg *legs,
               const struct dm_mirror_options *options, char **error)
{
  struct dm_mirror *m = g_new0 (struct dm_mirror, 1);

  g_assert (num_legs >= 1 && num_legs <= DM_IO_MAX_REGIONS);
  m->options = *options;
  m->log = options->log;
  m->sums = options->sums;
  m->quorum = MAX (options->quorum, 1);
  m->has_majority = m->log != NULL && dm_log_voters (m->log) != 0;
  if (m->has_majority)
    dm_log_set_quorum (m->log, options->quorum);
  set_geometry (m, num_legs, legs);
  m->sectors_at_start = m->sectors;
  init_parts (m, num_legs, legs);
  if (m->log != NULL && !assemble_mirror (m, num_legs, legs, error)) {
    free_parts (m);
    return NULL;
  }
  FOR_EACH_LEG (i, m->log != NULL ? members_written (m) : 0)
    outside_writes_restart (m, i, false);
  m->sum_fill = fill_new (m->sums, m->sectors);
  return m;
}

void
dm_mirror_set_watcher (struct dm_mirror *m, const struct dm_mirror_watcher *watcher)
{
  m->watcher = *watcher;
}

int
dm_mirror_start (struct dm_mirror *m)
{
  bool on_server = false;
  int r;

  FOR_EACH_LEG (i, members_written (m)) {
    r = bdev_activate (members_bdev (m, i));
    if (r < 0)
      return r;
    on_server = on_server || bdev_is_on_server (members_bdev (m, i));
  }
  /* Local legs without a log change their state only in a request, which reports that. */
  if (m->log == NULL)
    return on_server && m->watcher.look != NULL ? jobs_start (m, jobs, 1) : 0;
  mirror_damage_follow_sums (m);
  r = dm_log_watch (m->log);
  if (r == 0 && !m->options.read_only && !dm_log_is_dirty (m->log))
    recent_checkpoint (m, false);
  return r < 0 ? r : jobs_start (m, jobs, m->options.read_only ? 3 : G_N_ELEMENTS (jobs));
}

void
dm_mirror_free (struct dm_mirror *m)
{
  if (m == NULL)
    return;
  jobs_stop (m, scan_interrupt);
  leg_probes_stop (m->leg_probes);
  if (m->log != NULL && !m->options.read_only && !mirror_is_superseded (m))
    checkpoint_final (m);
  unverified_report (m);
  free_parts (m);
}
