/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Chooses the state of each leg at the start of a mirror with a log (L6).  The choice is a pure
 * function of the evidence.  Evidence that takes long to get is gathered only when the choice asks
 * for it: the caller then adds the answer, and has the choice made again.
 */

#ifndef DMIO_MIRROR_CHOICE_H
#define DMIO_MIRROR_CHOICE_H

#include "dm-mirror/dm-mirror.h"

enum leg_fact {
  /* What the caller says. */
  FACT_GIVEN = 1 << 0,
  FACT_NEW = 1 << 1,
  FACT_LABELLED = 1 << 2, /* it is on a labelled disk */

  /* What the log says. */
  FACT_IN_SYNC = 1 << 3,
  FACT_FAILED = 1 << 4,      /* until the user adds it */
  FACT_FOREIGN = 1 << 5,     /* until the user has it overwritten */
  FACT_WRITTEN_OFF = 1 << 6, /* it has been in sync, and may differ anywhere now */
  FACT_OWN_LOG = 1 << 7,     /* its own log copy is current */
  FACT_OWN_SUMS = 1 << 8,    /* it cannot have been written without that and its checksums (E6) */
  FACT_LOG_UNREAD = 1 << 9,  /* its own log copy cannot be read */
  FACT_SET_BACK = 1 << 10,   /* its own log copy is older than it can be */
  FACT_FORKED = 1 << 11,     /* its voter has commits that the log has not (Q7) */

  /* What its device shows. */
  FACT_OPEN = 1 << 12,
  FACT_HUNG = 1 << 13,
  FACT_PULLED = 1 << 14,
  FACT_REPLICA = 1 << 15,
  FACT_STAMPED = 1 << 16,    /* it was opened, and has a stamp in the log */
  FACT_UNCHANGED = 1 << 17,  /* by that stamp (S4) */
  FACT_CHANGED = 1 << 18,    /* likewise */
  FACT_SUSPECT = 1 << 19,    /* changed only in that the last server's check is unfinished (S6) */
  FACT_KEPT_CACHE = 1 << 20, /* since the last server used it (Q3) */
  FACT_LOST_CACHE = 1 << 21,
  FACT_LATE = 1 << 22,         /* writes of the last server may still land there (S5) */
  FACT_KNOWS_RECENT = 1 << 23, /* its server has supplied the recent set (E7) */
  FACT_UNREADABLE = 1 << 24,   /* see struct dm_mirror_verdict */
};

enum answer { ANSWER_NOT_ASKED, ANSWER_NO, ANSWER_YES, ANSWER_UNKNOWN };

/* What the samples of a leg and a source have shown. */
enum sampling {
  SAMPLES_NOT_ASKED,
  SAMPLES_ALIKE,
  SAMPLES_DIFFER,
  SAMPLES_LEG_WRONG, /* by its checksum */
  SAMPLES_SOURCE_WRONG,
  SAMPLES_LEG_UNREADABLE,
  SAMPLES_SOURCE_UNREADABLE,
};

struct leg_evidence {
  uint32_t facts;    /* enum leg_fact */
  unsigned int rank; /* the leg that was given first has the lowest */
  struct dm_mirror_verdict verdict;
  struct bdev_stamp then, now;
  enum answer is_blank, is_equal, is_level;
  uint8_t samples[DM_IO_MAX_REGIONS]; /* enum sampling, by source */
  unsigned long samples_hung;         /* the sources with which a leg hung during that */
  unsigned long samples_few;          /* those from which it differs in only a few samples */
};

struct evidence {
  unsigned long all; /* the slots that have legs */
  unsigned int quorum;
  bool degraded, log_is_last; /* see struct dm_mirror_options */
  bool is_dirty, ended_in_order;
  bool lacks_copy; /* a copy of the log that was in use is missing */
  bool has_majority;
  bool is_vouched; /* by that majority (T4) */
  bool is_recent_asked;
  enum answer sums_decide;
  struct leg_evidence legs[DM_IO_MAX_REGIONS];
};

/* What the checksums have to be told when they are loaded: see struct dm_sum_past. */
struct choice_past {
  bool lapsed, none_stale;
};

struct question {
  enum question_kind {
    ASK_NOTHING,
    ASK_RECENT,  /* Which of LEGS know the recent set? */
    ASK_BLANK,   /* Are the samples of LEG all zero? */
    ASK_SUMS,    /* Can the checksums judge every block? */
    ASK_SAMPLES, /* What do samples of LEG and SOURCE show? */
    ASK_EQUAL,   /* Is all of LEG equal to SOURCE? */
    ASK_LEVEL,   /* Is LEG shown to have the dirty chunks of LEGS?  Unknown if those have gone. */
  } kind;
  unsigned int leg, source;
  unsigned long legs;
  struct choice_past past;
};

enum choice_refusal {
  REFUSAL_NONE,
  REFUSAL_NO_SOURCE,
  REFUSAL_LEG_MISSING,
  REFUSAL_COPY_MISSING,
  /* These follow from the comparison that was asked for last. */
  REFUSAL_ALL_CHANGED,
  REFUSAL_NOT_COMPARED,
  REFUSAL_DIFFERENT,
};

/* If there is a question, nothing else counts.  With a refusal, only LOST does. */
struct choice {
  struct question question;
  enum choice_refusal refusal;
  struct {
    enum dm_mirror_state state;
    const char *reason; /* a constant; NULL for a verified leg in sync */
  } legs[DM_IO_MAX_REGIONS];
  struct choice_past past;

  unsigned long in_sync;
  unsigned long current;    /* they have missed no write */
  unsigned long unverified; /* taken as sources, since no leg is verified (L4) */
  unsigned long damaged;    /* in a few samples; they stay in sync, and are compared in full */
  unsigned long lost;       /* they may differ anywhere */
  unsigned long distrusted; /* perhaps written without the copies of the log that are there */
  unsigned long foreign;    /* to be recorded as such (L8) */
  unsigned long in_doubt;   /* S5 */
};

/* The legs that have all of these FACTS. */
extern unsigned long evidence_legs (const struct evidence *e, uint32_t facts);

extern void choice_make (const struct evidence *e, struct choice *c);

#endif /* DMIO_MIRROR_CHOICE_H */
