/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume that is mirrored over several legs.
 *
 * With a log, a leg may fail: the log records which chunks are out of sync on it, also across
 * restarts and crashes, and these are copied to the leg when it is back.  Without a log the
 * mirror remembers nothing: a write that fails on any leg has failed, and that leg is not read
 * until the mirror is freed, unless it is the last.
 *
 * With a log it can also have checksums (dm-sum.h).  Then whatever is read or copied is verified,
 * and a leg that has wrong data gets the right data from another (I3, I4).
 *
 * Offsets and counts are in sectors of the volume.  Legs are in the slots that the log has for them,
 * which may differ from the order in which they are given; a parameter "leg" is a slot.  The user
 * knows a leg by its number (dm_mirror_leg_number) or a name.  Functions that wait
 * for I/O say so.  All but dm_mirror_new, dm_mirror_start and dm_mirror_free can be called by
 * many threads at once.
 */

#ifndef DMIO_DM_MIRROR_H
#define DMIO_DM_MIRROR_H

#include <stdbool.h>

#include "block-device/block-device.h"
#include "dm-io.h"
#include "dm-log/dm-log.h"
#include "dm-sum/dm-sum.h"

struct dm_mirror;

enum dm_mirror_state {
  DM_MIRROR_IN_SYNC,            /* read and written */
  DM_MIRROR_RECOVERING,         /* written, while the chunks out of sync on it are copied to it;
                                 * if all of these are in doubt (S5), its other chunks are read */
  DM_MIRROR_OUT_OF_SYNC,        /* not used, will be recovered */
  DM_MIRROR_FAILED,             /* not used: after an error, or by dm_mirror_fail */
  DM_MIRROR_MISSING,            /* could not be opened, or was not given */
  DM_MIRROR_REMOVED,            /* it is no leg any more */
};
#define DM_MIRROR_STATES (DM_MIRROR_REMOVED + 1)
extern const char *dm_mirror_state_name (enum dm_mirror_state state);

/* What dm_mirror_add copies to a region: the chunks that are out of sync; everything; or
 * everything even after a split brain, when the copy of the log that belongs to the region has
 * seen changes that this mirror has not.
 */
enum dm_mirror_add {
  DM_MIRROR_ADD,
  DM_MIRROR_ADD_FULL,
  DM_MIRROR_ADD_OVERWRITE,
};

/* What label and identity say of a region that is meant to be a leg (L3).  Its stamp and samples can only lower that.
 * VOUCHED: the bitmaps say what it lacks.  UNVERIFIED: it is not read until all of it has been compared.  FOREIGN: it is
 * not written.
 */
struct dm_mirror_verdict {
  enum dm_mirror_kind { DM_MIRROR_VOUCHED, DM_MIRROR_UNVERIFIED, DM_MIRROR_FOREIGN } kind;
  const char *why;              /* it is UNVERIFIED; a constant */
  bool is_ambiguous;            /* it may just as well be another leg */
  bool is_twin;                 /* ... which has the same identity */
  bool is_same;                 /* it has the identity that the log has recorded */
  bool is_no_source;            /* not even if no leg is vouched: it is old, or another disk */
  bool is_no_newer;             /* its own log copy has been read, and has no change that the log lacks (L8) */
  bool is_unreadable;           /* it is not open; its disk is there, but its log cannot be read */
  bool is_suspect;              /* another program has written to it, which no stamp shows */
};

/* What the owner of a mirror says of a leg that is about to return.  The mirror frees the strings. */
struct dm_mirror_admission {
  char *in_use;                 /* how somebody else uses it, such as "is mounted on /mnt"; then the rest does not count */
  int copies;                   /* 0: the copies of the log that may have been used with it are open; -EAGAIN: not yet; */
  char *no_copy;                /* or another negative errno, and why the one beside it cannot be */
  struct dm_mirror_verdict verdict;
  char *foreign;                /* NULL, or what the user has to hear of a FOREIGN one */
  const char *reason;           /* NULL, or a constant for the status of one that is refused although it is the right one */
};

/* A region that is to be a leg, and its name in messages.  The mirror copies the
 * strings.
 */
