/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The legs of a mirror: the only owner of their states, and of the sets that they are in.
 *
 * Each change of a state has one function here, which also updates the log and reports the change.
 * These functions wait for the log's commit, but hold no lock meanwhile that a drop, a client or
 * the status needs.  A parameter "leg" is a slot.
 */

#ifndef DMIO_MIRROR_MEMBERS_H
#define DMIO_MIRROR_MEMBERS_H

#include "dm-mirror/mirror-private.h"

/* Delay before a FAILED leg is retried: the first, and the longest. */
#define RETRY_FIRST_DELAY NSEC_PER_SEC
#define RETRY_LAST_DELAY (60 * NSEC_PER_SEC)
/* The longest while writes wait for the leg (Q11). */
#define RETRY_NEEDED_DELAY (5 * NSEC_PER_SEC)

#define MEMBERS_PULLED "its disk has been removed; it is taken back when it returns, under any name"

/* The facts of a leg that do not change once it is open.  They stay valid after the leg was
 * removed, and the strings until the mirror is freed.
 */
struct member {
  struct io_region region;         /* bdev NULL: not open */
  char *_Atomic name, *_Atomic id; /* these do change, when its disk returns under another name */
  bool was_written; /* writes of the last server may have been under way when that ended */
};

/*----------------------------------------------------------------------
 * Queries.  These never wait.
 */

/* The legs that can be read here (R1): those in sync, and those used in part on which none of these
 * chunks is out of sync.  With COUNT 0, only the legs in sync.
 */
extern unsigned long members_readable (const struct dm_mirror *m, sector_t sector, sector_t count);
/* The legs that are written: those in sync or recovering. */
extern unsigned long members_written (const struct dm_mirror *m);
/* True if enough of LEGS are readable here, and not unflushed, to make the quorum (W3). */
extern bool members_have_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector,
                                 sector_t count);

/* All legs that are not removed; the legs in sync; and the other legs that are written. */
extern unsigned long members_all (const struct dm_mirror *m);
extern unsigned long members_in_sync (const struct dm_mirror *m);
extern unsigned long members_recovering (const struct dm_mirror *m);
/* Legs in sync that may return data which is not durable, as a flush of them has failed or they
 * went on alone after an outage.  No chunk becomes clean until they have been rewritten (F1).
 */
extern unsigned long members_unflushed (const struct dm_mirror *m);
/* If a FAILED leg in sync has only lost its connection, and all that can be reached are unflushed,
 * returns those.  They have to pass a flush before that leg is dropped (Q15).
 */
extern unsigned long members_left_unflushed (const struct dm_mirror *m, unsigned long failed);
/* See dm_mirror_set_unopened_copies. */
extern unsigned int members_unopened_copies (const struct dm_mirror *m);
/* Legs with chunks in doubt (S5). */
extern unsigned long members_in_doubt (const struct dm_mirror *m);
/* Written legs whose device cannot be reached or has failed.  In an outage, all legs in sync are
 * offline (W4).
 */
extern unsigned long members_offline (const struct dm_mirror *m);
extern bool members_is_outage (const struct dm_mirror *m);
extern unsigned long members_write_mostly (const struct dm_mirror *m);
/* Legs that left after an error or a crash, so that their caches may show data that their media
 * lack; and those of them whose flush has failed (E1).
 */
extern unsigned long members_stale_cache (const struct dm_mirror *m);
extern unsigned long members_failed_flush (const struct dm_mirror *m);
/* Until the resync after a crash is done: the legs that are known to have kept their caches, and
 * those that are known to have lost them (E2).
 */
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
  return LOAD (members_leg (m, leg)->region.bdev);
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
  uint64_t to_copy; /* chunks that were out of sync when its last resync began */
  uint64_t left;    /* clock_date of the mirror's last write to it, if it is not written (S4) */
};
extern struct member_state members_get (struct dm_mirror *m, unsigned int leg);

