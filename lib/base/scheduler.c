/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The threads take turns as the timer.  When a job is due the timer hands that role to a spare
 * thread, or starts one, and runs the job.  Only pthread calls are used, which the simulator wraps.
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "base/scheduler.h"

/* How long a spare thread waits for work before it ends. */
#define LINGER (3 * NSEC_PER_SEC / 2)

struct job {
  struct scheduler *scheduler;
  job_fn *run;
  void *context;
  uint64_t due;
  bool running, stopped;
};

struct scheduler {
  void (*set_up) (void *context); /* or NULL */
  void *context;

  pthread_mutex_t lock;      /* owns the rest, and the jobs */
  pthread_cond_t earlier;    /* for the timer: a job is due before timer_until */
  pthread_cond_t need_timer; /* for spare threads */
  pthread_cond_t ended;      /* a run of a job, or a thread */
  GSList *jobs;
  unsigned int threads, busy; /* all, and those that run a job */
  bool has_timer, stop, has_warned;
  uint64_t timer_until;
  bool has_ended; /* then last_ended is still to be joined */
  pthread_t last_ended;
};

static void *pool_thread (void *scheduler);

static int
add_thread (struct scheduler *s)
{
  pthread_t thread;
  const int error = create_thread (&thread, pool_thread, s);

  s->threads += error == 0;
  return -error;
}

static struct job *
first_due (const struct scheduler *s)
{
  struct job *first = NULL;

  for (const GSList *link = s->jobs; link != NULL; link = link->next) {
    struct job *job = link->data;

    if (!job->running && !job->stopped && (first == NULL || job->due < first->due))
      first = job;
  }
  return first;
}

static void
set_due (struct job *job, uint64_t when)
{
  struct scheduler *s = job->scheduler;

  job->due = MIN (job->due, when);
  if (!job->running && s->has_timer && job->due < s->timer_until)
    pthread_cond_signal (&s->earlier);
}

static void
run_job (struct scheduler *s, struct job *job)
{
  job->running = true;
  job->due = JOB_NEVER;
  if (++s->busy < s->threads) {
    if (!s->has_timer)
      pthread_cond_signal (&s->need_timer);
  }
  else if (add_thread (s) < 0 && !s->has_warned) {
    s->has_warned = true;
    g_warning ("cannot start a thread, so background work may be late; raise the limit of tasks");
  }
  pthread_mutex_unlock (&s->lock);
  const uint64_t next = job->run (job->context);
  pthread_mutex_lock (&s->lock);
  s->busy--;
  job->running = false;
  set_due (job, next);
  if (job->stopped)
    pthread_cond_broadcast (&s->ended);
}

/* At the end each thread joins the one before it, and scheduler_free joins the last. */
static void
end_thread (struct scheduler *s)
{
  const bool has_previous = s->has_ended;
  const pthread_t previous = s->last_ended;

  s->last_ended = pthread_self ();
  s->has_ended = true;
  s->threads--;
  pthread_cond_broadcast (&s->ended);
  pthread_mutex_unlock (&s->lock);
  if (has_previous)
    pthread_join (previous, NULL);
}

static void *
pool_thread (void *scheduler)
{
  struct scheduler *s = scheduler;
  uint64_t end_at = clock_now () + LINGER;

  if (s->set_up != NULL)
    s->set_up (s->context);
  pthread_mutex_lock (&s->lock);
  while (!s->stop) {
    struct job *job = first_due (s);
    const uint64_t due = job != NULL ? job->due : JOB_NEVER, now = clock_now ();

    if (job != NULL && due <= now) {
      run_job (s, job);
      end_at = clock_now () + LINGER;
    }
    else if (!s->has_timer) {
      s->has_timer = true;
      s->timer_until = due;
      clock_wait (&s->earlier, &s->lock, due);
      s->has_timer = false;
    }
    else if (now < end_at)
      clock_wait (&s->need_timer, &s->lock, end_at);
    else {
      s->threads--;
      pthread_mutex_unlock (&s->lock);
      pthread_detach (pthread_self ());
      return NULL;
    }
  }
  end_thread (s);
  return NULL;
}

struct scheduler *
scheduler_new (void)
{
  struct scheduler *s = g_new0 (struct scheduler, 1);

  pthread_mutex_init (&s->lock, NULL);
  clock_cond_init (&s->earlier);
  clock_cond_init (&s->need_timer);
  clock_cond_init (&s->ended);
  return s;
}

void
scheduler_set_up_threads (struct scheduler *s, void (*set_up) (void *context), void *context)
{
  s->set_up = set_up;
  s->context = context;
}

int
scheduler_start (struct scheduler *s)
{
  pthread_mutex_lock (&s->lock);
  const int r = s->threads == 0 ? add_thread (s) : 0;
  pthread_mutex_unlock (&s->lock);
  return r;
}

void
scheduler_free (struct scheduler *s)
{
  if (s == NULL)
    return;
  pthread_mutex_lock (&s->lock);
  s->stop = true;
  pthread_cond_broadcast (&s->earlier);
  pthread_cond_broadcast (&s->need_timer);
  while (s->threads > 0)
    pthread_cond_wait (&s->ended, &s->lock);
  pthread_mutex_unlock (&s->lock);
  if (s->has_ended)
    pthread_join (s->last_ended, NULL);
  pthread_cond_destroy (&s->earlier);
  pthread_cond_destroy (&s->need_timer);
  pthread_cond_destroy (&s->ended);
  pthread_mutex_destroy (&s->lock);
  g_free (s);
}

struct job *
job_new (struct scheduler *s, job_fn *run, void *context)
{
  struct job *job = g_new (struct job, 1);

  *job = (struct job){ .scheduler = s, .run = run, .context = context, .due = JOB_NEVER };
  pthread_mutex_lock (&s->lock);
  s->jobs = g_slist_append (s->jobs, job);
  pthread_mutex_unlock (&s->lock);
  return job;
}

void
job_schedule (struct job *job, uint64_t when)
{
  pthread_mutex_lock (&job->scheduler->lock);
  set_due (job, when);
  pthread_mutex_unlock (&job->scheduler->lock);
}

void
job_stop (struct job *job)
{
  if (job == NULL)
    return;
  struct scheduler *s = job->scheduler;

  pthread_mutex_lock (&s->lock);
  job->stopped = true;
  while (job->running)
    pthread_cond_wait (&s->ended, &s->lock);
  s->jobs = g_slist_remove (s->jobs, job);
  pthread_mutex_unlock (&s->lock);
}

void
job_free (struct job *job)
{
  job_stop (job);
  g_free (job);
}
