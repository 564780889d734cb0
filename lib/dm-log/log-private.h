/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Internals of the log, shared by its files.  From the bottom up:
 *
 * log-memory.c     allocates the log
 * log-bits.c       changes bitmaps in memory
 * log-lease.c      changes leases and stamps in memory
 * log-io.c         writes to copies and flushes them, but does not wait for one that hangs and is to go
 * log-slow.c       which votes are too slow to be waited for
 * log-probation.c      whether they are quick again
 * log-quorum.c     which legs stay recorded as in sync
 * log-voters.c     which copies have a vote
 * log-write.c      writes blocks to copies
 * log-where.c      records the places of all copies
 * log-room.c       reserves room in sparse copies
 * log-commit.c     makes the state in memory durable on all copies in use
 * log-exact.c      keeps the exact record
 * log-wide.c       marks spans as dirty while first writes are frequent
 * log-join.c       brings copies into use
 * log-verify.c     reads copies in use back, and repairs them
 * log-copies.c     looks after copies that are not in use
 * log-look.c       looks at regions before they are overwritten
 * log-remove.c     removes copies for good
 * log-release.c    closes copies, and opens them again
 *
 * Above them are the functions that a running mirror calls: log-stamps.c, log-legs.c,
 * log-recovery.c, log-reconcile.c, log-sums.c, log-term.c, log-succession.c, log-voter-set.c
 * and log-dirty.c (writes, cleaning, the start).
 *
 * log-new.c makes a new log.  log-load.c loads an old one: log-choose.c decides which copies can
 * be believed (log-epochs.c compares two of them), and log-merge.c merges their bitmaps.
 *
 * Locks: log->lock is a leaf, and never held over I/O.  A thread that writes to the copies in use
 * sets log->leading for that time; one that works on other copies sets log->restoring, always
 * before leading.  "Locked" in the comment of a function means that it is called and returns with
 * log->lock; "but for the I/O", that it releases the lock meanwhile.
 */

#ifndef DMIO_LOG_PRIVATE_H
#define DMIO_LOG_PRIVATE_H

#include <pthread.h>

#include "base/lag.h"
#include "dm-log/dm-log.h"
#include "dm-log/log-format.h"
#include "dm-log/log-marks.h"

/* Each bitmap has three images.  wanted: the state now.  disk: what the copies in use have.
 * staged: what they will have after the commit under way.  A bit is durable if it is set in both
 * disk and staged: so a bit that a commit is clearing does not count as durable.
 */
struct log_map {
  uint64_t *wanted, *disk, *staged;
  uint64_t *doubtful;           /* out-of-sync bitmap: chunks in doubt, see dm_log_doubt */
};

struct log_leg {
  struct log_names names;       /* changed by a thread that has set both restoring and leading */
  bool is_renamed;              /* at the start, and the copies still have */
  struct log_names recorded;    /* this description, whose strings are in old_strings */
  const struct log_names *former; /* NULL, or its names until the commit of new ones has ended */
  struct log_super_leg info;    /* for the next superblock */
  uint64_t until, stamp;        /* on the copies: end of its lease; mtime of stamp, or 0 */
};

struct log_pace {
  unsigned long legs;           /* on its machine: dm_log_pair */
  struct lag_meter meter;
  bool lags, rests;
  uint64_t timed_out_at;        /* clock_now, or 0: see dm_log_watch_witnesses.  It owes a probation then, too */
  uint64_t excused_at;          /* clock_now when clients last may have waited for something else */
  uint64_t limit;               /* nsec that a write of its proof may take */
  uint64_t ban, not_before, back_since;
};

struct log_copy {
  struct io_region region;
  char *name;
  char *place;                  /* absolute path or URI, for the user; or NULL */
  const char *first_place;      /* that string before any dm_log_move_copy: its address stands for the copy */
  char *leg;                    /* id of the leg beside which it is; or NULL */
  /* Where it has its blocks.  In a small place the bitmaps are shorter than those of log->g, by
   * which blocks are numbered in memory.  Only its extension changes, under log->lock, by a thread that
   * has set restoring and leading; its volume is not kept up to date.
   */
  struct log_geometry layout;
  sector_t room;                /* up to which the extension may reach: see dm_log_resize_copy */
  unsigned int number;          /* its bit in log_super.copies */
  int labelled_leg;             /* what its label said at the start: see log_encode_label */
  unsigned int newest;          /* slot of its newer superblock: 0 or 1 */
  struct log_position known;    /* of its superblock or label, if it was out of use at the start; else zero */
  bool too_small;               /* it has no room for this log */
  bool superseded;              /* the copies in use have recorded that it is out of use */
  bool unplaced;                /* the others have to record its place before it comes into use */
  bool set_back;                /* it was restored to an older state: dm_log_is_set_back */
  bool forked;                  /* the start has found that: see log-forks.h */
  bool unread;                  /* what it holds has not been seen since the start */
  bool foreign;                 /* it must not be overwritten: warn only once */
  bool displaced;               /* another file may be in its place */
  bool was_used;                /* by this server; then: */
  unsigned int reopenings;      /* bdev_reopenings when it last came into use */
  /* Owned by log->lock: see dm_log_release. */
  bool released;                /* it must not come into use */
  struct log_pace pace;
  bool held_open;               /* released, but not closed: see bdev_is_locked_out */
  bool kept;                    /* it could not be taken out of use: warn only once */
  uint64_t lease_end;           /* of the leases that its superblocks may have */
  bool has_sums;                /* one of them may have a token: see dm_log_sums */
  bool lapse_recorded;          /* see dm_log_note_lapse */

