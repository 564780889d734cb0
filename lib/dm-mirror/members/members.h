/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The legs of a mirror: the only owner of their states, and of the sets that they are in.
 *
 * Each change of a state has one function here, which also updates the log and reports it.  Those
 * wait for the log's commit, but hold no lock meanwhile that a drop, a client or the status needs.
 * A parameter "leg" is a slot.
 */

#ifndef DMIO_MIRROR_MEMBERS_H
#define DMIO_MIRROR_MEMBERS_H

#include "dm-mirror/mirror-private.h"

/* Delay before a FAILED leg is retried: the first, and the longest. */
#define RETRY_FIRST_DELAY NSEC_PER_SEC
#define RETRY_LAST_DELAY (60 * NSEC_PER_SEC)

#define MEMBERS_PULLED "its disk has been removed; it is taken back when it returns, under any name"

/* What does not change of a leg, once it is open.  It stays valid after the leg was removed; its
 * strings for ever. */
struct member {
  struct io_region region; /* bdev NULL: not open */
  char *name, *id;
  bool was_written; /* writes of the last server may have been under way when that ended */
};

/*----------------------------------------------------------------------
 * Questions.  These never wait.
 */

/* Which legs can be read here (R1)?  Those in sync, and those used in part on which none of these
 * chunks is out of sync.  With COUNT 0, only the former.
 */
extern unsigned long members_readable (const struct dm_mirror *m, sector_t sector, sector_t count);
/* Which are written?  Those in sync or recovering. */
extern unsigned long members_written (const struct dm_mirror *m);
/* Do enough of LEGS count for the quorum here (W3)?  Those that are readable and not unflushed. */
extern bool members_have_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector,
                                 sector_t count);

/* All but removed ones; those that are readable everywhere; and the other written ones. */
extern unsigned long members_all (const struct dm_mirror *m);
extern unsigned long members_in_sync (const struct dm_mirror *m);
extern unsigned long members_recovering (const struct dm_mirror *m);
/* Legs in sync that may return data which is not durable, as a flush of them has failed or they
 * went on alone after an outage.  No chunk becomes clean until they have been rewritten (F1).
 */
extern unsigned long members_unflushed (const struct dm_mirror *m);
/* See dm_mirror_set_unopened_copies. */
extern unsigned int members_unopened_copies (const struct dm_mirror *m);
/* Legs with chunks in doubt (S5). */
extern unsigned long members_in_doubt (const struct dm_mirror *m);
/* Written legs whose device cannot be reached or has failed.  An outage: all in sync are (W4). */
extern unsigned long members_offline (const struct dm_mirror *m);
extern bool members_is_outage (const struct dm_mirror *m);
extern unsigned long members_write_mostly (const struct dm_mirror *m);
/* Legs that are not in sync, and whose caches may show what their media lack, as they left after an
 * error or a crash; and those of them whose flush has failed (E1). */
extern unsigned long members_stale_cache (const struct dm_mirror *m);
extern unsigned long members_failed_flush (const struct dm_mirror *m);
/* Until all is equal after a crash: the legs that are known to have kept their caches, and those
 * that are known to have lost them (E2). */
extern unsigned long members_kept_cache (const struct dm_mirror *m);
extern unsigned long members_lost_cache (const struct dm_mirror *m);
/* Legs to which another program may have written.  outside-writes.c alone sets them. */
extern unsigned long members_suspect (const struct dm_mirror *m);
extern void members_set_suspect (struct dm_mirror *m, unsigned long legs);
/* The leg of LEGS, a set that is not empty, that the user named first. */
extern unsigned int members_given_first (const struct dm_mirror *m, unsigned long legs);

extern const struct member *members_leg (const struct dm_mirror *m, unsigned int leg);

/* The legs in sync that are not offline. */
static inline unsigned long
members_reachable (const struct dm_mirror *m)
{
  return members_in_sync (m) & ~members_offline (m);
}

static inline struct block_device *
members_bdev (const struct dm_mirror *m, unsigned int leg)
{
  return members_leg (m, leg)->region.bdev;
}

