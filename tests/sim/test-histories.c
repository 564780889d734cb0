/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Simulated histories of a mirror: see tests/README.md.  Without arguments this is a test, the same
 * each time.
 *
 * Children run some hundred histories each, since what GLib has allocated for a process that is
 * killed is not given back.  A finding ends the child; it tells the reason through memory that is
 * shared with the parent, which goes on with the next seed.
 */

#include <config.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "world.h"

/* The histories of a long run; a power cut at each step of so many; the seeds of each case. */
#if defined __SANITIZE_THREAD__
#define HISTORIES 30
#define EXHAUSTIVE 0
#define CASE_SEEDS 1
#elif defined __SANITIZE_ADDRESS__
#define HISTORIES 600
#define EXHAUSTIVE 0
#define CASE_SEEDS 2
#else
#define HISTORIES 30000
#define EXHAUSTIVE 9
#define CASE_SEEDS 60
#endif

/* The short run has this part of them. */
#define SLICE 75

/* In so many histories each kind of event happens. */
#define ENOUGH_FOR_ALL 30000

#if defined __SANITIZE_ADDRESS__ || defined __SANITIZE_THREAD__
#define BATCH 20
#else
#define BATCH 1000
#endif

/* A history that takes so many seconds hangs. */
#define TOO_LONG 120

#define MAX_COUNTERS 256

/* NOLINTNEXTLINE(bugprone-reserved-identifier): the linker's */
extern const struct sim_counter __start_sim_counters[], __stop_sim_counters[];

static const char *const setup_names[SETUPS] = { "files", "disks", "machines" };
static const char *const fault_names[FAULTS_KINDS] = {
  "lies",     "errors",  "absence", "hangs", "changes",
  "operator", "network", "full",    "clock", "strangers",
};

static struct shared {
  uint64_t done; /* histories of this batch */
  uint64_t steps;
  uint64_t counts[MAX_COUNTERS];
  char finding[2048];
} *shared;

bool sim_verbose;

static struct history_options options = { .setup = -1, .faults = -1, .scripted = -1 };
static unsigned int findings;
static int enough = 10;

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
  g_vsnprintf (shared->finding, sizeof shared->finding, fmt, args);
  va_end (args);
  sim_trace ("FOUND %s", shared->finding);
  fflush (stdout);
  _exit (1);
}

void
sim_count_at (const struct sim_counter *counter)
{
  shared->counts[counter - __start_sim_counters]++;
}

/* Returns whether each has happened. */
static bool
print_counts (bool only_missing)
{
  bool all = true;

  for (const struct sim_counter *c = __start_sim_counters; c < __stop_sim_counters; c++) {
    const uint64_t n = shared->counts[c - __start_sim_counters];

    if (!only_missing || n == 0)
      printf ("# %9" PRIu64 "  %s\n", n, c->what);
    all = all && n > 0;
  }
  return all;
}

/*----------------------------------------------------------------------
 * Batches
 */

/* One seed after another, or one cut after another. */
static void
run_batch (uint64_t seed, uint64_t n)
{
  for (; shared->done < n; shared->done++) {
    alarm (TOO_LONG);
    history_run (seed, &options);
    shared->steps = history_steps;
    if (options.cut_at != 0)
      options.cut_at++;
    else
      seed++;
  }
  fflush (stdout);
  _exit (0);
}

static void
report (uint64_t seed, int status)
{
  findings++;
  if (WIFSIGNALED (status))
    g_snprintf (shared->finding, sizeof shared->finding, "killed: %s",
                strsignal (WTERMSIG (status)));
  printf ("# --seed %" PRIu64, seed + (options.cut_at == 0 ? shared->done : 0));
  if (options.cut_at != 0)
    printf (" --cut %" PRIu64, options.cut_at + shared->done);
  if (options.scripted >= 0)
    printf (" --case %s", scripted_cases[options.scripted].name);
  printf (": %s\n", shared->finding);
}

/* Returns how many were run; the last of them may have had a finding. */
static uint64_t
fork_batch (uint64_t seed, uint64_t n)
{
  int status;

  fflush (stdout);
  shared->done = 0;
  shared->finding[0] = '\0';
  const pid_t pid = fork ();

  if (pid == 0)
    run_batch (seed, n);
  if (pid == -1 || waitpid (pid, &status, 0) == -1) {
    perror ("test-histories");
    exit (2);
  }
  if (status == 0)
    return n;
  report (seed, status);
  return shared->done + 1;
}

static void
run_histories (uint64_t seed, uint64_t n)
{
  for (const uint64_t end = seed + n; seed < end && findings < (unsigned int)enough;)
    seed += fork_batch (seed, MIN (end - seed, BATCH));
}

/* The first run shows how many steps there are. */
static void
run_exhaustively (uint64_t seed, uint64_t most)
{
  options.cut_at = UINT32_MAX;
  fork_batch (seed, 1);

  const uint64_t end = MIN (shared->steps, most) + 1;

  for (options.cut_at = 1; options.cut_at < end && findings < (unsigned int)enough;)
    options.cut_at += fork_batch (seed, MIN (end - options.cut_at, BATCH));
  options.cut_at = 0;
}

/*----------------------------------------------------------------------
 * As a test
 */