  uint64_t doubt_until;         /* clock_now until which old writes may land there (S5) */
  uint64_t late_until;          /* clock_since_boot until which the last server's writes may land; or 0 */
  /* The last epoch found there that this log has not seen, and the legs that were in use when it
   * was first found: these were not used with that copy.  See dm_log_split_brain.
   */
  uint64_t other_epoch;
  unsigned long innocent;
};

/* What a thread needs to encode, write and read blocks.  Writing can replace the buffer by a copy: log-io.c. */
#define LOG_BUFFER_BLOCKS 32
struct log_transfer;
struct log_writer {
  unsigned char *buffer;
  GChecksum *checksum;
  struct log_transfer *transfer; /* has the buffer */
};

struct dm_log {
  /* These do not change once the log is loaded; but g and block_words do in dm_log_grow, under the lock and
   * with restoring and leading set.
   */
  struct notice_sink sink;
  void (*changed) (void *context); /* see dm_log_listen */
  void *context;
  struct log_geometry g;
  unsigned char uuid[LOG_UUID];
  char uuid_string[LOG_UUID_STRING];
  unsigned int block_words;     /* size of a set of blocks, one bit each */
  char *places[LOG_MAX_COPIES]; /* by number of the copy, as recorded when it was loaded */
  unsigned int votes;           /* log_count_votes then */
  /* Nor these, after dm_log_set_term. */
  unsigned int voters;          /* see struct dm_log_rules; as many as there were then */
  uint64_t last_sign;           /* see dm_log_last_sign */
  uint64_t old_lease_ends;      /* atomic; clock_now: see dm_log_old_lease_ends */
  struct term predecessor;      /* whose lease that is */
  bool has_yielded;             /* see log_rivals_yield */
  unsigned int quorum;          /* see dm_log_set_quorum */
  bool (*counts) (const char *identity); /* atomic: see dm_log_count_only; or NULL */
  struct term term;             /* for new superblocks; an old one that is given to another copy keeps its own */
  bool vouched;                 /* see dm_log_is_vouched */

  pthread_mutex_t lock;         /* owns what follows */
  pthread_cond_t progress;      /* a commit has made progress, or leading or restoring ended */

  unsigned int num_legs;        /* slots, some of which may be vacant */
  unsigned long vacant;         /* slots whose leg was removed, and */
  unsigned long reusable;       /* those of them that nobody uses any more */
  struct log_leg legs[LOG_MAX_LEGS + 1]; /* and LOG_RECORD, whose text is names.id */
  bool unproven;                /* see dm_log_set_unproven; for the next superblock */
  bool only_damaged;            /* likewise */
  sector_t unproven_end;        /* what this server adds by growth has never had data */
  uint32_t features;            /* see dm_log_features; likewise */
  struct log_map dirty, out_of_sync[LOG_MAX_LEGS];
  unsigned long absent;         /* legs that writes are not sent to */
  /* Copies, at the start: those that have missed the newest superblock, and those whose other slot
   * holds a torn one.
   */
  unsigned long behind, torn;
  unsigned long rejoining;      /* out of use at the start, but have missed only the last superblock */
  bool may_hand_over;           /* see log_allow_handover */
  unsigned long rolled_back;    /* legs: see dm_log_rolled_back */
  uint64_t next_rollback_check; /* clock_now: see dm_log_check_rollbacks */
  unsigned long away;           /* legs: see dm_log_set_away */
  unsigned long stumbled;       /* atomic: copies where I/O has failed, and no commit has succeeded since */
  unsigned long unwanted;       /* copies that the next commit takes out of use: log_expel */
  struct log_transfer *given_up; /* requests to copies that went out of use before they ended */

  /* For each chunk. */
  uint16_t *in_flight;          /* writes between dm_log_begin and dm_log_end */
  uint64_t *touched;            /* written since dm_log_clean_begin, or since the load if the chunk
                                 * is unreconciled */
  uint64_t *chosen;             /* clean_begin chose it to become clean */
  uint64_t *unreconciled;       /* it may differ between legs in sync */
  uint16_t *differs;            /* how often it has become unreconciled */
  struct log_wide wide;
  struct log_exact exact;

