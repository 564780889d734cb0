/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/leg-probes.h"

/* How long a leg that is not needed is waited for. */
#define PATIENCE_NSEC NSEC_PER_SEC

struct probe {
  struct dm_mirror *mirror;
  unsigned int leg;
  struct job *job;           /* NULL until the first flush */
  uint64_t ended, succeeded; /* the last call that such a flush has begun after */
};

struct leg_probes {
  pthread_mutex_t lock; /* owns the rest; only the scheduler's follows */
  pthread_cond_t progress;
  uint64_t calls; /* of leg_probes_run */
  struct probe of[DM_IO_MAX_REGIONS];
};

struct leg_probes *
leg_probes_new (void)
{
  struct leg_probes *p = g_new0 (struct leg_probes, 1);

  pthread_mutex_init (&p->lock, NULL);
  clock_cond_init (&p->progress);
  return p;
}

void
leg_probes_stop (struct leg_probes *p)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    g_clear_pointer (&p->of[i].job, job_free);
}

void
leg_probes_free (struct leg_probes *p)
{
  pthread_cond_destroy (&p->progress);
  pthread_mutex_destroy (&p->lock);
  g_free (p);
}

static unsigned long
find_working (const struct dm_mirror *m)
{
  return members_reachable (m) & ~members_unflushed (m);
}

static uint64_t
flush_leg (void *context)
{
  struct probe *probe = context;
  struct dm_mirror *m = probe->mirror;
  struct leg_probes *p = m->leg_probes;
  JOBS_VISIT (m);

  pthread_mutex_lock (&p->lock);
  const uint64_t call = p->calls;
  pthread_mutex_unlock (&p->lock);

  const unsigned long leg = find_working (m) & 1UL << probe->leg;
  const bool ok = leg != 0 && leg_io_flush (m, leg) == 0;

  pthread_mutex_lock (&p->lock);
  probe->ended = call;
  if (ok)
    probe->succeeded = call;
  pthread_cond_broadcast (&p->progress);
  pthread_mutex_unlock (&p->lock);
  return JOB_NEVER;
}

/* Returns the number of this call. */
static uint64_t
start_flushes (struct dm_mirror *m, unsigned long legs)
{
  struct leg_probes *p = m->leg_probes;

  pthread_mutex_lock (&p->lock);
  const uint64_t call = ++p->calls;

  FOR_EACH_LEG (i, legs) {
    if (p->of[i].job == NULL)
      p->of[i] = (struct probe){ m, i, .job = job_new (jobs_scheduler (m), flush_leg, &p->of[i]) };
    job_schedule (p->of[i].job, JOB_NOW);
  }
  pthread_mutex_unlock (&p->lock);
  return call;
}

/* True if the flushes of LEGS for this CALL have ended in time.  Sets *GOOD to those that have
 * succeeded. */
static bool
await_flushes (struct leg_probes *p, unsigned long legs, uint64_t call, unsigned long *good)
{
  const uint64_t until = clock_now () + PATIENCE_NSEC;
  bool have_ended = true;

  *good = 0;
  pthread_mutex_lock (&p->lock);
  FOR_EACH_LEG (i, legs) {
    while (p->of[i].ended < call && clock_now () < until)
      clock_wait (&p->progress, &p->lock, until);
    have_ended = have_ended && p->of[i].ended >= call;
    *good |= p->of[i].succeeded >= call ? 1UL << i : 0;
  }
  pthread_mutex_unlock (&p->lock);
  return have_ended;
}

void
leg_probes_run (struct dm_mirror *m, unsigned long legs, unsigned int needed)
{
  unsigned long good;

  if (COUNT (legs) <= needed || jobs_scheduler (m) == NULL) {
    leg_io_flush (m, legs);
    return;
  }
  dm_mirror_rouse (m); /* only the watchdog ends a flush of a disk that hangs */

  const uint64_t call = start_flushes (m, legs);

  while (!await_flushes (m->leg_probes, legs, call, &good))
    if (mirror_count (m, good & find_working (m) & ~members_suspect (m)) >= needed)
      return;
}

/* A read drops no leg, but it takes a dead server offline.  Then LEG is the last one, and stays. */
bool
leg_probes_displace (struct dm_mirror *m, unsigned int leg, enum bdev_place place)
{
  const unsigned long others = members_reachable (m) & ~(1UL << leg);
  bool can_leave = !(members_in_sync (m) & 1UL << leg);
  void *block = g_malloc (m->block_size);

  FOR_EACH_LEG (i, others)
    can_leave |= !bdev_is_on_server (members_bdev (m, i));
  FOR_EACH_LEG (i, others)
    can_leave =
      can_leave || leg_io_read (m, i, block, 0, m->block_size / DM_IO_SECTOR_SIZE, NULL) == 0;
  g_free (block);
  return members_displace (m, leg, place);
}