static inline bool
members_device_has_failed (const struct dm_mirror *m, unsigned int leg)
{
  return LOAD (members_bdev (m, leg)->failed);
}

struct member_state {
  enum dm_mirror_state state;
  bool is_open;
  bool by_user;     /* it is not retried until the user adds it */
  bool is_new;      /* as far as is known, it has never been in sync */
  uint64_t to_copy; /* chunks that were out of sync when its last recovery began */
  uint64_t left;    /* clock_date of the mirror's last write to it, if it is not written (S4) */
};
extern struct member_state members_get (struct dm_mirror *m, unsigned int leg);

/* Taken before I/O whose result counts only if the legs have stayed as they were.  A leg changes
 * with its state; and if it becomes unflushed or larger, or chunks have to be copied to it again.
 */
struct members_snapshot {
  uint64_t version;
  unsigned long written, unflushed;
};
extern struct members_snapshot members_snapshot (struct dm_mirror *m);
extern unsigned long members_changed_since (struct dm_mirror *m, uint64_t version);

/*----------------------------------------------------------------------
 * Requests of clients
 */

/* A read of one of LEGS.  members_end_read says if what LEG has returned is valid: if it has been
 * readable all the time (R1).  For that it may wait until writes to these sectors have ended.  If
 * no leg could be read, members_may_read_again says if another try may succeed.
 */
struct members_read {
  sector_t sector, count;
  unsigned long legs, in_sync;
  unsigned int partial_changes;
};
extern struct members_read members_begin_read (const struct dm_mirror *m, sector_t sector,
                                               sector_t count);
extern bool members_end_read (struct dm_mirror *m, const struct members_read *r, unsigned int leg);
extern bool members_may_read_again (struct dm_mirror *m, const struct members_read *r);

/* Wait while a chunk of these sectors is in doubt on all legs in sync (S5); and would that wait? */
extern void members_await_doubt (struct dm_mirror *m, sector_t sector, sector_t count);
extern bool members_must_await_doubt (const struct dm_mirror *m, sector_t sector, sector_t count);
/* True if there is no quorum here, but will be when doubts have ended and the chunks have been
 * copied to the legs that are used in part.  That has failed for the legs in STUCK.
 */
extern bool members_expect_quorum (struct dm_mirror *m, unsigned long stuck, sector_t sector,
                                   sector_t count);
/* The legs that are used in part, if there is no quorum without them. */
extern unsigned long members_needed_for_quorum (const struct dm_mirror *m);
/* A change of a leg that is no longer written has ended, so many nanoseconds AGO. */
extern void members_note_changed (struct dm_mirror *m, unsigned int leg, uint64_t ago);

/* How often legs that stayed in sync may have lost writes (F1).  members_report_loss is true if
 * the client has not been told of the last: the caller does that now, by failing its flush.
 */
extern unsigned int members_losses (const struct dm_mirror *m);
extern bool members_report_loss (struct dm_mirror *m, struct dm_mirror_client *client);

/* Q3: tell clients of the last server, who return, of a loss that the log has, or that IS_NEW.  And
 * every second: see to it that the next server would.  Both are for dm_log_commit. */
extern void members_inherit_loss (struct dm_mirror *m, bool is_new);
/* Clients are told of no loss while a leg in sync has kept its cache.  Their next flush then covers
 * writes of the last server that perhaps no checksum has.  If only these legs are IN_SYNC, record
 * that no other may undo those, also after another crash (Q3).  False if the log cannot.  No range
 * may be locked.
 */
extern bool members_adopt_cached_writes (struct dm_mirror *m, unsigned long in_sync);
extern void members_record_loss (struct dm_mirror *m);

