/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See runs.h.  A child runs only some hundred histories, since what GLib has allocated for a
 * simulated process that is killed is not given back.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../world.h"
#include "runs.h"

#if defined __SANITIZE_ADDRESS__ || defined __SANITIZE_THREAD__
#define BATCH 20
#else
#define BATCH 500
#endif

/* A history hangs if it takes so many seconds of the processor, or ten times that by the clock. */
#define TOO_LONG 120

#define EXIT_USAGE 2

/* NOLINTNEXTLINE(bugprone-reserved-identifier): the linker's */
extern const struct sim_counter __start_sim_counters[], __stop_sim_counters[];

WRAP (clock_gettime);

bool sim_verbose;

static struct outcome *outcome;
static _Atomic uint64_t *counts, *taken;

void *
runs_share (size_t size)
{
  void *p = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

  if (p == MAP_FAILED)
    usage_error ("no shared memory: %s", strerror (errno));
  return p;
}

void
runs_init (void)
{
  outcome = runs_share (sizeof *outcome);
  if (counts == NULL)
    counts = runs_share ((__stop_sim_counters - __start_sim_counters) * sizeof *counts);
}

/*----------------------------------------------------------------------
 * In the child
 */

void
sim_trace_line (const char *fmt, ...)
{
  va_list args;

  fprintf (stdout, "# %11.6f %-8s ", (double)sim_now / 1e9,
           sim_process () != NULL ? sim_process ()->name : "");
  va_start (args, fmt);
  vprintf (fmt, args);
  va_end (args);
  putchar ('\n');
}

void
sim_fail (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_vsnprintf (outcome->finding, sizeof outcome->finding, fmt, args);
  va_end (args);
  g_strdelimit (outcome->finding, "\n", ' ');
  sim_trace ("FOUND %s", outcome->finding);
  fflush (stdout);
  _exit (1);
}

void
sim_count_at (const struct sim_counter *counter)
{
  counts[counter - __start_sim_counters]++;
}

static void
count_strikes (const struct history *h)
{
  bool all = true;

  FOR_EACH_ACT (a, h) {
    outcome->strikes[a - h->acts] += act_has_struck (a);
    all &= a->is_optional || act_has_struck (a);
  }
  outcome->struck += all;
}

static void
run_batch (const struct play *how, uint64_t end)
{
  for (; outcome->passed < end; outcome->passed++) {
    outcome->last = *how;
    *(how->cut_at != 0 ? &outcome->last.cut_at : &outcome->last.number) += outcome->passed;
    setitimer (ITIMER_VIRTUAL, &(struct itimerval){ .it_value.tv_sec = TOO_LONG }, NULL);
    alarm (10 * TOO_LONG);
    outcome->events = play_history (&outcome->history, &outcome->last);
    count_strikes (&outcome->history);
  }
  fflush (stdout);
  _exit (0);
}

/*----------------------------------------------------------------------
 * In the parent
 */

/* Returns 0 in the child, which ends with its parent. */
static pid_t
start_child (void)
{
  fflush (stdout);

  const pid_t pid = fork ();

  if (pid == -1)
    usage_error ("fork: %s", strerror (errno));
  if (pid == 0)
    prctl (PR_SET_PDEATHSIG, SIGKILL);
  return pid;
}

/* A child that ends for bad input has said why. */
static int
await_child (pid_t pid)
{
  int status;

  if (waitpid (pid, &status, 0) == -1)
    usage_error ("waitpid: %s", strerror (errno));
  if (WIFEXITED (status) && WEXITSTATUS (status) == EXIT_USAGE)
    _exit (EXIT_USAGE);
  return status;
}

const struct outcome *
runs_play (const struct history *h, struct play how, uint64_t n)
{
  int status = 0;

  memset (outcome, 0, offsetof (struct outcome, history));
  if (h != NULL)
    history_copy (&outcome->history, h);
  while (outcome->passed < n && status == 0) {
    const pid_t pid = start_child ();

    if (pid == 0)
      run_batch (&how, MIN (n, outcome->passed + BATCH));
    status = await_child (pid);
  }
  if (status != 0 && outcome->finding[0] == '\0')
    g_snprintf (outcome->finding, MAX_TEXT, "the process ends: %s",
                WIFSIGNALED (status) ? strsignal (WTERMSIG (status)) : "see its messages");
  return outcome;
}

void
runs_report (const struct outcome *o, const char *path)
{
  if (o->last.source == PLAY_NEW)
    printf ("# --seed %" PRIu64, o->last.number);
  else if (o->last.source == PLAY_CASE)
    printf ("# --case %s --schedule %" PRIu64, scripted_cases[o->last.scripted].name,
            o->last.number);
  else
    printf ("# %s --schedule %" PRIu64, path, o->last.number);
  if (o->last.cut_at != 0)
    printf (" --cut %" PRIu64, o->last.cut_at);
  printf (": %s\n", o->finding);
}

int
runs_in_parallel (unsigned int jobs, int (*work) (void))
{
  int result = 0;

  taken = runs_share (sizeof *taken);
  for (unsigned int i = 0; i < jobs; i++)
    if (start_child () == 0) {
      runs_init ();
      result = work ();
      fflush (stdout);
      _exit (result);
    }
  for (unsigned int i = 0; i < jobs; i++) {
    const int status = await_child (-1);

    if (WIFSIGNALED (status))
      usage_error ("a process of the simulator ends: %s", strsignal (WTERMSIG (status)));
    result = MAX (result, WEXITSTATUS (status));
  }
  return result;
}

uint64_t
runs_take (uint64_t n)
{
  return atomic_fetch_add (taken, n);
}

double
runs_seconds (void)
{
  struct rusage usage;

  getrusage (RUSAGE_CHILDREN, &usage);
  return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

double
runs_clock (void)
{
  struct timespec now;

  __real_clock_gettime (CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

bool
runs_print_counts (bool only_missing)
{
  bool all = true;

  for (const struct sim_counter *c = __start_sim_counters; c < __stop_sim_counters; c++) {
    const uint64_t n = counts[c - __start_sim_counters];

    if (!only_missing || n == 0)
      printf ("# %9" PRIu64 "  %s\n", n, c->what);
    all = all && n > 0;
  }
  return all;
}
