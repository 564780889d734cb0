/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The state behind members.h, for members*.c alone.
 *
 * lock owns all fields that change, and is never held over I/O.  The sets of legs are read without
 * it.  A change is made in the log's memory under the same lock, so that both see one order; the
 * commit is awaited afterwards.  A leg that fails first leaves the sets, so that it is not read,
 * and is durably out of sync before a request that depends on it succeeds (W3).  A leg that joins
 * is recorded first, and then enters in_sync (S1).
 *
 * admission is taken before lock by code that lets a leg in, changes the table or records stamps,
 * and is held over its commits.  So only drops can come between such a commit and its result.
 */

#ifndef DMIO_MIRROR_MEMBERS_PRIVATE_H
#define DMIO_MIRROR_MEMBERS_PRIVATE_H

#include <stdint.h>

#include "base/day-count.h"
#include "base/ratelimit.h"
#include "dm-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"

/* wrong-ranges.c keeps the ranges where a leg has returned wrong data in the last 24 hours (I4).
 * Ranges that touch or nearly touch count as one, since one stray write is one fault, however long
 * it is.  The caller locks.  NOW is clock_now.
 */

/* A leg with this many wrong ranges is failed.  No more are kept. */
#define WRONG_RANGES_LIMIT 128

struct wrong_range {
  sector_t begin, end;
  uint64_t forget_at; /* 0: the entry is free */
};

/* RANGES has WRONG_RANGES_LIMIT elements, at first zero.  For counting it may be NULL. */
extern void wrong_ranges_add (struct wrong_range *ranges, sector_t sector, sector_t count,
                              uint64_t now);
extern unsigned int wrong_ranges_count (const struct wrong_range *ranges, uint64_t now);

#define REASON_CONDEMNED "it has returned wrong data too often"

struct leg {
  struct member member;
  unsigned int number;  /* atomic: as the user knows it; changes if it replaces another leg */
  unsigned int rank;    /* in the order in which legs were given */
  bool given;           /* the user named it, so a MISSING leg may be reopened */
  bool is_left_out;     /* see struct dm_mirror_leg */
  sector_t scrubbed_to; /* the present scrub has read all of it up to there */
  unsigned long scrubbed_beside; /* the legs that the last scrub has read in full, if this one had
                                    too many wrong_ranges at its end */
  char *label;                   /* a name that the user gave it, or NULL */
  int replaces;                  /* the leg whose place it takes when it is in sync, or -1 */
  char *why_not_replaced;
  const char *why_open; /* see dm_mirror_note_open */

  enum dm_mirror_state state;  /* REMOVED also for a slot that has no leg yet */
  char *reason;                /* why it is not in sync, or NULL */
  uint64_t since;              /* clock_date when the state began */
  uint64_t changed_at;         /* see members_changed_since */
  bool by_user, is_new;        /* see struct member_state */
  unsigned int fails, failing; /* calls of members_fail: all, and those that wait for a commit */
  bool stuck;                  /* it is not retried: the user has to do something */
  bool awaits_log;             /* it is retried as soon as the log can be written */
  uint64_t retry_at, delay;    /* the next try, JOB_NEVER during one; and the delay after that */
  uint64_t doubt_until;        /* until when writes of the last server may land (S5) */
  uint64_t left;               /* atomic: see struct member_state */
  bool unstamped;              /* atomic: the log has no stamp of the leg since it left */

  uint64_t to_copy;         /* chunks out of sync when this resync began */
  unsigned int tenths;      /* the progress that was reported last */
  uint64_t repaired, wrong; /* see struct dm_mirror_leg_status */
  struct day_count faults;
  struct wrong_range *wrong_ranges; /* or NULL */
};

struct members {
  /* Atomic to read. */
  unsigned long all, in_sync, recovering, unflushed, in_doubt, write_mostly;
  unsigned long suspect; /* not owned by lock */
  unsigned long stale_cache, failed_flush, kept_cache, lost_cache;
  unsigned long refused_flush; /* of failed_flush: not just because the connection ended */
  unsigned long partial;       /* recovering legs on which only chunks in doubt are out of sync */
  unsigned int num_legs, partial_changes;
  unsigned int losses, losses_notified; /* the count, and the last that a client was notified of */
  unsigned int differences;
  bool may_differ, differ_since_start;
  bool reported_refusal;    /* the last report was that writes are refused */
  unsigned long unreported; /* atomic: see members_report_failed */

