/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The exceptions from the promises of evidence-oracle.c, and which of them hold for each block.
 * But for the last three, they hold only for blocks about which some disk has lied.
 *
 * 1. A block that was not flushed at a crash or a reported loss, or whose last write has failed,
 *    may have any leg's contents.
 * 2. In an *exposed* chunk, a block that no leg in sync has right may be taken as it is: by a
 *    request, or because two legs have been compared, or as there is no other leg.  A chunk is
 *    exposed, until it has been compared, if it was written or repaired in the minute before
 *      - a power cut or a reported loss; or
 *      - kill -9 before the last crash has been dealt with, during a start, or while a copy of the
 *        checksums fails, is damaged or leaves.
 *    All are after degraded=yes without a copy of the log, or if that crash has torn the log or
 *    left wide marks that count.
 * 3. A *bare* block need not have a checksum, and is not verified.  All are bare if a copy of the
 *    checksums is damaged, and no other is certain to be up to date.
 *      - A leg that has missed nothing keeps it, unless two others agree against it; after a crash,
 *        only if another such leg agrees with it.
 *      - If samples differ there, a start is refused.
 *      - If it was lost, it may stay unreadable.
 * 4. A leg that is failed, removed or out of reach is not read.
 * 5. While no copy of the checksums can be read, reads are not verified, or fail; and neither
 *    is what a resync writes into a hole, or a leg's own data that is written to it again.
 * 6. If the checksums are damaged in all copies while a chunk is exposed, an older one may decide
 *    for a leg that is behind.
 * 7. While no copy of the log can be written, reads may fail.
 *
 * What a read returns by 1 or 2 is the block's content from then on.
 */

#ifndef DMIO_SIM_EVIDENCE_EXCEPTIONS_H
#define DMIO_SIM_EVIDENCE_EXCEPTIONS_H

#include "evidence.h"

#define NO_EXCEPTION EVIDENCE_EVENTS

struct block {
  bool lied;
  bool write_failed; /* the last one, as a disk was in trouble */
  bool was_lost;     /* no leg in sync had it, at some time since it was written */
  bool exposed, bare;
  bool slipped;                  /* it was wrong while exposed or bare, so comparing ends neither */
  enum evidence_event exception; /* by which it may have any content */
  enum evidence_event ended;     /* the one that has ended last, */
  uint32_t ended_at;             /* and at which tick */
  unsigned int misreads;         /* so far */
  unsigned int requests;         /* in flight, which need its content */
  bool was_right[MAX_DISKS];     /* when the last write was sent to the leg; */
  bool was_kept[MAX_DISKS];      /* and is_kept_without_sum then */
  uint32_t leg_changed[MAX_DISKS]; /* tick */
};
extern struct block blocks[MAX_BLOCKS];

/* Counts of legs, for one block. */
struct census {
  unsigned int legs, in_sync;
  unsigned int added; /* and not in sync yet */
  unsigned int right, right_in_sync;
  unsigned int right_complete; /* these have missed nothing in its chunk */
  bool two_agree_wrongly;
};
/* MISREAD: NULL, or a leg that is taken to be wrong. */
extern struct census take_census (uint32_t b, const struct disk *misread);
extern bool has_right (const struct disk *d, uint32_t b);
extern bool has_values (const struct disk *d, uint32_t b, const sim_value *values);

/* See if exception 2 or 3 begins for the block now. */
extern void review (uint32_t b, const struct disk *misread);
extern void except (uint32_t b, enum evidence_event exception);
extern void end_exception (struct block *block, enum evidence_event exception);
/* Its chunk is written. */
extern void note_recent (uint32_t b);

/* Without a checksum, is anything promised of what this leg has right? */
extern bool is_kept_without_sum (const struct disk *d, uint32_t b);
/* For a request that began at this tick. */
extern bool gets_checksum (uint32_t begun);
extern bool can_read_sums (uint32_t begun);

#endif /* DMIO_SIM_EVIDENCE_EXCEPTIONS_H */
