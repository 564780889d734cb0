/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs histories in child processes.  A finding ends the child, and so does a crash of the product.
 */

#ifndef DMIO_SIM_RUNS_H
#define DMIO_SIM_RUNS_H

#include "play.h"

struct outcome {
  uint64_t passed;            /* runs before the first finding, or all */
  uint64_t struck;            /* those of them in which each act struck that is not optional */
  uint64_t strikes[MAX_ACTS]; /* and in which each one did */
  uint64_t events;            /* of the last that passed */
  struct play last;           /* the last run */
  char finding[MAX_TEXT];     /* of that, or "" */
  struct history history;     /* as that has left it */
};

/* Call this first, and again in a process that is to run histories beside its parent. */
extern void runs_init (void);

/* Up to N runs, until one has a finding.  They count up the cut of HOW if it has one, or else its
 * number.  H is NULL unless it is stored.  The outcome is valid until the next call.
 */
extern const struct outcome *runs_play (const struct history *h, struct play how, uint64_t n);

/* Print the finding, with the options that repeat it.  PATH is that of a stored history. */
extern void runs_report (const struct outcome *o, const char *path);

/* Run WORK in so many processes, and return the highest of their results. */
extern int runs_in_parallel (unsigned int jobs, int (*work) (void));

/* Those processes take turns on this: it returns 0, N, 2 N and so on. */
extern uint64_t runs_take (uint64_t n);

/* Zeroed memory that they share. */
extern void *runs_share (size_t size);

/* The processor time of the runs so far; and the real time. */
extern double runs_seconds (void);
extern double runs_clock (void);

/* What sim_count has counted.  Returns whether each thing has happened. */
extern bool runs_print_counts (bool only_missing);

#endif /* DMIO_SIM_RUNS_H */