static void
tell (const char *what)
{
  static int number;

  printf ("%s %d - %s\n", findings == 0 ? "ok" : "not ok", ++number, what);
  findings = 0;
  if (strcmp (what, "histories") == 0)
    printf ("1..%d\n", number);
}

static void
run_test (void)
{
  const bool is_short = g_getenv ("DMIO_SHORT") != NULL;
  const uint64_t n = HISTORIES / (is_short ? SLICE : 1);

  for (options.scripted = 0; scripted_cases[options.scripted].name != NULL; options.scripted++) {
    run_histories (1, is_short ? (CASE_SEEDS + 9) / 10 : CASE_SEEDS);
    tell (scripted_cases[options.scripted].name);
  }
  options.scripted = -1;
  for (int seed = 0; seed < EXHAUSTIVE / (is_short ? EXHAUSTIVE + !EXHAUSTIVE : 1); seed++)
    run_exhaustively (3 + seed, is_short ? 500 : 3000);
  tell ("a power cut at each step");
  run_histories (1, n);
  findings += n >= ENOUGH_FOR_ALL && !print_counts (true);
  tell ("histories");
}

/*----------------------------------------------------------------------
 * By hand
 */

static int
find_name (const char *name, const char *const *names, int n)
{
  for (int i = 0; i < n; i++)
    if (strcmp (names[i], name) == 0)
      return i;
  fprintf (stderr, "'%s' is none of:", name);
  for (int i = 0; i < n; i++)
    fprintf (stderr, " %s", names[i]);
  fputc ('\n', stderr);
  exit (2);
}

static int
parse_faults (const char *text)
{
  g_auto (GStrv) names = g_strsplit (text, ",", -1);
  int set = 0;

  for (char **name = names; *name != NULL; name++)
    set |= 1 << find_name (*name, fault_names, FAULTS_KINDS);
  return set;
}

static int
parse_case (const char *name)
{
  g_autoptr (GPtrArray) names = g_ptr_array_new ();

  for (const struct scripted_case *c = scripted_cases; c->name != NULL; c++)
    g_ptr_array_add (names, (void *)c->name);
  return find_name (name, (const char *const *)names->pdata, (int)names->len);
}

static double
seconds_of_children (void)
{
  struct rusage usage;

  getrusage (RUSAGE_CHILDREN, &usage);
  return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

int
main (int argc, char **argv)
{
  gint64 histories = 1, seed = 1, cut = 0;
  gboolean with_counts = FALSE, verbose = FALSE, exhaustive = FALSE;
  g_autofree char *setup = NULL, *faults = NULL, *bans = NULL, *scripted = NULL;
  const GOptionEntry entries[] = {
    { "seed", 0, 0, G_OPTION_ARG_INT64, &seed, "the first (1)", "N" },
    { "histories", 0, 0, G_OPTION_ARG_INT64, &histories, "how many (1)", "N" },
    { "setup", 0, 0, G_OPTION_ARG_STRING, (void *)&setup, "only files, disks or machines", "NAME" },
    { "faults", 0, 0, G_OPTION_ARG_STRING, (void *)&faults, "these in each history", "NAME,..." },
    { "without", 0, 0, G_OPTION_ARG_STRING, (void *)&bans, "these in none", "NAME,..." },
    { "case", 0, 0, G_OPTION_ARG_STRING, (void *)&scripted, "a scripted case", "NAME" },
    { "cut", 0, 0, G_OPTION_ARG_INT64, &cut, "cut all power at this step", "STEP" },
    { "exhaustive", 0, 0, G_OPTION_ARG_NONE, &exhaustive, "cut it at each step", NULL },
    { "enough", 0, 0, G_OPTION_ARG_INT, &enough, "stop after so many findings (10)", "N" },
    { "counts", 0, 0, G_OPTION_ARG_NONE, &with_counts, "tell how often things happened", NULL },
    { "verbose", 0, 0, G_OPTION_ARG_NONE, &verbose, "show each step", NULL },
    G_OPTION_ENTRY_NULL
  };
  g_autoptr (GOptionContext) context = g_option_context_new (NULL);
  g_autoptr (GError) error = NULL;
  const bool is_test = argc == 1;

  g_option_context_add_main_entries (context, entries, NULL);
  shared = mmap (NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  g_assert (shared != MAP_FAILED && __stop_sim_counters - __start_sim_counters <= MAX_COUNTERS);
  if (!g_option_context_parse (context, &argc, &argv, &error) || argc > 1) {
    fprintf (stderr, "%s; see --help\n", error != NULL ? error->message : "there are only options");
    return 2;
  }
  if (is_test) {
    run_test ();
    return 0;
  }
  sim_verbose = verbose;
  options = (struct history_options){
    .setup = setup != NULL ? find_name (setup, setup_names, SETUPS) : -1,
    .faults = faults != NULL ? parse_faults (faults) : -1,
    .bans = bans != NULL ? parse_faults (bans) : 0,
    .cut_at = cut,
    .scripted = scripted != NULL ? parse_case (scripted) : -1,
  };
  for (gint64 i = 0; exhaustive && i < histories; i++)
    run_exhaustively (seed + i, UINT32_MAX);
  if (!exhaustive)
    run_histories (seed, histories);
  if (with_counts)
    print_counts (false);
  printf ("# %u findings, %.1f s of processor time\n", findings, seconds_of_children ());
  return findings > 0;
}
