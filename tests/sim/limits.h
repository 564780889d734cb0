/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The exceptions from the promises of oracle.c, and for which blocks they hold.  docs/limits.md has
 * the text of each under its number, and tests/docs/test-limits.sh holds the two together.
 */

#ifndef DMIO_SIM_LIMITS_H
#define DMIO_SIM_LIMITS_H

#include "versions.h"

/* X (number, name, whether the mirror has to report it with its place, title) */
#define LIMITS(X)                                                                                  \
  X (1, UNFLUSHED, false, "Writes that were not flushed may be lost")                              \
  X (2, DOUBT, true, "Damage that meets a crash can pass for a write")                             \
  X (3, NO_CHECKSUM, false, "A block without a checksum is not verified")                          \
  X (4, SUMS_UNUSABLE, true, "Without a usable copy of the checksums, reads are not verified")     \
  X (5, SUMS_DESTROYED, false, "Checksums that are destroyed in all copies protect nothing")       \
  X (6, STATE_LAGS, false, "The state file is written just after a change")                        \
  X (7, DEGRADED, false, "degraded=yes takes your word")                                           \
  X (8, RESTORED, false, "An old image passes for the mirror if nothing newer is in sight")        \
  X (9, NO_GOOD_LEG, false, "A block cannot be read while no leg in use has it")                   \
  X (10, TOO_FEW, false, "Requests fail or wait while too few members work")                       \
  X (11, NO_START, false, "A start is refused if nothing shows which legs are right")              \
  X (12, CLONES, false, "Clones pass for the mirror if none of its disks is there")

enum limit {
  LIMIT_NONE,
#define X(number, name, is_reported, title) LIMIT_##name = (number),
  LIMITS (X)
#undef X
    LIMIT_END
};

/* The oracle has let something pass for this reason. */
extern void limit_use (enum limit limit);
extern bool limit_is_reported (enum limit limit);

struct block {
  bool is_lied;           /* a leg has changed it silently, or lost a write to it */
  bool is_edited;         /* the operator has changed it on a leg, in a way that shows */
  bool is_bad;            /* a leg cannot read it */
  bool is_bare;           /* it need not have a checksum */
  bool is_destroyed;      /* as that was destroyed */
  bool has_taken_write;   /* a client's write to it has succeeded, or has reached a leg */
  bool is_doubted;        /* a crash or loss may have left its checksum behind (E7) */
  bool was_dirty;         /* its chunk, at a crash that is not dealt with yet */
  bool was_lost;          /* no leg in sync had it, at some time since it was written */
  bool was_misread;       /* or a write to it was lost, since then */
  bool is_undecided;      /* a stale leg may keep its version, which has an outdated checksum */
  bool has_old_sum;       /* a start may have found only an older checksum of it, since then */
  bool has_wrong_rest;    /* a write to a part of it has met damage, since then */
  bool was_outvoted;      /* on a leg that had it right, since then */
  uint32_t last_lost;     /* tick at which was_lost has ended */
  uint32_t compared;      /* tick at which the legs were last found equal */
  uint16_t garbled;       /* members whose checksum of it is damaged */
  uint16_t set_back;      /* and those that may have an older one */
  enum limit excuse;      /* by which it may hold anything, until it is written */
  enum limit last;        /* the one that has ended last, */
  uint32_t last_ended;    /* at this tick */
  bool was_lost_at_crash; /* and lately written: no leg is then proved right (limit 9) */
  uint32_t reported;      /* tick of the last report since it was written, or 0 */
  uint64_t owed_since;    /* sim_now when it was served or copied wrong without that; or 0 */
  uint64_t written_at;    /* sim_now: by a client, or to a leg */
  uint32_t written;       /* tick of the same */
  uint32_t asked;         /* tick at which a client last began to write it */
  uint32_t leg_changed;   /* tick at which a leg last lied about it */
  uint32_t rewritten;     /* tick of a write of all of it, which a flush has yet to follow */
  unsigned int requests;  /* under way */
  unsigned int zeroing;   /* those of them that may make a hole */
  uint32_t zeroed;        /* tick at which the last of these has ended */
};

extern struct block blocks[MAX_BLOCKS];

/* What a leg has there now, or NULL; and whether that is right, and can be read. */
extern const unsigned char *leg_block (const struct member *m, uint32_t block);
extern bool leg_has_right (const struct member *m, uint32_t block);

/* How many legs in sync have it right, without one that may be NULL. */
extern unsigned int count_right (uint32_t block, const struct member *without);
extern bool do_two_agree_wrongly (uint32_t b);

extern void limits_reset (void);

/* See if an exception begins for the block now.  MISREAD: NULL, or a leg that counts as wrong. */
extern void limits_review_block (uint32_t block, const struct member *misread);

/* An event has named the block as one that lacks its checksum. */
extern void limits_note_report (uint32_t block);

/* One has said that no copy of the checksums is left. */
extern void limits_note_sums_lost (const char *message);

/* A crash may have met a write to it, so that its checksum says nothing (E9). */
extern bool limits_was_under_way (uint32_t block);

/* A leg in sync has kept its cache, and knows what was written.  Not a plain NBD server (Q3). */
extern bool limits_has_kept_cache (void);

/* The exception for a read that began at this tick. */
extern enum limit limits_excuse (uint32_t block, uint32_t begun);

/* The one by which the mirror may have gone back to an older state as a whole. */
extern enum limit limits_rollback (void);

/* Some blocks need not have checksums. */
extern bool limits_lack_sums (void);

/* Since a whole mirror was last stopped in order. */
extern bool limits_has_crashed (void);

/* A start with degraded=yes has lacked the newest copy of the log. */
extern bool limits_has_forked (void);

/* True if the member's checksums were damaged anywhere, and no scrub has repaired them since. */
extern bool limits_is_garbled (const struct member *m);

/* True if each copy of the checksums is garbled or in trouble, and some member is in trouble. */
extern bool limits_are_sums_out_of_reach (void);

extern void limits_write_begin (const struct request *write);
extern void limits_write_end (const struct request *write, bool ok);
extern void limits_flushed (uint32_t begun);
extern void limits_loss (void);
extern void limits_start (const struct server *s);
extern void limits_started (const struct server *s, bool ok);
extern void limits_end (const struct server *s, bool in_order);
extern void limits_status (const struct dm_mirror_status *status, bool is_whole);

#endif /* DMIO_SIM_LIMITS_H */
