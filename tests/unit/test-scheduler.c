/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The scheduler: when jobs run, that one which blocks holds up no other, and that threads end. */

#include <config.h>

#include <semaphore.h>

#include "base/clock.h"
#include "base/scheduler.h"
#include "test-util.h"

#define MSEC (NSEC_PER_SEC / 1000)
#define HOUR (3600 * NSEC_PER_SEC)

struct probe {
  struct job *job;
  bool blocks;          /* each run, until go_on is posted */
  gint repeats;         /* so often it asks to be run again */
  gint runs, busy;      /* atomic */
  uint64_t begun;       /* the last run */
  void *thread_context; /* of the last run */
  sem_t began, go_on;
};

static thread_local void *thread_context;

static void
await (sem_t *sem)
{
  const struct timespec until = clock_timespec (clock_date () + WAIT_SECONDS * NSEC_PER_SEC);

  g_assert_cmpint (sem_timedwait (sem, &until), ==, 0);
}

static uint64_t
run_probe (void *context)
{
  struct probe *p = context;

  g_assert_cmpint (g_atomic_int_add (&p->busy, 1), ==, 0);
  p->begun = clock_now ();
  p->thread_context = thread_context;
  const bool again = g_atomic_int_add (&p->runs, 1) < p->repeats;
  sem_post (&p->began);
  if (p->blocks)
    await (&p->go_on);
  g_atomic_int_add (&p->busy, -1);
  return again ? JOB_NOW : JOB_NEVER;
}

static void
add_probe (struct scheduler *s, struct probe *p, uint64_t when)
{
  sem_init (&p->began, 0, 0);
  sem_init (&p->go_on, 0, 0);
  p->job = job_new (s, run_probe, p);
  job_schedule (p->job, when);
}

static struct scheduler *
started (void)
{
  struct scheduler *s = scheduler_new ();

  g_assert_cmpint (scheduler_start (s), ==, 0);
  return s;
}

static unsigned int
count_threads (void)
{
  g_autoptr (GDir) tasks = g_dir_open ("/proc/self/task", 0, NULL);
  unsigned int n = 0;

  while (g_dir_read_name (tasks) != NULL)
    n++;
  return n;
}

/* The earliest time counts, though the timer already sleeps for a later one. */
static void
test_earliest (void)
{
  struct scheduler *s = started ();
  struct probe p = { 0 }, late = { 0 };

  add_probe (s, &late, clock_now () + HOUR);
  add_probe (s, &p, clock_now () + HOUR);
  g_usleep (20000);
  const uint64_t due = clock_now () + 50 * MSEC;
  job_schedule (p.job, due);
  job_schedule (p.job, due + HOUR);
  await (&p.began);
  job_free (p.job);
  job_free (late.job);
  g_assert_cmpuint (p.begun, >=, due);
  g_assert_cmpint (p.runs, ==, 1);
  g_assert_cmpint (late.runs, ==, 0);
  scheduler_free (s);
}

static void
test_not_started (void)
{
  struct scheduler *s = scheduler_new ();
  struct probe p = { .repeats = 3 };

  add_probe (s, &p, JOB_NOW);
  g_usleep (20000);
  g_assert_cmpint (g_atomic_int_get (&p.runs), ==, 0);
  g_assert_cmpint (scheduler_start (s), ==, 0);
  for (int i = 0; i <= p.repeats; i++)
    await (&p.began);
  job_free (p.job);
  scheduler_free (s);
}

static void
set_thread_context (void *context)
{
  thread_context = context;
}

/* Both jobs block, so each has a thread of its own. */
static void
test_set_up (void)
{
  struct scheduler *s = scheduler_new ();
  struct probe p[2] = { { .blocks = true }, { .blocks = true } };

  scheduler_set_up_threads (s, set_thread_context, s);
  for (size_t i = 0; i < G_N_ELEMENTS (p); i++)
    add_probe (s, &p[i], JOB_NOW);
  g_assert_cmpint (scheduler_start (s), ==, 0);
  for (size_t i = 0; i < G_N_ELEMENTS (p); i++)
    await (&p[i].began);
  for (size_t i = 0; i < G_N_ELEMENTS (p); i++) {
    g_assert_true (p[i].thread_context == s);
    sem_post (&p[i].go_on);
    job_free (p[i].job);
  }
  scheduler_free (s);
}

/* Any number of requests during a run make one more run, after it. */
static void
test_while_running (void)
{
  struct scheduler *s = started ();
  struct probe p = { .blocks = true };

  add_probe (s, &p, JOB_NOW);
  await (&p.began);
  for (int i = 0; i < 3; i++)
    job_schedule (p.job, JOB_NOW);
  g_usleep (20000);
  sem_post (&p.go_on);
  await (&p.began);
  sem_post (&p.go_on);
  job_stop (p.job);
  g_assert_cmpint (g_atomic_int_get (&p.busy), ==, 0);
  job_schedule (p.job, JOB_NOW);
  g_usleep (20000);
  g_assert_cmpint (g_atomic_int_get (&p.runs), ==, 2);
  job_free (p.job);
  scheduler_free (s);
}

/* As the lease must be renewed while disks hang.  Afterwards one thread is left. */
static void
test_blocked (void)
{
  struct scheduler *s = started ();
  const unsigned int threads = count_threads ();
  struct probe hung[20] = { 0 }, lease = { 0 };

  for (size_t i = 0; i < G_N_ELEMENTS (hung); i++) {
    hung[i].blocks = true;
    add_probe (s, &hung[i], JOB_NOW);
  }
  for (size_t i = 0; i < G_N_ELEMENTS (hung); i++)
    await (&hung[i].began);
  add_probe (s, &lease, clock_now () + 10 * MSEC);
  await (&lease.began);
  for (size_t i = 0; i < G_N_ELEMENTS (hung); i++) {
    sem_post (&hung[i].go_on);
    job_free (hung[i].job);
  }
  for (int i = 0; i < 10 * WAIT_SECONDS && count_threads () > threads; i++)
    g_usleep (100000);
  g_assert_cmpuint (count_threads (), ==, threads);
  job_schedule (lease.job, JOB_NOW);
  await (&lease.began);
  job_free (lease.job);
  scheduler_free (s);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  g_test_add_func ("/scheduler/earliest", test_earliest);
  g_test_add_func ("/scheduler/not-started", test_not_started);
  g_test_add_func ("/scheduler/set-up", test_set_up);
  g_test_add_func ("/scheduler/while-running", test_while_running);
  g_test_add_func ("/scheduler/blocked", test_blocked);
  return g_test_run ();
}