struct dm_mirror_leg {
  struct io_region region;      /* bdev NULL: it cannot be opened now */
  const char *name;
  const char *id;               /* under which the log records it; NULL: name */
  const char *label;            /* a name that the user gives it, or NULL */
  const char *identity;         /* what the region is, wherever it is, or NULL: see dm_log_leg */
  const char *options;          /* see dm_log_leg */
  struct dm_mirror_verdict verdict; /* for dm_mirror_new and dm_mirror_move; not FOREIGN */
  bool write_mostly;            /* read only if no other leg can be */
  bool is_new;                  /* for dm_mirror_new: it has never been in sync */
  bool is_left_out;             /* likewise: by the user, so dm_mirror_add replaces it while it is missing */
  enum dm_mirror_add add;       /* for dm_mirror_add */
  bool was_closed;              /* likewise: its owner has just opened it again */
  const char *replaces;         /* for dm_mirror_add: number or name of the leg whose place a new one
                                 * takes when it is in sync; or NULL */
  const char *why_missing;      /* for dm_mirror_new: why it is not open; or NULL */
};

/* Which leg is read, of those that can be. */
enum dm_mirror_read {
  DM_MIRROR_READ_BALANCE,       /* see read-balance.h */
  DM_MIRROR_READ_FIRST,         /* the first that was given to dm_mirror_new, or then to
                                 * dm_mirror_add */
};

/* A field that is zero has its default.
 * log: NULL, or what dm_log_new or dm_log_load returned.  The mirror calls dm_log_start.  The log
 *   must live as long as the mirror, which does not free it.
 * sums: NULL, or what dm_sum_new returned for that log.  The mirror calls dm_sum_start, and does not
 *   free it.
 * integrity: with sums: the mirror is to have checksums.
 * degraded: start although a leg in sync, or a copy of the log that was in use, is missing.
 * larger: the user has made legs larger, so files that are need not be compared in full for that;
 *   their sizes are to be recorded with dm_mirror_grow.
 * quorum: with a log, a write or flush succeeds only if it has succeeded on so many legs.  Legs in
 *   sync count.  For a write, a recovering leg counts, too, if only chunks in doubt (S5) are out of
 *   sync on it and the write is to none of these.  0 is 1; with a majority log, see dm_log_set_quorum.
 * reconnect_window: in nsec: see struct dm_mirror_client.
 * new_clients_after: see dm_mirror_client_init_born; 0: no client is new, as the user wishes.
 * pause: with a majority log, requests that lack a majority or the quorum wait instead of failing (Q6).
 *   Their threads call this to wait for a moment; if it returns false the request fails.  NULL: none waits.
 * resync_rate: what dm_mirror_set_rate would set.
 * admit: called by a job of the mirror before a leg that returns is used, with its id and region, and that of a leg in
 *   sync or NULL.  Fills in the ADMISSION, which is all zero.  May be NULL.
 * before_recovery: called by that job just before a recovery begins.  If all of the leg is to be
 *   overwritten, SOURCE is the region of a leg in sync, and both can be read; else it is NULL.  May be NULL.
 * track_write: called when a dm_mirror_write BEGINS and when it ends, with no lock held.  If its thread is caught (P2),
 *   another makes the second call.  May be NULL.
 * keeps_replaced: the owner removes the legs that dm_mirror_replaced returns.  Else a job of the mirror does.
 * slow: how many legs have to be left if a slow one is taken out (P3): two, one, or it never is.
 * is_superseded: true once another server has taken over (T3).  From then on no job runs, and dm_mirror_free
 *   writes nothing.  Called by any thread, with locks held.  May be NULL.
 * context: the first argument of these functions.
 * scheduler: on which its jobs run, and which must outlive it; NULL: it has one of its own.
 * sink: where its notices go.  The log has its own: dm_log_set_sink.
 */
