/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Many simulated histories in which an operator copies, swaps and restores the files of a mirror
 * (L1, L2, L3, L4, L5, M1, M2, M3, M4): see operator.h.
 *
 *   test-operator                        as a test, the same each time
 *   test-operator --seed FIRST [--histories N] [--enough FINDINGS] [--counts] [--verbose]
 */

#include <config.h>

#include <stdio.h>

#include <glib.h>

#include "operator.h"
#include "sim-run.h"

#if defined __SANITIZE_THREAD__
#define FIXED 50
#elif defined __SANITIZE_ADDRESS__
#define FIXED 3000
#else
#define FIXED 20000
#endif

/* What the short run has of these. */
#define SLICE (FIXED / 12)
/* In so many histories each kind of event happens. */
#define ENOUGH_FOR_ALL 20000

G_STATIC_ASSERT ((int)OPERATOR_EVENTS <= (int)SIM_EVENTS);

const char *const operator_event_names[OP_NONE + 1] = {
  [OP_RESTORE_LEG] = "a leg is restored",
  [OP_RESTORE_SIDECARS] = "sidecars are restored",
  [OP_RESTORE_SLOT] = "a leg is restored with its sidecars",
  [OP_RESTORE_ALL] = "all legs, all sidecars or both are restored",
  [OP_COPY_OVER] = "a leg is copied over another",
  [OP_SWAP_FILES] = "legs, or sidecars, are swapped",
  [OP_SWAP_SLOTS] = "legs are swapped with their sidecars",
  [OP_SWAP_TWINS] = "disks are swapped whose legs have one identity",
  [OP_TOUCH] = "files are touched",
  [OP_BLANK] = "files are blanked",
  [OP_DELETE] = "files are deleted",
  [OP_RENAME] = "a leg is renamed",
  [OP_MOVE_ALL] = "the whole directory is moved",
  [OP_STRANGER] = "a leg of another mirror turns up",
  [OP_OVERWRITE_SERVED] = "a leg is overwritten while it is served",
  [OP_WRITE_ERRORS] = "writes to a disk fail",
  [OP_FAIL] = "dmioctl fail",
  [OP_ADD_AGAIN] = "dmioctl add, of a leg that was there",
  [OP_ADD] = "dmioctl add, of a new leg",
  [OP_REMOVE] = "dmioctl remove",
  [OP_REPLACE] = "dmioctl replace",
  [OP_MOVE] = "dmioctl move",
  [OP_MOVE_REFUSED] = "dmioctl move is refused",
  [OP_CRASH] = "the server is killed",
  [OP_STARTED] = "a start succeeds",
  [OP_ONE_SEED] = "a start that does not name all legs",
  [OP_OLD_LINE] = "a start that names what is no leg any more",
  [OP_DEGRADED] = "a start with degraded=yes",
  [OP_READONLY] = "a start with readonly=yes",
  [OP_REFUSED] = "a start is refused",
  [OP_VISIT] = "a backup is started beside its original",
  [OP_PROMISED] = "a start has to succeed, as nothing is missing",
  [OP_PROMISED_UNVOUCHED] = "a start has to succeed, as all legs were in sync",
  [OP_PROMISED_DEGRADED] = "a start with degraded=yes has to succeed, as a leg is vouched",
  [OP_READ_RIGHT] = "a block is read right",
  [OP_READ_FAILED] = "a read fails",
  [OP_EXCEPT_OLD_LOG] = "exception: the log was restored, too",
  [OP_EXCEPT_DEGRADED] = "exception: degraded=yes on an old copy of the log",
  [OP_EXCEPT_OVERWRITTEN] = "exception: the legs in sync were overwritten",
  [OP_EXCEPT_LISTED] = "exception: no leg is vouched, and the block is listed as damaged",
  [OP_EXCEPT_LEASE] = "exception: an edit within the lease after a crash",
  [OP_EXCEPT_TWINS] = "exception: a leg has the sidecar of its twin after a crash",
  [OP_EXCEPT_OLD_SUMS] = "exception: all checksums were restored",
  [OP_NONE] = "none",
};

static void
run_test (void)
{
  const int n = g_getenv ("DMIO_SHORT") != NULL ? SLICE : FIXED;

  printf ("1..%d\n", n < ENOUGH_FOR_ALL ? 1 : 2);
  sim_run_histories (1, n);
  sim_with_wide = true;
  sim_run_histories (n + 1, n / 10);
  printf ("%s 1 - %d histories\n", sim_findings == 0 ? "ok" : "not ok", n + n / 10);
  if (n >= ENOUGH_FOR_ALL)
    printf ("%s 2 - each kind of event has happened\n", sim_have_all_happened () ? "ok" : "not ok");
}

int
main (int argc, char **argv)
{
  sim_run_init (operator_event_names, OPERATOR_EVENTS);
  return sim_run_main (argc, argv, run_test);
}
