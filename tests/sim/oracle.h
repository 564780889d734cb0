/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the oracle is told.  oracle.c has the promises, limits.h the exceptions. */

#ifndef DMIO_SIM_ORACLE_H
#define DMIO_SIM_ORACLE_H

#include "base/damage.h"
#include "limits.h"

extern void oracle_reset (void);

/*----------------------------------------------------------------------
 * Requests
 */

/* How one has ended. */
struct answer {
  bool ok;
  bool is_given_up; /* by the client, which was tired of waiting */
  int error;        /* as the client sees it */
};

extern void oracle_write_begin (struct request *write);
extern void oracle_write_end (const struct request *write, struct answer answer, bool is_sure);
extern void oracle_read_begin (struct request *read);

/* DATA NULL: it has asked for the block status; the next function is told what is zero. */
extern void oracle_read_end (const struct request *read, struct answer answer,
                             const unsigned char *data);
extern void oracle_zeroes (const struct request *extent);

/* UNTOLD: the server has announced a loss before it began, and this client has not heard of that.
 * EXCUSED: it may have had one to tell.
 */
extern void oracle_flush_end (const struct request *flush, struct answer answer, bool is_untold,
                              bool is_excused);

/* service.c: a request that began at this time still waits, or has just ended. */
extern void service_judge (const struct server *s, uint64_t begun_at);

/* Enough members work, or soon will: a client does not give up. */
extern bool service_is_near (const struct server *s);

/*----------------------------------------------------------------------
 * Servers
 */

extern void oracle_start (struct server *s);

/* ERROR NULL: it serves. */
extern void oracle_started (struct server *s, const char *error);

/* All members are there and work, and a start is refused all the same. */
extern bool oracle_may_stay_refused (const char *error);

/* It is refused because legs differ, and nothing shows which is right. */
extern bool oracle_excuses_difference (const char *error);
extern void oracle_taken_over (const struct server *s);
extern void oracle_end (const struct server *s, bool in_order);
extern void oracle_power_cut (const struct sim_machine *machine);
extern void oracle_notice (struct server *s, const struct notice *notice);
extern void oracle_status (struct server *s, const struct dm_mirror_status *status, bool is_whole);

/* The mirror has been whole and unused for a minute. */
extern void oracle_rested (void);

/* It is whole, and a scrub has repaired what it can and listed the rest. */
extern void oracle_scrubbed (const struct damage_list *damage, uint32_t size); /* blocks */

/*----------------------------------------------------------------------
 * Faults: limits.c
 */

/* What the user knows of the members has changed. */
extern void oracle_review (void);

/* The mirror has been whole until now. */
extern void oracle_note_whole (void);

/* A leg has changed the block by itself; the operator has, and that shows; it cannot be read. */
extern void oracle_lie (uint32_t block);
extern void oracle_edit (uint32_t block);
extern void oracle_bad_block (uint32_t block);

/* The member's checksums of these blocks are damaged; a scrub has repaired all copies. */
extern void oracle_garble (const struct member *m, uint32_t first, uint32_t end);
extern void oracle_sums_mended (void);

/* They may lack what was written after this tick. */
extern void oracle_set_back (const struct member *m, uint32_t since);

/* The user turns checksums off, or on. */
extern void oracle_drop_sums (void);

/* Call this before the operator changes a copy of the log. */
extern void oracle_note_logs (void);

/* A member has been pulled.  A start with degraded=yes that is under way may go on without it. */
extern void oracle_note_pull (void);

/* A member has got an older log.  A server that has missed its takeover may find a majority. */
extern void oracle_note_restore (void);

/* Has a leg lied, or been edited, in this history? */
extern bool oracle_has_lies (void);

#endif /* DMIO_SIM_ORACLE_H */