struct dm_mirror_options {
  enum dm_mirror_read policy;
  enum dm_mirror_slow { DM_MIRROR_SLOW_AUTO, DM_MIRROR_SLOW_DROP, DM_MIRROR_SLOW_KEEP } slow;
  struct dm_log *log;
  struct dm_sum *sums;
  bool integrity;
  bool degraded;
  bool log_is_last;             /* the mirror is known not to have gone on without the copies that are there */
  bool has_state_file;          /* which will show a later start how far the log has got */
  unsigned long labelled;       /* the legs on labelled disks, whose own copies show if another server has used them */
  bool larger;
  bool read_only;               /* all devices are overlays (M4): no leg is recovered, and no job scans */
  bool keeps_legs;              /* refuse a start that would put a leg out of sync */
  bool keeps_replaced;
  bool is_thick;                /* a resync or repair makes no hole in any leg */
  bool has_no_clients;          /* so reconnect_window is left to the next server */
  unsigned int block_size;      /* at least, in bytes, whichever legs are there (L10) */
  unsigned int quorum;
  uint64_t resync_rate, reconnect_window, new_clients_after;
  bool (*pause) (void *context);
  void (*admit) (void *context, const char *id, const struct io_region *region, const struct io_region *source,
                 struct dm_mirror_admission *admission);
  void (*before_recovery) (void *context, const char *id, const struct io_region *region,
                           const struct io_region *source);
  void (*track_write) (void *context, sector_t sector, sector_t count, bool begins);
  bool (*is_superseded) (void *context);
  void *context;
  struct scheduler *scheduler;
  struct notice_sink sink;
};

/* Make a mirror over 1 to DM_IO_MAX_REGIONS legs.  Its size is what the log says; without a log,
 * that of the smallest leg, in whole blocks.  The devices must stay open until dm_mirror_free,
 * which does not close them.
 *
 * With a log, the legs are compared with what it has recorded of them (S2, S4), and the result is
 * written to it; this waits for I/O.  Returns NULL, with a message in *ERROR, to be freed with
 * g_free, if the mirror must not be started with these legs, and then nothing was written; or if
 * the log cannot be written.
 */
extern struct dm_mirror *
dm_mirror_new (unsigned int num_legs, const struct dm_mirror_leg *legs,
               const struct dm_mirror_options *options, char **error);
/* Its message for a region that is none of LEGS, which is a list of names.  To be freed with g_free. */
extern char *dm_mirror_no_leg (const struct dm_mirror_leg *leg, const char *legs);

/* Who follows the health of a mirror (health.h).  LOOK is called by jobs of the mirror, with no lock held: about
 * every second, more seldom while the mirror is idle, and never for local legs without a log.
 */
struct dm_mirror_watcher {
  void (*look) (void *context);
  void *context;
  uint64_t timeout;             /* nsec that a request to a leg may take; needed if a device is guarded */
};
/* Before dm_mirror_start. */
extern void dm_mirror_set_watcher (struct dm_mirror *mirror, const struct dm_mirror_watcher *watcher);

/* Start the jobs of the mirror, and the threads of its devices.  A process that forks has to do so before.
 * Returns 0 or a negative errno.
 */
extern int dm_mirror_start (struct dm_mirror *mirror);

/* No job runs while the mirror is whole, clean and unused.  Requests and changes of legs wake them.  Call this
 * after a change of the copies of the log, or they follow it only after some seconds.  Does not wait.
 */
extern void dm_mirror_rouse (struct dm_mirror *mirror);

/* End the jobs, flush the legs, record in the log that they are quiet, and free the mirror,
 * which may be NULL.  No request may be under way.  Waits for I/O.
 */
extern void dm_mirror_free (struct dm_mirror *mirror);

extern sector_t dm_mirror_sectors (const struct dm_mirror *mirror);

/* In bytes, the largest dm_bdev_block_size of the legs: offsets and lengths of requests have to
 * be multiples of it.
 */
extern unsigned int dm_mirror_block_size (const struct dm_mirror *mirror);

/*----------------------------------------------------------------------
 * Requests.  They wait for the I/O, and those that return bool return true if the request
 * succeeded.  RESULTS has DM_IO_MAX_REGIONS elements, which are set to the result of each leg, 0
 * also if the leg was not used.  Failures of legs have been logged when the function returns.  A
 * request can fail although no leg did: if fewer legs than the quorum are in sync, the log cannot
 * be written, or a leg that stays in sync may have lost writes meanwhile (F1).
 */

/* Read from a leg that is in sync for these sectors (R1).  If that fails, read from another; with
 * a log, the sectors are then written again to the leg that could not be read.  The same happens if a
 * block does not have its checksum; if it has that on no leg, the request fails (I3).
 */
extern bool dm_mirror_read (struct dm_mirror *mirror, void *data,
                            sector_t sector, sector_t count,
                            struct dm_io_result *results);

