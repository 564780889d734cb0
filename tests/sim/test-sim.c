/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Many simulated histories of a mirror: see sim.h.
 *
 *   test-sim                     as a test, the same each time; sim-long.sh is not
 *   test-sim --histories N [--seed FIRST] [--enough FINDINGS] [--counts]
 *   test-sim --seed N [--verbose] [--cut STEP]
 *   test-sim --exhaustive N [--seed FIRST]
 *
 * With --sums, the mirrors have checksums; with --wide, their dirty sets widen; with --hangs, files hang.
 * The second form is for a long run by hand, which can tell how often each
 * kind of event has happened; the third repeats one history, with each step of it; the last cuts the power at each
 * step of the first phase of N histories.
 */

#include <config.h>

#include <stdio.h>
#include <sys/time.h>
#include <time.h>

#include <glib.h>

#include "sim-run.h"

#if defined __SANITIZE_THREAD__
#define FIXED 50
#define EXHAUSTIVE 0
#elif defined __SANITIZE_ADDRESS__
#define FIXED 1000
#define EXHAUSTIVE 1
#else
#define FIXED 40000
#define EXHAUSTIVE 10
#endif

/* What the short run has of these. */
#define SLICE (FIXED / 50)
#define SLICE_EXHAUSTIVE (EXHAUSTIVE / 10)

/* In so many histories each kind of event happens. */
#define ENOUGH_FOR_ALL 40000

/*----------------------------------------------------------------------
 * Counts
 */

static const char *const event_names[SIM_EVENTS] = {
  [SIM_EDIT_UNSERVED] = "a file is edited while no server runs",
  [SIM_EDIT_WISHED] = "a file is edited that the user has failed",
  [SIM_EDIT_LOST] = "a file is edited that was lost",
  [SIM_EDIT_REFUSED] = "no start, as all legs in sync were edited",
  [SIM_BLANK_LEG] = "a file that is a leg is blank",
  [SIM_BLANK_COPY] = "a copy of the log is blank",
  [SIM_OLD_LEG] = "a leg is set back, with its time",
  [SIM_OLD_COPY] = "a copy of the log is set back",
  [SIM_OLD_BOTH] = "a leg and a copy of the log are set back",
  [SIM_OLD_AFTER_CRASH] = "a leg is set back after a crash to what was clean",
  [SIM_OTHER_DISK] = "a remote leg is another disk, or an old one",
  [SIM_OTHER_DISK_REFUSED] = "no start, as a leg is another disk",
  [SIM_CUT_RECOVERY] = "a cut while a leg is slowly recovered",
  [SIM_FAULT_RECOVERY] = "a fault while a leg is slowly recovered",
  [SIM_WISH_RECOVERY] = "the user acts while a leg is slowly recovered",
  [SIM_LARGE_CHUNKS] = "chunks are larger than the least",
  [SIM_MANY_PIECES] = "chunks are copied in several pieces",
  [SIM_MANY_WORDS] = "bitmaps have several words",
  [SIM_CLIENT_RETURNS] = "a client disconnects and comes back",
  [SIM_CLIENT_RETURNS_UNTOLD] = "the same, after a loss that it has not heard of",
  [SIM_FUA_FORGETS] = "a write with FUA fails as a flush does",
  [SIM_SLOW_OPERATION] = "one operation takes long, beside others",
  [SIM_GIVE_UP] = "a copy of the log hangs while it goes out of use",
  [SIM_PARTIAL_READ] = "a read while a leg is in sync but for chunks in doubt",
  [SIM_PARTIAL_QUORUM] = "a write has a quorum by such a leg",
  [SIM_LATE_AFTER_LOSS] = "a write to a leg may be late, as a connection ends",
  [SIM_LATE_AFTER_KILL] = "the same, as the server is killed",
  [SIM_READ_WEAK] = "a read while writes are being lost",
  [SIM_READ_PASSES] = "a value is read, and then an older one",
  [SIM_KILL_KEEPS] = "a server ends, and no cache is lost",
  [SIM_REMOVE_LEG] = "a leg is removed",
  [SIM_REPLACE_LEG] = "a leg is to replace another",
  [SIM_MOVE_LEG] = "a leg moves to another device",
  [SIM_RENAME_LEG] = "a leg gets a name",
  [SIM_REMOVE_COPY] = "a copy of the log is removed",
  [SIM_ADD_COPY] = "a copy of the log is added",
  [SIM_MOVE_COPY] = "a copy of the log moves",
  [SIM_CANCEL_REPLACE] = "a replacement is cancelled",
  [SIM_COPY_DELETED] = "the file of a copy of the log is deleted",
  [SIM_COPY_BY_LINK] = "a start finds a link beside a leg",
  [SIM_COPY_BY_RECORD] = "a start finds a copy of the log that is beside no leg",
  [SIM_COPY_FOUND_LATER] = "a copy of the log that was missing is opened",
  [SIM_COPY_STRAYED] = "the log is found only with log=, as legs have left or copies failed",
  [SIM_NAME_UNDONE] = "a power cut undoes the change of a name",
  [SIM_GROW] = "the volume grows",
  [SIM_GROW_LATER] = "the same at a start, as it could not before",
  [SIM_SUMS_OLD] = "a copy of the checksums is set back",
  [SIM_SUMS_TORN] = "a copy of the checksums is damaged",
  [SIM_SUMS_FOREIGN] = "a copy of the checksums is another mirror's",
  [SIM_SUMS_LOST] = "no copy of the checksums is left",
  [SIM_SUMS_TURNED] = "the user turns checksums off or on",
  [SIM_SCRUB_KEPT] = "a start finds a scrub that has not ended",
  [SIM_WIDE_GROWS] = "more spans are marked",
  [SIM_WIDE_SHRINKS] = "fewer spans are marked",
  [SIM_WIDE_ENDS] = "a pause ends all marks",
  [SIM_WIDE_ABSENT] = "a write to marked spans while a leg is absent",
  [SIM_WIDE_POWER_CUT] = "a power cut while spans are marked",
  [SIM_WIDE_EXACT] = "a start after kill -9 has an exact record",
  [SIM_LEFT_BEHIND] = "a change of a leg is left behind",
  [SIM_LEFT_BEHIND_COPY] = "the same, of a copy of the log",
  [SIM_LEFT_BEHIND_SUMS] = "the same, of the checksums",
  [SIM_CAUGHT] = "a client is caught in a leg",
  [SIM_CAUGHT_COPY] = "the same, in the exact record",
  [SIM_CAUGHT_SUMS] = "the same, in the journal of the checksums",
  [SIM_HANG_HISTORY] = "histories in which a request is left behind",
};

