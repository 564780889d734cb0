/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A list of damage (H3): sorted ranges of sectors that do not overlap, each of one kind.
 *
 * The list is bounded.  When it is full, the two ranges that are closest become one, of the worse
 * kind and no longer exact: so it may list too much, but never too little.  Skipped ranges fail
 * reads by themselves, so they stay exact, and whoever lists them bounds their number.  No function
 * here takes a lock, allocates or does I/O.
 */

#ifndef DMIO_DAMAGE_H
#define DMIO_DAMAGE_H

#include <stdint.h>

/* From the mildest to the worst.  The log stores these numbers. */
enum damage_kind {
  DAMAGE_NONE = 0,
  DAMAGE_REPAIRABLE = 1, /* some legs are wrong, and it is known which are right */
  DAMAGE_UNDECIDED = 2,  /* the legs differ, and nothing shows which is right */
  DAMAGE_UNREADABLE = 3, /* no leg in sync can read it */
  DAMAGE_LOST = 4,       /* no leg in sync has data that matches its checksum */
  DAMAGE_SKIPPED = 5,    /* a resync has left it out, so legs in sync may have other data (S7) */
  DAMAGE_KINDS
};

/* Sets of kinds. */
#define DAMAGE_ANY (~0U)
#define DAMAGE_FAILS_READS (1U << DAMAGE_UNREADABLE | 1U << DAMAGE_LOST | 1U << DAMAGE_SKIPPED)

/* To a user, a skipped block is lost. */
static inline enum damage_kind
damage_shown (enum damage_kind kind)
{
  return kind == DAMAGE_SKIPPED ? DAMAGE_LOST : kind;
}

struct damage_range {
  uint64_t sector, count;
  enum damage_kind kind;
  bool exact; /* else only a part of it is damaged, and perhaps in a milder way */
};

#define DAMAGE_MAX_RANGES 1024

struct damage_list {
  unsigned int n;
  struct damage_range ranges[DAMAGE_MAX_RANGES + 2]; /* a change needs room for two more */
};

/* Skipped ranges consist of blocks of this size.  The volume may end within the last. */
#define DAMAGE_BLOCK_SECTORS 8

/* A list made so short that it fits into the log's superblock. */
#define DAMAGE_SUMMARY_ENTRIES 256
#define DAMAGE_SUMMARY_RANGES 12
#define DAMAGE_ENTRY_IS_LOST (UINT64_C (1) << 12)

struct damage_summary {
  uint64_t digest; /* of the whole list; 0 if that is empty */
  unsigned int n;
  struct damage_range ranges[DAMAGE_SUMMARY_RANGES]; /* all but the skipped; they may span those */
  /* Exact ranges, as in dmio-log(5): all skipped ones, and then as many lost ones as fit. */
  unsigned int num_skipped, num_entries;
  uint64_t entries[DAMAGE_SUMMARY_ENTRIES];
  uint64_t holders; /* the legs that have missed no write to a skipped block */
};

/* "repairable", "undecided", "unreadable", "lost" or "skipped". */
extern const char *damage_kind_name (enum damage_kind kind);

/* List RANGE, in the place of whatever was listed there.  Returns true if the list has changed. */
extern bool damage_add (struct damage_list *list, struct damage_range range);

/* Take damage of these KINDS out of the sectors.  Returns true if the list has changed. */
extern bool damage_remove (struct damage_list *list, uint64_t sector, uint64_t count,
                           unsigned int kinds);

/* Set *FOUND to the first damage of these KINDS within the sectors.  False if there is none. */
extern bool damage_find (const struct damage_list *list, uint64_t sector, uint64_t count,
                         unsigned int kinds, struct damage_range *found);

/* True if RANGE, which comes from a file, is damage inside a volume of so many sectors. */
extern bool damage_is_valid (const struct damage_range *range, uint64_t sectors);

extern uint64_t damage_digest (const struct damage_list *list);
/* How many entries of a summary the skipped ranges take. */
extern unsigned int damage_count_skipped (const struct damage_list *list);
extern void damage_summarize (const struct damage_list *list, struct damage_summary *summary);
/* Add what SUMMARY says of a volume of so many sectors. */
extern void damage_add_summary (struct damage_list *list, const struct damage_summary *summary,
                                uint64_t sectors);

#endif /* DMIO_DAMAGE_H */