  /* Blocks of a copy that may have to be written, to set bits (in wanted but not in disk) or to
   * clear them (in disk but not in wanted).
   */
  uint64_t *sets, *clears;

  /* Changes of the superblock are counted: all so far, those up to the last commit that has begun,
   * and those that are durable.
   */
  uint64_t super_wanted, super_staged, super_durable;
  /* The same for drops of legs. */
  uint64_t drops_wanted, drops_durable;
  unsigned long maybe_in_sync;  /* legs that some copy may record as in sync */

  /* Legs that the last commit has recorded as in sync; and legs that may lack more than dirty chunks. */
  unsigned long recorded, lacking;
  /* See dm_log_unconfirmed; and whether the commit of dm_log_confirm_drops is under way. */
  uint64_t unconfirmed;
  bool is_confirming;

  /* As in struct log_super; and the seats before a change that is not durable yet, or 0.  They are changed by a
   * thread that has set restoring and leading, or by the commit that it leads.  seats is atomic for others.
   */
  uint64_t seats, former_seats;
  struct log_move move;         /* as in struct log_super; changed as the seats are */
  struct log_offer {            /* see dm_log_offer_vote; changed as the seats are */
    const char *place;          /* in old_strings; NULL once the seats have changed */
    unsigned int number;
    uint64_t leaving;           /* the seat that is to end when this one is taken, or 0 */
    bool is_open;
  } offer;
  uint32_t reserved;            /* atomic: super.reserved, once that is committed */
  uint64_t loss;                /* for the next superblock */
  uint64_t usual_nsec;          /* atomic: how long the last request to several voters has taken on most */
  struct log_leg first_record;  /* see dm_log_bind_record; its revision is 0 if there is none */
  uint64_t kept_descriptions;   /* the blocks that the last durable superblock names, or one that was tried since */
  /* Over all legs that are not absent, as the copies have it: the earliest end of a lease, and the
   * latest time of a stamp.
   */
  uint64_t lease, latest_stamp;
  bool is_written;              /* a write has begun since the start, and since nothing was dirty */
  uint64_t lead_sequence;       /* the superblock that writes wait for: see log_want_lead */
  unsigned int quiet;           /* log_super.quiet, as the copies have it */
  uint64_t sums;                /* see dm_log_sums; for the next superblock */
  struct damage_summary damage; /* for the next superblock */
  uint64_t damage_version;      /* see dm_log_set_damage */
  struct log_overruled overruled; /* for the next superblock */
  uint64_t next_sums;           /* see dm_log_clean_sums; 0: there is none */

  /* Commits, which are numbered. */
  bool leading;                 /* a thread is writing one, or keeps others from it */
  uint64_t begun;               /* the last one that was begun */
  uint64_t done, done_clears;   /* the last whose set bits, and whose cleared ones, are durable */
  unsigned int clear_waiters;   /* threads that wait until cleared bits are durable */
  bool dead;                    /* no copy can be written */
  bool ended;                   /* the server ends: see dm_log_quiesce */
  bool legs_changed;            /* since the last commit began, without a write: a leg was added,
                                 * removed, set failed, or set all out of sync */
  /* Chunks that the last server has left dirty are no change of the legs until this one uses
   * them: see log_claim_dirty.  They are CLAIMED until a commit has recorded that.
   */
  enum { LOG_DIRTY_OWN, LOG_DIRTY_INHERITED, LOG_DIRTY_CLAIMED } dirty_use;
  uint64_t loaded;              /* clock_now of the load; 0: the last server ended in order */
  uint64_t *lost;               /* chunks that are new in a volume that could not grow, or NULL: a copy
                                 * may have the superblock with the new size, so their bits stay
                                 * set on the copies */
  uint64_t late_until;          /* clock_now until which old writes may land on legs and copies that
                                 * were removed */
  bool unseen;                  /* the last server did not end in order, and a copy that it
                                 * used was not found: its writes may still reach that copy */
  /* A thread examines copies that are not in use, or adds one, and owns their fields.  It sets this
   * before leading.  Other threads that want to do so wait for progress.
   */
  bool restoring;
  uint64_t *missed;             /* blocks written by commits while a copy is being brought in */
  unsigned long current;        /* copies in use */
  unsigned long last;           /* copies that were in use last.  If the log is dead, only these can
                                 * be used again: see log-commit.c */
  unsigned long before_death;   /* current, when the log died */
  uint64_t durable_sequence;    /* of the superblock that all copies in use have */
  uint64_t durable_epoch;
  struct log_position known;    /* of the last commit; or of the superblock that was loaded */

