/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out which data is right: compares it with the checksums, and the legs with each other
 * (I3).  Writes no data, and has no state.  A block is one of DM_SUM_BYTES; the last of the volume
 * may be shorter.
 */

#ifndef DMIO_COMPARE_H
#define DMIO_COMPARE_H

#include <errno.h>

#include "dm-mirror/parts.h"

/* Widen a range to whole blocks. */
extern void compare_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count);
/* How many of any COUNT sectors come before the first block that is sure not to be zero, or is
 * listed as damaged.
 */
extern sector_t compare_count_zero (struct dm_mirror *m, sector_t sector, sector_t count);

/* True if there are checksums, and these sectors are whole blocks.  The next four functions are
 * only for such.
 */
extern bool compare_has_sums (const struct dm_mirror *m, sector_t sector, sector_t count);
/* dm_sum_ticket, for checksums of what is about to be read from the legs in sync; DM_SUM_NO_TICKET
 * if an old write may still change that (S5).
 */
extern uint64_t compare_ticket (struct dm_mirror *m, sector_t sector, sector_t count);
/* With the range locked: these blocks hold DATA now, or zeroes if it is NULL. */
extern void compare_set_sums (struct dm_mirror *m, uint64_t ticket, const void *data,
                              sector_t sector, sector_t count);
/* How many sectors of DATA come before the first block that does not have its checksum, though that
 * is sure, or is listed as lost.
 */
extern sector_t compare_count_right (struct dm_mirror *m, const void *data, sector_t sector,
                                     sector_t count);
extern bool compare_sums_are_sure (struct dm_mirror *m, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * Surveys of all legs in sync.  Called with the range locked; also for a mirror without checksums.
 */

#define SURVEY_SECTORS 512 /* at most */
#define SURVEY_BLOCKS (SURVEY_SECTORS / DM_SUM_SECTORS)

enum verdict {
  /* The checksums are sure: */
  VERDICT_PROVED,   /* the data has them */
  VERDICT_LOST,     /* no leg has them */
  VERDICT_UNPROVED, /* no leg that can be read has them */
  /* They are not: */
  VERDICT_AGREED,    /* all legs that can be read have the data */
  VERDICT_MAJORITY,  /* most of them have */
  VERDICT_UNDECIDED, /* they differ, and the data is the best guess */
  VERDICT_UNREAD,    /* none can be read */
};

/* Consecutive blocks with the same result. */
struct finding {
  sector_t sector, count;
  enum verdict verdict;
  const unsigned char *data; /* in the memory of the survey; not with UNPROVED and UNREAD */
  unsigned int source;       /* the leg that it was read from, which may be recovering */
  unsigned long wrong;       /* legs in sync that have returned something else */
  enum damage_kind listed;   /* what the list of damage said of exactly these blocks before */
};

enum survey_purpose {
  SURVEY_TO_READ,
  SURVEY_TO_LEARN,    /* checksums are taken of what the legs have */
  SURVEY_TO_EQUALIZE, /* the data is written to all legs, which were flushed before if need be */
};

/* The caller sets the first two fields, and the others to zero. */
struct survey {
  struct dm_mirror *mirror;
  enum survey_purpose purpose;

  sector_t sector, count;
  uint64_t ticket;         /* see compare_ticket; DM_SUM_NO_TICKET also without checksums */
  unsigned long legs;      /* those in sync; of these, */
  unsigned long away, bad; /* those that cannot be reached, and others that cannot be read */
  unsigned long unflushed; /* see members_unflushed */
  bool bad_sector;         /* a leg may be able to read a part */
  unsigned int n;          /* 0 if there is a bad sector, and more than one block */
  struct finding findings[SURVEY_BLOCKS];

  unsigned char *data; /* COUNT sectors of each leg, one leg after another */
  size_t size;
};

/* Survey COUNT sectors from the beginning of a block on.  Returns 0; -EAGAIN if legs have changed
 * their states or lost writes meanwhile; -ENOMEM.  survey_clear frees the memory.
 */
extern int survey_run (struct survey *s, sector_t sector, sector_t count);
extern void survey_clear (struct survey *s);
/* The user says that this leg, which was read, is right: that counts as a majority would. */
extern void survey_overrule (const struct survey *s, struct finding *f, unsigned int leg);
/* All legs in sync have the data, or most have: take its checksums, unless they are sure. */
extern void survey_learn (const struct survey *s, const struct finding *f);
/* Update the list of damage, where the legs should be alike (H3).  REPAIRED: the legs that were
 * wrong have been written again.
 */
extern void survey_list_damage (const struct survey *s, const struct finding *f, bool repaired);

/* Survey any number of whole blocks, and call FOUND for each finding, in order.  Returns 0, or the
 * worst negative errno, perhaps one of FOUND.
 */
typedef int finding_fn (void *context, const struct survey *s, const struct finding *f);
extern int survey_all (struct dm_mirror *m, enum survey_purpose purpose, sector_t sector,
                       sector_t count, finding_fn *found, void *context);

/* Any error is worse than -ENODATA, which says that no leg can read some sectors. */
static inline int
worse_result (int a, int b)
{
  return a == 0 || (a == -ENODATA && b != 0) ? b : a;
}

#endif /* DMIO_COMPARE_H */
