/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/jobs.h"

/* How long clients count as active after a request. */
#define ACTIVE_NSEC (NSEC_PER_SEC / 10)
#define WAIT_NSEC (2 * NSEC_PER_SEC)

enum activity { BUSY, QUIET, IDLE };

struct started_job {
  struct dm_mirror *mirror;
  const struct mirror_job *what;
  struct job *job;
};

struct jobs {
  struct scheduler *own_scheduler; /* NULL if the options have one */
  struct started_job *started;
  /* Atomic. */
  struct scheduler *running;
  unsigned int n, resync_wakeups;
  enum activity activity;
  bool stopping;
  bool requested; /* by a client, since this was reset */
  uint64_t active_until;
  unsigned int era, visitors[2]; /* visits that began in an even era, and in an odd one */
};

struct jobs *
jobs_new (void)
{
  return g_new0 (struct jobs, 1);
}

void
jobs_free (struct jobs *jobs)
{
  for (unsigned int i = 0; i < jobs->n; i++)
    job_stop (jobs->started[i].job);
  for (unsigned int i = 0; i < jobs->n; i++)
    job_free (jobs->started[i].job);
  scheduler_free (jobs->own_scheduler);
  g_free (jobs->started);
  g_free (jobs);
}

inline unsigned int *
jobs_enter (const struct dm_mirror *m)
{
  unsigned int *visitors = &m->jobs->visitors[LOAD (m->jobs->era) % 2];

  __atomic_add_fetch (visitors, 1, __ATOMIC_SEQ_CST);
  return visitors;
}

unsigned int
jobs_era (const struct dm_mirror *m)
{
  return LOAD (m->jobs->era);
}

/* After the era has advanced twice, both counts of visitors have been seen at zero. */
bool
jobs_have_left (struct dm_mirror *m, unsigned int era)
{
  struct jobs *jobs = m->jobs;

  while (jobs->era - era < 2 &&
         __atomic_load_n (&jobs->visitors[(jobs->era + 1) % 2], __ATOMIC_SEQ_CST) == 0)
    STORE (jobs->era, jobs->era + 1);
  return jobs->era - era >= 2;
}

static uint64_t
run (void *context)
{
  const struct started_job *j = context;
  JOBS_VISIT (j->mirror);
  const uint64_t next = jobs_are_stopping (j->mirror) && j->what->kind != JOB_WATCHDOG ?
                          JOB_NEVER :
                          j->what->run (j->mirror);

  return jobs_are_idle (j->mirror) && j->what->kind != JOB_CHECKPOINT ? JOB_NEVER : next;
}

static void
schedule (const struct jobs *jobs, unsigned int kinds)
{
  for (unsigned int i = 0, n = LOAD (jobs->n); i < n; i++) {
    const struct started_job *j = &jobs->started[i];

    if (j->what->kind & kinds && j->what->delay != JOB_NEVER)
      job_schedule (j->job, clock_now () + j->what->delay);
  }
}

void
jobs_schedule (struct dm_mirror *m, unsigned int kinds, uint64_t when)
{
  for (unsigned int i = 0, n = LOAD (m->jobs->n); i < n; i++)
    if (m->jobs->started[i].what->kind & kinds)
      job_schedule (m->jobs->started[i].job, when);
}

int
jobs_start (struct dm_mirror *m, const struct mirror_job *table, unsigned int n)
{
  struct jobs *jobs = m->jobs;
  struct scheduler *scheduler = m->options.scheduler;

  if (scheduler == NULL)
    scheduler = jobs->own_scheduler = scheduler_new ();
  jobs->started = g_new (struct started_job, n);
  for (unsigned int i = 0; i < n; i++)
    jobs->started[i] =
      (struct started_job){ m, &table[i], job_new (scheduler, run, &jobs->started[i]) };
  STORE (jobs->n, n);
  schedule (jobs, ~0U);

  const int r = scheduler_start (scheduler);

  STORE (jobs->running, r == 0 ? scheduler : NULL);
  return r;
}

struct scheduler *
jobs_scheduler (const struct dm_mirror *m)
{
  return LOAD (m->jobs->running);
}

void
jobs_stop (struct dm_mirror *m, void (*interrupt) (struct dm_mirror *m))
{
  STORE (m->jobs->stopping, true);
  interrupt (m);
  dm_mirror_rouse (m);
  for (unsigned int i = 0; i < m->jobs->n; i++)
    if (m->jobs->started[i].what->kind != JOB_WATCHDOG)
      job_stop (m->jobs->started[i].job);
}

bool
jobs_are_stopping (const struct dm_mirror *m)
{
  return LOAD (m->jobs->stopping) || mirror_is_superseded (m);
}

void
dm_mirror_rouse (struct dm_mirror *m)
{
  if (LOAD (m->jobs->activity) != BUSY &&
      __atomic_exchange_n (&m->jobs->activity, BUSY, __ATOMIC_ACQ_REL) == IDLE)
    schedule (m->jobs, ~JOB_RESYNC);
}

void
jobs_wake (struct dm_mirror *m, unsigned int kinds)
{
  dm_mirror_rouse (m);
  if (kinds & JOB_RESYNC)
    __atomic_add_fetch (&m->jobs->resync_wakeups, 1, __ATOMIC_ACQ_REL);
  jobs_schedule (m, kinds, JOB_NOW);
}

unsigned int
jobs_resync_wakeups (const struct dm_mirror *m)
{
  return LOAD (m->jobs->resync_wakeups);
}

void
jobs_mark_quiet (struct dm_mirror *m)
{
  enum activity now = LOAD (m->jobs->activity);

  __atomic_compare_exchange_n (&m->jobs->activity, &now, now == BUSY ? QUIET : IDLE, false,
                               __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE);
}

bool
jobs_are_idle (const struct dm_mirror *m)
{
  return LOAD (m->jobs->activity) == IDLE;
}

void
jobs_note_request (struct dm_mirror *m)
{
  if (!LOAD (m->jobs->requested))
    STORE (m->jobs->requested, true);
  dm_mirror_rouse (m);
}

bool
jobs_clients_are_active (struct dm_mirror *m)
{
  const uint64_t now = clock_now ();

  if (__atomic_exchange_n (&m->jobs->requested, false, __ATOMIC_RELAXED))
    STORE (m->jobs->active_until, now + ACTIVE_NSEC);
  return now < LOAD (m->jobs->active_until);
}

bool
jobs_clients_may_wait (struct dm_mirror *m)
{
  return jobs_clients_are_active (m) || clock_now () < LOAD (m->jobs->active_until) + WAIT_NSEC;
}
