/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What leg servers know of the server that had the volume before: whether it is dead (Q12), and
 * whether it has given up its read lease (Q6).  A server that has been fenced asks the same about
 * its claimant (Q11).  These functions wait for leg servers.
 */

#ifndef DMIO_CLUSTER_PREDECESSOR_H
#define DMIO_CLUSTER_PREDECESSOR_H

#include "dm-log/dm-log.h"

/* A refusal has these words if the server may be alive, and nothing else is wrong. */
#define PREDECESSOR_LIVES "is not known to be dead"

struct predecessor_rule {
  uint64_t dead_after;  /* nsec; 0: the default */
  const char *stopped;  /* the owner that has stopped with no device attached, or NULL */
  unsigned int timeout; /* seconds; 0: the default */
};

/* The dead-after= that the RECORD of a log has, or the default.  RECORD may be NULL. */
extern uint64_t predecessor_dead_after_msec (const struct record *record);

/* Have a majority of the voters among the N COPIES obey TERM, if the server that they obey is dead.
 * Else false, with *ERROR.  No term is raised unless a majority has just said that it is dead.
 * Maintenance counts as dead unless *TERM is for maintenance, too.  The number in *TERM may grow.
 */
extern bool predecessor_fence_if_dead (const struct predecessor_rule *rule, struct term *term,
                                       unsigned int n, const struct dm_log_copy *copies,
                                       char **error);

enum claimant {
  CLAIMANT_SERVES,  /* it has begun to commit */
  CLAIMANT_STARTS,  /* it has not, but a voter has heard it */
  CLAIMANT_RETURNS, /* the same, but only after some voters had taken the new term */
  CLAIMANT_UNKNOWN, /* no majority tells */
  CLAIMANT_GONE,    /* a majority obeys the new term, and has no commit of another */
};

/* The server with *TERM has lost the majority of its LOG.  If the claimant is gone, as Q11 defines
 * with TIMEOUT in seconds, this raises *TERM above all that the voters obey, and claims a majority.
 * With CLAIMANT_UNKNOWN, *WHY may be set.
 */
extern enum claimant predecessor_reclaim (struct dm_log *log, struct term *term,
                                          unsigned int timeout, char **why);

/* The server with the term OWN has lost its LOG: it gives up its lease, and tells a voter so. */
extern void predecessor_yield (struct dm_log *log, const struct term *own);

/* Ask the voters whether the last server has done that; then writes wait no longer. */
extern void predecessor_inherit (struct dm_log *log);

#endif /* DMIO_CLUSTER_PREDECESSOR_H */