  /* The rest, and the fields of copies in use, belong to the thread that has set leading; until
   * dm_log_start returns, to its caller.
   */
  unsigned int num_copies;      /* with those that were removed */
  struct log_copy copies[LOG_MAX_COPIES];
  GSList *old_strings;          /* of removed copies, and old names of legs: somebody may still be
                                 * reading them */
  struct log_super super;       /* the last one written, or the next */
  uint64_t *set_blocks, *clear_blocks; /* blocks that this commit writes */
  unsigned long joining;        /* copies that this commit brings into use; atomic for others */
  bool legs_change;             /* this commit records that legs have changed (legs_changed), or a
                                 * leg was recovering when it began */
  bool only_inherits;           /* dirty_use was INHERITED when this commit began */
  /* Copies, by number: those whose superblocks surely have the current epoch and no other; those
   * that may have the current epoch; those that may have the one before it.  See new_epoch.
   */
  uint64_t heard, may_have_heard, may_have_heard_last;
  struct log_writer writer;
  bool is_remade;               /* during log_remake: the last copy is known to lack its superblock */
  unsigned long unread;         /* copies that dm_log_load could not read */
  unsigned long unlabelled;     /* copies in use that have no valid label yet */
  bool copy_missing;            /* a copy in use was not found at the start, or a new epoch is due otherwise */
  uint64_t unaccounted;         /* by number: see dm_log_missing_copies */
  bool starting;                /* first commit: write blocks even if disk has them already */
  bool growing;                 /* the same for the commit of dm_log_grow */
};

/*----------------------------------------------------------------------
 * log-memory.c
 */

/* Set *ERROR to a message for the user, to be freed with g_free. */
extern void log_refuse (char **error, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 2, 3)));
extern uint64_t log_random (void);
/* Allocate a log without legs and copies.  NULL: no memory. */
extern struct dm_log *log_alloc (const struct log_geometry *g,
                                 const unsigned char *uuid);
extern bool log_map_init (struct dm_log *log, struct log_map *map);
extern void log_map_fini (struct log_map *map);
/* Locked, with restoring and leading set.  Give the bitmaps in memory so many blocks, more than they have; the
 * blocks get other numbers.  False: no memory, and they stay as they are.
 */
extern bool log_enlarge (struct dm_log *log, unsigned int map_blocks);
/* Give a copy that is not in use the layout that fits into its region. */
extern void log_lay_out (const struct dm_log *log, struct log_copy *copy);
/* Add a copy that is not in use yet. */
extern struct log_copy *log_new_copy (struct dm_log *log,
                                      const struct dm_log_copy *copy);

/* Locked.  *STRING becomes a copy of NEW; who is still reading the old one can go on. */
extern void log_replace_string (struct dm_log *log, char **string, const char *new);
/* Locked.  The copies that are closed, or will be: see dm_log_release. */
extern unsigned long log_released (const struct dm_log *log);
/* Those of COPIES, which must not be empty, that have the layout of the first of them. */
extern unsigned long log_same_layout (const struct dm_log *log, unsigned long copies);
/* Copy the strings of LEG. */
extern struct log_names log_copy_names (const struct dm_log_leg *leg);
/* Locked.  log-lapses.c: a commit is about to write the superblock to COPIES; and a start has FOUND the copy so. */
extern void log_note_leases (struct dm_log *log, unsigned long copies);
struct log_find;
extern void log_note_found (struct log_copy *copy, const struct log_find *found);
/* The leg whose label the copy is, as it is beside it; or -1.  Locked. */
extern int log_leg_of (const struct dm_log *log, const struct log_copy *copy);
/* Flag all blocks that a copy needs, except the superblocks and the label.  Locked or leading. */
extern void log_flag_all (const struct dm_log *log, uint64_t *blocks);

/* The bitmap of which a block is part, and the block's first word in it; NULL if it is part of
 * none.
 */
extern struct log_map *log_map_at (struct dm_log *log, unsigned int block,
                                   unsigned int *word);
/* The block of a copy that holds this bit of a bitmap. */
extern unsigned int log_block_of (const struct dm_log *log,
                                  const struct log_map *map, uint64_t bit);
static inline void
log_flag_block (uint64_t *blocks, unsigned int block)
{
  blocks[block / 64] |= UINT64_C (1) << block % 64;
}

/* Locked.  Copies that are out of use, but to which a block of the exact record may still be written. */
static inline unsigned long
log_exact_hanging (const struct dm_log *log)
{
  return log->exact.users > 0 ? log->exact.copies & ~log->current : 0;
}

static inline uint64_t
log_stamp_time (const struct log_super_leg *leg)
{
  return leg->stamp.valid ? leg->stamp.mtime : 0;
}

static inline bool
log_has_record (const struct dm_log *log)
{
  return log->legs[LOG_RECORD].info.revision != 0;
}