  pthread_mutex_t admission, lock;
  pthread_cond_t changed;           /* a state has changed, or a doubt or resuming has ended */
  unsigned int clients, unnotified; /* all; with a majority, those that a loss is still owed to */
  bool has_adopted;                 /* atomic: see members_adopt_cached_writes */
  uint64_t lost_at;                 /* CLOCK_BOOTTIME of the last loss of this server */
  uint64_t old_before, old_until;   /* CLOCK_BOOTTIME, clock_now: see notify_old_programs */
  uint64_t notify_until;            /* clock_now: clients that connect earlier are notified */
  uint64_t version;                 /* counts changes of legs */
  uint64_t join_barrier;            /* a leg that was stamped before this version must not join */
  const char *concerns[DM_MIRROR_CONCERNS]; /* see dm_mirror_set_concern; stored in strings */
  unsigned int unopened_copies;
  bool resuming;                                /* see members_begin_resume */
  unsigned long in_sync_before, partial_before; /* while that is set */
  /* unverified: the leg that went on after an outage, which may be another disk, and the legs
   * copied from it.  absent_peers: the legs that were in sync with it, and are still away.  A peer
   * that differs is not overwritten without the user's consent.
   */
  unsigned long unverified, absent_peers;
  unsigned long removed; /* slots that are not free yet */
  GStringChunk *strings; /* names and ids of legs, each once */
  unsigned int num_given;
  uint64_t started, doubt_ended; /* clock_now */
  struct ratelimit *failures, *lines;
  struct leg legs[DM_IO_MAX_REGIONS];
};

/* Take the lock, and wait until no leg is resuming.  members_lock_now does not wait for that. */
extern struct members *members_lock (struct dm_mirror *m);

static inline struct members *
members_lock_now (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->members->lock);
  return m->members;
}

static inline void
members_unlock (struct dm_mirror *m)
{
  pthread_mutex_unlock (&m->members->lock);
}

/* Take and release both locks. */
static inline struct members *
members_admit (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->members->admission);
  return members_lock (m);
}

static inline void
members_end_admit (struct dm_mirror *m)
{
  members_unlock (m);
  pthread_mutex_unlock (&m->members->admission);
}

/* The rest is called with the lock. */

/* dm_log_commit.  The lock is released meanwhile, so legs may be dropped. */
static inline int
members_commit (struct dm_mirror *m)
{
  members_unlock (m);
  const int r = dm_log_commit (m->log);
  members_lock (m);
  return r;
}

/* Only this function changes the state of a leg, and the sets with it.  REASON is copied. */
extern void members_set_state (struct dm_mirror *m, unsigned int leg, enum dm_mirror_state state,
                               const char *reason);
/* LEGS become FAILED, also in the log, and are retried after a delay that grows each time. */
extern void members_set_failed (struct dm_mirror *m, unsigned long legs, const char *reason);
extern void members_set_partial (struct members *ms, unsigned long legs);
/* A leg that stays in sync may have lost writes that were not flushed.  Writes and flushes under
 * way fail, and so does the next flush of each client (F1).
 */
extern void members_note_loss (struct dm_mirror *m);
/* The same for a write of the last server.  No write of this server is lost. */
extern void members_announce_loss (struct dm_mirror *m);
/* The source of a resync may have lost data since it was read.  So all dirty chunks become out of
 * sync on the recovering legs again.
 */
extern void members_copy_again (struct dm_mirror *m);
/* Until when old writes may land on the leg. */
extern uint64_t members_late_until (const struct leg *l);
/* True if the leg is in sync, and no other leg in sync can be reached.  Suspect legs do not count,
 * unless this leg is suspect, too.  The only kept leg counts as in sync (Q15).
 */
extern bool members_is_last (const struct dm_mirror *m, unsigned int leg);
/* The leg that takes the place of this one when it is in sync, or -1. */
extern int members_successor (const struct members *ms, unsigned int leg);

static inline void
members_mark_changed (struct members *ms, unsigned int leg)
{
  ms->legs[leg].changed_at = ++ms->version;
}

static inline unsigned long
members_changed (const struct members *ms, uint64_t since)
{
  unsigned long legs = 0;

  for (unsigned int i = 0; i < ms->num_legs; i++)
    legs |= ms->legs[i].changed_at > since ? 1UL << i : 0;
  return legs;
}

/* True if the leg is open but not written, and does not wait for the user. */
static inline bool
members_may_return (const struct leg *l)
{
  return (l->state == DM_MIRROR_FAILED || l->state == DM_MIRROR_OUT_OF_SYNC) && !l->by_user &&
         l->failing == 0;
}

/* Called without the lock. */
extern void members_log_failure (struct dm_mirror *m, const struct leg_failure *failure,
                                 unsigned int leg, const char *consequence);
extern void members_count_wrong (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                 sector_t count);
extern void members_report_failed (struct dm_mirror *m, unsigned long legs);

#endif /* DMIO_MIRROR_MEMBERS_PRIVATE_H */
