/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The data of a mirror: its legs, the sets that they are in, and the work of the copiers.  The
 * comment in mirror.c describes the locks, the one in mirror.h what each file does.
 */

#ifndef DMIO_MIRROR_TYPES_H
#define DMIO_MIRROR_TYPES_H

#include <pthread.h>

#include "base/clock.h"
#include "base/day-count.h"
#include "base/failure-log.h"
#include "base/ratelimit.h"
#include "base/notice.h"
#include "dm-mirror/dm-mirror.h"
#include "dm-mirror/range-lock.h"
#include "dm-mirror/read-balance.h"

/* How many threads copy. */
#define MIRROR_COPIERS 4

/* How many sectors are copied at once, under one range lock. */
#define MIRROR_PIECE 2048

/* Delay before a FAILED leg is retried: first, and maximum.  For a MISSING leg it does not grow. */
#define MIRROR_FIRST_DELAY NSEC_PER_SEC
#define MIRROR_LAST_DELAY (60 * NSEC_PER_SEC)

struct leg {
  struct io_region region;      /* set before the leg is used first; bdev NULL: not open */
  char *name, *id;
  unsigned int number;          /* atomic: by which the user knows it; it changes if the leg takes the
                                 * place of another */
  unsigned int place;           /* its rank in the order in which legs were given */
  bool given;                   /* the user named it, so a MISSING leg may be reopened */
  bool was_written;             /* writes of the last server to it may have been under way when that
                                 * server ended */

  /* Owned by state_lock. */
  char *label;                  /* a name that the user gave it, or NULL */
  int replaces;                 /* the leg whose place it takes when it is in sync, or -1 */
  enum dm_mirror_state state;
  bool by_user;                 /* the user failed it: the reviver does not retry it */
  bool stuck;                   /* it is not retried: the user has to do something */
  bool is_new;                  /* as far as is known, it has never been in sync */
  char *reason;                 /* why it is not in sync, or NULL */
  const char *why_open;         /* why it is not closed although the user has failed it; or NULL */
  char *why_not_replaced;       /* its successor is in sync, but it could not be removed; or NULL */
  uint64_t retry_at, delay;     /* FAILED, MISSING: the next try (clock_now), and the delay
                                 * after that, in nsec */
  uint64_t unseen_since;        /* clock_now since when the leg's return waits for a copy of
                                 * the log that cannot be reached; or 0 */
  unsigned int recoveries;      /* grows when the state changes or chunks have to be copied again:
                                 * tells one recovery from the next */
  uint64_t to_copy;             /* chunks out of sync when this recovery began */
  unsigned int tenths;          /* of these, copied: what mirror_report_progress told last */
  uint64_t since;               /* clock_date when the state began; 0: with the mirror */
  uint64_t doubt_until;         /* clock_now until when writes of the last server may land, so
                                 * that chunks are in doubt (S5) */

  struct day_count faults;      /* see struct dm_mirror_leg_status; owned by report_lock */
  bool displaced;               /* the custodian's: it has warned that the file was replaced */

  /* Atomic: the date (clock_date) of the last write to a leg that is no longer used.  A file with
   * a later mtime was changed by somebody else (S4).
   */
  uint64_t left;
  uint64_t repaired;            /* atomic: bytes that could not be read and were written again */
  uint64_t wrong;               /* atomic: bytes that were wrong and were written again */
  unsigned int closings;        /* atomic: how often it was closed; see mirror-close.c */
  bool unstamped;               /* atomic: the log has no stamp of the leg since it left */
};

/* What the copiers share.  In a pass they go once through all chunks. */
struct mirror_work {
  pthread_mutex_t lock;         /* owns the rest; only the log's lock is taken below it */
  pthread_cond_t changed;       /* there is something to copy, or stop is set */
  bool stop;                    /* atomic: the copiers have to end */
  uint64_t cursor;              /* the next chunk to look at in this pass */
  bool in_pass;
  unsigned int busy;            /* copiers at work: what they have copied may not be recorded yet */
  bool stuck;                   /* this pass skipped chunks that could not be copied, */
  unsigned long unread;         /* which are out of sync on these legs */
  uint64_t not_before;          /* clock_now: the next pass does not begin earlier */
  uint64_t rate_limit;          /* bytes per second; 0: none */
  uint64_t rate_at;             /* clock_now: rate_limit allows the next copy then */
  bool paused;                  /* atomic: by dm_mirror_set_paused */
};

/* See mirror-idle.c. */
struct mirror_idle {
  pthread_mutex_t lock;
  pthread_cond_t ended;
  enum mirror_activity { MIRROR_BUSY, MIRROR_QUIET, MIRROR_IDLE } state; /* atomic */
};

struct dm_mirror {
  unsigned int num_legs;        /* atomic: slots for legs in use; grows, under state_lock */
  unsigned long existing;       /* atomic: slots with a leg that was not removed; changed under
                                 * state_lock */
  unsigned int num_given;       /* legs that the user named; owned by state_lock */
  sector_t sectors;             /* atomic: see mirror_sectors */
  unsigned int block_size;
  struct dm_log *log;           /* or NULL */
  struct dm_sum *sums;          /* or NULL */
  struct dm_mirror_options options;
  unsigned int quorum;
  struct range_locks ranges[1];
  struct range_locks reconciling; /* chunks that a reader is making equal */
  struct ratelimit *failures;
  struct ratelimit *lines;      /* about the states of legs, and about their data */
  struct leg_io *leg_io;

