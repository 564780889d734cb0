/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which data is right: checksums, surveys of the legs, and the mending of those that are wrong
 * (I3, I5).  mirror.h has the place of these files among the parts of a mirror.
 */

#ifndef DMIO_MIRROR_INTEGRITY_H
#define DMIO_MIRROR_INTEGRITY_H

#include "dm-mirror/mirror-types.h"

/*----------------------------------------------------------------------
 * mirror-sums.c.  A block is one of DM_SUM_BYTES; the last of the volume may be shorter.
 */

/* Widen a range to whole blocks. */
extern void mirror_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count);
/* True if there are checksums, and these sectors are whole blocks.  The next four functions are
 * only for such. */
extern bool mirror_can_verify (const struct dm_mirror *m, sector_t sector, sector_t count);

/* dm_sum_ticket, for checksums of what is about to be read from the legs in sync; DM_SUM_NO_TICKET
 * if an old write may still change that (S5).
 */
extern uint64_t mirror_ticket (struct dm_mirror *m, sector_t sector, sector_t count);
/* With the range locked: these blocks hold DATA now, or zeroes if it is NULL. */
extern void mirror_set_sums (struct dm_mirror *m, uint64_t ticket, const void *data,
                             sector_t sector, sector_t count);
/* How many sectors of DATA come before the first block that does not have its checksum, though that
 * is sure, or is listed as lost.
 */
extern sector_t mirror_count_right (struct dm_mirror *m, const void *data, sector_t sector,
                                    sector_t count);
extern bool mirror_sums_are_sure (struct dm_mirror *m, sector_t sector, sector_t count);
/* True if they have been filled in for the whole volume. */
extern bool mirror_sums_are_complete (struct dm_mirror *m);

/* How many of any COUNT sectors come before the first block that is sure not to be zero, or is
 * listed as damaged. */
extern sector_t mirror_count_zero (struct dm_mirror *m, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * mirror-survey.c.  Called with the range locked; also for a mirror without checksums.
 */

/* How many sectors, and blocks, a survey can have. */
#define MIRROR_SURVEY 512
#define MIRROR_SURVEY_BLOCKS (MIRROR_SURVEY / DM_SUM_SECTORS)

enum mirror_verdict {
  /* The checksums are sure: */
  MIRROR_PROVED,   /* the data has them */
  MIRROR_LOST,     /* no leg has them */
  MIRROR_UNPROVED, /* no leg that can be read has them */
  /* They are not: */
  MIRROR_AGREED,    /* all legs that can be read have the data */
  MIRROR_MAJORITY,  /* most of them have */
  MIRROR_UNDECIDED, /* they differ, and the data is the best guess */
  MIRROR_UNREAD,    /* none can be read */
};

/* Consecutive blocks of which a survey has found out the same. */
struct mirror_finding {
  sector_t sector, count;
  enum mirror_verdict verdict;
  const unsigned char *data; /* in the memory of the survey; not with UNPROVED and UNREAD */
  unsigned int source;       /* the leg that it was read from, which may be recovering */
  unsigned long
    wrong; /* legs in sync that have returned something else, or without the checksums */
  enum damage_kind listed; /* what the list of damage said of exactly these blocks before */
};

enum mirror_purpose {
  MIRROR_TO_READ,
  MIRROR_TO_LEARN,    /* checksums are taken of what the legs have */
  MIRROR_TO_EQUALIZE, /* the data is written to all legs, which were flushed before if need be */
};

/* The caller sets the first two fields, and the others to zero. */
struct mirror_survey {
  struct dm_mirror *mirror;
  enum mirror_purpose purpose;

  sector_t sector, count;
  uint64_t ticket;         /* see mirror_ticket; DM_SUM_NO_TICKET also without checksums */
  unsigned long legs;      /* those in sync; of these, */
  unsigned long away, bad; /* those that cannot be reached, and others that cannot be read */
  unsigned long unflushed; /* see struct dm_mirror */
  bool bad_sector;         /* a leg may be able to read a part */
  unsigned int n;          /* 0 if there is a bad sector, and more than one block */
  struct mirror_finding findings[MIRROR_SURVEY_BLOCKS];

  unsigned char *data; /* COUNT sectors of each leg, one leg after another */
  size_t size;
};

/* Survey COUNT sectors, at most MIRROR_SURVEY, from the beginning of a block on.  Returns 0;
 * -EAGAIN if legs have changed their states or lost writes meanwhile; -ENOMEM.  mirror_survey_clear
 * frees the memory.
 */
extern int mirror_survey (struct mirror_survey *s, sector_t sector, sector_t count);
extern void mirror_survey_clear (struct mirror_survey *s);
/* The user says that this leg, which was read, is right: that counts as a majority would. */
extern void mirror_overrule (const struct mirror_survey *s, struct mirror_finding *f,
                             unsigned int leg);

/* Survey any number of whole blocks, and call FOUND for each finding, in order.  Returns 0; or a
 * negative errno, perhaps one of FOUND: -ENODATA only if there was no other.
 */
typedef int mirror_finding_fn (void *context, const struct mirror_survey *s,
                               const struct mirror_finding *f);
extern int mirror_survey_all (struct dm_mirror *m, enum mirror_purpose purpose, sector_t sector,
                              sector_t count, mirror_finding_fn *found, void *context);

/*----------------------------------------------------------------------
 * mirror-mend.c.  Called with the range of the survey still locked.
 */

/* Write the data of a finding to LEGS, and see that they have it then.  True if none stays in use
 * without it. */
extern bool mirror_mend (const struct mirror_survey *s, const struct mirror_finding *f,
                         unsigned long legs);
/* Do what needs no word of the user: mend the legs that cannot be read, or are proved to be wrong;
 * or tell that the blocks are lost.  Returns true if the data of the finding can be given to a
 * client.
 */
extern bool mirror_settle (const struct mirror_survey *s, const struct mirror_finding *f);
/* All legs in sync have the data of a finding, or most have: take its checksums, unless they are
 * sure already. */
extern void mirror_learn (const struct mirror_survey *s, const struct mirror_finding *f);

/*----------------------------------------------------------------------
 * mirror-verify.c
 */

/* DATA has been read for these whole blocks: replace what does not have its checksum.  False if no
 * leg has a block. */
extern bool mirror_verify (struct dm_mirror *m, void *data, sector_t sector, sector_t count);
/* N extents begin at SECTOR: end them where they say zero of a block that is not.  Returns how many
 * are left. */
extern int mirror_verify_extents (struct dm_mirror *m, sector_t sector, struct bdev_extent *extents,
                                  int n);

/* The checksums of a write.  The caller sets the first three fields, and has the whole blocks
 * locked. */
struct mirror_change_sums {
  const unsigned char *data; /* NULL: zeroes */
  sector_t sector, count;
  uint64_t ticket;
  sector_t whole, whole_end; /* the blocks that it covers as a whole */
  uint64_t head, tail; /* checksums of those before and behind them, if it has a part of these */
};
/* Before the write.  False if it must not be done: the rest of a block of which it has a part is
 * wrong on all legs. */
extern bool mirror_begin_sums (struct dm_mirror *m, struct mirror_change_sums *c);
/* After it, before dm_log_end.  DONE: all legs in sync have done it. */
extern void mirror_end_sums (struct dm_mirror *m, const struct mirror_change_sums *c, bool done);

#endif /* DMIO_MIRROR_INTEGRITY_H */