/* Do OP on all legs: DM_IO_WRITE, DM_IO_DISCARD or DM_IO_WRITE_ZEROES.  DATA is for DM_IO_WRITE
 * only.  Requests that overlap are done one after another, in the same order on all legs (W5).  With
 * checksums, one that covers only a part of a block fails if that block has its checksum on no leg (I5).
 */
extern bool dm_mirror_write (struct dm_mirror *mirror, enum dm_io_op op,
                             unsigned int flags, const void *data,
                             sector_t sector, sector_t count,
                             struct dm_io_result *results);

/* A client of the mirror, such as a connection.  If a leg that stays in sync may have lost writes
 * that were not flushed, the next flush of each client fails, once (F1).  If no client has been
 * told of a loss yet, one that is new is told, too: it may be an earlier client that has
 * connected again.  With a majority log, so is one that connects within reconnect_window after a
 * client of an earlier server may have missed a loss (Q3).
 */
struct dm_mirror_client {
  unsigned int told;            /* atomic: the last loss that was reported to it */
};
extern void dm_mirror_client_init (struct dm_mirror *mirror,
                                   struct dm_mirror_client *client);

/* The same for a client whose process began at BORN, in nsec of CLOCK_BOOTTIME; 0: not known.  If that is after
 * new_clients_after, and the log has DM_LOG_NEW_CLIENTS, it has been the client of no earlier server.
 */
extern void dm_mirror_client_init_born (struct dm_mirror *mirror, struct dm_mirror_client *client, uint64_t born);

/* True while that can make a difference. */
extern bool dm_mirror_asks_birth (struct dm_mirror *mirror);

extern void dm_mirror_client_end (struct dm_mirror *mirror, const struct dm_mirror_client *client);

/* Make durable all writes that have ended.  Without a log, a leg whose flush has failed fails
 * every flush after that.
 */
extern bool dm_mirror_flush (struct dm_mirror *mirror,
                             struct dm_mirror_client *client,
                             struct dm_io_result *results);

/* Flush once, for no client.  A leg that has lost writes is dropped then, or else the loss is counted. */
extern void dm_mirror_check_caches (struct dm_mirror *mirror);

/* Set at most MAX extents, from SECTOR on and in whole blocks, as bdev_extents does for a leg
 * that is in sync there (R1).  They may cover less than COUNT.  Returns how many, or a negative
 * errno.
 */
extern int dm_mirror_extents (struct dm_mirror *mirror, sector_t sector,
                              sector_t count, struct bdev_extent *extents,
                              int max);

/* Start reading into the cache what dm_mirror_read would read.  Returns
 * 0 or a negative errno.
 */
extern int dm_mirror_prefetch (struct dm_mirror *mirror, sector_t sector,
                               sector_t count);

/* True if write zeroes without DM_IO_NO_UNMAP is quick on every leg.  May wait for I/O, the first
 * time.
 */
extern bool dm_mirror_fast_zero (const struct dm_mirror *mirror);

/* True if every leg is read-only. */
extern bool dm_mirror_read_only (const struct dm_mirror *mirror);

/* True if any leg is on a disk that rotates. */
extern bool dm_mirror_rotational (const struct dm_mirror *mirror);

/*----------------------------------------------------------------------
 * The state, and changes that the user asks for
 */

struct dm_mirror_leg_status {
  unsigned int number, slot;
  char *name, *label;           /* to be freed with g_free; label: see dm_mirror_leg */
  int replaces;                 /* number of the leg whose place it takes when in sync, or -1 */
  enum dm_mirror_state state;
  uint64_t since;               /* when that began, or at least the mirror: nsec since 1970 */
  uint64_t repaired;            /* bytes that could not be read and were written again */
  uint64_t wrong;               /* bytes that were read, were wrong, and were written again */
  uint64_t faults;              /* in the last 24 hours: failures, repairs of what could not be read, and wrong
                                 * blocks */
  uint64_t oldest_request;      /* nsec for which one has been under way, at least */
  bool unreachable;             /* it is used, but its device is away */
  bool is_outbid;               /* see bdev_is_outbid */
  bool meets_member;            /* its address leads to another leg (Q1) */
  bool slow;                    /* it is in sync, and much slower than the others (P3) */
  bool unflushed;               /* it is in sync, but a flush of it has failed (F1) */
  bool cannot_flush;            /* it is used, and its server has neither flush nor FUA */
  bool on_server;               /* then its requests time out by themselves, and may queue for long (P1) */
  bool old_server;              /* see bdev_is_on_old_server */
  enum bdev_reach reach;        /* BDEV_LOCAL if it was never opened */
  struct bdev_space space;      /* as it was seen last */
  bool is_low, was_full;        /* that is little; a write has found no room there lately */
  char *why_not_replaced;       /* NULL, or why it stays although its successor is in sync */
  bool by_user;                 /* FAILED until dm_mirror_add, as by dm_mirror_fail */
  bool stuck;                   /* it does not come back before the user does something */
  uint64_t out_of_sync;         /* bytes, in whole chunks */
  uint64_t to_copy;             /* RECOVERING: out_of_sync when the recovery began */
  char *reason;                 /* NULL, or why it is not in sync or not used */
};