/* True if chunks may differ between legs in sync; how many writes all of these have refused. */
extern bool members_may_differ (const struct dm_mirror *m);
extern unsigned int members_differences (const struct dm_mirror *m);
/* How many of these sectors come before the first chunk that may differ. */
extern sector_t members_count_equal (const struct dm_mirror *m, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * Legs that leave: members-drop.c
 */

/* A request that has failed on some legs. */
struct leg_failure {
  enum dm_io_op op;
  sector_t sector, count;
  bool fua;
  unsigned long source; /* if legs in sync were made equal or repaired: whose data, as a set */
  unsigned long legs;
  int errors[DM_IO_MAX_REGIONS]; /* of these */
};

static inline void
leg_failure_add (struct leg_failure *failure, unsigned int leg, int error)
{
  failure->legs |= 1UL << leg;
  failure->errors[leg] = error;
}

/* Before a disk is dropped: if the others have been pulled, too, that is an outage (W4).  Does not
 * wait. */
extern void members_notice_pulls (struct dm_mirror *m);

/* Drop the legs that failed, but never all that are in sync (W4).  Returns 0 when that is durable
 * (W3); -EIO if the log cannot be written, or there is none.
 */
extern int members_drop (struct dm_mirror *m, const struct leg_failure *failure);
/* The same for the flush of one leg.  ERROR is an errno, positive. */
extern void members_drop_unflushed (struct dm_mirror *m, unsigned int leg, int error);
/* Wait until all drops so far are durable.  Returns 0 or -EIO. */
extern int members_await_drops (struct dm_mirror *m);
/* As dm_mirror_fail.  LASTING: also after a restart. */
extern int members_fail (struct dm_mirror *m, unsigned int leg, bool lasting);
/* The file of a written leg is not in its place.  False if the leg stays: it is the last. */
extern bool members_displace (struct dm_mirror *m, unsigned int leg, enum bdev_place place);

/* A leg that returns has not passed its checks.  It fails, unless it is the only one in sync or the
 * user has failed or removed it; returns whether it did.
 */
enum rejection {
  REJECT_FOR_NOW,
  REJECT_DATA,        /* all chunks are out of sync on it */
  REJECT_UNTIL_ADDED, /* the user has to decide, also after a restart */
};
extern bool members_reject (struct dm_mirror *m, unsigned int leg, enum rejection how,
                            const char *reason);
/* Record that all is out of sync on a leg.  False if it is written, or the log cannot be. */
extern bool members_write_off (struct dm_mirror *m, unsigned int leg);
/* The mirror ends: stop writing recovering legs that have stamps, so that these can be recorded. */
extern void members_stop_recovering (struct dm_mirror *m);

/* In an outage (W4): revive a leg in sync whose device has failed, and drop all others.  Or use one
 * that is back and has lost nothing.  Neither can be compared with anything.  If the first
 * returns true, the second has to follow; in between, the device can be opened again.
 */
extern bool members_begin_resume (struct dm_mirror *m, unsigned int leg);
extern void members_end_resume (struct dm_mirror *m, unsigned int leg);
extern void members_resume_unverified (struct dm_mirror *m, unsigned int leg);

/* Or go on with one that was dropped, but is kept (Q2), and can be reached.  False if it is not. */
extern bool members_resume_kept (struct dm_mirror *m, unsigned int leg);

/* True if a leg is known to have kept, or to have lost, the cache that the log knows (Q3). */
extern bool members_has_same_cache (const struct dm_mirror *m, unsigned int leg);
extern bool members_has_other_cache (const struct dm_mirror *m, unsigned int leg);

/* A leg in sync has another cache, and has lost nothing that this server has written. */
extern void members_accept_cache (struct dm_mirror *m, unsigned int leg);
/* Samples of LEG and of SOURCE are EQUAL, or not.  False if the source may be the wrong disk. */
extern bool members_trust_source (struct dm_mirror *m, unsigned int source, unsigned int leg,
                                  bool equal);

/* Those of LEGS that are in sync become unflushed.  That is a loss, if any was not before. */
extern void members_distrust (struct dm_mirror *m, unsigned long legs);
/* The dirty chunks are about to be written again to the unflushed legs, which it returns. */
extern unsigned long members_begin_rewrite (struct dm_mirror *m);
/* If that has been DONE, and members_losses is still LOSSES, these LEGS are no longer unflushed,
 * and it returns true.  EXCEPT is for the report.
 */
extern bool members_end_rewrite (struct dm_mirror *m, unsigned long legs, unsigned int losses,
                                 bool done, const char *except);
/* Data at SECTOR of a leg that had kept its cache has been replaced: that is a loss (E2). */
extern void members_note_undone (struct dm_mirror *m, unsigned int leg, sector_t sector);
/* These chunks, which are dirty, may differ between legs in sync from now on. */
extern void members_unreconcile (struct dm_mirror *m, sector_t sector, sector_t count);

/* members-slow.c.  Fail a leg that hangs, and give its device up; false if it is used, and none of
 * the ANSWERING legs can stand in.  That never waits, and is for dm_log_commit.
 */
extern bool members_drop_hung (struct dm_mirror *m, unsigned int leg, unsigned long answering);
/* Fail a slow leg, with its copy of the log; false unless NEEDED of the QUICK ones can stand in. */
extern bool members_drop_slow (struct dm_mirror *m, unsigned int leg, unsigned long quick,
                               unsigned int needed);
/* Fail a disk whose own copy of the log has lapsed (E6); false if it is in sync, and the quorum
 * cannot do with the OTHERS.  For members_await_drops.
 */
extern bool members_drop_lapsed (struct dm_mirror *m, unsigned int leg, unsigned long others,
                                 const char *reason);

/* members-wrong.c.  Fail the legs of which members_report_corrected has told too often, as far as
 * the others can stand in for them (I4).  They wait for the user.
 */
extern void members_fail_wrong (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * Legs that return: members-return.c
 */

/* True if it is time to try a leg that is FAILED or OUT_OF_SYNC.  The try lasts until
 * members_retry_later (JOB_NEVER: it is stuck), or until the leg's state changes.  If the user adds
 * the leg meanwhile it is due at once, and the next two functions do nothing.  members_hold makes
 * the leg FAILED; true if it had another reason before.
 */
extern bool members_begin_retry (struct dm_mirror *m, unsigned int leg);
extern bool members_hold (struct dm_mirror *m, unsigned int leg, const char *reason);
extern void members_retry_later (struct dm_mirror *m, unsigned int leg, uint64_t delay);

/* Write the leg again, or let it be in sync if no chunk is out of sync on it (S1).  STAMP was taken
 * after VERSION, and nothing happens if the leg has changed since.  True if it is recovering now.
 * PAUSED is for the message.
 */
extern bool members_recover (struct dm_mirror *m, unsigned int leg, uint64_t version,
                             const struct bdev_stamp *stamp, bool paused);
extern void members_join (struct dm_mirror *m, unsigned int leg, uint64_t version,
                          const struct bdev_stamp *stamp);
/* Read a recovering leg, too, if only chunks in doubt are out of sync on it. */
extern void members_use_in_part (struct dm_mirror *m, unsigned int leg);
/* End the doubts whose time is over. */
extern void members_end_doubts (struct dm_mirror *m);

/* Consecutive chunks that are copied in the same way. */
struct chunk_run {
  uint64_t first, end;
  unsigned long targets; /* recovering legs; 0: they are reconciled */
  unsigned int differs;  /* then: dm_log_differs of each before the copy */
};
/* A version, once the log has recorded all legs that are recovering, so that they may be written.
 */
extern uint64_t members_begin_copy (struct dm_mirror *m);
/* RUN has been copied from SOURCES since then, and flushed: tell the log, as far as the legs have
 * not changed.
 */
extern void members_end_copy (struct dm_mirror *m, uint64_t version, unsigned long sources,
                              const struct chunk_run *run);
/* Clear members_may_differ if no chunk is left to be reconciled. */
extern void members_end_reconcile (struct dm_mirror *m);

/* Record STAMPS of the legs that were written at SINCE (S4).  False if these have changed, or the
 * log cannot be written.
 */
extern bool members_record_stamps (struct dm_mirror *m, const struct members_snapshot *since,
                                   const struct bdev_stamp *stamps);
/* Take and record the stamp of a leg that is no longer written, unless that was done since. */
extern bool members_awaits_stamp (struct dm_mirror *m, unsigned int leg);
extern void members_stamp_left (struct dm_mirror *m, unsigned int leg);

/*----------------------------------------------------------------------
 * The table of legs: members-table.c.  Functions with ERROR set it if they fail.
 */

/* At the start.  Takes the legs that the log has; or, without one, LEGS, which are all in sync. */
extern void members_init (struct dm_mirror *m, unsigned int num_legs,
                          const struct dm_mirror_leg *legs);
extern void members_fini (struct dm_mirror *m);
/* Then, with a log: the user has named this leg; its first state; and all have one.  Writes of the
 * last server may still land on the legs IN_DOUBT, for LATE after the start.
 */
extern void members_give (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *given);
extern void members_start_leg (struct dm_mirror *m, unsigned int leg, enum dm_mirror_state state,
                               const char *reason, bool is_new);
extern void members_start (struct dm_mirror *m, unsigned long in_doubt, uint64_t late);
/* Before that: what the questions about caches are to answer. */
extern void members_set_caches (struct dm_mirror *m, unsigned long stale_cache, unsigned long kept,
                                unsigned long lost);

/* Returns the slot or -1.  REPLACED: the leg that the user wants to replace, or -1. */
extern int members_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, int replaced,
                        char **error);
extern bool members_may_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, int replaced,
                             char **error);

