/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A comparison reads a range from the legs, and judges for each block which data is right (E2).  It
 * writes no data, and has no state.  It is made with the range locked, also without checksums.
 */

#ifndef DMIO_MIRROR_REPAIR_COMPARE_H
#define DMIO_MIRROR_REPAIR_COMPARE_H

#include "dm-mirror/mirror-private.h"

enum verdict {
  /* By the checksums: */
  VERDICT_PROVED,   /* the data matches them */
  VERDICT_LOST,     /* they are sure, and no leg matches them */
  VERDICT_UNPROVED, /* they are sure, and no leg that can be read matches them */
  /* By the legs that have missed nothing: */
  VERDICT_AGREED,    /* all that can be read have the data */
  VERDICT_MAJORITY,  /* most of them have the data */
  VERDICT_CHOSEN,    /* they differ, as a write may have been in flight: any of them will do */
  VERDICT_UNDECIDED, /* they differ, and the data is that of the first */
  VERDICT_UNREAD,    /* none can be read */
};

/* Consecutive blocks with the same result. */
struct finding {
  sector_t sector, count;
  enum verdict verdict;
  const unsigned char *data; /* in the comparison's memory; NULL: zeroes, or none */
  unsigned int source;       /* the leg that it was read from, which may be recovering */
  unsigned long right;       /* legs that have returned it */
  unsigned long wrong;       /* legs that have missed nothing, and have returned something else */
  unsigned long stale;       /* targets that lack it */
  enum damage_kind listed;   /* what the list of damage said of exactly these blocks before */
  enum dm_sum_trust trust;   /* of the checksums of these blocks */
  bool matches;              /* the data matches the checksums */
  bool was_before;           /* it matches those from before a write that was not flushed */
  bool keeps_sum;            /* it fails weak checksums that a stale leg may yet confirm */
  bool unverified;           /* the checksums cannot be read now */
  bool by_user;              /* see compare_overrule */
};

struct burst;

/* The caller sets the fields up to the blank line, and the others to zero. */
struct comparison {
  struct dm_mirror *mirror;
  unsigned long targets; /* recovering legs that are to get the data, */
  unsigned long forced;  /* and those of them that are not compared, as that would prove nothing */
  bool sparing;          /* read only one leg in sync, unless there is a doubt */
  bool in_part;          /* also read legs that are in sync for this range only */
  unsigned long named;   /* the leg that the user says is right, even in skipped blocks */
  const struct burst *ahead; /* NULL, or data that has been read already */

  sector_t sector, count;
  uint64_t ticket;         /* see verify_ticket */
  unsigned long legs;      /* those that have missed nothing here */
  unsigned long read;      /* of these and the targets: those whose data is known, */
  unsigned long empty;     /* of these: known to be zero from their extents alone */
  unsigned long away, bad; /* those that cannot be reached, and others that cannot be read */
  unsigned long lacking;   /* legs that count as bad, since a resync has skipped the block */
  unsigned long unflushed; /* see members_unflushed */
  bool bad_sector;         /* one of the legs may be able to read a part */
  unsigned int n;          /* 0 if there is a bad sector, and more than one block */
  struct finding *findings;

  unsigned char *data; /* COUNT sectors of each leg, one leg after another */
  size_t size;
};

/* Findings are allocated when they are first needed, and C forbids arithmetic on a null pointer. */
#define FOR_EACH_FINDING(f, s)                                                                     \
  for (const struct finding *(f) = (s)->findings; (f) != nullptr && (f) < (s)->findings + (s)->n;  \
       (f)++)

/* Compare COUNT sectors from the beginning of a block on, or a part of one block.  Returns 0;
 * -EAGAIN if legs have changed their states or lost writes meanwhile; or -ENOMEM.  compare_clear
 * frees the memory.
 */
extern int compare_run (struct comparison *s, sector_t sector, sector_t count);
extern void compare_clear (struct comparison *s);

/* The user says that this leg, which was read, is right: that counts as a majority would. */
extern void compare_overrule (const struct comparison *s, struct finding *f, unsigned int leg);
/* True if the legs may differ there without a fault: after a crash, or a write that has failed. */
extern bool compare_may_differ (const struct comparison *s, const struct finding *f);
/* Returns the LEGS, which were read, whose servers say that they have what was last written to
 * them. */
extern unsigned long compare_as_written (const struct comparison *s, const struct finding *f,
                                         unsigned long legs);
/* True if one of the finding's chunks is dirty. */
extern bool compare_is_dirty (const struct comparison *s, const struct finding *f);

/* What is stored in the place of SUM while its block is disputed: see dmio-sum(5). */
static inline uint64_t
compare_mark (uint64_t sum)
{
  return UINT64_C (0x4449535000000000) | (uint32_t)sum;
}

static inline bool
compare_is_marked (uint64_t sum)
{
  return sum == compare_mark (sum);
}

/* Choose the leg of LEGS, which are in sync, that is read if one leg is enough. */
extern unsigned int compare_choose_source (const struct dm_mirror *m, unsigned long legs);

#endif /* DMIO_MIRROR_REPAIR_COMPARE_H */