/* What the owner of a mirror has found wrong with a part that the mirror does not know (H4). */
enum dm_mirror_concern { DM_MIRROR_LABEL_DAMAGED, DM_MIRROR_SPARE_UNUSABLE, DM_MIRROR_COPIES_UNOPENED,
                         DM_MIRROR_STATE_UNWRITABLE, DM_MIRROR_DEVICE_FAILED, DM_MIRROR_DEVICE_MISUSED,
                         DM_MIRROR_SNAPSHOT_COPYING, DM_MIRROR_SNAPSHOT_DEGRADED, DM_MIRROR_ROLLING_BACK,
                         DM_MIRROR_VOTE_OWED,
                         DM_MIRROR_SPACE_ADVICE, /* no fault: it ends the text for a leg that is short of space */
                         DM_MIRROR_CONCERNS };

struct dm_mirror_status {
  unsigned int num_legs, in_sync, quorum;
  uint64_t size, chunk;         /* bytes */
  uint64_t to_reconcile;        /* bytes that may differ after a crash */
  uint64_t compared;            /* bytes that resync and reconcile have gone through since the start */
  uint64_t copied;              /* bytes that were written from leg to leg since the start */
  uint64_t rate;                /* bytes per second compared, lately */
  uint64_t rate_limit;          /* see dm_mirror_set_rate */
  unsigned int log_copies, log_copies_all; /* in use, and all; 0, 0: no log */
  struct dm_log_copy_status copies[DM_IO_MAX_REGIONS]; /* all */
  unsigned int log_copies_unopened; /* further ones, which have not been reached since the start */
  unsigned int log_voters;      /* see struct dm_log_rules */
  const char *uuid;             /* of the log, or NULL */
  bool integrity;               /* it has checksums: */
  unsigned int sum_copies;      /* in so many copies, */
  unsigned int sum_copies_all;  /* of so many that there should be, */
  uint64_t to_sum;              /* but not yet of so many bytes */
  bool sums_refusing;           /* it has copies that are up to date, but can write none */
  bool sums_lack_room;          /* see struct dm_sum_status */
  uint64_t lost;                /* how often a block was needed that has its checksum on no leg */
  uint64_t unverified;          /* bytes that were served, copied or taken without their checksums (E8) */
  bool reconciling;             /* to_reconcile is not 0, or the last of it is not recorded yet */
  uint64_t damaged[DAMAGE_KINDS]; /* bytes in the list of damage (H3) */
  bool damaged_exactly;         /* else these are upper limits */
  uint64_t damage_version;      /* grows when that list changes */
  uint64_t timeout;             /* of the watcher */
  const char *refusing;         /* why writes fail now, or NULL */
  const char *concerns[DM_MIRROR_CONCERNS]; /* see dm_mirror_set_concern; the mirror's own */
  struct dm_mirror_leg_status legs[DM_IO_MAX_REGIONS];
};

/* Set *STATUS, whose strings dm_mirror_status_clear frees.  Never waits for I/O. */
extern void dm_mirror_get_status (struct dm_mirror *mirror,
                                  struct dm_mirror_status *status);
extern void dm_mirror_status_clear (struct dm_mirror_status *status);

/* For the status: TEXT, which is copied, or NULL; and how many copies of the log the user has named that are not open. */
extern void dm_mirror_set_concern (struct dm_mirror *mirror, enum dm_mirror_concern concern, const char *text);
extern void dm_mirror_set_unopened_copies (struct dm_mirror *mirror, unsigned int copies);