/* Let a leg that is FAILED or MISSING be retried at once. */
struct readmission {
  struct io_region region; /* used if the leg has none open */
  uint64_t date;           /* clock_date before that was checked */
  enum dm_mirror_add add;
  bool only_missing; /* if it is not, fail without a message */
  bool replaces;     /* the user takes it for a new leg, so it is refused */
};
extern bool members_readmit (struct dm_mirror *m, unsigned int leg, const struct readmission *how,
                             char **error);

extern bool members_remove (struct dm_mirror *m, unsigned int leg, char **error);
/* The slots of removed legs on which no doubt is left; and let a new leg have one of them. */
extern unsigned long members_removed (struct dm_mirror *m);
extern void members_free_slot (struct dm_mirror *m, unsigned int slot);
/* The legs whose successor is in sync. */
extern unsigned long members_replaced (struct dm_mirror *m);

/* BUSY: a request is under way on the leg.  It may be in use for members_may_move, but not for
 * members_move, which returns the new slot or -1.
 */
struct leg_move {
  const struct dm_mirror_leg *to;
  bool busy;
  bool vouched;  /* TO lacks only what the leg has missed; else all chunks are out of sync on it */
  uint64_t date; /* clock_date before that was checked */
};
extern bool members_may_move (struct dm_mirror *m, unsigned int leg, bool busy,
                              const struct dm_mirror_leg *to, char **error);