/*----------------------------------------------------------------------
 * As a test, and by hand
 */

static int tests_done;

/* N histories, and the power cut at each step of CUT others. */
static void
run_tests (int n, int cut)
{
  g_autofree char *with = g_strconcat (sim_with_sums ? ", with checksums" : "", sim_with_wide ? ", with wide marks" : "",
                                       sim_with_hangs ? ", with hangs" : "", NULL);
  int i;

  sim_findings = 0;
  sim_run_histories (1, n);
  printf ("%s %d - %d histories%s\n", sim_findings == 0 ? "ok" : "not ok", ++tests_done, n, with);
  if (cut == 0)
    return;
  sim_findings = 0;
  for (i = 0; i < cut; i++)
    sim_run_exhaustively (1 + i);
  printf ("%s %d - power cut at each step of %d histories%s\n", sim_findings == 0 ? "ok" : "not ok", ++tests_done, cut,
          with);
}

/* Histories with checksums and wide marks, and events that are too rare for the others. */
static const uint64_t rare_seeds[] = {
  125135, 143374,               /* kill -9 in a write to part of a block whose checksum is weak */
  127263,                       /* kill -9 soon after a start that has found only weak ones */
  410124,                       /* a read overrules the source of a leg that recovers */
  133946,                       /* a write enters the journal after a loss, and is lost by the next */
};

