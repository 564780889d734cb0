/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The state of coarse dirty regions (log-wide.h) and of the exact record (log-exact.h).  log->lock
 * owns it.
 */

#ifndef DMIO_LOG_MARKS_H
#define DMIO_LOG_MARKS_H

#include <stdint.h>

/* This many commits for first writes in one round widen the spans, and this many first writes keep
 * them wide.
 */
#define LOG_WIDE_OFTEN 32

/* A span is chosen so that the first writes that have called for it lie in at most so many. */
#define LOG_WIDE_SPANS 8

/* A round ends with dm_log_narrow. */
struct log_wide {
  uint64_t *marks;           /* a bit for each chunk in a coarse dirty region */
  unsigned int shift;        /* a span has 2^shift chunks; 0: there are no spans */
  unsigned int often;        /* LOG_WIDE_OFTEN, but in tests with few chunks */
  unsigned int first_writes; /* in this round, until there are enough */
  unsigned int commits;      /* for first writes, in this round and with this shift */
  unsigned int num_seen;
  uint64_t seen[LOG_WIDE_OFTEN]; /* the first chunk of each of these */
  uint64_t counted;              /* the number of the last of these */
};

struct log_exact {
  uint64_t token;        /* for the next superblock; 0: no record is kept */
  uint64_t seed;         /* of the checksums */
  uint64_t journal;      /* the seed of the journal that has what the record lacks; or 0 */
  uint64_t next_journal; /* that of the next record */
  uint64_t found_seed;   /* at a start: the seed of a record, but for its journal's part; or 0 */
  uint64_t ended_at;     /* log->super_wanted, when the token last became 0 */
  uint64_t *noted;       /* chunks that each valid block has */
  uint64_t *writing;     /* blocks that a thread is writing, by their numbers in the bitmap */
  unsigned long copies;  /* that have the record; it does not change while there are users */
  unsigned long refused; /* copies that could not keep one together */
  unsigned int users;    /* threads that use these copies without the lock */
  unsigned int waiters;  /* on log->progress, for a block that is being written */
};

#endif /* DMIO_LOG_MARKS_H */
