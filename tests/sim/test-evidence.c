/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Many simulated histories in which disks change data silently (E1, E2, E3, E4, E5): see
 * evidence.h.
 *
 *   test-evidence                        as a test, the same each time
 *   test-evidence --seed FIRST [--histories N] [--enough FINDINGS] [--counts] [--verbose]
 */

#include <config.h>

#include <stdio.h>

#include <glib.h>

#include "evidence.h"
#include "sim-run.h"

#if defined __SANITIZE_THREAD__
#define FIXED 50
#elif defined __SANITIZE_ADDRESS__
#define FIXED 2000
#else
#define FIXED 25000
#endif

/* What the short run has of these. */
#define SLICE (FIXED / 20)
/* In so many histories each kind of event happens. */
#define ENOUGH_FOR_ALL 20000

/* Histories with events that are too rare for the others. */
static const uint64_t rare_seeds[] = {
  479864,           /* a target with the only right copy of a block is away when it is needed */
  4917,             /* the same is on a stale leg, and a read has overruled another block */
  266912,  472481,  /* a write needs a copy of the checksums that is just being closed */
  494936,           /* the user fails a leg while the only other copy of the log is taken out */
  324318,  1032866, /* a flush or FUA write fails on a leg that stays in sync, and loses nothing */
  1140768,          /* the user removes the only checksums, whose copy of the log is out of use */
  1171458, 1470564, /* a block rots after a read has confirmed its failed write */
  1341189,          /* a scrub passes holes in clean and dirty chunks just before a power cut */
  1399841,          /* a second crash, after the first has destroyed the journal */
  41058,            /* a misread is chosen after a crash, while the other leg is dropped */
  1444045,          /* the leg with the only right copy of a block dies while it is compared */
  50523,            /* a read fails while no copy of the log can be written */
};

G_STATIC_ASSERT ((int)EVIDENCE_EVENTS <= (int)SIM_EVENTS);

const char *const evidence_event_names[EVIDENCE_EVENTS] = {
  [EV_ROT] = "a block rots on one leg",
  [EV_ROT_ALL] = "a block rots on all legs",
  [EV_ROT_RECENT] = "rot in a chunk that was written lately",
  [EV_ROT_DEGRADED] = "rot while a leg is away",
  [EV_ROT_BETWEEN_CRASHES] = "rot before the second of two crashes",
  [EV_LOST_WRITE] = "a leg loses the write of a sector",
  [EV_MISREAD] = "a leg returns wrong data once",
  [EV_PARTIAL_WRITE] = "a write to part of a block",
  [EV_KILL] = "the server is killed",
  [EV_POWER_CUT] = "the power is cut",
  [EV_LOG_TORN] = "a crash leaves more chunks dirty than were written",
  [EV_STOP] = "the server stops in order",
  [EV_LOSS] = "a loss is reported",
  [EV_AWAY] = "a disk is away for a while",
  [EV_LEG_ERRORS] = "writes or flushes of a leg fail for a while",
  [EV_DEAD] = "a disk dies",
  [EV_DEGRADED] = "degraded=yes stands in for a copy of the log",
  [EV_RETURN] = "a dead disk returns",
  [EV_TOUCH] = "the file of a leg is touched",
  [EV_FAIL] = "the user fails a leg",
  [EV_ADD] = "a leg is added",
  [EV_REMOVE] = "a leg is removed",
  [EV_REPLACE] = "a leg is replaced",
  [EV_SCRUB] = "a scrub runs to its end",
  [EV_SUMS_FULL] = "a copy of the checksums fails for a while",
  [EV_ALL_SUMS_FULL] = "all copies of the checksums fail for a while",
  [EV_SUMS_GARBLED] = "a copy of the checksums is zeroed or garbled in part",
  [EV_ON_DEGRADED] = "checksums are turned on while a leg is away",
  [EV_OFF] = "checksums are turned off",
  [EV_SERVED_RIGHT] = "a block is served right that some leg has wrong",
  [EV_SERVED_FROM_BEHIND] = "the same, and no leg that is known to be in sync has it",
  [EV_REFUSED_READ] = "a read fails, as no leg has the block",
  [EV_MAJORITY_KEPT] = "without checksums, three legs end up right after a lie",
  [EV_COMPARED] = "a leg that was touched comes back in sync, with no needless write",
  [EV_EXCEPT_UNFLUSHED] = "exception 1: not flushed at a crash",
  [EV_EXCEPT_POWER_CUT] = "exception 2: wrong on all legs in sync after a power cut",
  [EV_EXCEPT_NO_CHECKSUM] = "exception 3: no checksum",
  [EV_EXCEPT_NOT_READ] = "exception 4: the leg that has the block is not in use",
  [EV_EXCEPT_SUMS_UNREAD] = "exception 5: no copy of the checksums can be read",
  [EV_EXCEPT_JOURNAL] = "exception 6: the journal is destroyed in all copies at a crash",
  [EV_EXCEPT_NO_LOG] = "exception 7: a read fails while no copy of the log can be written",
  [EV_EXCEPT_START] = "exception 3: no start, as samples differ and no checksum decides",
};

static void
run_test (void)
{
  const int n = g_getenv ("DMIO_SHORT") != NULL ? SLICE : FIXED;

  printf ("1..%d\n", n < ENOUGH_FOR_ALL ? 1 : 2);
  sim_run_histories (1, n);
  for (size_t i = 0; i < G_N_ELEMENTS (rare_seeds); i++)
    sim_run_histories (rare_seeds[i], 1);
  sim_with_wide = true;
  sim_run_histories (n + 1, n / 5);
  printf ("%s 1 - %d histories\n", sim_findings == 0 ? "ok" : "not ok", n + n / 5);
  if (n >= ENOUGH_FOR_ALL)
    printf ("%s 2 - each kind of event has happened\n", sim_have_all_happened () ? "ok" : "not ok");
}

int
main (int argc, char **argv)
{
  sim_run_init (evidence_event_names, EVIDENCE_EVENTS);
  return sim_run_main (argc, argv, run_test);
}