extern void log_random_uuid (unsigned char uuid[LOG_UUID]);

/* What the log records for a bdev_cache_id. */
static inline uint32_t
log_cache_id (uint64_t id)
{
  return id <= BDEV_MAX_CACHE_ID ? id : 0;
}

/* False if the copy was removed: its slot in log->copies is free. */
static inline bool
log_is_there (const struct log_copy *copy)
{
  return copy->region.bdev != NULL;
}

/* The slot in log->copies for a new copy; LOG_MAX_COPIES if there is none. */
static inline unsigned int
log_free_slot (const struct dm_log *log)
{
  unsigned int i = 0;

  while (i < log->num_copies && log_is_there (&log->copies[i]))
    i++;
  return i;
}

/* The numbers of these copies.  Locked or leading. */
static inline uint64_t
log_numbers (const struct dm_log *log, unsigned long copies)
{
  uint64_t numbers = 0;

  for (; copies != 0; copies &= copies - 1)
    numbers |= UINT64_C (1) << log->copies[__builtin_ctzl (copies)].number;
  return numbers;
}

static inline bool
log_is_majority (uint64_t numbers, uint64_t seats)
{
  return 2 * __builtin_popcountll (numbers & seats) > __builtin_popcountll (seats);
}

/* True if NUMBERS have enough of the SEATS without the two of the MOVE: see log-voters.c. */
static inline bool
log_wins_tie (uint64_t numbers, uint64_t seats, struct log_move move)
{
  return move.to != 0 &&
    2 * __builtin_popcountll (numbers & seats & ~(move.from | move.to)) >= __builtin_popcountll (seats);
}

/* How many voters there are now.  Needs no lock. */
static inline unsigned int
log_count_voters (const struct dm_log *log)
{
  const uint64_t seats = __atomic_load_n (&log->seats, __ATOMIC_RELAXED);

  return seats != 0 && log->voters != 0 ? (unsigned int) __builtin_popcountll (seats) : log->voters;
}

/* Locked or leading.  True if a commit counts that these copies have (T4, Q4). */
static inline bool
log_are_enough (const struct dm_log *log, unsigned long copies)
{
  const uint64_t numbers = log_numbers (log, copies);

  if (log->voters == 0 || log->seats == 0)
    return (unsigned int) __builtin_popcountl (copies) > log->voters / 2;
  return (log_is_majority (numbers, log->seats) || log_wins_tie (numbers, log->seats, log->move)) &&
    (log->former_seats == 0 || log_is_majority (numbers, log->former_seats));
}

/* Locked.  Those of COPIES with which a dead log can be written again.  One of those that were in use last has to take
 * part: any other has recorded less, and the last ones could not record that it came into use.  But any majority of
 * the seats will do, as no start believes fewer.
 */
static inline unsigned long
log_revivers (const struct dm_log *log, unsigned long copies)
{
  if (log->voters == 0)
    return copies & log->last;
  return (log->seats != 0 || (copies & log->last) != 0) && log_are_enough (log, copies) ? copies : 0;
}

/* Locked.  The legs that there are. */
static inline unsigned long
log_all_legs (const struct dm_log *log)
{
  return (~0UL >> (LOG_MAX_LEGS - log->num_legs)) & ~log->vacant;
}

/* The leg whose description is in the first block of SLOT, LOG_RECORD, or -1.  Locked or leading. */
static inline int
log_described_at (const struct dm_log *log, unsigned int slot)
{
  unsigned long legs = log_all_legs (log);

  for (; legs != 0; legs &= legs - 1)
    if (log->legs[__builtin_ctzl (legs)].info.described == slot)
      return __builtin_ctzl (legs);
  return log_has_record (log) && log->legs[LOG_RECORD].info.described == slot ? LOG_RECORD : -1;
}

/*----------------------------------------------------------------------
 * log-bits.c.  Locked.
 */

/* True if all BITS of a word are durable. */
static inline bool
log_is_durable (const struct log_map *map, uint64_t word, uint64_t bits)
{
  return (map->disk[word] & map->staged[word] & bits) == bits;
}

static inline void
log_set_word (struct dm_log *log, struct log_map *map, uint64_t word,
          uint64_t bits)
{
  map->wanted[word] |= bits;
  if (!log_is_durable (map, word, bits))
    log_flag_block (log->sets, log_block_of (log, map, word * 64));
}

extern void log_clear_word (struct dm_log *log, struct log_map *map,
                            uint64_t word, uint64_t bits);
/* All dirty chunks, or all chunks, are out of sync on the leg. */
extern void log_set_dirty_out_of_sync (struct dm_log *log, unsigned int leg);
extern void log_set_all_out_of_sync (struct dm_log *log, unsigned int leg);
extern bool log_has_dirty (const struct dm_log *log);
/* The chunks of these sectors: [*FIRST, *END).  Needs no lock. */
extern void log_get_chunks (const struct dm_log *log, sector_t sector,
                            sector_t count, uint64_t *first, uint64_t *end);

