/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Describing one copy of a log to a user, without the other copies.  All its blocks are read and
 * checked; nothing is written.
 */

#ifndef DMIO_LOG_DESCRIBE_H
#define DMIO_LOG_DESCRIBE_H

#include "dm-log/log-format.h"

struct log_leg_description {
  struct log_names names;       /* id is NULL if their block is not valid */
  unsigned int number;
  enum dm_log_state state;      /* DM_LOG_VACANT: there is no leg in this slot */
  sector_t sectors;
  struct bdev_stamp stamp;
  uint64_t until;
  uint64_t label;               /* see struct dm_log_leg */
  uint64_t out_of_sync;         /* chunks; 0 if the leg is in sync */
};

struct log_description {
  char uuid[37];
  unsigned int version;
  uint64_t generation, sequence, epoch;
  bool has_one_super;           /* the other is not valid, and may have been the newer */
  bool lacks_names;             /* those of a leg, or the record, could not be read */
  bool is_unreadable;           /* the only field that is set if that is why there is no description */
  struct term term;             /* of the last server; number 0: not known */
  unsigned int voters;          /* see struct dm_log_rules */
  sector_t volume, chunk;
  uint64_t chunks;
  uint64_t dirty;               /* chunks; with all chunks of invalid blocks */
  int copy;                     /* number of this copy, or -1 if its label is invalid */
  int leg;                      /* the slot of the leg whose label this copy is, or -1 */
  uint64_t date;                /* of the last change, in nsec since 1970; 0: not known */
  struct record *record;        /* see dm_log_record; NULL: there is none */
  uint64_t copies;              /* those in use: bit i is copy number i */
  char *places[DM_IO_MAX_REGIONS]; /* of copies by number; NULL: not known */
  unsigned int num_legs;
  struct log_leg_description legs[DM_IO_MAX_REGIONS];
  struct log_super super;       /* for log_description_rules */
  char **invalid;               /* what is wrong: lines, and a NULL at the end */
};

/* "in sync", "out of sync" or "failed" */
extern const char *log_state_name (enum dm_log_state state);

/* Read the copy in REGION.  *D is to be freed with log_description_clear.  False with a message in
 * *ERROR, to be freed with g_free, if it cannot be read or is no valid copy of a log.
 */
extern bool log_describe (const struct io_region *region,
                          struct log_description *d, char **error);
/* The same without the bitmaps, which are not read: no chunks are counted.  Places of other copies that are
 * neither in use nor voters may be left out.
 */
extern bool log_describe_members (const struct io_region *region,
                                  struct log_description *d, char **error);
/* The same.  *HEAD is what a start would find there, also if that is no valid copy: see log_has_vote. */
struct log_find;
extern bool log_describe_voter (const struct io_region *region, struct log_description *d,
                                struct log_find *head, char **error);
/* The same of a log in memory, which is no copy and no leg's.  Waits for a commit that is under way. */
extern void log_describe_loaded (struct dm_log *log, struct log_description *d);

/* True if a start believes A rather than B, which is of the same mirror (S2). */
extern bool log_description_rules (const struct log_description *a, const struct log_description *b);
/* True if A has recorded no change that B has not. */
extern bool log_description_knows_no_more (const struct log_description *a, const struct log_description *b);

/* True if each has recorded changes that the other has not (split brain). */
extern bool log_descriptions_conflict (const struct log_description *a, const struct log_description *b);
/* True if D is in this EPOCH, whose generation that is, or has been, or may have forgotten it. */
extern bool log_description_follows (const struct log_description *d, uint64_t generation, uint64_t epoch);
/* True if D has epochs that OTHER has not, and all are quiet.  *SEQUENCE is then that of its
 * last superblock before them.  Otherwise, or if an earlier release has begun them, it is that of
 * its newest.
 */
extern bool log_description_left_quietly (const struct log_description *d,
                                          const struct log_description *other, uint64_t *sequence);
/* How many more superblocks D has got in their last common epoch than a crash explains.  If any, OTHER
 * has gone on from an old image, or an earlier release has begun its next epoch.  0 with a majority.
 */
extern uint64_t log_description_lead (const struct log_description *d, const struct log_description *other);
/* The sequence number of D without the superblocks since EPOCH, if all later epochs are quiet and show
 * where they began.  With a majority it is always that of the newest.
 */
extern uint64_t log_description_sequence_in (const struct log_description *d, uint64_t epoch);
extern void log_description_clear (struct log_description *d);

#endif /* DMIO_LOG_DESCRIBE_H */
