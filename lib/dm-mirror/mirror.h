/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the parts of a mirror offer each other.  From the bottom up:
 *
 *   mirror-legs.c       names and I/O of legs
 *   mirror-report.c     tells what happens to legs
 *   mirror-idle.c       lets the threads sleep while there is nothing to do
 *   mirror-work.c       wakes, slows down, pauses and stops the copiers
 *   mirror-sets.c       sets and states of legs
 *   mirror-doubt.c      chunks in doubt (S5)
 *   mirror-partial.c    recovering legs on which only chunks in doubt are out of sync
 *   mirror-failure.c    drops legs that fail (W3, W4)
 *   mirror-damage.c     the list of damage (H3)
 *   mirror-sums.c       compares data with checksums, and sets these
 *   mirror-survey.c     reads all legs in sync, and finds out which are right
 *   mirror-mend.c       writes again to legs that are wrong (I3)
 *   mirror-verify.c     verifies what clients read, and sets the checksums of what they write (I3, I5)
 *   mirror-copy.c       copies from leg to leg
 *   mirror-rewrite.c    writes dirty chunks again to legs whose flush has failed (F1)
 *   mirror-reconcile.c  makes legs equal before they are read (R2)
 *   mirror-recovery.c   begins and ends the recovery of a leg (S1)
 *   mirror-close.c      closes legs that were removed or that the user has failed, and opens these again
 *
 * Above these are mirror-read.c and mirror-write.c, which clients call; mirror-copiers.c,
 * mirror-custodian.c, mirror-keeper.c and mirror-summer.c, which are threads that mirror-threads.c starts; and
 * mirror-check.c, mirror-assemble.c and mirror-add.c, which check legs and accept them, at the
 * start and later.  mirror-move.c, mirror-remove.c, mirror-grow.c and mirror-scrub.c do what the user wishes.
 *
 * mirror-integrity.h declares mirror-sums.c, mirror-survey.c, mirror-mend.c and mirror-verify.c.
 *
 * Locks: see mirror.c.
 */

#ifndef DMIO_MIRROR_H
#define DMIO_MIRROR_H

#include "dm-mirror/parts.h"

/*----------------------------------------------------------------------
 * mirror-legs.c
 */

/* The set of all legs, whatever their state, without those that were removed. */
static inline unsigned long
mirror_all_legs (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->existing, __ATOMIC_ACQUIRE);
}

/* The number by which the user knows a leg. */
static inline unsigned int
mirror_number (const struct dm_mirror *m, unsigned int leg)
{
  return __atomic_load_n (&m->legs[leg].number, __ATOMIC_RELAXED);
}

/* The leg with this number, label, name or id, or -1.  Called with state_lock. */
extern int mirror_find_leg (const struct dm_mirror *m, const char *text);

/* Note that the user has named this leg, and rank it after all that were named before.  Called
 * with state_lock, or before there are threads, and before the leg is used.
 */
extern void mirror_give (struct dm_mirror *m, unsigned int leg);

/* The leg of LEGS, a set that is not empty, that the user named first. */
extern unsigned int mirror_given_first (const struct dm_mirror *m,
                                        unsigned long legs);

/* The region in which a leg has these sectors of the volume. */
extern struct io_region mirror_on_leg (const struct dm_mirror *m,
                                       unsigned int leg, sector_t sector,
                                       sector_t count);
/* Tell the device of a leg how large it has to be for the next start. */
extern void mirror_need_size (const struct dm_mirror *m, unsigned int leg);
/* The legs that are used (in sync or recovering) but cannot be reached now or have failed. */
extern unsigned long mirror_offline (const struct dm_mirror *m);
extern bool mirror_device_has_failed (const struct dm_mirror *m, unsigned int leg);
/* No leg in sync can be reached (W4). */
extern bool mirror_is_outage (const struct dm_mirror *m);
/* Set the date of the last write to a leg that is no longer used to now, and have the leg stamped
 * again.  Called when a leg leaves the sets, and when a write ends that was sent to it before.
 */
extern void mirror_note_left (struct leg *l);






/*----------------------------------------------------------------------
 * mirror-status.c
 */

/* Why a write to any place would fail now, or NULL.  Takes the log's lock. */
extern const char *mirror_why_refusing (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-report.c
 */

/* Tell what happened to a leg: "region 1 (b.img)" and the text, which begins with a space or a colon.
 * mirror_report is for changes of its state.  It puts the space, and appends how many legs are in sync
 * and what that means for the volume.
 */
extern void mirror_tell (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                         const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 4, 5)));
extern void mirror_report (struct dm_mirror *m, unsigned int leg, enum notice_kind kind,
                           const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 4, 5)));