  pthread_mutex_t state_lock;
  pthread_cond_t state_changed; /* a state or a set has changed, chunks are no longer in doubt, or
                                 * stop is set */
  /* Sets of legs, bit i for leg i: atomic to read, changed under state_lock. */
  unsigned long in_sync;        /* legs in sync */
  unsigned long recovering;     /* legs that are written, but not yet in sync */
  unsigned long in_doubt;       /* legs with chunks in doubt (S5) */
  unsigned long partial;        /* recovering legs on which only chunks in doubt are out of sync */
  /* Legs in sync that may return data which is not durable, as a flush of them has failed or they
   * went on alone after an outage.  They count for no quorum, and no chunk becomes clean, until
   * mirror_rewrite has written the dirty chunks to them again.  They stay in sync only because no
   * other leg was, or because a write with FUA has failed on all legs in sync.
   */
  unsigned long unflushed;
  /* Owned by state_lock: the leg that went on after an outage with nothing to compare it with, so that it may
   * be another disk, and those copied from it; and its rivals, which were in sync, too, and still away.  A
   * rival that differs is not overwritten without the user's word.
   */
  unsigned long unseen, rivals;
  unsigned int stampings;       /* owned by state_lock: how often mirror_stamp succeeded */
  unsigned int rewrites;        /* owned by state_lock: how often mirror_rewrite tried */
  unsigned int partial_changes; /* atomic: how often partial has changed */
  uint64_t doubt_ended;         /* owned by state_lock: clock_now of the last end of doubt */
  unsigned long write_mostly;   /* atomic: legs that are read only if no other can be */
  bool active;                  /* atomic: a client's request came since this was reset */
  uint64_t active_until;        /* atomic: clients count as active until then (clock_now) */
  /* Atomic: how often legs that stayed in sync may have lost writes (F1), and the last of these
   * losses that was reported to any client.
   */
  unsigned int losses, losses_told;
  unsigned int differences;     /* atomic: how many writes all legs in sync have refused */
  uint64_t started;             /* clock_now when the mirror was assembled */
  uint64_t began;               /* clock_date of that */
  uint64_t outage_since;        /* the keeper's: clock_now when it saw an outage begin; or 0 */
  unsigned int unopened_copies; /* atomic: see struct dm_mirror_options */
  bool unreconciled;            /* atomic: chunks may differ between legs in sync */
  uint64_t rate;                /* atomic: bytes copied per second, lately */

  pthread_mutex_t rewriting;    /* one thread rewrites at a time; owns the next three */
  uint64_t rewrite_at, rewrite_delay; /* the next try (clock_now), and the delay after it */
  unsigned int rewrite_losses;  /* losses when these two were last reset: a new loss resets them */

  struct mirror_work work;
  struct mirror_idle idle;
  struct mirror_damage *damage; /* see mirror-damage.h; NULL without a log */
  struct dm_mirror_watcher watcher;
  pthread_mutex_t report_lock;  /* a leaf */
  bool told_refusal;            /* atomic: the last that was told is that writes are refused */
  bool stop;                    /* owned by state_lock: all threads but the copiers have to end */
  /* One thread at a time closes legs and their copies of the log, or opens them again.  Taken before
   * all others, and for long.
   */
  pthread_mutex_t closing;
  bool has_summer;              /* owned by state_lock: that thread has been started */
  unsigned int num_threads;
  pthread_t threads[MIRROR_COPIERS + 6];
  struct leg legs[DM_IO_MAX_REGIONS];
};

#define FIRST(set) ((unsigned int) __builtin_ctzl (set))
#define COUNT(set) ((unsigned int) __builtin_popcountl (set))
#define FOR_EACH_LEG(i, set)                                            \
  for (unsigned long i##_left = (set), i = 0;                           \
       i##_left != 0 && (i = FIRST (i##_left), 1);                      \
       i##_left &= i##_left - 1)

/*----------------------------------------------------------------------
 * The sets, as they are now
 */

static inline unsigned long
mirror_in_sync (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->in_sync, __ATOMIC_ACQUIRE);
}

static inline unsigned long
mirror_recovering (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->recovering, __ATOMIC_ACQUIRE);
}

static inline unsigned long
mirror_unflushed (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->unflushed, __ATOMIC_ACQUIRE);
}

/* Legs that are written. */
static inline unsigned long
mirror_used (const struct dm_mirror *m)
{
  /* Read recovering first: a leg that joins enters in_sync before it leaves recovering, so it is
   * seen in one of them.
   */
  unsigned long recovering = mirror_recovering (m);

  return mirror_in_sync (m) | recovering;
}

/* The legs of A that are not in B; or A, if there are none. */
static inline unsigned long
preferably_not (unsigned long a, unsigned long b)
{
  return (a & ~b) != 0 ? a & ~b : a;
}

/* The volume can grow at any time. */
static inline sector_t
mirror_sectors (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->sectors, __ATOMIC_ACQUIRE);
}

static inline uint64_t
mirror_chunks (const struct dm_mirror *m)
{
  return (mirror_sectors (m) + dm_log_chunk (m->log) - 1) / dm_log_chunk (m->log);
}

#endif /* DMIO_MIRROR_TYPES_H */
