/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Q5: with a majority, a leg server that obeys a higher term is only a member that has failed.  Its
 * *rival* may be a start that was killed halfway.
 *
 * A server that has kept its majority for a while *reserves* the numbers up to one above the
 * rival's, by a commit.  That succeeds only if no rival has had a majority yet, and one that gets
 * it later finds the reservation, and is refused.  So nobody has served with such a term, or ever
 * will, and the server may name the last of them to leg servers.
 *
 * Superblocks keep the term of the start.  A higher one there would let a commit that has reached
 * only a minority rule over those of the rival.
 */

#ifndef DMIO_LOG_RIVALS_H
#define DMIO_LOG_RIVALS_H

#include "dm-log/dm-log.h"

/* All zero at first.  The fields are those of log-rivals.c. */
struct log_rivals {
  uint64_t highest, of_voters; /* atomic: numbers of terms */
  uint64_t since;              /* of log_rivals_settle: when the next has last changed; or 0 */
  bool is_cut_off;
};

/* A leg server obeys a term with this NUMBER instead of ours.  Takes no lock. */
extern void log_rivals_note (struct log_rivals *r, uint64_t number, bool is_voter);

/* True if so many voters obey others that the rest is no majority.  Does not wait. */
extern bool log_rivals_have_won (const struct log_rivals *r, struct dm_log *log);

enum log_contest {
  LOG_CONTEST_NONE, /* there is no rival */
  LOG_CONTEST_OPEN, /* call again soon */
  LOG_CONTEST_WON,  /* dm_log_last_term has grown: name it to leg servers from now on */
  LOG_CONTEST_LOST, /* the server has to end (T3) */
  LOG_CONTEST_DRAW, /* its number is too high to be reserved: only a start gets above it */
};

/* By one thread at a time; may commit.  A rival has PATIENCE nsec to get its majority.  It has won,
 * too, if it has a voter and this server has lacked a majority for that long: a takeover may show
 * no more than that, and nothing else would let the clients go.
 */
extern enum log_contest log_rivals_settle (struct log_rivals *r, struct dm_log *log,
                                           uint64_t patience);

/* The number of this server's term, or the last that it has reserved. */
extern uint64_t dm_log_last_term (const struct dm_log *log);

#endif /* DMIO_LOG_RIVALS_H */