/* Take a snapshot before I/O whose result counts only if the legs stay as they are.  A leg counts
 * as changed if its state changes, it becomes unflushed or larger, or chunks have to be copied to
 * it again.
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

/* A read from one of the legs.  members_end_read is true if the data from LEG is valid, because the
 * leg has been readable all the time (R1).  For that it may wait until writes to these sectors have
 * ended.  If no leg could be read, members_may_read_again says if another try may succeed.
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

/* Wait while an old write may still land in these sectors on all legs in sync (S5).  The second
 * function only says whether the first would wait.
 */
extern void members_await_doubt (struct dm_mirror *m, sector_t sector, sector_t count);
extern bool members_must_await_doubt (const struct dm_mirror *m, sector_t sector, sector_t count);
/* True if there is no quorum here, but will be when doubts have ended and the chunks have been
 * copied to the legs that are used in part.  That has failed for the legs in STUCK.
 */
extern bool members_expect_quorum (struct dm_mirror *m, unsigned long stuck, sector_t sector,
                                   sector_t count);
/* The legs that are used in part, if there is no quorum without them. */
extern unsigned long members_needed_for_quorum (const struct dm_mirror *m);
/* A write to a leg that has left the mirror has ended, AGO nanoseconds ago. */
extern void members_note_changed (struct dm_mirror *m, unsigned int leg, uint64_t ago);

/* How often legs that stayed in sync may have lost writes (F1).  members_report_loss is true if the
 * client has not been notified of the last loss: the caller does that by failing its flush.
 */
extern unsigned int members_losses (const struct dm_mirror *m);
extern bool members_report_loss (struct dm_mirror *m, struct dm_mirror_client *client);

/* Notify returning clients of the last server of a loss that the log has recorded, or that IS_NEW
 * (Q3).  members_record_loss is called regularly, so that the next server would do the same.  The
 * caller of either function commits the log.
 */
extern void members_inherit_loss (struct dm_mirror *m, bool is_new);
/* While a leg in sync has kept its cache, clients are notified of no loss.  Their next flush then
 * covers writes of the last server that may have no checksum.  So unless all legs are IN_SYNC,
 * record that no other leg may undo those writes, even after another crash (Q3).  False if the log
 * cannot record that.  No range may be locked.
 */
extern bool members_adopt_cached_writes (struct dm_mirror *m, unsigned long in_sync);
extern void members_record_loss (struct dm_mirror *m);

/* True if chunks may differ between legs in sync; and how many writes all of these legs refused. */
extern bool members_may_differ (const struct dm_mirror *m);
extern unsigned int members_differences (const struct dm_mirror *m);
/* True if the start has found such chunks, not only for a damaged sample, and the reconcile has not
 * ended since. */
extern bool members_differ_since_start (const struct dm_mirror *m);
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
  unsigned long source; /* of a reconcile or repair: the leg that was read, as a set */
  unsigned long legs;
  int errors[DM_IO_MAX_REGIONS]; /* of these legs */
};

static inline void
leg_failure_add (struct leg_failure *failure, unsigned int leg, int error)
{
  failure->legs |= 1UL << leg;
  failure->errors[leg] = error;
}

/* Call this before a disk is dropped.  It finds out whether the other disks have been pulled, too,
 * which is an outage (W4).  Does not wait.
 */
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
/* The file or disk of a written leg is gone from its location.  False if it is the last, and stays.
 * Only leg_probes_displace calls this (Q15).
 */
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
/* Record that all chunks are out of sync on a leg.  False if it is in use, or the commit fails. */
extern bool members_write_off (struct dm_mirror *m, unsigned int leg);
/* At shutdown, stop writing the recovering legs that have stamps, so that these can be recorded. */
extern void members_stop_recovering (struct dm_mirror *m);

/* In an outage, when no leg in sync can be reached (W4), go on with a leg that cannot be compared
 * with any other.  members_begin_resume and members_end_resume revive a leg in sync whose device
 * has failed, and drop all others.  If the first returns true, the second has to follow; in
 * between, the device can be opened again.  members_resume_unverified is for a leg that is back and
 * has lost nothing.
 */
extern bool members_begin_resume (struct dm_mirror *m, unsigned int leg);
extern void members_end_resume (struct dm_mirror *m, unsigned int leg);
extern void members_resume_unverified (struct dm_mirror *m, unsigned int leg);