/*----------------------------------------------------------------------
 * log-lease.c.  Locked.  NOW is clock_date.
 */

/* Set log->lease and log->latest_stamp from those of the legs. */
extern void log_recompute_lease (struct dm_log *log);
/* True if the durable lease covers a write that begins NOW.  Else it extends the lease in memory,
 * and the caller has to commit that.
 */
extern bool log_want_lease (struct dm_log *log, uint64_t now);
/* True if it is time to extend the lease, so that no client has to wait for that.  If the clock was
 * set back, this also sets back the stamps of legs that are recovering.
 */
extern bool log_lease_is_short (struct dm_log *log, uint64_t now);
/* True if the lease ends so soon that a write may outlast it. */
extern bool log_lease_ends (const struct dm_log *log, uint64_t now);
extern void log_extend_lease (struct dm_log *log, uint64_t now);
/* The same for these LEGS, also if they are absent. */
extern void log_lease_legs (struct dm_log *log, unsigned long legs, uint64_t now);
extern void log_end_lease (struct dm_log *log);
/* If a leg has no stamp but a label: the next commit gives that a new number (L2). */
extern void log_advance_labels (struct dm_log *log);
/* Before a write: true if the legs' own copies show that they are newer than any image from the
 * time when nothing was dirty (L2).  Otherwise the next commit advances them.
 */
extern bool log_want_lead (struct dm_log *log);
extern void log_set_stamp (struct dm_log *log, unsigned int leg,
                           const struct bdev_stamp *stamp);

/*----------------------------------------------------------------------
 * log-io.c
 */

/* False: no memory.  log_writer_fini frees what there is, also then. */
extern bool log_writer_init (struct log_writer *writer);
extern void log_writer_fini (struct log_writer *writer);
/* Write N blocks of the writer's buffer to block AT of COPIES, or flush these.  One block AT
 * LOG_SUPER_AT is a superblock, and goes into the older slot of each copy.  Returns the copies
 * that failed; one that goes out of use meanwhile and does not answer counts as such.  Called without
 * the lock.
 */
extern unsigned long log_copies_io (struct dm_log *log,
                                    struct log_writer *writer,
                                    unsigned long copies, enum dm_io_op op,
                                    unsigned int flags, unsigned int at,
                                    unsigned int n);
/* Those of COPIES whose newest valid superblock has a number below SEQUENCE.  Waits as
 * log_copies_io does.  Called without the lock, by the thread that is leading.
 */
extern unsigned long log_find_older (struct dm_log *log, unsigned long copies, uint64_t sequence);
/* Locked.  The copies on which a request that was given up has not ended yet: they must not be used, closed
 * or removed.
 */
extern unsigned long log_hanging (struct dm_log *log);
/* Locked, but for the waiting: until none of COPIES is hanging. */
extern void log_await_hanging (struct dm_log *log, unsigned long copies);

/*----------------------------------------------------------------------
 * log-quorum.c.  Locked.
 */

/* See dm_log_is_short and dm_log_kept. */
extern bool log_is_short (const struct dm_log *log);
extern unsigned long log_kept (const struct dm_log *log);
/* Those of them whose drop is not just being confirmed. */
extern unsigned long log_still_kept (const struct dm_log *log);
/* See dm_log_unconfirmed.  The second is for a dead log, and acts only if a drop is not committed. */
extern void log_unconfirm (struct dm_log *log);
extern void log_defer_drops (struct dm_log *log);
/* A superblock is durable, and nobody has been told; log->recorded was BEFORE.  True if it drops legs, but has
 * reached no machine of a leg in sync.  Then these legs are kept, and another superblock has to say so.
 */
extern bool log_review_drops (struct dm_log *log, unsigned long before);

/*----------------------------------------------------------------------
 * log-voters.c.  Locked and leading; but for the first and the last, restoring is set, too.
 */

/* Those of COPIES that count for a majority.  Need not be leading. */
extern unsigned long log_seated (const struct dm_log *log, unsigned long copies);

/* True if COPY has the place and the number of an open offer.  Need not be leading. */
extern bool log_is_candidate (const struct dm_log *log, const struct log_copy *copy);

/* Locked.  The copies may have log->super, so the descriptions that it names must not be overwritten. */
extern void log_keep_descriptions (struct dm_log *log);

/* A number that no voter has, or has had lately. */
extern unsigned int log_fresh_number (const struct dm_log *log);

/* The place of COPY, which is not in use, holds a copy with a vote that has this NUMBER; or -1. */
extern void log_identify (struct dm_log *log, struct log_copy *copy, int number);

