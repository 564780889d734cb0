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
 *
 * A server that has lost its majority can get it back only as a start would (Q11): a majority obeys
 * its new term, and then shows no superblock of a rival.  So it knows all commits of lower terms,
 * and its superblocks have the new term from then on.  They have to, as a rival's first superblock
 * may be on another voter, and must not rule over them.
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
  LOG_CONTEST_LOST, /* this server has to end (T3), or else to call log_rivals_resume */
  LOG_CONTEST_DRAW, /* the rival's number is too high to reserve: only a start gets above it */
};

/* One thread at a time calls this; it may commit.  A rival has TIMEOUT nsec to get its majority.
 * It has also won if it has a voter, and this server has lacked a majority for that long: a
 * takeover may show no more than that, and nothing else would release the clients.
 */
extern enum log_contest log_rivals_settle (struct log_rivals *r, struct dm_log *log,
                                           uint64_t timeout);

/* The lowest term that can still serve after SUPER was written; 0 unless it is of a majority log. A
 * majority has obeyed its term, which is over, too, if its server has ended in order.
 */
struct log_super;
extern uint64_t log_rivals_least_term (const struct log_super *super);

/* True if REPORT, which may be NULL, shows a connection of a server that may still be serving.  One
 * with a term below LEAST only lingers on a leg server that was cut off.
 */
extern bool log_rivals_may_serve (const struct term_report *report, uint64_t least);

/* The voters that a start finds.  The sets have a bit for each of the copies that it has opened. */
struct log_voters {
  unsigned int all;      /* with those that were not found */
  unsigned long seated;  /* the copies that have a vote */
  unsigned long staying; /* while a vote moves, those of them that take no part in that; else 0 */
};

/* The voters among the N COPIES.  Only reads, as dm_log_look_ahead does. */
extern struct log_voters log_rivals_find_voters (unsigned int n, const struct dm_log_copy *copies);

/* True if a start can go on with these seated COPIES alone (T4, Q4). */
extern bool log_voters_suffice (const struct log_voters *voters, unsigned long copies);

/* The places of the copies on leg servers that ARE_OUTBID, or else of those that this server
 * reaches; to be freed with g_strfreev.
 */
extern char **log_rivals_places (struct dm_log *log, bool are_outbid);

/* The places of all copies on leg servers, those that are outbid first; as above. */
extern char **log_rivals_voters (struct dm_log *log, unsigned int *num_outbid);

/* Read the copy at PLACE through BDEV, which is open without a term.  True if it shows that a rival
 * has begun to commit.  Else the copy is added to the set *VOTES, if it has its vote and
 * VOTES is not NULL.  These and the next two are for the thread that calls log_rivals_settle.
 */
extern bool log_rivals_have_written (struct dm_log *log, const char *place,
                                     struct block_device *bdev, unsigned long *votes);
extern bool log_rivals_are_majority (struct dm_log *log, unsigned long votes);

/* The highest number of a term that this server has had or heard of. */
extern uint64_t log_rivals_highest (const struct log_rivals *r, const struct dm_log *log);

/* A majority has taken the term with this NUMBER, and has given its votes after that.  All copies
 * go out of use, and are written again from memory, since a rival may have changed their other
 * blocks.
 */
extern void log_rivals_resume (struct log_rivals *r, struct dm_log *log, uint64_t number);

/* Give up the read lease for good (Q6).  False if the lease of an earlier server has not run out.
 */
extern bool log_rivals_yield (struct dm_log *log);
/* That has returned true for OWNER.  If it is the last server, writes need not wait for it. */
extern void log_rivals_inherit (struct dm_log *log, const char *owner);

/* Before dm_log_set_term: the term of the loaded superblock.  A rival may have written that since
 * the start has looked ahead.
 */
extern struct term dm_log_loaded_term (const struct dm_log *log);

/* The number of this server's term, or the last that it has reserved. */
extern uint64_t dm_log_last_term (const struct dm_log *log);

#endif /* DMIO_LOG_RIVALS_H */