extern int members_move (struct dm_mirror *m, unsigned int leg, const struct leg_move *how,
                         char **error);
/* As dm_mirror_grow, but for the checksums. */
extern int members_grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors);

static inline const char *
members_id_of (const struct dm_mirror_leg *leg)
{
  return leg->id != NULL ? leg->id : leg->name;
}

/*----------------------------------------------------------------------
 * Messages and status: members-report.c
 */

/* Tell what happened to a leg: "region 1 (b.img)" and the text, which begins with a space or a
 * colon.  members_report is for its state.  It puts the space, and appends how many legs are in
 * sync and what that means for the volume.
 */
extern void members_notify (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                            const char *fmt, ...) G_GNUC_PRINTF (4, 5);
extern void members_report (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                            const char *fmt, ...) G_GNUC_PRINTF (4, 5);
/* Count and tell that sectors have been written again which could not be read, or were wrong. */
extern void members_report_rewritten (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                      sector_t count);
extern void members_report_corrected (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                      sector_t count, bool by_sum);
/* Log that a read has failed with ERROR, and what follows from that. */
extern void members_log_unread (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                sector_t count, int error, const char *consequence);
/* The same for a write that is refused, as these legs have no room (E10). */
extern void members_log_full (struct dm_mirror *m, const struct leg_failure *failure);
/* From time to time: tell of each tenth of a recovery, and of lines that were left out; and whether
 * writes are refused.
 */
extern void members_report_progress (struct dm_mirror *m);
extern void members_report_refusal (struct dm_mirror *m);
/* Set the legs, and why writes are refused. */
extern void members_get_status (struct dm_mirror *m, struct dm_mirror_status *status);

#endif /* DMIO_MIRROR_MEMBERS_H */
