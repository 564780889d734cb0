/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* With a majority log, a leg server that obeys a higher term is only a member that has failed (Q5).
 * The rival that holds that term may be a start that was killed halfway.
 *
 * A server that has kept its majority for a while reserves the term numbers up to one above the
 * rival's, by a commit.  That succeeds only if no rival has had a majority yet, and a rival that
 * gets it later finds the reservation, and is refused.  So nobody has served with such a term, or
 * ever will, and the server may name the last reserved term to leg servers.
 *
 * Superblocks keep the term of the start.  A higher term there would let a commit that has reached
 * only a minority rule over the commits of the rival.
 */

#ifndef DMIO_LOG_RIVALS_H
#define DMIO_LOG_RIVALS_H

#include "dm-log/dm-log.h"

/* All zero at first.  The fields are those of log-rivals.c. */
struct log_rivals {
  uint64_t highest, of_voters; /* atomic: numbers of terms */
  uint64_t since;              /* when is_cut_off has last changed; or 0 */
  bool is_cut_off;
};

/* A leg server obeys a term with this NUMBER instead of ours.  Takes no lock. */
extern void log_rivals_note (struct log_rivals *r, uint64_t number, bool is_voter);

/* True if so many copies obey others that this server is about to end. */
extern bool dm_log_is_fenced (struct dm_log *log);

/* True if so many voters obey others that the rest is no majority.  Does not wait. */
extern bool log_rivals_have_won (const struct log_rivals *r, struct dm_log *log);

enum log_contest {
  LOG_CONTEST_NONE, /* there is no rival */
  LOG_CONTEST_OPEN, /* call again soon */
  LOG_CONTEST_WON,  /* dm_log_last_term has grown: name it to leg servers from now on */
  LOG_CONTEST_LOST, /* this server has to end (T3) */
  LOG_CONTEST_DRAW, /* the rival's number is too high to reserve: only a start gets above it */
};

/* One thread at a time calls this; it may commit.  A rival has TIMEOUT nsec to get its majority.
 * It has also won if it has a voter, and this server has lacked a majority for that long: a
 * takeover may show no more than that, and nothing else would release the clients.
 */
extern enum log_contest log_rivals_settle (struct log_rivals *r, struct dm_log *log,
                                           uint64_t timeout);

/* The number of this server's term, or the last that it has reserved. */
extern uint64_t dm_log_last_term (const struct dm_log *log);

#endif /* DMIO_LOG_RIVALS_H */
