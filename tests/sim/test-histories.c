/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The simulator's command line: see README.md.  Without arguments it is a test, the same each time,
 * of the scripted cases and the stored histories.
 */

#include <config.h>

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "replay/runs.h"
#include "replay/search.h"
#include "replay/shrink.h"
#include "replay/suite.h"
#include "world.h"

/* A sanitizer gets only so many schedules of each, and none of the open histories. */
#if defined __SANITIZE_THREAD__
#define FEW_SCHEDULES 1
#elif defined __SANITIZE_ADDRESS__
#define FEW_SCHEDULES 2
#else
#define FEW_SCHEDULES 0
#endif

/* So does the short run. */
#define SHORT_SCHEDULES 1
#define SHORT_CUTS 50

static const char *const fault_names[FAULTS_KINDS] = {
  "lies",    "errors", "absence", "hangs",     "changes", "operator",
  "network", "full",   "clock",   "strangers", "lasting", "snapshots",
};

static struct {
  gint64 seed, histories, schedule, schedules, cut;
  double minutes, shrink_seconds;
  int jobs;
  char *setup, *faults, *bans, *scripted, *store;
  gboolean shrinks, prints, counts, verbose;
} given = { .seed = -1, .histories = -1, .schedule = -1, .shrink_seconds = 20, .jobs = 1 };

static const GOptionEntry entries[] = {
  { "case", 0, 0, G_OPTION_ARG_STRING, (void *)&given.scripted, "a scripted case, or all", "NAME" },
  { "schedule", 0, 0, G_OPTION_ARG_INT64, &given.schedule, "only this one, or the first", "N" },
  { "schedules", 0, 0, G_OPTION_ARG_INT64, &given.schedules, "so many of each history", "N" },
  { "cut", 0, 0, G_OPTION_ARG_INT64, &given.cut, "cut all power at this event", "N" },
  { "shrink", 0, 0, G_OPTION_ARG_NONE, &given.shrinks, "shrink FILE, and print it", NULL },
  { "seed", 0, 0, G_OPTION_ARG_INT64, &given.seed, "make new histories, from this one on", "N" },
  { "histories", 0, 0, G_OPTION_ARG_INT64, &given.histories, "at most so many", "N" },
  { "minutes", 0, 0, G_OPTION_ARG_DOUBLE, &given.minutes, "for at most so long", "N" },
  { "setup", 0, 0, G_OPTION_ARG_STRING, (void *)&given.setup, "files, disks or machines", "NAME" },
  { "faults", 0, 0, G_OPTION_ARG_STRING, (void *)&given.faults, "these in each", "NAME,..." },
  { "without", 0, 0, G_OPTION_ARG_STRING, (void *)&given.bans, "these in none", "NAME,..." },
  { "store", 0, 0, G_OPTION_ARG_FILENAME, (void *)&given.store, "shrink and store findings",
    "DIR" },
  { "shrink-seconds", 0, 0, G_OPTION_ARG_DOUBLE, &given.shrink_seconds, "for each (20)", "N" },
  { "print", 0, 0, G_OPTION_ARG_NONE, &given.prints, "print the history of the seed", NULL },
  { "jobs", 0, 0, G_OPTION_ARG_INT, &given.jobs, "so many processes (1)", "N" },
  { "counts", 0, 0, G_OPTION_ARG_NONE, &given.counts, "tell how often things happened", NULL },
  { "verbose", 0, 0, G_OPTION_ARG_NONE, &given.verbose, "show each step", NULL },
  G_OPTION_ENTRY_NULL
};