static void
run_rare (void)
{
  sim_findings = 0;
  for (size_t i = 0; i < G_N_ELEMENTS (rare_seeds); i++)
    sim_run_histories (rare_seeds[i], 1);
  sim_run_one (2, 2546); /* a read contradicts checksums that cannot be written, and a leg is away */
  sim_with_wide = false;
  sim_with_hangs = true;
  sim_run_histories (168497, 1); /* a failed leg is edited while its last write waits for another */
  sim_run_histories (192192, 1); /* the checksums are set back to the middle of a start */
  sim_run_histories (210041, 1); /* their copies fail in turn, before the log has a new token */
  sim_run_histories (252903, 1); /* the clock jumps while a write waits */
  sim_with_wide = true;
  sim_run_histories (56461, 1); /* a leg fails its proofs for a minute */
  sim_with_sums = sim_with_hangs = false;
  sim_run_histories (16270, 1); /* a repair outlasts the lease, which a dead log cannot renew */
  printf ("%s %d - rare histories\n", sim_findings == 0 ? "ok" : "not ok", ++tests_done);
}

static int
run_test (void)
{
  const bool slice = g_getenv ("DMIO_SHORT") != NULL;
  const int n = slice ? SLICE : FIXED;
  const int cut = slice ? SLICE_EXHAUSTIVE : EXHAUSTIVE;

  run_tests (n, cut);
  sim_with_sums = true;
  run_tests (n / 4, cut / 2);
  sim_with_wide = true;
  run_tests (n / 10, cut / 2);
  run_rare ();
  sim_with_sums = false;
  run_tests (n / 4, cut / 2);
  sim_with_hangs = true;
  run_tests (n / 4, 0);
  sim_with_sums = true;
  run_tests (n / 10, 0);
  if (n >= ENOUGH_FOR_ALL)
    printf ("%s %d - each kind of event has happened\n",
            sim_have_all_happened () ? "ok" : "not ok", ++tests_done);
  printf ("1..%d\n", tests_done);
  return 0;
}

static double
seconds (void)
{
  struct timeval t;

  gettimeofday (&t, NULL);
  return t.tv_sec + t.tv_usec / 1e6;
}

static gint64 histories, exhaustive, first_seed = -1, cut_step;
static gboolean with_counts, with_sums, with_wide, with_hangs;

static void
run_by_hand (uint64_t seed)
{
  int64_t i;

  if (exhaustive > 0)
    for (i = 0; i < exhaustive && sim_findings < (unsigned) sim_enough; i++)
      sim_run_exhaustively (seed + i);
  else if (histories > 0)
    sim_run_histories (seed, histories);
  else
    sim_run_one (seed, cut_step);
}

int
main (int argc, char **argv)
{
  const GOptionEntry entries[] = {
    { "histories", 0, 0, G_OPTION_ARG_INT64, &histories, "how many", "N" },
    { "exhaustive", 0, 0, G_OPTION_ARG_INT64, &exhaustive,
      "cut the power at each step of so many", "N" },
    { "seed", 0, 0, G_OPTION_ARG_INT64, &first_seed, "the first", "N" },
    { "cut", 0, 0, G_OPTION_ARG_INT64, &cut_step,
      "cut the power at this step, and no more", "STEP" },
    { "enough", 0, 0, G_OPTION_ARG_INT, &sim_enough,
      "stop after so many findings (10)", "N" },
    { "counts", 0, 0, G_OPTION_ARG_NONE, &with_counts,
      "how often each kind of event has happened", NULL },
    { "sums", 0, 0, G_OPTION_ARG_NONE, &with_sums, "with checksums", NULL },
    { "wide", 0, 0, G_OPTION_ARG_NONE, &with_wide, "with wide marks", NULL },
    { "hangs", 0, 0, G_OPTION_ARG_NONE, &with_hangs, "with requests that are left behind", NULL },
    { "verbose", 0, 0, G_OPTION_ARG_NONE, &sim_verbose, "each step", NULL },
    G_OPTION_ENTRY_NULL
  };
  g_autoptr (GOptionContext) context = g_option_context_new (NULL);
  g_autoptr (GError) error = NULL;
  double begun = seconds ();

  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error)) {
    fprintf (stderr, "%s\n", error->message);
    return 2;
  }
  sim_run_init (event_names, SIM_EVENTS);
  if (first_seed < 0 && histories == 0 && exhaustive == 0)
    return run_test ();
  sim_with_sums = with_sums;
  sim_with_wide = with_wide;
  sim_with_hangs = with_hangs;
  run_by_hand (first_seed < 0 ? (uint64_t) time (NULL) << 20 :
               (uint64_t) first_seed);
  if (with_counts)
    sim_print_counts ();
  printf ("# %u findings, %.1f s\n", sim_findings, seconds () - begun);
  return sim_findings > 0;
}