/* Sets of slots.  Never waits. */
struct dm_mirror_slots {
  unsigned long in_sync;
  unsigned long used;           /* in sync, or recovering */
  unsigned long answering;      /* used, and not away */
  unsigned long out_of_sync;    /* they wait for their resync to begin */
  unsigned long missing;
  unsigned long by_user;        /* see struct dm_mirror_leg_status */
  unsigned long current_at_start; /* in sync by their metadata, whatever samples showed */
};

extern struct dm_mirror_slots dm_mirror_get_slots (struct dm_mirror *mirror);

/* True if all legs are in sync and can be reached, none has lost writes that are still to be
 * written to it again (F1), and nothing is left to be reconciled.
 */
extern bool dm_mirror_is_in_sync (struct dm_mirror *mirror);

/* The number of slots: no leg is in a slot behind them. */
extern unsigned int dm_mirror_num_legs (struct dm_mirror *mirror);
/* How many legs there are. */
extern unsigned int dm_mirror_count_legs (struct dm_mirror *mirror);
extern unsigned int dm_mirror_leg_number (struct dm_mirror *mirror,
                                          unsigned int leg);

/* The id of a leg, also of one that was removed.  The string is the mirror's own. */
extern const char *dm_mirror_leg_id (struct dm_mirror *mirror, unsigned int leg);

/* The leg with this number, label, name or id, or -1. */
extern int dm_mirror_find_leg (struct dm_mirror *mirror, const char *text);

/* Stop using a leg until dm_mirror_add; both are only for a mirror with a log.
 * Waits until that is recorded.  Returns 0; -EBUSY if the leg is in sync and no other such leg can be
 * reached; -EDOM if a majority log needs it for the quorum; -ENODEV if it is missing; -ENOENT if it was removed; -EIO if the log cannot be written.  If
 * somebody else changes the leg after this, all of it is compared when it is added.
 */
extern int dm_mirror_fail (struct dm_mirror *mirror, unsigned int leg);
/* The same, but only for the time until dm_mirror_move or dm_mirror_add: after a restart the leg is used
 * again.
 */
extern int dm_mirror_set_aside (struct dm_mirror *mirror, unsigned int leg);
/* The data of a leg that is away is gone, for this REASON: record that it lacks all.  False if it is in use, or the last in
 * sync, or if that cannot be recorded.
 */
extern bool dm_mirror_write_off (struct dm_mirror *mirror, unsigned int leg, const char *reason);

/* Add a new leg, or use one again that is FAILED or MISSING; the mirror then recovers it.  Copies
 * the chunks that are out of sync, which are all of a new leg or one that was changed, or more if
 * LEG->add says so.  Waits for I/O.  If the mirror has the leg open, LEG->region is not used;
 * else its device must stay open until dm_mirror_free.  Only one thread at a time may add the
 * same leg.  Returns the leg's number; or -1 with a message in *ERROR, which must be NULL before,
 * to be freed with g_free.
 */
extern int dm_mirror_add (struct dm_mirror *mirror,
                          const struct dm_mirror_leg *leg, char **error);

/* The REGION of a leg that is MISSING has been opened, and is not foreign: the mirror examines and recovers it.  False if
 * it does not take it, with a message unless the leg has changed its state meanwhile, or the log cannot be
 * written: then it may be offered again at once.  Waits for I/O.
 */
extern bool dm_mirror_attach (struct dm_mirror *mirror, unsigned int leg, const struct io_region *region, char **error);

/* The disk of a leg was pulled and closed, and is back.  The owner calls the first before it opens that again; if that
 * returns true, it was the last in sync, and requests wait until the second.  What it had in its cache counts as lost,
 * also if no request has met its absence.  They wait for I/O.
 */
extern bool dm_mirror_begin_return (struct dm_mirror *mirror, unsigned int leg);
extern void dm_mirror_end_return (struct dm_mirror *mirror, unsigned int leg);

/* The mirror opens and closes no leg.  Its owner closes one that is unused (bdev_release) when it is not busy, after
 * dm_mirror_before_close; but not during dm_mirror_add, dm_mirror_move, dm_mirror_grow or dm_mirror_free_slot, of which
 * it calls one at a time.  dm_mirror_note_open: for the status, why the leg stays open; a constant, or NULL.
 */