static int
find_name (const char *name, const char *const *names, int n)
{
  g_autoptr (GString) all = g_string_new ("");

  for (int i = 0; i < n; i++) {
    if (strcmp (names[i], name) == 0)
      return i;
    g_string_append_printf (all, " %s", names[i]);
  }
  usage_error ("'%s' is none of:%s", name, all->str);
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

static void
select_cases (struct suite *suite, const char *name)
{
  g_autoptr (GPtrArray) names = g_ptr_array_new ();
  const bool all = strcmp (name, "all") == 0;

  for (const struct scripted_case *c = scripted_cases; c->name != NULL; c++)
    g_ptr_array_add (names, (void *)c->name);
  suite->cases = all ? names->len : 1;
  suite->first_case =
    all ? 0 : find_name (name, (const char *const *)names->pdata, (int)names->len);
}

static bool
run_test (void)
{
  g_autoptr (GPtrArray) paths = history_list (HISTORIES);
  struct suite suite = { paths, .schedule = -1, .jobs = 1 };

  if (FEW_SCHEDULES != 0)
    suite.schedules = FEW_SCHEDULES;
  else if (g_getenv ("DMIO_SHORT") != NULL) {
    suite.schedules = SHORT_SCHEDULES;
    suite.most_cuts = SHORT_CUTS;
  }
  else {
    g_ptr_array_extend_and_steal (paths, history_list (HISTORIES "/open"));
    suite.most_cuts = UINT64_MAX;
    suite.jobs = g_get_num_processors ();
  }
  select_cases (&suite, "all");
  return suite_run (&suite);
}

static bool
replay (char **files)
{
  g_autoptr (GPtrArray) paths = g_ptr_array_new ();
  struct suite suite = { paths, .schedule = given.schedule, .schedules = given.schedules,
                         .cut_at = given.cut, .jobs = given.jobs };

  if (suite.schedules == 0 && (given.schedule >= 0 || given.cut != 0 || given.verbose))
    suite.schedules = 1;
  suite.most_cuts = suite.schedules == 0 ? UINT64_MAX : 0;
  for (; *files != NULL; files++)
    g_ptr_array_add (paths, *files);
  if (given.scripted != NULL)
    select_cases (&suite, given.scripted);
  return suite_run (&suite);
}

static bool
print (const struct history *h)
{
  g_autofree char *text = history_format (h);

  return fputs (text, stdout) != EOF;
}

static bool
shrink (const char *path)
{
  static struct history h;

  history_read (&h, path);
  play_check (&h, path);
  h.first_schedule = given.schedule >= 0 ? (uint64_t)given.schedule : h.first_schedule;
  h.schedules = given.schedules != 0 ? (uint64_t)given.schedules : h.schedules;
  if (h.findings[0] == '\0')
    g_strlcpy (h.findings,
               runs_play (&h, (struct play){ .number = h.first_schedule }, h.schedules)->finding,
               MAX_TEXT);
  if (h.findings[0] == '\0' || !shrink_history (&h, given.shrink_seconds))
    usage_error ("%s does not show its finding; try more --schedules", path);
  return print (&h);
}

static bool
search (void)
{
  const struct search order = {
    .how = { PLAY_NEW, given.seed >= 0 ? given.seed : 1,
             .setup = given.setup != NULL ? find_name (given.setup, setup_names, SETUPS) : -1,
             .faults = given.faults != NULL ? parse_faults (given.faults) : -1,
             .bans = given.bans != NULL ? parse_faults (given.bans) : 0 },
    .histories = given.histories > 0 ? given.histories :
                 given.minutes != 0  ? INT64_MAX :
                                       1,
    .seconds = given.minutes != 0 ? 60 * given.minutes : INFINITY,
    .shrink_seconds = given.shrink_seconds,
    .jobs = given.jobs,
    .store = given.store,
  };

  return given.prints ? print (&runs_play (NULL, order.how, 1)->history) :
                        search_histories (&order);
}

static bool
run_by_hand (int argc, char **argv)
{
  g_autoptr (GOptionContext) context = g_option_context_new ("[FILE...]");
  g_autoptr (GError) error = NULL;

  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error))
    usage_error ("%s; see --help", error->message);

  const bool replays = argc > 1 || given.scripted != NULL;

  if (given.jobs < 1 || given.histories < -1 || given.histories == 0 || given.schedules < 0 ||
      given.cut < 0 || !(given.minutes >= 0) || given.seed < -1 || given.schedule < -1)
    usage_error ("numbers have to be positive; see --help");
  if (replays ?
        given.seed >= 0 || given.histories > 0 || given.minutes != 0 || given.prints ||
          given.setup != NULL || given.faults != NULL || given.bans != NULL || given.store != NULL :
        given.schedule >= 0 || given.schedules != 0 || given.cut != 0)
    usage_error ("--schedule, --schedules and --cut are for files and cases; --seed and the "
                 "options of a search are for new histories");
  if (given.shrinks && argc != 2)
    usage_error ("--shrink takes one file");
  sim_verbose = given.verbose;

  const bool ok = given.shrinks ? shrink (argv[1]) : replays ? replay (argv + 1) : search ();

  if (given.counts)
    runs_print_counts (false);
  return ok;
}

int
main (int argc, char **argv)
{
  runs_init ();
  return !(argc == 1 ? run_test () : run_by_hand (argc, argv));
}
