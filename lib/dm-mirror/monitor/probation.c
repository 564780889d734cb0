/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A probation writes back what the leg has at the start of the volume.  For the log that is a write
 * like any other: its chunk is dirty, out of sync on the leg, and in doubt if the write may land
 * late (S5).  Nothing else touches the leg meanwhile, so no range is locked, and no client waits.
 */

#include <config.h>

#include <errno.h>

#include "base/probation.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/slow-legs.h"

struct probations {
  unsigned long begun; /* atomic: the retry job sets a bit after the version; this job clears it */
  uint64_t version[DM_IO_MAX_REGIONS];
};

struct probations *
probations_new (void)
{
  return g_new0 (struct probations, 1);
}

void
probations_free (struct probations *p)
{
  g_free (p);
}

/* Only one leg is on probation at a time, so that no leg is written long after its checks. */
bool
probation_is_awaited (struct dm_mirror *m, unsigned int leg)
{
  const unsigned long begun = LOAD (m->probations->begun);
  struct probation_terms probation;

  return begun & 1UL << leg || (slow_legs_get_probation (m, leg, &probation) &&
                                (begun != 0 || clock_now () < probation.not_before));
}

bool
probation_begin (struct dm_mirror *m, unsigned int leg, uint64_t version)
{
  struct probation_terms probation;

  if (!slow_legs_get_probation (m, leg, &probation))
    return false;
  m->probations->version[leg] = version;
  __atomic_or_fetch (&m->probations->begun, 1UL << leg, __ATOMIC_RELEASE);
  jobs_wake (m, JOB_PROBATION);
  return true;
}

/* False if the request has failed, or the leg must not be written any more.  Else sets *NSEC. */
static bool
run (struct dm_mirror *m, unsigned int leg, const struct dm_io_request *request, uint64_t *nsec)
{
  struct leg_failure failure = { request->op, .count = request->mem.length / DM_IO_SECTOR_SIZE };
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (jobs_are_stopping (m) || members_changed_since (m, m->probations->version[leg]) & 1UL << leg)
    return false;
  if (leg_io_run (m, request, 1UL << leg, 0, failure.count, results) != 0) {
    leg_failure_add (&failure, leg, results[leg].error);
    members_drop (m, &failure);
  }
  *nsec = results[leg].nsec;
  return failure.legs == 0;
}

/* Not after an outside write, which the mtime of the mirror's write would hide (S4). */
static bool
may_write (struct dm_mirror *m, unsigned int leg)
{
  return dm_log_lease_absent (m->log, leg) == 0 && !(dm_log_kept (m->log) & 1UL << leg) &&
         (dm_log_out_of_sync (m->log, leg) == mirror_chunks (m) ||
          !bdev_touched (members_bdev (m, leg), members_get (m, leg).left));
}

/* The resync repairs a bad sector, so that does not fail the probation. */
static bool
time_writes (struct dm_mirror *m, unsigned int leg, const struct probation_terms *probation,
             void *data)
{
  const struct dm_io_request flush = { .op = DM_IO_FLUSH };
  const struct dm_io_request write = leg_io_request (DM_IO_WRITE, 0, data, probation->count);
  const int error = leg_io_read (m, leg, data, 0, probation->count, NULL);
  struct probation_score score = { .needed = probation->writes };
  uint64_t write_nsec, flush_nsec;

  if (error != 0)
    return error == EIO && !bdev_is_away (members_bdev (m, leg));
  while (!probation_is_over (&score) && may_write (m, leg) && run (m, leg, &write, &write_nsec) &&
         run (m, leg, &flush, &flush_nsec))
    probation_count (&score,
                     write_nsec <= probation->write_nsec && flush_nsec <= probation->flush_nsec);
  return probation_is_passed (&score);
}

static bool
passes (struct dm_mirror *m, unsigned int leg, struct probation_terms *probation)
{
  const sector_t block = m->block_size / DM_IO_SECTOR_SIZE;
  unsigned long absent;

  probation->count = MIN ((probation->count + block - 1) / block * block, mirror_sectors (m));
  if (dm_log_begin_lone (m->log, 0, probation->count, &absent) < 0)
    return false;
  void *data = g_malloc (BYTES (probation->count));
  const bool ok = absent & 1UL << leg && time_writes (m, leg, probation, data);

  g_free (data);
  dm_log_end (m->log, 0, probation->count);
  return ok;
}

uint64_t
probation_job (struct dm_mirror *m)
{
  struct probation_terms probation;

  FOR_EACH_LEG (i, LOAD (m->probations->begun)) {
    if (members_all (m) & 1UL << i && slow_legs_get_probation (m, i, &probation))
      slow_legs_end_probation (m, i, passes (m, i, &probation));
    __atomic_and_fetch (&m->probations->begun, ~(1UL << i), __ATOMIC_RELEASE);
    jobs_wake (m, JOB_RETRY);
  }
  return JOB_NEVER;
}