/* The oldest of COPIES, as many as those in use lack for a majority.  Need not be leading. */
extern unsigned long log_oldest_needed (const struct dm_log *log, unsigned long copies);

/* Those of COPIES that can come into use together: at most one of them has no seat yet. */
extern unsigned long log_nominate (struct dm_log *log, unsigned long copies);

/* True if each majority of SEATS has the voter with this NUMBER, or one of the copies that have RECORDED its place. */
extern bool log_can_find_voter (const struct dm_log *log, uint64_t seats, unsigned int number, unsigned long recorded);

/* Those of COPIES that a start would find, if only the copies in RECORDED have their places. */
extern unsigned long log_findable (const struct dm_log *log, unsigned long copies, unsigned long recorded);

/* The next commit brings COPIES into use, and gives a seat to the one that has none.  Returns them, but for that one
 * if it cannot have a seat now.
 */
extern unsigned long log_seat (struct dm_log *log, unsigned long copies);

/* The next commit changes the seats to these. */
extern void log_set_seats (struct dm_log *log, uint64_t seats);

/* A commit has ended on COPIES. */
extern void log_seats_done (struct dm_log *log, unsigned long copies);

/*----------------------------------------------------------------------
 * log-write.c
 */

/* Which bits are set in a block that is written. */
enum log_content {
  LOG_BEFORE_CLEARING,          /* those in disk or staged */
  LOG_AFTER_CLEARING,           /* those in staged */
  LOG_AS_ON_DISK,               /* those in disk; for a thread that need not be leading */
};
/* Write blocks to COPIES, durably.  Returns the copies that failed.  Called without the lock. */
extern unsigned long log_write_blocks (struct dm_log *log,
                                       struct log_writer *writer,
                                       unsigned long copies,
                                       const uint64_t *blocks,
                                       enum log_content content);
/* True if an old write may still land on this copy, or on any copy, over newer data (S5). */
extern bool log_is_in_doubt (const struct log_copy *copy);
extern bool log_is_doubtful (const struct dm_log *log);
/* Locked.  See dm_log_late_until. */
extern uint64_t log_late_until (const struct dm_log *log, uint64_t late);

/*----------------------------------------------------------------------
 * log-where.c
 */

/* Fill in those of the first N PLACES that are NULL, as far as this copy of the log records them. */
extern void log_read_where (const struct log_geometry *g,
                            const unsigned char *uuid,
                            const struct io_region *region,
                            const struct log_writer *writer,
                            char *places[LOG_MAX_COPIES], unsigned int n);
/* The place of the copy with this number, or NULL.  Locked, or as for log_write_where. */
extern const char *log_place_of (const struct dm_log *log, unsigned int number);

/* Locked, but for the I/O; the caller has set restoring.  As dm_log_verify, for these COPIES. */
extern unsigned int log_verify_copies (struct dm_log *log, unsigned long copies);

/* True if the copy is long enough for the blocks with places. */
extern bool log_records_places (const struct log_copy *copy);

/* Write the places of all copies to COPIES, not durably.  The caller has set leading or restoring,
 * or is the only user of the log, so that no copy is added meanwhile.  Needs no lock.
 * Returns those that have them.
 */
extern unsigned long log_write_where (struct dm_log *log,
                                      const struct log_writer *writer,
                                      unsigned long copies);

/*----------------------------------------------------------------------
 * log-room.c.  Locked, but for the I/O, by a thread that alone writes to those copies.
 */

/* Reserve what COPIES are going to need, as far as there is room. */
extern void log_reserve (struct dm_log *log, unsigned long copies);
/* Each new voter has a new number.  Reserve the places of the next ones in the copies in use. */
extern void log_reserve_locations (struct dm_log *log);
/* The copies in use that have room for the block of a description, and for the bitmaps of so many SLOTS. */
extern unsigned long log_room_for (struct dm_log *log, unsigned int described, unsigned int slots);
/* Before the first commit: legs that were renamed keep their descriptions if a copy has no room for the new ones. */
extern void log_defer_descriptions (struct dm_log *log);

/*----------------------------------------------------------------------
 * log-commit.c.  Locked, but for the I/O.
 */

/* Wait until the commit under way makes progress; if there is none, lead one. */
extern void log_step (struct dm_log *log);

/* To be called before a leg is written, or a client sees a chunk that was dirty at the start.  When
 * it returns 0, dirty chunks keep an epoch from being quiet.  -EIO: no copy can be written.
 */
extern int log_claim_dirty (struct dm_log *log);

/* When it returns 0, all that is set in memory now is durable; with CLEARS, what is cleared, too.
 * -EIO: no copy can be written.
 */
extern int log_commit (struct dm_log *log, bool clears);