/* Or go on with a leg that was dropped, but that the log keeps in sync (Q2, Q15).  False
 * if the leg is not kept, or cannot be reached.
 */
extern bool members_resume_kept (struct dm_mirror *m, unsigned int leg);

/* True if a leg is known to have kept, or to have lost, the cache that the log knows (Q3). */
extern bool members_has_same_cache (const struct dm_mirror *m, unsigned int leg);
extern bool members_has_other_cache (const struct dm_mirror *m, unsigned int leg);

/* A leg in sync has another cache, and has lost nothing that this server has written. */
extern void members_accept_cache (struct dm_mirror *m, unsigned int leg);
/* Samples of LEG and of SOURCE are EQUAL, or not.  False if the source may be the wrong disk. */
extern bool members_trust_source (struct dm_mirror *m, unsigned int source, unsigned int leg,
                                  bool equal);

/* The LEGS that are in sync become unflushed.  That is a loss, unless all were so already. */
extern void members_distrust (struct dm_mirror *m, unsigned long legs);
/* The dirty chunks are about to be written again to the unflushed legs.  Returns those legs. */
extern unsigned long members_begin_rewrite (struct dm_mirror *m);
/* If the rewrite is DONE, and members_losses is still LOSSES, these LEGS are no longer unflushed,
 * and the result is true.  EXCEPT is for the report.
 */
extern bool members_end_rewrite (struct dm_mirror *m, unsigned long legs, unsigned int losses,
                                 bool done, const char *except);
/* Data at SECTOR of a leg that had kept its cache has been replaced: that is a loss (E2). */
extern void members_note_undone (struct dm_mirror *m, unsigned int leg, sector_t sector);
/* These chunks, which are dirty, may differ between legs in sync from now on. */
extern void members_unreconcile (struct dm_mirror *m, sector_t sector, sector_t count);

/* members-slow.c: fail a leg that hangs, and abandon its requests.  False if it is in use, and none
 * of the ANSWERING legs can stand in.  Never waits; the caller commits the log.
 */
extern bool members_drop_hung (struct dm_mirror *m, unsigned int leg, unsigned long answering);
/* Fail a slow leg, with its copy of the log; false unless NEEDED of the QUICK ones can stand in. */
extern bool members_drop_slow (struct dm_mirror *m, unsigned int leg, unsigned long quick,
                               unsigned int needed);
/* Fail a disk whose own log copy is out of use (E6).  False if the leg is in sync, and the OTHERS
 * are too few for the quorum.  The caller calls members_await_drops.
 */
extern bool members_drop_lapsed (struct dm_mirror *m, unsigned int leg, unsigned long others,
                                 const char *reason);

/* members-wrong.c: fail the legs that have returned wrong data too often, as far as the others can
 * stand in for them (I4).  They stay failed until the user acts.
 */
extern void members_fail_wrong (struct dm_mirror *m);
/* A scrub has gone through these sectors. */
extern void members_note_scrubbed (struct dm_mirror *m, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * Legs that return: members-return.c
 */

/* members_begin_retry is true if it is time to try a leg that is FAILED or OUT_OF_SYNC.  The try
 * lasts until members_retry_later (JOB_NEVER: the leg is stuck), or until the leg's state changes.
 * If the user adds the leg meanwhile, it is due at once, and the next two functions do nothing.
 * members_hold makes the leg FAILED, and is true if the REASON is new.
 */
extern bool members_begin_retry (struct dm_mirror *m, unsigned int leg);
extern bool members_hold (struct dm_mirror *m, unsigned int leg, const char *reason);
extern void members_retry_later (struct dm_mirror *m, unsigned int leg, uint64_t delay);

/* members_recover begins to write the leg again, and is true if the leg is recovering now; PAUSED
 * is for the message.  members_join puts the leg in sync if no chunk is out of sync on it (S1).
 * STAMP was taken after VERSION, and nothing happens if the leg has changed since.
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
  unsigned int differs;  /* for a reconcile: dm_log_differs of each chunk before the copy */
};
/* Wait until the log has recorded all recovering legs, so that they may be written.  Returns a
 * version for members_end_copy.
 */