struct dm_mirror_use {
  struct block_device *bdev;    /* NULL: the slot has none, and the rest is zero */
  const char *name;
  bool is_removed;
  bool is_unused;               /* removed, or FAILED until dm_mirror_add */
  bool is_busy, hangs;          /* requests are under way; they have been given up (P2) */
};
extern struct dm_mirror_use dm_mirror_get_use (struct dm_mirror *mirror, unsigned int leg);
extern void dm_mirror_before_close (struct dm_mirror *mirror, unsigned int leg);
extern void dm_mirror_note_open (struct dm_mirror *mirror, unsigned int leg, const char *why);

/* The disk of a leg has got another name.  Its ID has to be recorded in the log first. */
extern void dm_mirror_set_place (struct dm_mirror *mirror, unsigned int leg, const char *name, const char *id);

/* For the status of a leg that is not used: WHY a disk or file that claims to be it is left as it is (L8).  IS_STUCK:
 * that is the leg's own, so only the user can bring the leg back.
 */
extern void dm_mirror_note_left (struct dm_mirror *mirror, unsigned int leg, const char *why, bool is_stuck);

/* The legs whose successors are in sync, and which are to be removed; and WHY one cannot be, or NULL. */
extern unsigned long dm_mirror_replaced (struct dm_mirror *mirror);
extern void dm_mirror_note_not_replaced (struct dm_mirror *mirror, unsigned int leg, const char *why);

/* True if dm_mirror_add would try it now, for a leg that is new.  Changes nothing. */
extern bool dm_mirror_may_add (struct dm_mirror *mirror, const struct dm_mirror_leg *leg, char **error);

/* Forget a leg: it is no longer written, and not known after this.  If another leg was to replace it,
 * that one has its number from now on.  Waits until that is recorded.
 * Returns 0, or -1 with a message in *ERROR, to be freed with g_free: the leg is the last in sync, or
 * is being replaced by one that is not in sync yet; or the log cannot be written.
 */
extern int dm_mirror_remove (struct dm_mirror *mirror, unsigned int leg,
                             char **error);
/* Before a leg in sync is removed: repair the listed blocks, which only it may have right (S7).  False, with a
 * message in *ERROR, if the leg is still needed.  Waits for I/O.
 */
extern bool dm_mirror_hand_over (struct dm_mirror *mirror, unsigned int leg, char **error);
/* True if dm_mirror_remove would try it now. */
extern bool dm_mirror_may_remove (struct dm_mirror *mirror, unsigned int leg,
                                  char **error);
/* True if no request is under way on a leg that was removed, nor on its server (S5), and its device is
 * released: so the same file or export can be a leg again.  The device has to stay open until
 * dm_mirror_free or dm_mirror_free_slot all the same.
 */
extern bool dm_mirror_is_closed (struct dm_mirror *mirror, unsigned int leg);
/* Call this before a leg is added or moves, until it returns -1.  Else it returns the slot of a removed leg, not
 * one of KEPT, to which no request or job refers any more: its device can be closed, and a new leg may get it.
 */
extern int dm_mirror_free_slot (struct dm_mirror *mirror, unsigned long kept);

/* The data of a leg is at another place now, TO: a file was moved, or copied by another program.
 *
 * dm_mirror_may_move changes nothing, and the leg may be in use.  It is false if the leg cannot be spared,
 * or if TO does not fit, is blank, or has other data in most samples.  Waits for I/O.
 *
 * dm_mirror_move comes after that, when the leg is not used.  It is then recovered at TO.  Only the very
 * same file, disk or export, unchanged, lacks just what the leg has missed; any other is compared in full.
 * Returns a new slot; or -1, and then nothing has changed.  The leg keeps its number, and its label unless TO
 * has one.  Both set *ERROR to a message, to be freed with g_free, if they fail.
 */
extern bool dm_mirror_may_move (struct dm_mirror *mirror, unsigned int leg,
                                const struct dm_mirror_leg *to, char **error);
extern int dm_mirror_move (struct dm_mirror *mirror, unsigned int leg,
                           const struct dm_mirror_leg *to, char **error);

/* The leg that is to take the place of this one when it is in sync, or -1. */
extern int dm_mirror_find_replacement (struct dm_mirror *mirror, unsigned int leg);

/* Give a leg another label.  Returns 0, or -1 with a message in *ERROR, to be freed with g_free. */
extern int dm_mirror_rename (struct dm_mirror *mirror, unsigned int leg,
                             const char *label, char **error);