/* At the start, without the lock, before other threads use the log.  Copies that are behind get
 * the ruling superblock, so that copies in use never differ by more than one superblock.  Then all
 * record that a server is running (log_super.orderly).  -EIO: no copy that was in use can be
 * written.
 */
extern int log_catch_up (struct dm_log *log);

/* Take these copies out of use.  Others must be in use. */
extern void log_expel (struct dm_log *log, unsigned long copies);
/* Wait until the commit under way has ended, and let no other begin until log_end_to_lead. */
extern void log_wait_to_lead (struct dm_log *log);
extern void log_end_to_lead (struct dm_log *log);
/* Commit the state in memory.  The caller is leading. */
extern void log_run_commit (struct dm_log *log);
/* No copy can be written: refuse all writes until one can. */
extern void log_died (struct dm_log *log);
/* Locked.  See dm_log_is_fenced. */
extern bool log_is_fenced (const struct dm_log *log);

/*----------------------------------------------------------------------
 * log-join.c.  Locked, but for the I/O, if nothing else is said.
 */

/* Write everything to these copies, with labels in the state LABEL, bring them into use, and
 * commit.  The caller has set restoring, or is the only user of the log.  Returns those of them
 * that are in use now; 0 also without memory.
 */
extern unsigned long log_bring_in (struct dm_log *log, unsigned long copies,
                                   enum log_label_state label);
/* The file of the only copy in use was deleted: create it again, and write everything to it.
 * False if that fails.
 */
extern bool log_remake (struct dm_log *log, unsigned int copy);
/* Write the labels of copies in use.  Needs no lock, but no commit may be under way. */
extern void log_put_labels (struct dm_log *log, unsigned long copies);
/* Erase these copies, which are not in use: they are copies of no log any more.  False if one
 * cannot be written.  Needs no lock.
 */
extern bool log_erase (struct dm_log *log, struct log_writer *writer,
                       unsigned long copies, enum log_label_state label);

/*----------------------------------------------------------------------
 * log-epochs.c
 */

/* True if SUPER has recorded no change of the legs that OTHER has not: OTHER has its epoch, or
 * SUPER has recorded none since the newest epoch that both have.
 */
extern bool log_knows_no_more (const struct log_super *super,
                               const struct log_super *other);
/* A new epoch, for the superblock that follows SUPER. */
extern uint64_t log_next_epoch (const struct log_super *super);
/* By generation, and then by sequence number. */
extern bool log_is_newer (const struct log_super *a, const struct log_super *b);
/* If only one of two superblocks has recorded changes of the legs that the other has not, it rules, even if the other
 * is newer.
 */
extern bool log_rules_over (const struct log_super *a, const struct log_super *b);

/*----------------------------------------------------------------------
 * log-copies.c
 */

/* Locked.  The copies that may come into use; if none is in use, see log_revivers. */
extern unsigned long log_unused_copies (struct dm_log *log);

/* Locked.  Until dm_log_start has ended: the copies that it will bring back into use, and that lack one superblock. */
static inline unsigned long
log_rejoining (const struct dm_log *log)
{
  return log->starting ? log->rejoining : 0;
}

/* COPY has come into use. */
static inline void
log_note_use (struct log_copy *copy)
{
  copy->was_used = true;
  copy->reopenings = bdev_reopenings (copy->region.bdev);
}

/* The copies that the start has found to have forked (Q7). */
extern unsigned long log_forked (const struct dm_log *log);
/* Locked.  Wait until no other thread examines copies that are not in use, and set restoring. */
extern void log_begin_to_look (struct dm_log *log);
/* Locked. */
extern void log_end_to_look (struct dm_log *log);
/* Locked, but for the I/O.  Write to all copies in use, so that one that has failed is known.  To be called
 * before a good one is taken out of use: if the others could not record that, none could be used.
 */
extern void log_try_copies (struct dm_log *log);

/*----------------------------------------------------------------------
 * log-legs.c.  Locked.
 */

extern void log_set_state (struct dm_log *log, unsigned int leg,
                           enum dm_log_state state);
extern void log_drop_legs (struct dm_log *log, unsigned long legs);

/*----------------------------------------------------------------------
 * log-slow.c, log-probation.c
 */

/* Locked.  The copies on the machines of LEGS. */
extern unsigned long log_votes_of (const struct dm_log *log, unsigned long legs);
/* Locked.  True if enough other copies are in use, and not known to be in trouble. */
extern bool log_can_do_without (const struct dm_log *log, unsigned long copies);
/* Locked.  The copies that rest from now on: the caller expels them. */
extern unsigned long log_choose_slow (struct dm_log *log);
/* With restoring set, for copy I, which may be overwritten.  False if it is still too slow. */
extern bool log_may_end_rest (struct dm_log *log, unsigned int i);

#endif /* DMIO_LOG_PRIVATE_H */