extern uint64_t members_begin_copy (struct dm_mirror *m);
/* RUN has been copied from SOURCES since VERSION, and flushed.  Record that in the log for the legs
 * that have not changed meanwhile.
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
/* Then, with a log: members_give for each leg that the user has named, members_start_leg for the
 * first state of each leg, and at last members_start.  Writes of the last server may still land on
 * the legs IN_DOUBT, for LATE nanoseconds after the start.  IS_SETTLED: the log was clean, and all
 * legs in sync are verified.
 */
extern void members_give (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *given);
extern void members_start_leg (struct dm_mirror *m, unsigned int leg, enum dm_mirror_state state,
                               const char *reason, bool is_new);
extern void members_start (struct dm_mirror *m, unsigned long in_doubt, uint64_t late,
                           bool is_settled);
/* Before members_start: set what the queries about caches return. */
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
  uint64_t date;           /* clock_date before the region was checked */
  enum dm_mirror_add add;
  bool only_missing; /* fail without a message if it is not MISSING, or the commit fails */
  bool replaces;     /* the user takes it for a new leg, so it is refused */
};
extern bool members_readmit (struct dm_mirror *m, unsigned int leg, const struct readmission *how,
                             char **error);

extern bool members_remove (struct dm_mirror *m, unsigned int leg, char **error);
/* The slots of removed legs on which no old write can land any more; and free such a slot. */
extern unsigned long members_removed (struct dm_mirror *m);
extern void members_free_slot (struct dm_mirror *m, unsigned int slot);
/* The legs whose successor is in sync. */
extern unsigned long members_replaced (struct dm_mirror *m);

/* BUSY: a request is under way on the leg.  The leg may be in use for members_may_move, but not for
 * members_move, which returns the new slot or -1.
 */
struct leg_move {
  const struct dm_mirror_leg *to;
  bool busy;
  bool verified; /* TO lacks only what the leg has missed; else all chunks are out of sync on it */
  uint64_t date; /* clock_date before that was checked */
};
extern bool members_may_move (struct dm_mirror *m, unsigned int leg, bool busy,
                              const struct dm_mirror_leg *to, char **error);
extern int members_move (struct dm_mirror *m, unsigned int leg, const struct leg_move *how,
                         char **error);
/* Like dm_mirror_grow, except that it leaves the checksums alone. */
extern int members_grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors);

static inline const char *
members_id_of (const struct dm_mirror_leg *leg)
{
  return leg->id != NULL ? leg->id : leg->name;
}

/*----------------------------------------------------------------------
 * Messages and status: members-report.c
 */

/* Report what happened to a leg: "region 1 (b.img)" and the text, which begins with a space or a
 * colon.  members_report is for changes of state.  It inserts the space itself, and appends how
 * many legs are in sync and what that means for the volume.
 */
extern void members_notify (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                            const char *fmt, ...) G_GNUC_PRINTF (4, 5);
extern void members_report (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                            const char *fmt, ...) G_GNUC_PRINTF (4, 5);
/* Count and report sectors that were written again because they were unreadable, or wrong. */
extern void members_report_rewritten (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                      sector_t count);
extern void members_report_corrected (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                      sector_t count, bool by_sum);
/* Log that a read has failed with ERROR, and what follows from that. */
extern void members_log_unread (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                sector_t count, int error, const char *consequence);
/* The same for a write that is refused, as these legs have no room (E10). */
extern void members_log_full (struct dm_mirror *m, const struct leg_failure *failure);
/* Call these regularly.  The first reports each tenth of a resync, and suppressed messages; the
 * second reports when writes begin or cease to be refused.
 */
extern void members_report_progress (struct dm_mirror *m);
extern void members_report_refusal (struct dm_mirror *m);
/* Set the legs, and why writes are refused. */
extern void members_get_status (struct dm_mirror *m, struct dm_mirror_status *status);

#endif /* DMIO_MIRROR_MEMBERS_H */
