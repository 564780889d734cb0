/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Running many histories, for test-sim and test-takeover: each has a sim_history of its own. */

#ifndef DMIO_SIM_RUN_H
#define DMIO_SIM_RUN_H

#include "sim.h"

extern unsigned int sim_findings;
extern int sim_enough;          /* findings after which a run ends */

/* NAMES: of the N kinds of events that are counted, at most SIM_EVENTS. */
extern void sim_run_init (const char *const *names, unsigned int n);

/* N histories from SEED on; one, perhaps with a cut at a step; one with a cut at each step of its first phase. */
extern void sim_run_histories (uint64_t seed, uint64_t n);
extern void sim_run_one (uint64_t seed, uint64_t cut_at);
extern void sim_run_exhaustively (uint64_t seed);

/* What the command line says: --seed FIRST [--histories N] [--enough FINDINGS] [--counts] [--wide] [--verbose]; without a
 * seed, RUN_TEST.  Returns the exit status.
 */
extern int sim_run_main (int argc, char **argv, void (*run_test) (void));

extern void sim_print_counts (void);
/* Has each kind happened?  Says which have not. */
extern bool sim_have_all_happened (void);

#endif /* DMIO_SIM_RUN_H */
