/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Running many histories: see sim-run.h.
 *
 * Children run some hundred histories each, since what a power cut leaves in memory is not given back.  A finding ends
 * the child; it tells seed and reason through memory that is shared with the parent, which goes on with the next seed.
 */

#include <config.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <glib.h>

#include "sim-run.h"

/* Histories of one child. */
#if defined __SANITIZE_ADDRESS__
#define BATCH 500
#else
#define BATCH 5000
#endif
/* A history that takes so many seconds hangs. */
#define TOO_LONG 60

struct shared {
  uint64_t done;                /* histories of this batch */
  uint64_t seed, cut_at;        /* of the one under way */
  uint64_t first_phase;
  uint64_t counts[SIM_EVENTS];  /* over all */
  char finding[2048];
};

bool sim_verbose, sim_with_sums, sim_with_wide, sim_with_hangs;
uint64_t sim_first_phase;
unsigned int sim_findings;
int sim_enough = 10;

static struct shared *shared;
static const char *const *event_names;
static unsigned int num_events;

void
sim_run_init (const char *const *names, unsigned int n)
{
  event_names = names;
  num_events = n;
  shared = mmap (NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) {
    perror ("no memory for the simulator");
    exit (2);
  }
}

void
sim_trace_line (const char *fmt, ...)
{
  va_list args;

  printf ("# %12.6f %6" PRIu64 " ", sim_now / 1e9, sim_steps);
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
  vsnprintf (shared->finding, sizeof shared->finding, fmt, args);
  va_end (args);
  sim_trace ("FOUND %s", shared->finding);
  fflush (stdout);
  _exit (1);
}

/*----------------------------------------------------------------------
 * Counts
 */

void
sim_count (unsigned int event)
{
  shared->counts[event]++;
}

void
sim_print_counts (void)
{
  unsigned int i;

  for (i = 0; i < num_events; i++)
    printf ("# %8" PRIu64 "  %s\n", shared->counts[i], event_names[i]);
}

bool
sim_have_all_happened (void)
{
  bool all = true;
  unsigned int i;

  for (i = 0; i < num_events; i++)
    if (shared->counts[i] == 0) {
      printf ("# never: %s\n", event_names[i]);
      all = false;
    }
  return all;
}

/*----------------------------------------------------------------------
 * Batches
 */

static void
run_one (uint64_t seed, uint64_t cut_at)
{
  const struct sim_options options = { .seed = seed, .cut_at = cut_at };

  shared->seed = seed;
  shared->cut_at = cut_at;
  alarm (TOO_LONG);
  sim_history (&options);
  shared->first_phase = sim_first_phase;
  shared->done++;
}

/* One after another seed, or one cut after another. */
static void
run_batch (uint64_t seed, uint64_t cut_at, uint64_t n)
{
  uint64_t i;

  for (i = 0; i < n; i++)
    if (cut_at == 0)
      run_one (seed + i, 0);
    else
      run_one (seed, cut_at + i);
  fflush (stdout);
  _exit (0);
}

static void
report (int status)
{
  sim_findings++;
  if (WIFSIGNALED (status))
    snprintf (shared->finding, sizeof shared->finding, "killed by %s",
              strsignal (WTERMSIG (status)));
  printf ("# seed %" PRIu64 "%s%s%s", shared->seed, sim_with_sums ? " --sums" : "", sim_with_wide ? " --wide" : "",
          sim_with_hangs ? " --hangs" : "");
  if (shared->cut_at != 0)
    printf (" --cut %" PRIu64, shared->cut_at);
  printf (": %s\n", shared->finding);
  fflush (stdout);
}

/* Returns how many were run; the last of them may have had a finding. */
static uint64_t
fork_batch (uint64_t seed, uint64_t cut_at, uint64_t n)
{
  int status;
  pid_t pid;

  fflush (stdout);
  shared->done = 0;
  pid = fork ();
  if (pid == 0)
    run_batch (seed, cut_at, n);
  if (pid == -1 || waitpid (pid, &status, 0) == -1) {
    perror ("test-sim");
    exit (1);
  }
  if (status == 0)
    return n;
  report (status);
  return MIN (shared->done + 1, n);
}

void
sim_run_histories (uint64_t seed, uint64_t n)
{
  uint64_t done;

  for (; n > 0 && sim_findings < (unsigned) sim_enough; n -= done, seed += done)
    done = fork_batch (seed, 0, MIN (n, BATCH));
}

void
sim_run_one (uint64_t seed, uint64_t cut_at)
{
  fork_batch (seed, cut_at, 1);
}

void
sim_run_exhaustively (uint64_t seed)
{
  uint64_t cut = 1, end = 2;

  fork_batch (seed, UINT64_C (1) << 40, 1);
  end = shared->first_phase + 1;
  while (cut < end && sim_findings < (unsigned) sim_enough)
    cut += fork_batch (seed, cut, MIN (end - cut, BATCH));
}

int
sim_run_main (int argc, char **argv, void (*run_test) (void))
{
  gint64 histories = 1, seed = -1;
  gboolean with_counts = FALSE, wide = FALSE, verbose = FALSE;
  const GOptionEntry entries[] = {
    { "histories", 0, 0, G_OPTION_ARG_INT64, &histories, "how many", "N" },
    { "seed", 0, 0, G_OPTION_ARG_INT64, &seed, "the first", "N" },
    { "enough", 0, 0, G_OPTION_ARG_INT, &sim_enough, "stop after so many findings (10)", "N" },
    { "counts", 0, 0, G_OPTION_ARG_NONE, &with_counts, "how often each event has happened", NULL },
    { "wide", 0, 0, G_OPTION_ARG_NONE, &wide, "with wide marks", NULL },
    { "verbose", 0, 0, G_OPTION_ARG_NONE, &verbose, "each step", NULL },
    G_OPTION_ENTRY_NULL
  };
  g_autoptr (GOptionContext) context = g_option_context_new (NULL);
  g_autoptr (GError) error = NULL;

  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error)) {
    fprintf (stderr, "%s\n", error->message);
    return 2;
  }
  sim_verbose = verbose;
  sim_with_wide = wide;
  if (seed < 0) {
    run_test ();
    return 0;
  }
  sim_run_histories (seed, histories);
  if (with_counts)
    sim_print_counts ();
  printf ("# %u findings\n", sim_findings);
  return sim_findings > 0;
}