/* Call these around a change of the size or allocation of a leg's file, which would else pass for an outside write (S6).
 * dm_mirror_grow has to follow.
 */
extern void dm_mirror_begin_enlarge (struct dm_mirror *mirror, unsigned int leg);
extern void dm_mirror_end_enlarge (struct dm_mirror *mirror, unsigned int leg);

/* The volume gets larger, or has its old size but regions have others: see dm_log_grow.  Requests may go
 * beyond the old end when it returns 0.
 */
extern int dm_mirror_grow (struct dm_mirror *mirror, sector_t volume,
                           const sector_t *sectors);

/* How fast legs are recovered and made equal; both are only for a mirror with a log, take effect at
 * once, and last until dm_mirror_free.
 *
 * dm_mirror_set_rate: at most RATE bytes per second are compared; 0: no limit.
 *
 * dm_mirror_set_paused: copy nothing until this is called again with PAUSED false.  What clients
 * need goes on: chunks are made equal before they are read (R2), what was lost is written again
 * (F1), and if requests have to wait for a copy, it is made.
 */
extern void dm_mirror_set_rate (struct dm_mirror *mirror, uint64_t rate);
extern void dm_mirror_set_paused (struct dm_mirror *mirror, bool paused);
extern bool dm_mirror_is_paused (const struct dm_mirror *mirror);

/* Before checksums are turned off: repair what only they can decide.  False if that would take long. */
extern bool dm_mirror_may_end_integrity (struct dm_mirror *mirror, char **error);

/* Turn checksums on or off; only for a mirror with sums, after dm_mirror_start.  A job of the mirror takes
 * them from the legs.  Returns what dm_sum_turn does.
 */
extern int dm_mirror_set_integrity (struct dm_mirror *mirror, bool on);

/*----------------------------------------------------------------------
 * Damage (H3).  The log has a summary of the list, which a start takes for the list.
 */

/* Set *LIST, which is empty without a log.  Does not wait. */
extern void dm_mirror_get_damage (struct dm_mirror *mirror, struct damage_list *list);

/* List a block as skipped on all legs (S7).  False if the log cannot take it.  Waits for I/O. */
extern bool dm_mirror_give_up (struct dm_mirror *mirror, sector_t sector, sector_t count);

/* LIST was kept elsewhere: use it, if the log has its summary and no damage has come or gone since the start. */
extern void dm_mirror_restore_damage (struct dm_mirror *mirror, const struct damage_list *list);

/*----------------------------------------------------------------------
 * Scrub
 */

/* Consecutive sectors in which legs differ in the same way, from each other or from the checksums.  The sets
 * have bit i for slot i.
 */
struct dm_mirror_difference {
  sector_t sector, count;
  unsigned long legs;           /* those that were compared */
  unsigned long wrong;          /* of these, those that are wrong, perhaps all; 0: nobody knows */
  bool by_sum;                  /* the checksums say so; else the majority does, or the user */
  bool repaired;                /* they are right now, or not in sync any more */
};

struct dm_mirror_scrub {
  bool repair;                  /* write again to the legs that are known to be wrong */
  int from;                     /* -1; or, with repair, the leg that is right wherever no leg has the checksum */
  /* Called for each difference, in order, with no lock held. */
  void (*found) (void *context, const struct dm_mirror_difference *difference);
  void *context;
};

/* Compare the legs in sync with each other, and with the checksums if there are any, from SECTOR on, which is
 * below dm_mirror_sectors.  Checksums that are not known are taken where the legs agree.  Only for a mirror with
 * a log.  Waits for I/O; if clients are active it leaves them two thirds of the time.  Sets *COUNT to how many sectors
 * were dealt with, and returns
 *   0        they were compared,
 *   1        all legs have zeroes there, and nothing had to be read,
 *   -EIO     they cannot be read from any leg,
 *   -EAGAIN  none were, since there is nothing to compare a leg with, one is recovering or cannot be reached,
 *            they may differ there since a crash (R2), or old writes may still land (S5): try again later.
 */
extern int dm_mirror_scrub (struct dm_mirror *mirror, const struct dm_mirror_scrub *scrub, sector_t sector,
                            sector_t *count);

#endif /* DMIO_DM_MIRROR_H */