/* Add to the faults that a leg has had lately. */
extern void mirror_count_faults (struct dm_mirror *m, unsigned int leg, uint64_t count);
/* Count and tell that sectors of a leg which could not be read have been written again. */
extern void mirror_tell_rewritten (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count);
/* Log that a read of a leg has failed with ERROR, and what follows from that. */
extern void mirror_log_unread (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count, int error,
                               const char *consequence);
/* Tell of each leg of whose recovery another tenth is done.  To be called from time to time. */
extern void mirror_report_progress (struct dm_mirror *m);
/* Tell if writes are refused from now on, or no longer.  To be called from time to time. */
extern void mirror_report_refusal (struct dm_mirror *m);
/* The same, and let the watcher look, if there is one.  To be called from time to time, with no lock. */
extern void mirror_report_health (struct dm_mirror *m);
/* Log what was left out lately, as there were too many lines.  To be called from time to time. */
extern void mirror_report_left_out (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-idle.c
 */

extern bool mirror_is_idle (const struct dm_mirror *m);
/* The custodian has found nothing to do.  If it did so last time, too, and nobody has called dm_mirror_rouse since, the
 * mirror is idle.  Called with state_lock, and not once stop is set.
 */
extern void mirror_calm_down (struct dm_mirror *m);
/* Called with no lock.  Sleep until the mirror is not idle, or UNTIL (clock_now; UINT64_MAX: never).  True if it still
 * is.
 */
extern bool mirror_sleep_while_idle (struct dm_mirror *m, uint64_t until);

/*----------------------------------------------------------------------
 * mirror-work.c
 */

struct mirror_item;

/* Note that a client has sent a request: copiers leave it most of the time for a while. */
extern void mirror_note_request (struct dm_mirror *m);
extern bool mirror_clients_active (struct dm_mirror *m);
/* True if the copiers have to end. */
extern bool mirror_stopping (struct dm_mirror *m);
/* Wait for COND, but not longer than UNTIL (clock_now). */
extern void mirror_wait_until (pthread_cond_t *cond, pthread_mutex_t *lock,
                               uint64_t until);
/* Wake the copiers, and let their next pass begin at once. */
extern void mirror_wake (struct dm_mirror *m);

/* The legs to which the copiers may copy now: all; or, while they are paused, only those for which
 * requests may wait in mirror_await_part.  If there are none, no chunks are made equal either.
 */
extern unsigned long mirror_may_copy_to (const struct dm_mirror *m);
/* True if the copiers have to end, or may not copy this item now. */
extern bool mirror_must_rest (struct dm_mirror *m, const struct mirror_item *item);

/* A copier has copied BYTES since BEGUN (clock_now).  Wait until rate_limit allows the next copy
 * and, if clients are active, for twice as long as this one took: they have two thirds of the time.
 * Returns earlier if the copiers are stopped or paused.
 */
extern void mirror_pace (struct dm_mirror *m, uint64_t begun, uint64_t bytes);
/* Some other work has taken since BEGUN.  If clients are active, leave them as much time. */
extern void mirror_leave_time (struct dm_mirror *m, uint64_t begun);

/*----------------------------------------------------------------------
 * mirror-sets.c: after the start, only this file changes the states of legs and the sets in_sync,
 * recovering, partial and unflushed.  Called with state_lock, except mirror_distrust, which takes
 * it, and mirror_cannot_flush.
 */

/* A leg that stays in sync may have lost writes that were not flushed.  Writes and flushes under
 * way fail, and so does the next flush of each client that has not been told (F1).
 */
extern void mirror_note_loss (struct dm_mirror *m);

/* Change the state of a leg, and the sets accordingly.  REASON, which may be NULL, is copied.
 * mirror_fail_leg makes it FAILED and sets the time at which it is tried again, each time after a
 * longer delay.
 */
extern void mirror_set_state (struct dm_mirror *m, unsigned int leg,
                              enum dm_mirror_state state, const char *reason);
extern void mirror_fail_leg (struct dm_mirror *m, unsigned int leg,
                             const char *reason);
/* Set in_sync to LEGS.  The states of legs stay as they are. */
extern void mirror_set_in_sync (struct dm_mirror *m, unsigned long legs);
/* Set partial to LEGS. */
extern void mirror_set_partial (struct dm_mirror *m, unsigned long legs);

/* In an outage: this leg goes on, while RIVALS, which are in sync, too, are still away: see struct dm_mirror. */
extern void mirror_go_on_unseen (struct dm_mirror *m, unsigned int leg, unsigned long rivals);
/* Add a leg to the set unflushed, since a flush of it has failed and it stays in sync; or remove
 * it, since all that it may have lost has been written again.
 */
extern void mirror_set_unflushed (struct dm_mirror *m, unsigned int leg);
extern void mirror_set_flushed (struct dm_mirror *m, unsigned int leg);
/* Add those of LEGS that are in sync to unflushed.  That counts as a loss, if any is new there. */
extern void mirror_distrust (struct dm_mirror *m, unsigned long legs);
/* True if only one leg is in sync, and it is in unflushed.  Then a chunk counts as reconciled
 * without a flush: there is no other leg from which it could differ, and the loss is reported to
 * all clients.
 */
extern bool mirror_cannot_flush (const struct dm_mirror *m);

/* The source from which recovering legs were copied may have lost data since: all dirty chunks
 * are out of sync on these legs again.
 */
extern void mirror_copy_again (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-doubt.c
 */

struct mirror_failure;

/* Called with state_lock, when a change (write, discard, write zeroes) has failed on legs.  Where
 * the connection has ended, the server may still carry it out: its chunks are in doubt on that
 * leg.
 */
extern void mirror_doubt (struct dm_mirror *m,
                          const struct mirror_failure *failure);

/* Chunks in doubt (S5).
 *
 * mirror_await_doubt is called before these sectors are read or written.  If a chunk of them is
 * in doubt on all legs in sync, it waits until the doubt has ended.  mirror_must_await_doubt is
 * true if that would wait.
 *
 * mirror_begin_doubt is for writes that the last server may have left under way: until UNTIL
 * (clock_now), all chunks that are dirty, or out of sync on the leg, are in doubt on LEGS.
 * Called with state_lock, if there are threads.
 *
 * mirror_end_doubt ends the doubts whose time is over.  The keeper calls it about once a second.
 */
extern void mirror_await_doubt (struct dm_mirror *m, sector_t sector,
                                sector_t count);
extern bool mirror_must_await_doubt (struct dm_mirror *m, sector_t sector,
                                     sector_t count);
extern void mirror_begin_doubt (struct dm_mirror *m, unsigned long legs,
                                uint64_t until);
extern void mirror_end_doubt (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-partial.c
 */

/* The legs that are in sync for these sectors, so that they can be read there and count for
 * quorum=: all legs in sync, and the partial legs (see struct dm_mirror) on which none of these
 * chunks is out of sync.  With COUNT 0, only the legs in sync.
 */
extern unsigned long mirror_in_sync_for (const struct dm_mirror *m,
                                         sector_t sector, sector_t count);

/* A read of COUNT sectors from SECTOR on.  mirror_begin_reading sets the other fields; LEGS are
 * those that can be read.  When LEG has been read, mirror_is_right says if its data is valid: if
 * the leg is still in sync for these sectors (R1).  To find out, it may wait until writes to these
 * sectors have ended.
 */
struct mirror_reading {
  sector_t sector, count;
  unsigned long legs, in_sync;
  unsigned int changes;
};
extern void mirror_begin_reading (const struct dm_mirror *m,
                                  struct mirror_reading *reading);
extern bool mirror_is_right (struct dm_mirror *m,
                             const struct mirror_reading *reading,
                             unsigned int leg);

/* If no leg could be read: true if the set of partial legs has changed since
 * mirror_begin_reading, so that another try may succeed.
 */
extern bool mirror_may_read_again (const struct dm_mirror *m,
                                   const struct mirror_reading *reading);

/* Add a recovering leg to the partial legs, if only chunks in doubt are out of sync on it. */
extern void mirror_use_in_part (struct dm_mirror *m, unsigned int leg);

/* Called with no range locked, before a write to these sectors or, with COUNT 0, a flush.  If
 * there is no quorum only because chunks in doubt are out of sync on partial legs, wait for them
 * to be copied.
 */
extern void mirror_await_part (struct dm_mirror *m, sector_t sector,
                               sector_t count);

/*----------------------------------------------------------------------
 * mirror-failure.c
 */

/* A request that has failed on some legs. */
struct mirror_failure {
  enum dm_io_op op;
  sector_t sector, count;
  unsigned long legs;           /* those that failed */
  unsigned long others;         /* legs on which it succeeded */
  bool fua;                     /* it was a write with DM_IO_FUA */
  unsigned long shown;          /* if legs in sync were made equal or repaired: the leg whose data
                                 * was written to them, as a set; else 0 */
  const struct dm_io_result *results;
};

/* Log the failure, one line for each leg.  CONSEQUENCE returns what it means for a leg; DROPPED
 * are the legs that have left the sets because of it.
 */
extern void
mirror_log_failures (struct dm_mirror *m, const struct mirror_failure *failure,
                     unsigned long dropped,
                     const char *(*consequence) (struct dm_mirror *m,
                                                 unsigned int leg,
                                                 unsigned long dropped));

/* Only with a log.  Drop legs that failed: they are out of sync from now on.  But never drop all
 * legs in sync (W4): see choose_dropped.  Logs the failure.  Returns 0 when the drops are durable
 * (W3), or a negative errno.
 */
extern int mirror_failed (struct dm_mirror *m,
                          const struct mirror_failure *failure);

/* mirror_failed for the flush of one leg.  ERROR is an errno, positive. */
extern void mirror_failed_flush (struct dm_mirror *m, unsigned int leg,
                                 int error);




/* Wait until the log has recorded durably all legs that have left the sets.  Returns 0 or -EIO. */
extern int mirror_await_drops (struct dm_mirror *m);

/* In an outage: use this leg in sync again, whose device has failed, and drop all others (W4).
 * Returns false if it cannot be used now.  Only the keeper calls this.
 */
extern bool mirror_go_on_with (struct dm_mirror *m, unsigned int leg);

/* Called with state_lock.  True if the leg is in sync and no other leg in sync can be reached. */
extern bool mirror_is_last (struct dm_mirror *m, unsigned int leg);

/* The file of a leg is not in its place.  Drop the leg; and unless it was only moved record that all
 * chunks are out of sync on it, since another file is in its place or will be.  If no other leg in
 * sync can be reached, only warn.
 */
extern void mirror_displaced (struct dm_mirror *m, unsigned int leg, enum bdev_place place);

/*----------------------------------------------------------------------
 * mirror-damage.c; the rest is in mirror-damage.h.
 */


/*----------------------------------------------------------------------
 * mirror-copy.c
 */

/* Consecutive chunks that have to be copied in the same way. */
struct mirror_item {
  uint64_t first, end;
  bool reconcile;               /* make one chunk equal on all legs that are used, writing to the
                                 * source, too */
  bool rewrite;                 /* the same, but write to the source only if its flush has failed */
  unsigned int differs;         /* reconcile: dm_log_differs before the copy */
  unsigned long out_of_sync;    /* neither: the legs to copy to */
  unsigned long sources;        /* set by copying: the legs that were read */
};


/* The first chunk of the item that does not read as zero on both the source and the targets, or
 * the item's end.  The chunks before it need no copying, so a thin volume is recovered quickly.
 */
extern uint64_t mirror_zero_end (struct dm_mirror *m,
                                 struct mirror_item *item);

/* Copy an item, without a flush.  BUFFER has MIRROR_PIECE sectors.  PACED: leave time to clients,
 * and return -ECANCELED when the copiers have to end or to pause.  Returns 0, also if a target has failed, as
 * that is dropped; -ENODATA if some sectors could not be read from any leg in sync; -EIO if
 * others were not copied, or no target is left.  If an item to reconcile cannot be written to the
 * only leg in sync, that leg is distrusted (mirror_do_without), and the result is 0.
 */
extern int mirror_copy_item (struct dm_mirror *m,
                             struct mirror_item *item,
                             void *buffer, bool paced);

/* Make these sectors, at most MIRROR_PIECE, equal on all legs that are used, without a flush.
 * Returns 0, -ENODATA or -EIO, as mirror_copy_item does.
 */
extern int mirror_make_alike (struct dm_mirror *m, sector_t sector,
                              sector_t count, void *buffer);



/*----------------------------------------------------------------------
 * mirror-rewrite.c
 */

/* Write all dirty chunks again to the legs in unflushed, from another leg in sync or with what
 * they return themselves, and flush them.  Then all that they return is durable, and they leave
 * unflushed (F1).  One thread does this; others that call meanwhile wait for it.  Returns 0, also
 * if unflushed was empty; or -EIO, also if it is too early for another try.
 */
extern int mirror_rewrite (struct dm_mirror *m);
/* The same, but only if several legs are in sync.  Called before they are made equal: that ends
 * with a flush, which would fail on all legs in unflushed, and all legs but one could be dropped.
 */
extern void mirror_rewrite_several (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-reconcile.c
 */

/* Called before these sectors are read.  Those of their chunks that may differ between legs in
 * sync, since a crash or a write that failed on all of them, are made equal (R2, W4).  Returns 0
 * or a negative errno.
 */
extern int mirror_reconcile (struct dm_mirror *m, sector_t sector,
                             sector_t count);

/* Called if mirror_reconcile has failed: make only these sectors equal, since others of their
 * chunks may be unreadable.
 */
extern int mirror_reconcile_part (struct dm_mirror *m, sector_t sector,
                                  sector_t count);


/* True if none of the chunks of these sectors has to be reconciled. */
extern bool mirror_is_reconciled (struct dm_mirror *m, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * mirror-recovery.c
 */

/* Called when the mirror ends and no client writes any more: stop using those recovering legs that
 * have stamps (bdev_shows_changes), so that mirror_stamp_left can record these.
 */
extern void mirror_leave_recovering (struct dm_mirror *m);
/* Record the stamp of a leg that is no longer used, unless that was done since it left the sets
 * (S4).
 */
extern void mirror_stamp_left (struct dm_mirror *m, unsigned int leg);
/* If the server of a leg in use was away and is back, see whether the leg is still what it was, and use it
 * again or fail it.  Only the reviver calls this.
 */
extern void mirror_look_at_return (struct dm_mirror *m, unsigned int leg);
/* True if somebody else has written to a leg since it was used, as its file shows; logs that. */
extern bool mirror_was_changed (struct dm_mirror *m, unsigned int leg);
/* Begin to recover a leg that is not used.  Returns false if that is not possible now.  Only the
 * reviver calls this.
 */
extern bool mirror_begin_recovery (struct dm_mirror *m, unsigned int leg);
/* Make a recovering leg one in sync, if no chunk is out of sync on it any more (S1). */
extern void mirror_end_recovery (struct dm_mirror *m, unsigned int leg);

/*----------------------------------------------------------------------
 * mirror-close.c
 */

/* Close the leg, if it was removed; or if the user has failed it, then with the copies of the log
 * beside it.  Returns false if that is not possible now, but may be soon.  Else status says if
 * something has to stay open.
 */
extern bool mirror_close_failed (struct dm_mirror *m, unsigned int leg);
/* The same, but if it is not possible now wait for it, though not for long. */
extern void mirror_close_soon (struct dm_mirror *m, unsigned int leg);

/* Called with closing: open the leg and the copies of the log beside it again, if they are closed.
 * Returns false with a message in *ERROR if that is not possible; the leg may be open then.  Sets
 * *CHANGED if the leg was closed, and its file shows that it was changed meanwhile.
 */
extern bool mirror_open_again (struct dm_mirror *m, unsigned int leg, bool *changed,
                               char **error);

/*----------------------------------------------------------------------
 * mirror-add.c and mirror-remove.c.  Called with state_lock.
 */

/* Take a leg that the log has just recorded in SLOT. */
extern void mirror_take_new (struct dm_mirror *m, const struct dm_mirror_leg *leg,
                             unsigned int slot);
/* The log has forgotten the leg. */
extern void mirror_forget (struct dm_mirror *m, unsigned int leg);
/* The leg that takes the place of this one when it is in sync, or -1. */
extern int mirror_find_successor (struct dm_mirror *m, unsigned int leg);

/*----------------------------------------------------------------------
 * mirror-custodian.c
 */

/* The thread.  This one, and those below, are only in a mirror with a log. */
extern void *mirror_custodian (void *mirror);
/* Flush the legs, and mark dirty chunks clean that are idle (W2). */
extern void mirror_clean (struct dm_mirror *m);
/* Record the stamps of all legs that are used.  Returns false if a leg cannot be flushed or the
 * log cannot be written, or if legs have entered or left the sets meanwhile.
 */
extern bool mirror_stamp (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-copiers.c
 */

extern void *mirror_copier (void *mirror);

/*----------------------------------------------------------------------
 * mirror-check.c
 */

/* Set *ERROR to a message for the user, to be freed with g_free. */
extern void mirror_refuse (char **error, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 2, 3)));

/* The id under which the log records a leg: a string of LEG. */
extern const char *mirror_id_of (const struct dm_mirror_leg *leg);
/* True if the region with this NAME can be a leg: it is writable, still has BEFORE sectors, and its
 * size and blocks fit the volume.  Else *ERROR is a message.
 */
extern bool mirror_check_geometry (struct dm_mirror *m, const char *name,
                                   const struct io_region *region,
                                   sector_t before, char **error);

/* True if an open region with this NAME can be this leg; else *ERROR is a message.  *CHANGE says if it was
 * changed while it was not served (S4), and *STAMP is its stamp now.  May flush the region.
 */
enum mirror_change { MIRROR_UNCHANGED, MIRROR_CHANGED, MIRROR_NOT_KNOWN };
extern bool mirror_check_leg (struct dm_mirror *m, unsigned int leg,
                              const char *name, const struct io_region *region,
                              enum mirror_change *change,
                              struct bdev_stamp *stamp, char **error);

/* Compare samples of REGION, which is LEG or may be, with the leg SOURCE, only in chunks that are
 * neither dirty nor out of sync on LEG.  Returns, and sets *AT, as samples_compare does.
 */
extern int mirror_compare (struct dm_mirror *m, unsigned int source, unsigned int leg,
                           const struct io_region *region, sector_t *at);

/* True if writes of the last server may still have been under way to this leg when that ended, so
 * that they may land late (S5).
 */
extern bool mirror_may_be_late (struct dm_mirror *m, unsigned int leg,
                                const struct block_device *bdev);

/*----------------------------------------------------------------------
 * mirror-assemble.c
 */

/* Find out which legs a mirror with a log can use, and record that.  Returns false, with a message
 * in *ERROR, if the mirror must not be started.
 */
extern bool mirror_assemble (struct dm_mirror *m, unsigned int num_legs,
                             const struct dm_mirror_leg *legs, char **error);

/*----------------------------------------------------------------------
 * mirror-add.c
 */

/* May a leg that is not used be used again?  The copies of the log that belong to it decide.
 * MIRROR_SPLIT_BRAIN: one has seen changes that this mirror has not, so the user has to decide.
 * MIRROR_RETURN_LATER: one cannot be read now.  *ERROR, which must be NULL before, is a message
 * in both cases; but it stays NULL if the copy may be readable soon, as one on a server that
 * cannot be reached.
 */
enum mirror_return { MIRROR_RETURN, MIRROR_RETURN_LATER, MIRROR_SPLIT_BRAIN };
extern enum mirror_return mirror_may_return (struct dm_mirror *m,
                                             unsigned int leg,
                                             const struct block_device *bdev,
                                             char **error);

/* Use this region for a leg that was missing, so that the reviver can recover it.  Returns false
 * with a message in *ERROR if the region cannot be that leg or the log cannot be written; and
 * without one if the user has added the leg meanwhile.
 */
extern bool mirror_readmit (struct dm_mirror *m, unsigned int leg,
                            const struct io_region *region, char **error);

/*----------------------------------------------------------------------
 * mirror-remove.c
 */

/* Remove each leg whose place another has taken that is in sync now.  The reviver calls it. */
extern void mirror_finish_replacing (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-keeper.c
 */

extern void *mirror_keeper (void *mirror);
extern void *mirror_watcher (void *mirror);
extern void *mirror_reviver (void *mirror);
extern void *mirror_finder (void *mirror);

/*----------------------------------------------------------------------
 * mirror-scrub.c and mirror-summer.c
 */

/* As dm_mirror_scrub, to fill in the next checksums: also while legs recover, and from the majority if they differ.
 * -EAGAIN also if there are none to be filled in.
 */
extern int mirror_take_sums (struct dm_mirror *m, const struct dm_mirror_scrub *scrub, sector_t *count);

/* Call this after dm_log_clean_begin.  Takes the checksums that chunks have lost: by a loss of writes, or by a write to
 * a part of a block whose rest could not be read.  A chunk for which that has to wait stays dirty, so that the next
 * server would take them (I2).  Blocks that differ between legs, or have a bad sector on all, stay without.
 */
extern void mirror_retake_sums (struct dm_mirror *m);

extern bool mirror_sums_are_complete (struct dm_mirror *m);
extern void *mirror_summer (void *mirror);
/* Checksums have just been turned on: make their copies now, so that what clients write gets them at once. */
extern void mirror_make_sum_copies (struct dm_mirror *m);

/*----------------------------------------------------------------------
 * mirror-threads.c
 */

extern int mirror_start_threads (struct dm_mirror *m);
/* The same without a log: only a thread that calls the watcher, if that is needed. */
extern int mirror_start_watching (struct dm_mirror *m);
extern void mirror_stop_threads (struct dm_mirror *m);

#endif /* DMIO_MIRROR_H */
