/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The log of a mirror records which chunks of the volume may differ between legs, and which
 * legs are in sync.  It survives a crash, in several copies.  dmio-log(5) and log-format.h
 * describe the format of a copy; log-describe.h reads one offline.
 *
 * Each chunk has a bit "dirty" (a write may have reached only some legs) and for each leg a bit
 * "out of sync" (the leg has missed a write there).  An absent leg is one to which writes are
 * not sent.
 *
 * Legs are in slots: bit i of a set of legs is the leg in slot i, and a parameter "leg" is a slot.  A
 * leg stays in its slot until it is removed.  The number by which the user knows a leg is first that
 * of its slot, but a leg that replaces another gets the other's number.  Sectors and counts are those
 * of the volume.  Functions that return int return 0 or a negative errno
 * if their comment says nothing else.  They can be called by many threads at once, except for
 * dm_log_start, dm_log_free and functions that have to be called before dm_log_start.  What makes
 * something durable waits for I/O to the copies.
 *
 * Changes of the states and stamps of legs that are "for dm_log_commit" never wait: so the caller can
 * make them under a lock of its own, and wait without it.
 */

#ifndef DMIO_DM_LOG_H
#define DMIO_DM_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/damage.h"
#include "base/notice.h"
#include "block-device/block-device.h"
#include "dm-io.h"
#include "dm-log/record.h"

struct dm_log;

/* A volume has at most this many chunks. */
#define DM_LOG_MAX_CHUNKS (UINT64_C (1) << 23)
/* The same for the default chunk size: a bitmap then has 64 KiB. */
#define DM_LOG_DEFAULT_CHUNKS (UINT64_C (1) << 19)
#define DM_LOG_MIN_CHUNK 128            /* sectors: 64 KiB */
#define DM_LOG_DEFAULT_MIN_CHUNK 2048   /* smallest default: 1 MiB */
#define DM_LOG_MAX_CHUNK (UINT64_C (1) << 31) /* 1 TiB */

/* No copy of any log reaches beyond so many sectors: 68 MiB. */
#define DM_LOG_MAX_SECTORS (UINT64_C (68) << 11)

/* Longest id of a leg, and longest place of a copy, in bytes; and longest name of a leg. */
#define DM_LOG_MAX_ID 3800
#define DM_LOG_MAX_NAME 180

/* A log with more legs has no record: see dm_log_record. */
#define DM_LOG_RECORD_LEGS 60

/* The state of a leg, as the log records it. */
enum dm_log_state {
  DM_LOG_VACANT = 0,            /* no leg, or one that was removed */
  DM_LOG_IN_SYNC = 1,
  DM_LOG_OUT_OF_SYNC = 2,
  DM_LOG_FAILED = 3,            /* out of sync until the user adds it again */
};

struct dm_log_leg {
  char *id;                     /* its place: a path or URI, with its first sector */
  char *name;                   /* given by the user, or NULL */
  char *identity;               /* what is at that place; the same in any other place.  Or NULL */
  char *options;                /* with which it is opened, as in a SPEC; or NULL */
  unsigned int number;          /* by which the user knows it */
  int replaces;                 /* the leg whose place it takes, or -1 */
  enum dm_log_state state;
  bool condemned;               /* FAILED by dm_log_condemn */
  bool foreign;                 /* FAILED by dm_log_disown */
  sector_t sectors;             /* size of its region */

  /* They show whether another program has changed the leg (S4): the last stamp, and until when the
   * mirror may have written to the leg since.
   */
  struct bdev_stamp stamp;      /* not valid: none is known */
  uint64_t until;               /* nsec since 1970; 0: not written since */

  /* For a leg without a stamp: the copy beside it, its label, has had a superblock with this sequence number.  That
   * advances before dirty bits are cleared, so a lower one shows an old image of the leg (L2).  On a leg server: bdev_mark.  0:
   * not known.
   */
  uint64_t label;
  bool is_labelled;             /* a copy is beside it, or was when it left */

  uint64_t cache;               /* see dm_log_set_cache; 0: not known */
};

/* A copy of the log.  The region needs dm_log_least_sectors; its device stays the caller's, and
 * open until dm_log_free.  All copies that have dm_log_new_copy_sectors record the places of all
 * copies, so that a message can say where a missing one is.  Nothing else depends on the places.
 */
struct dm_log_copy {
  struct io_region region;
  const char *name;             /* in messages; copied */
  const char *place;            /* absolute; copied; NULL: not known */
  const char *leg;              /* id of the leg beside which it is; copied; or NULL */
  bool is_superseded;           /* for dm_log_load: the legs show that it is outdated, whatever its epoch says */
};

/* For messages: how to get rid of a log.  A copy may share its file with a region. */
#define DM_LOG_SET_ASIDE \
  "set all copies of the log aside (rename the files beside the regions; give log= blank places)"

/* The default chunk size, in sectors: a power of two. */
extern sector_t dm_log_default_chunk (sector_t volume);
/* The size that a copy needs, in sectors, for any number of legs.  0: no log can have such chunks.
 * What a region has beyond that is taken as room for the volume to grow.
 */
extern sector_t dm_log_least_sectors (sector_t volume, sector_t chunk);
/* The same with all the room to grow that a new log takes. */
extern sector_t dm_log_copy_sectors (sector_t volume, sector_t chunk);
/* The size that a new copy should get: with room for the places of all copies. */
extern sector_t dm_log_new_copy_sectors (sector_t volume, sector_t chunk);

/* Make the log of a new mirror.  Legs get their numbers in this order, and replace none.  Overwrites
 * all copies, durably, and fails if one cannot be written.  On a leg that is not IN_SYNC all chunks
 * are out of sync.  The caller frees the log with dm_log_free.  NULL on error, with a message in
 * *ERROR to be freed with g_free.
 */
extern struct dm_log *dm_log_new (const unsigned char *uuid, /* of 16 bytes; NULL: a random one */
                                  const char *record,        /* from record_format; or NULL */
                                  unsigned int num_copies,
                                  const struct dm_log_copy *copies,
                                  sector_t volume, sector_t chunk,
                                  unsigned int num_legs,
                                  const struct dm_log_leg *legs,
                                  char **error);

/* Load the log from the newest of these copies (S2), without writing anything.  dm_log_start
 * then rewrites copies that are blank, outdated or corrupt.
 *
 * If the last server crashed, its writes may still reach copies on NBD servers for the time
 * "late" of their device (S5).  Such copies are not used before that time is over; if there are
 * no other copies, this function waits until then.
 *
 * The caller frees the log with dm_log_free.  NULL on error, with a message in *ERROR to be
 * freed with g_free: for example if copies are of different mirrors or of an unknown version, if
 * two copies have each recorded changes that the other has not (split brain), or if none is
 * valid.  If all copies are blank, *ERROR is NULL.
 */
extern struct dm_log *dm_log_load (unsigned int num_copies,
                                   const struct dm_log_copy *copies,
                                   char **error);

/* Where the notices of the log and of its checksums go.  To be set before other threads use the log. */
extern void dm_log_set_sink (struct dm_log *log, struct notice_sink sink);
extern const struct notice_sink *dm_log_sink (const struct dm_log *log);

/* Add a copy.  A copy added before dm_log_start is overwritten by dm_log_start.  One added later
 * comes into use with dm_log_restore, which does not overwrite a copy of another log, or one that
 * has recorded changes which this log has not.  A copy that is too small, or more than 64, is not
 * used, with a warning.
 */
extern void dm_log_add_copy (struct dm_log *log,
                             const struct dm_log_copy *copy);

/* Before dm_log_start: the copies may be images.  If a leg is not in sync, the start begins a new epoch, since that leg
 * may have joined their originals in the present one (L2).  A majority needs none, as it has terms.
 */
extern void dm_log_want_epoch (struct dm_log *log);

/* Before dm_log_start: true if the copy beside the leg, on its device BDEV or on its machine, is
 * older than a copy in use can be.  Then it was restored to an older state, and the leg probably
 * with it.
 */
extern bool dm_log_is_set_back (struct dm_log *log, unsigned int leg,
                                const struct block_device *bdev);

/* Call this regularly.  While chunks are dirty it checks and renews the superblocks, since writes
 * to those chunks need no commit: so an image of a leg without an mtime that is older than the last
 * call shows its age (L2).  Otherwise it only checks those on servers.  Waits for the copies.
 */
extern void dm_log_check_rollbacks (struct dm_log *log);

/* The legs without an mtime whose own copies or voters were found to be restored while they were in
 * use (L2).  An own copy is kept as evidence until the caller has dealt with the leg, and says so.
 */
extern unsigned long dm_log_rolled_back (struct dm_log *log);
extern void dm_log_end_rollback (struct dm_log *log, unsigned int leg);

/* Before dm_log_start, and after dm_log_pair: true if the voter on the leg's machine has commits that this log has not
 * (Q7).  Then the leg may differ anywhere.
 */
extern bool dm_log_has_forked (struct dm_log *log, unsigned int leg);

/* Before dm_log_start, for legs that are missing: another server may have written to them.  All
 * chunks are out of sync on legs without a stamp.  A leg with a stamp shows such writes when it
 * returns.
 */
extern void dm_log_distrust (struct dm_log *log, unsigned long legs);

/* Before dm_log_start: nothing vouches for any leg in sync (L4); or they are verified, and one is ONLY_DAMAGED.  All
 * chunks are dirty and unreconciled.
 */
extern void dm_log_set_unproven (struct dm_log *log, bool only_damaged);
/* True if every start that has called that function since the last whole comparison had verified legs. */
extern bool dm_log_is_only_damaged (struct dm_log *log);
/* All have been compared since, and the differences are in the list of damage. */
extern void dm_log_end_unproven (struct dm_log *log);
/* True if legs that differ in these unreconciled sectors may do so for that reason, also after another start: then no
 * write was in flight that would let any of them be chosen.
 */
extern bool dm_log_is_unproven (struct dm_log *log, sector_t sector, sector_t count);

/* Call this before the first write to a leg.  All dirty chunks become out of sync on the
 * ABSENT legs, and all chunks on legs that are in both ABSENT and LOST.  Brings all copies up to
 * date, durably.  -EIO: no copy can be written.  A log from dm_log_new needs this only if a leg is
 * absent.
 */
extern int dm_log_start (struct dm_log *log, unsigned long absent,
                         unsigned long lost);

/* Free the log, or NULL.  Writes nothing. */
extern void dm_log_free (struct dm_log *log);

extern sector_t dm_log_volume (struct dm_log *log);
/* These never change.  The UUID is the log's own string. */
extern sector_t dm_log_chunk (const struct dm_log *log);
extern const char *dm_log_uuid (const struct dm_log *log);
/* The sizes of a copy of this log, as dm_log_least_sectors and dm_log_new_copy_sectors for a new one.
 */
extern void dm_log_copy_sizes (struct dm_log *log, sector_t *least,
                               sector_t *whole);

/* Call CHANGED, with the log's lock, after each commit that has written a superblock.  To be set before other threads
 * use the log.
 */
extern void dm_log_listen (struct dm_log *log, void (*changed) (void *context), void *context);
/* Of the superblock that all copies in use have.  The generation grows whenever a copy goes out of use. */
struct dm_log_progress {
  uint64_t generation, epoch, sequence;
  char owner[TERM_OWNER];       /* of this server's term */
  unsigned long in_sync;        /* the legs that it records as in sync */
  bool is_stuck;                /* no copy can be written now; never with a majority */
};
extern struct dm_log_progress dm_log_progress (struct dm_log *log);

/* The log keeps a record about the volume, and does not act on it (M1).  Returns it, to be freed with
 * record_free; or NULL.  After dm_log_start, a new record shows only when it is durable.
 */
extern struct record *dm_log_record (struct dm_log *log);
/* TEXT has 1 to DM_LOG_MAX_ID bytes.  As dm_log_rename; -ENOSPC: see DM_LOG_RECORD_LEGS. */
extern int dm_log_set_record (struct dm_log *log, const char *text);
/* Before dm_log_start, which may write a superblock before its first commit: that one has the new
 * term, and gets the record as it is now.
 */
extern void dm_log_bind_record (struct dm_log *log);

/* The number of slots.  Some may be VACANT. */
extern unsigned int dm_log_num_legs (struct dm_log *log);
/* What the log records of a leg.  Strings are the log's own, until dm_log_free. */
extern void dm_log_get_leg (struct dm_log *log, unsigned int leg,
                            struct dm_log_leg *info);
/* The same for the first leg from *SLOT on, to which *SLOT is set.  False if there is none. */
static inline bool
dm_log_next_leg (struct dm_log *log, unsigned int *slot, struct dm_log_leg *info)
{
  for (; *slot < dm_log_num_legs (log); ++*slot) {
    dm_log_get_leg (log, *slot, info);
    if (info->state != DM_LOG_VACANT)
      return true;
  }
  return false;
}
/* False if the log was loaded, and had not recorded that its last server ended in order. */
extern bool dm_log_ended_in_order (const struct dm_log *log);
/* True if any chunk is dirty. */
extern bool dm_log_is_dirty (struct dm_log *log);
extern uint64_t dm_log_count_dirty (struct dm_log *log);
/* The next dirty chunk from FIRST on, or the number of chunks if there is none. */
extern uint64_t dm_log_next_dirty (struct dm_log *log, uint64_t first);

/* A copy is missing if the log records it as in use, but dm_log_load was not given it or found it
 * invalid.  If the loaded copies had failed before it, it may have recorded writes that they have
 * not.  Returns the places of the missing copies, or their numbers, for a message, to be freed with
 * g_free; NULL if none is missing.
 */
extern char *dm_log_missing_copies (const struct dm_log *log);

/* Returns the number of copies in use, and sets *ALL to the number of all copies. */
extern unsigned int dm_log_copies (struct dm_log *log, unsigned int *all);

struct dm_log_copy_status {
  unsigned int number;          /* the copy's number in the log's format */
  const char *place;            /* the log's own string; NULL: not known */
  const char *first_place;      /* see dm_log_current_places */
  const struct block_device *bdev; /* on which it is */
  const char *leg;              /* id of the leg beside which it is, the log's own; or NULL */
  int leg_number;               /* of that leg, or of one on its machine; or -1 */
  bool in_use;                  /* and not on a file that was deleted or replaced */
  bool rejoins;                 /* see dm_log_current_places */
  bool is_slow;                 /* that is why it is not in use */
  bool is_key_refused;          /* by its server */
  uint64_t timed_out_at;        /* clock_now, if it is out of use by dm_log_watch_witnesses; else 0 */
  bool on_server;               /* which can go away at any time */
  bool reachable;               /* its device is not away; one that is stays in use until a commit fails */
  bool is_outbid;               /* see bdev_is_outbid */
  uint64_t oldest_request;      /* nsec for which one has been under way on its device, at least */
  bool cannot_flush;            /* see bdev_cannot_flush */
  bool old_server;              /* see bdev_is_on_old_server */
  enum bdev_reach reach;
  bool held_open;               /* dm_log_release has left it open: see bdev_is_locked_out */
};
/* The status of copy I of all copies, from 0.  False if there are no more. */
extern bool dm_log_get_copy (struct dm_log *log, unsigned int i,
                             struct dm_log_copy_status *status);

/*----------------------------------------------------------------------
 * Features (U1).  A new log has all.  Releases that do not know one of those that a log has refuse it.
 */

/* The format stores these bits. */
enum dm_log_feature {
  DM_LOG_OWN_CHECKSUMS = 1,     /* no server writes a leg behind the back of its own copy (E6) */
  DM_LOG_NEW_CLIENTS = 2,       /* a client that is younger than the term has lost nothing (Q3) */
  DM_LOG_DISK_LABELS = 4,       /* disks have their label twice, and a partition table (L10) */
  DM_LOG_ROLLBACK = 8,          /* only while the volume is being rolled back (B10) */
  DM_LOG_LOST_BLOCKS = 16,      /* the list of damage may have DAMAGE_SKIPPED (S7) */
  DM_LOG_DUPLICATES = 32,       /* each copy has twice what a start needs (S8) */
};
#define DM_LOG_FEATURES UINT32_C (55)

/* The set of those that the log has.  Does not wait. */
extern uint32_t dm_log_features (struct dm_log *log);

/* Give it all.  Durable when it returns 0.  -EIO: no copy can be written; then they are recorded when one can.
 * -ENOSPC: a copy has no room for them, and nothing has changed.
 */
extern int dm_log_upgrade (struct dm_log *log);
/* Likewise for DM_LOG_ROLLBACK, which is not among those. */
extern int dm_log_set_rollback (struct dm_log *log, bool is_set);
/* Likewise for only DM_LOG_OWN_CHECKSUMS, which keeps away the releases that know no features. */
extern int dm_log_leave_version_4 (struct dm_log *log);

/* The name of a feature, and a sentence about what it brings. */
extern const char *dm_log_feature_name (enum dm_log_feature feature);
extern const char *dm_log_feature_text (enum dm_log_feature feature);

/*----------------------------------------------------------------------
 * Terms: one server at a time.  See also term.h.
 */

/* What the user has said.
 *
 * voters: 0: a commit counts when the copies in use have it, even a single one.  Else the log has so many copies,
 *   and more than half of them must have a commit (T4).
 * may_change: that may be another number than the log has recorded.
 * degraded: and that even if copies are missing, on the user's word.
 * takeover: start although another server may be running.
 * is_new: the mirror is to be made, so no log is expected.
 */
struct dm_log_rules {
  unsigned int voters;
  bool may_change, degraded, takeover, is_new;
};

/* What a start has seen before it has changed anything.  The old server may still be writing. */
struct dm_log_outlook {
  struct term term;             /* above all that the copies and leg servers of this mirror know */
  bool has_leg_servers;
  const char *copy;             /* the name of a valid copy; NULL: there is no log.  Else: */
  sector_t chunk;
  bool may_omit;                /* the start can do without some leg servers */
  unsigned char uuid[16];       /* of that log; of a new one if it is to have leg servers */
  char uuid_string[37];         /* or empty if there is none */
};

/* The first step of a start, before the log is loaded or made, also for a mirror without one.  It only reads (Q5), and
 * chooses a term of HOST.  Refuses if another server is connected to a leg server, if no majority is there, or if a
 * takeover could not be certain.  False with a message in *ERROR, to be freed with g_free.
 */
extern bool dm_log_look_ahead (struct dm_log_outlook *outlook, const char *host, const struct dm_log_rules *rules,
                               unsigned int num_copies, const struct dm_log_copy *copies,
                               unsigned int num_legs, struct block_device *const *legs, char **error);

/* Have the leg server of BDEV, if any, obey CLAIM: first those of all copies, so that what is read from them afterwards
 * is final.  False as above.  One that the start can do without may be left unclaimed
 * (bdev_is_unclaimed): the caller has to close it, as if it were missing.
 */
extern bool dm_log_claim (const struct dm_log_outlook *outlook, const struct term_claim *claim,
                          struct block_device *bdev, char **error);

/* Before dm_log_start, which records them.  False with a message in *ERROR, to be freed with g_free, if too few copies
 * were loaded for RULES, or if another server has taken a term meanwhile.
 */
extern bool dm_log_set_term (struct dm_log *log, const struct term *term, const struct dm_log_rules *rules,
                             char **error);

/* See struct dm_log_rules.  It is 0 for ever, or never. */
extern unsigned int dm_log_voters (const struct dm_log *log);

/* The places of the voters, as far as they are known, to be freed with g_strfreev.  Does not wait. */
extern char **dm_log_voter_places (struct dm_log *log);
/* The copy with this NUMBER is at PLACE.  If it has one of SEATS, and PLACES has another of them there, the two trade. */
extern void log_trade_places (char **places, uint64_t seats, unsigned int number, const char *place);

#define DM_LOG_LEAST_VOTERS 3

/* Whether the vote at the place FROM can be taken away, or the place TO can get one, or both (Q4); the other is NULL.
 * -ENODEV: FROM has no vote; -EBUSY: too few copies are in use; -EDOM: too few voters would be left; -ENOSPC: there
 * would be too many; -EFBIG: a copy has no room for their places.
 */
extern int dm_log_check_voters (struct dm_log *log, const char *from, const char *to);
/* Take the vote at FROM away, which is durable when it returns 0.  Then the copy there is to be removed.  The errors are
 * those above; -ENOTCONN: FROM is in use, and the voter to which its vote is moving is not; and -EIO: there is no
 * majority, and the change may be made when there is.
 */
extern int dm_log_remove_voter (struct dm_log *log, const char *from);
/* While a vote moves: the place of the old voter if that is out of use, or else of the new one if that is.  Otherwise
 * NULL.  Free it with g_free.
 */
extern char *dm_log_leaving_voter (struct dm_log *log);
/* True if the voter at PLACE is the successor of one that has not been removed yet. */
extern bool dm_log_is_new_voter (struct dm_log *log, const char *place);
/* Until dm_log_end_offer, a copy at the place TO becomes one more voter if it comes into use.  It is the successor of
 * the voter at FROM, unless that is NULL.  The caller has checked the change as above.  One offer at a time.  -EBUSY;
 * -ENOMEM; -EDQUOT: too few voters could record the place TO.
 */
extern int dm_log_offer_vote (struct dm_log *log, const char *from, const char *to);
extern void dm_log_end_offer (struct dm_log *log);
/* True if a majority of the copies vouches that no other has recorded more.  Then no copy counts as missing, and any
 * leg in sync has all that was acknowledged.
 */
extern bool dm_log_is_vouched (const struct dm_log *log);
/* Before other threads use the log, and after a fork: have the devices of the copies look after their connections
 * (bdev_activate), so that a server that goes away is noticed without a commit.
 */
extern int dm_log_watch (struct dm_log *log);
/* True if a majority of the copies is needed, and cannot be reached: another server may have taken over, so that the
 * legs here have old data.  Does not wait.
 */
extern bool dm_log_is_cut_off (struct dm_log *log);

/*----------------------------------------------------------------------
 * With a majority: the quorum of the data (Q2), losses (Q3) and the lease for reads (Q6).  None of these waits.
 */

/* So many legs have to be in sync; 0: with a majority and three legs or more most of them, else one.  To be set before
 * dm_log_start.
 */
extern void dm_log_set_quorum (struct dm_log *log, unsigned int quorum);
extern unsigned int dm_log_quorum (struct dm_log *log);

/* From now on a leg counts for the quorum only if COUNTS, a pure function, is true of its identity (Q10).
 * dm_log_counted returns those of LEGS that count.
 */
extern void dm_log_count_only (struct dm_log *log, bool (*counts) (const char *identity));
extern unsigned long dm_log_counted (struct dm_log *log, unsigned long legs);
/* How many of LEGS count now.  A leg and the one that replaces it count as one. */
extern unsigned int dm_log_count (struct dm_log *log, unsigned long legs);
/* How many of LEGS count when all replacements have ended. */
extern unsigned int dm_log_count_lasting (struct dm_log *log, unsigned long legs);

/* True if there is a majority log, and fewer legs are in sync than that.  Then nothing may be acknowledged, and no
 * chunk becomes clean.  dm_log_kept: the legs that were dropped, but are still recorded as in sync for that reason.
 */
extern bool dm_log_is_short (struct dm_log *log);
/* False if it would be, without this leg. */
extern bool dm_log_can_spare (struct dm_log *log, unsigned int leg);
extern unsigned long dm_log_kept (struct dm_log *log);

/* While this is not 0, dropped legs are kept even if the others are a quorum (Q15).  The second function
 * ends that, and records the drops.  Its only caller has got the NUMBER, and has then flushed the legs in sync.
 */
extern uint64_t dm_log_unconfirmed (struct dm_log *log);
extern void dm_log_confirm_drops (struct dm_log *log, uint64_t number);

/* A kept leg is in sync again, as it is.  For dm_log_commit.  False if it is not kept. */
extern bool dm_log_reinstate (struct dm_log *log, unsigned int leg);

#define DM_LOG_READ_LEASE UINT64_C (3000000000) /* nsec */

/* True if what has just been read of these sectors can be given to a client: no other server has written yet, and
 * none would find other data there on a kept leg.
 */
extern bool dm_log_may_read (struct dm_log *log, sector_t sector, sector_t count);

/* Until then (clock_now) the last server may answer reads, so that no client may write.  dm_log_end_old_lease, before
 * other threads use the log: it cannot, since all legs obey this one.
 */
extern uint64_t dm_log_old_lease_ends (const struct dm_log *log);
extern void dm_log_end_old_lease (struct dm_log *log);

/* Until when the last server may have written, in nsec since 1970. */
extern uint64_t dm_log_last_sign (const struct dm_log *log);
/* The number of the term of the superblock that the start has loaded. */
extern uint64_t dm_log_previous_term (const struct dm_log *log);

/* A client that was connected at this DATE may not have heard of a loss; 0: none.  It only grows.  For dm_log_commit. */
extern uint64_t dm_log_loss (struct dm_log *log);
extern void dm_log_set_loss (struct dm_log *log, uint64_t date);

/* As such a date: no client could connect since the loss.  dm_log_date_loss replaces it by DATE. */
#define DM_LOG_LOSS_PENDING ((uint64_t) INT64_MAX)
extern void dm_log_date_loss (struct dm_log *log, uint64_t date);

/*----------------------------------------------------------------------
 * Writes
 */

/* Call this before these sectors are written.  Sets *ABSENT to the legs that must not be written.
 * When it returns 0, the log has recorded durably that the chunks are dirty (W1), that they are
 * out of sync on the absent legs, and that none of these legs is in sync (W3).  -EIO: no copy can
 * be written; then no leg may be written.  Calls at the same time share one commit.  While many
 * need one, it marks whole spans of chunks (P4), which only a start after a crash can take for dirty.
 */
extern int dm_log_begin (struct dm_log *log, sector_t sector, sector_t count,
                         unsigned long *absent);
/* The same for a write that is no sign of more to come: it widens no marks (P4). */
extern int dm_log_begin_lone (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent);
/* The same as dm_log_begin, for a write that enters the journal of the checksums before it reaches a leg. */
extern int dm_log_begin_journalled (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent);
/* The write has succeeded or failed.  Call this once for each dm_log_begin that returned 0. */
extern void dm_log_end (struct dm_log *log, sector_t sector, sector_t count);

/* The journal stands for a part of the exact record (P4): see log-exact.h.  SEED names the journal of this run, or is 0
 * if there is none.  The first function does not wait.  Call the second before the journal drops entries; -EIO: it must
 * keep them.
 */
extern void dm_log_use_journal (struct dm_log *log, uint64_t seed);
extern int dm_log_complete_record (struct dm_log *log);
/* Before dm_log_start.  The first is true if the last server's journal may show that fewer chunks are dirty.  The second
 * takes that journal, with a block-list.h of the CHUNKS that it has.  It must have every write that a leg may have.
 */
extern bool dm_log_wants_journal (struct dm_log *log);
extern void dm_log_take_journal (struct dm_log *log, uint64_t seed, const GArray *chunks);

/* LEGS have missed a write: they are absent and out of sync from now on, and all chunks that are
 * dirty now are out of sync on them (W6).  For dm_log_commit.
 */
extern void dm_log_drop (struct dm_log *log, unsigned long legs);
/* Make all changes of legs so far durable; or only the drops.  -EIO: no copy can be written; then they
 * are recorded when one can.
 */
extern int dm_log_commit (struct dm_log *log);
extern int dm_log_await_drops (struct dm_log *log);

/*----------------------------------------------------------------------
 * Dirty chunks become clean (W2)
 */

/* Choose the dirty chunks to become clean: those that were not written since the last call, have
 * no write in flight, need no reconciling and are in doubt on no leg.  Returns their number.
 */
extern uint64_t dm_log_clean_begin (struct dm_log *log);

/* The chosen chunks that were not written since dm_log_clean_begin become clean, durably.  Before
 * this, the caller must flush or drop each leg that was not absent at dm_log_clean_begin, or has
 * begun to recover since.
 */
extern int dm_log_clean_end (struct dm_log *log);

/* True if spans are marked, and many writes have gone to clean or chosen chunks since the last dm_log_narrow. */
extern bool dm_log_is_busy (struct dm_log *log);
/* Call this every few seconds.  Makes the marked spans smaller, durably, unless the log is busy; if THOROUGH, a little
 * even then.
 */
extern void dm_log_narrow (struct dm_log *log, bool thorough);

/* Record the stamps of the legs, for dm_log_commit.  STAMPS has one for each leg; those of absent legs do
 * not count.  Call this between dm_log_clean_begin and dm_log_clean_end, or when nothing is dirty.
 */
extern void dm_log_stamp (struct dm_log *log, const struct bdev_stamp *stamps);

/* Record the stamp of an absent leg, taken after the leg had done all that it was sent: any later
 * change is another program's (S4).  If STAMP is not valid, record only that the mirror wrote
 * nothing to the leg after DATE (nsec since 1970).  For dm_log_commit.
 */
extern void dm_log_left (struct dm_log *log, unsigned int leg,
                         const struct bdev_stamp *stamp, uint64_t date);

/* Record the bdev_cache_id of a leg; one above BDEV_MAX_CACHE_ID is recorded as 0.  For dm_log_commit, or
 * before dm_log_start.  If the log has that id already, there is nothing to commit.  A leg that is added has 0.
 */
extern void dm_log_set_cache (struct dm_log *log, unsigned int leg, uint64_t id);

/* The label of a leg on a leg server has this NUMBER now (L2).  For dm_log_commit. */
extern void dm_log_set_label (struct dm_log *log, unsigned int leg, uint64_t number);

/* Extend the lease if it ends soon.  The lease is the time until which the mirror may write to the
 * legs that are not absent.  After a crash, a leg that was changed later was changed by another
 * program (S4).  dm_log_begin extends a lease that has run out, but then a client waits for that.
 * The lease ends when nothing is dirty and the legs have been stamped.  -EIO: no copy can be
 * written; then no leg may be written.
 */
extern int dm_log_keep_lease (struct dm_log *log);
#define DM_LOG_LEASE UINT64_C (15000000000) /* nsec: it reaches no further ahead */

/* Call this when the server ends: nobody writes any more, and all legs have done what they were
 * sent.  The next commit records that the server ended in order, unless old writes may still reach
 * a copy of the log (S5).  If nothing is dirty, it also ends the leases of legs without stamps.
 */
extern void dm_log_quiesce (struct dm_log *log);

/*----------------------------------------------------------------------
 * Damage (H3).  The log keeps a summary of the mirror's list, and does not look at it.
 */

extern void dm_log_get_damage (struct dm_log *log, struct damage_summary *damage);
/* How many entries of skipped blocks the summary may have.  A leg in a new slot takes four.  Does not wait. */
extern unsigned int dm_log_room_for_skipped (struct dm_log *log);
/* Record DAMAGE, unless one with the same or a higher VERSION has been; the first is 1.  Durable when it returns 0.
 * -EIO: no copy can be written; then it is recorded when one can.  -ENOSPC: it has too many skipped blocks.
 */
extern int dm_log_set_damage (struct dm_log *log, const struct damage_summary *damage, uint64_t version);

/* Clients rely on data of these sectors that their stored checksums may contradict (E3).  The log knows that until all legs
 * are in sync.  Durable when it returns 0; else a negative errno: -ENOSPC if there are too many such ranges.
 */
extern int dm_log_overrule (struct dm_log *log, sector_t sector, sector_t count);
extern bool dm_log_is_overruled (struct dm_log *log, sector_t sector);

/*----------------------------------------------------------------------
 * Checksums.  The log only says which copies of them are up to date: see dm-sum.h.
 */

/* The token of the checksums: a copy that has it is true for all chunks that are clean (I1).  0: the
 * mirror has no checksums.
 */
extern uint64_t dm_log_sums (struct dm_log *log);
/* Set the token.  Before dm_log_start it is recorded with that; later this is durable when it returns 0.
 * -EIO: no copy can be written; then it is recorded when one can.
 */
extern int dm_log_set_sums (struct dm_log *log, uint64_t token);
/* Call this between dm_log_clean_begin and dm_log_clean_end: the commit that makes the chosen chunks
 * clean records this token first.
 */
extern void dm_log_clean_sums (struct dm_log *log, uint64_t token);

/* Set PLACES[i], of DM_IO_MAX_REGIONS, to the place of a copy that knows of all writes that have begun,
 * or to NULL.  These are the copies in use; if there are none, the last that were.  A copy keeps its i,
 * and its string, which is the log's own, has an address that no other ever has.  So this is the first
 * place of a copy that has moved.  dm_log_place_now returns its present one; NULL if it is removed.
 *
 * A crash during the commit of a new epoch can leave one copy in use.  The others rejoin in dm_log_start, and count
 * until then: the checksums beside them may be up to date, which their token shows.
 */
extern void dm_log_current_places (struct dm_log *log, const char **places);
extern const char *dm_log_place_now (struct dm_log *log, const char *first_place);
/* True if the copy at one of these places is beside a leg that is FAILED: dm_log_release will take it out. */
extern bool dm_log_place_is_leaving (struct dm_log *log, const char *place);

/* E6.  True if the leg's own copy, which is beside it, is in use. */
extern bool dm_log_has_own_copy (struct dm_log *log, unsigned int leg);

/* Those of LEGS whose own copies have lapsed: they are out of use, and a start that found only these could not tell that the
 * legs were written later than their checksums.  *UNTIL is the end of the last lease that they may have, in nsec since 1970.  Does not wait.
 */
extern unsigned long dm_log_lapsed_legs (struct dm_log *log, unsigned long legs, uint64_t *until);
/* The stamps of LEGS are durably later than that.  So they show the lapse, until the copies have been in use again. */
extern void dm_log_note_lapse (struct dm_log *log, unsigned long legs, uint64_t until);

/* Checksums share the device BDEV with a copy, through a window (window.h), and their I/O may have failed there.  If the
 * device has failed the copy goes out of use, so that dm_log_restore revives it; else flushes can succeed again.
 */
extern void dm_log_mend_copy (struct dm_log *log, struct block_device *bdev);

/*----------------------------------------------------------------------
 * After a crash, or a write that has failed on all legs in sync (R2, W4)
 */

/* The next unreconciled chunk in [first, end), or end.  Such a chunk may differ between legs in
 * sync, or change in a crash, and has not been made equal durably since.  It stays dirty.  After
 * dm_log_load all dirty chunks are unreconciled.
 */
extern uint64_t dm_log_next_unreconciled (struct dm_log *log, uint64_t first,
                                          uint64_t end);
/* For sectors in unreconciled chunks: true if, since the log was loaded, they were written or may
 * have become different.  Otherwise only the last server has written them.
 */
extern bool dm_log_was_written (struct dm_log *log, sector_t sector,
                                sector_t count);
/* The chunks of these sectors, which are dirty, may differ between legs in sync from now on. */
extern void dm_log_unreconcile (struct dm_log *log, sector_t sector,
                                sector_t count);
/* The chunk has been made equal on all legs in sync, durably.  (It need not be durable on a single
 * leg in sync that cannot be flushed: flushes fail until its dirty chunks are written again.)
 * SINCE is what dm_log_differs returned before that: the chunk stays unreconciled if it may have
 * become different again meanwhile.
 */
extern void dm_log_reconciled (struct dm_log *log, uint64_t chunk,
                               unsigned int since);
/* How often the chunk has become unreconciled since the log was loaded, modulo 65536. */
extern unsigned int dm_log_differs (struct dm_log *log, uint64_t chunk);

/*----------------------------------------------------------------------
 * Chunks in doubt (S5): an old write may still land there
 */

/* These chunks, which are dirty, are in doubt on the leg.  If the leg is not in sync, they are out
 * of sync there.  Until dm_log_end_doubt they stay dirty and are not copied to the leg; what a
 * copier had begun to copy stays out of sync.
 */
extern void dm_log_doubt (struct dm_log *log, unsigned int leg,
                          sector_t sector, sector_t count);
/* The same for all dirty chunks, and for all that are out of sync on the leg: a copy of one may
 * still be under way to it.
 */
extern void dm_log_doubt_all (struct dm_log *log, unsigned int leg);
/* The doubt on the leg has ended.  If the leg is in sync, the dirty chunks that were in doubt are
 * unreconciled from now on.
 */
extern void dm_log_end_doubt (struct dm_log *log, unsigned int leg);
/* True if any chunk of these sectors is in doubt on every one of LEGS, of which there must be at
 * least one.
 */
extern bool dm_log_in_doubt (struct dm_log *log, unsigned long legs,
                             sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * Recovery (S1)
 */

/* Recovery of a leg begins.  The leg is no longer absent: writes are sent to it, but it stays out
 * of sync until dm_log_join.  STAMP is its stamp now, or NULL.  For dm_log_commit, before which
 * nothing may be copied to the leg; if that fails, drop it.
 */
extern void dm_log_recover (struct dm_log *log, unsigned int leg,
                            const struct bdev_stamp *stamp);

/* Find the next chunks in [*FIRST, END) to copy to any of LEGS: out of sync there, and not in
 * doubt.  Sets *FIRST and *AFTER to the limits of a run of chunks that have to be copied to the
 * same legs, and *OUT_OF_SYNC to these legs.  False if there are none.
 */
extern bool dm_log_next_out_of_sync (struct dm_log *log, unsigned long legs,
                                 uint64_t *first, uint64_t end,
                                 uint64_t *after, unsigned long *out_of_sync);
/* True if no chunk of these sectors is dirty, or out of sync on the leg. */
extern bool dm_log_is_quiet (struct dm_log *log, unsigned int leg,
                             sector_t sector, sector_t count);

/* All dirty chunks are out of sync again on a leg that is recovering.  This needs no commit:
 * after a crash, dirty chunks are out of sync on every leg that is not in sync.
 */
extern void dm_log_set_dirty_out_of_sync (struct dm_log *log, unsigned int leg);

/* True if chunks are out of sync on the leg, and all of these are dirty and in doubt there.
 * Chunks that the last server may just have been copying to the leg when it was killed are in
 * doubt, but not dirty: then it is false.
 */
extern bool dm_log_is_partial (struct dm_log *log, unsigned int leg);

/* The legs in LEGS on which no chunk of these sectors is out of sync. */
extern unsigned long dm_log_in_sync_for (struct dm_log *log, unsigned long legs,
                                    sector_t sector, sector_t count);

/* The number of chunks that are out of sync on the leg. */
extern uint64_t dm_log_out_of_sync (struct dm_log *log, unsigned int leg);

/* The chunks in [first, end) have been copied to the leg and flushed there, and since then the leg
 * has missed no write to them: they are no longer out of sync on it.  The log records that durably
 * with the next dm_log_clean_end or dm_log_sync.  Unreconciled chunks stay out of sync, since
 * their source may differ from what the legs in sync will have; so do chunks in doubt.
 */
extern void dm_log_copied (struct dm_log *log, unsigned int leg,
                           uint64_t first, uint64_t end);
/* Make everything durable that has changed in the log.  -EIO: no copy can be written. */
extern int dm_log_sync (struct dm_log *log);
/* The same, but the copies are written even if nothing has changed. */
extern int dm_log_confirm (struct dm_log *log);

/* The leg is in sync, for dm_log_commit; if that fails, take it back with dm_log_set_failed.  STAMP is
 * its stamp now, or NULL.  False: it is absent, or a chunk is out of sync on it.
 */
extern bool dm_log_join (struct dm_log *log, unsigned int leg,
                         const struct bdev_stamp *stamp);

/*----------------------------------------------------------------------
 * Commands of the user, and files that are deleted or replaced
 */

/* Add a leg that is absent and has all chunks out of sync.  Of LEG, the strings, which are copied,
 * and sectors count.  REPLACES: the leg whose place it takes, or -1: when the new leg joins, the
 * other is removed and its number is that of the new one, in the same commit.  Returns the slot, or
 * a negative errno: -ENOSPC: no slot is free (that of a leg that was removed is free after
 * dm_log_free_slot or the next start); -EXFULL: skipped blocks take the room of all free slots;
 * -ENAMETOOLONG; -ENOMEM; -EIO: no copy can be written.
 */
extern int dm_log_add_leg (struct dm_log *log, const struct dm_log_leg *leg,
                           int replaces);
/* Returns 0, or the -ENOSPC, -EXFULL or -ENAMETOOLONG that dm_log_add_leg would.  Does not wait. */
extern int dm_log_may_add_leg (struct dm_log *log, const struct dm_log_leg *leg);
/* Forget an absent leg: durable when it returns 0.  -EIO: no copy can be written; then nothing has
 * changed.
 */
extern int dm_log_remove_leg (struct dm_log *log, unsigned int leg);
/* Nothing refers to the leg any more that was removed from this slot: dm_log_add_leg may take it. */
extern void dm_log_free_slot (struct dm_log *log, unsigned int slot);
/* The leg NEW, which dm_log_add_leg has just added to replace OLD, has the data of OLD: only the
 * same chunks are out of sync on it, and OLD, which is absent, is removed.  Durable when it returns
 * 0; if the server dies before the next dm_log_clean_end or dm_log_sync, all chunks may be out of sync.
 * -EIO: no copy can be written; then nothing has changed.
 */
extern int dm_log_take_over (struct dm_log *log, unsigned int new, unsigned int old);
/* Record those strings of NAMES that are not NULL, which are copied, for the leg; the rest of NAMES
 * does not count.  An empty identity is none.  Before dm_log_start they are recorded with it; later this is durable when it
 * returns 0.  -ENAMETOOLONG; -ENOSPC: there are 64 legs; -EIO: no copy can be written; then nothing
 * has changed.
 */
extern int dm_log_rename (struct dm_log *log, unsigned int leg,
                          const struct dm_log_leg *names);
/* All chunks are out of sync on an absent leg.  For dm_log_commit. */
extern void dm_log_set_all_out_of_sync (struct dm_log *log, unsigned int leg);
/* Set the state of an absent leg to FAILED; or of any to OUT_OF_SYNC.  For dm_log_commit. */
extern void dm_log_set_failed (struct dm_log *log, unsigned int leg,
                               bool failed);
/* An absent leg has returned wrong data too often (I4): it is FAILED, and all chunks are out of sync on it.  The
 * log knows that reason as long as the state lasts.  For dm_log_commit.
 */
extern void dm_log_condemn (struct dm_log *log, unsigned int leg);
/* The same, but for a leg that may have writes which this log does not know (L3); also before dm_log_start. */
extern void dm_log_disown (struct dm_log *log, unsigned int leg);

/* The volume gets larger, or has its old size but legs have others.  SECTORS has the size of the region in
 * each slot, and STAMPS what the device is now, which may not be valid.  All that is new is dirty,
 * unreconciled, and out of sync on legs that are not in sync.  Durable when it returns 0.  -EFBIG: a copy
 * has no room for that; -ENOMEM; -EIO: no copy can be written; then nothing has changed.
 */
extern int dm_log_grow (struct dm_log *log, sector_t volume, const sector_t *sectors,
                        const struct bdev_stamp *stamps);
/* The largest volume that a log with these chunks can have.  It never changes. */
extern sector_t dm_log_largest (const struct dm_log *log);
/* With so many sectors any copy can follow the volume to this size, which is at most dm_log_largest. */
extern sector_t dm_log_sectors_to_grow (const struct dm_log *log, sector_t volume);
/* The copy on the device of REGION has that region now, which is not smaller than before.  When the volume grows it may
 * use up to ROOM sectors of it.  A copy that was too small can come into use if they are enough.
 */
extern void dm_log_resize_copy (struct dm_log *log, const struct io_region *region, sector_t room);
/* The largest volume for which all its copies have room.  If that is less, *SMALLEST is the name of
 * the copy that sets the limit, the log's own string; else NULL.  SMALLEST may be NULL.
 */
extern sector_t dm_log_growth_limit (struct dm_log *log, const char **smallest);

/* Old writes may land until then (clock_now) on a leg that was removed, and on what is in its place (S5). */
extern void dm_log_note_late (struct dm_log *log, uint64_t until);
/* Until when (clock_now) old writes may land on a device that becomes a leg or a copy now, if LATE is that
 * of its struct block_device: writes of the last server, or to what was removed since.  0: none can.
 */
extern uint64_t dm_log_late_until (struct dm_log *log, uint64_t late);

/* The file of a leg was deleted or replaced, or the leg is too slow (AWAY); or it is used again.  While it is away,
 * the copy of the log beside it or on its machine is not used if the others are enough.
 */
extern void dm_log_set_away (struct dm_log *log, unsigned int leg, bool away);

/* The copy at PLACE is on the machine of the leg.  NULL: none is. */
extern void dm_log_pair (struct dm_log *log, unsigned int leg, const char *place);
/* One request has taken NSEC[i] at PLACES[i], which are the log's own strings, for each i in SET. */
extern void dm_log_note_times (struct dm_log *log, unsigned long set, const char *const *places, const uint64_t *nsec);
/* Take votes out of use that are too slow, or whose legs are away (P3).  For one thread, now and then. */
extern void dm_log_rest_slow (struct dm_log *log);

/* Time out the witnesses that alone hold up the clients, if the other voters are a majority.  With IS_EXCUSED the time
 * until now does not count.  True if there is a witness; then call it every 0.1 s.  Never waits.
 */
extern bool dm_log_watch_witnesses (struct dm_log *log, bool is_excused);

/* Give up the copies that hang: see block-device/hangs.h.  Never waits.  True if a commit should follow. */
struct hang_watch;
extern bool dm_log_watch_hangs (struct dm_log *log, struct hang_watch *watch);

/* The mirror is about to write to a leg that is absent: give it a lease (S4, S5).  Returns 0 or -EIO. */
extern int dm_log_lease_absent (struct dm_log *log, unsigned int leg);

/* From now on (OUT) commits leave out the copies beside the leg, which is about to be failed: its disk may hang.  They go
 * out of use with the next commit, if others can be reached.  To be ended with OUT false.  Does not wait.
 */
extern void dm_log_leave_out (struct dm_log *log, unsigned int leg, bool out);

/* Take the copies beside the leg out of use, durably, and close their files or connections
 * (bdev_release).  They are not used again before dm_log_reopen.  If no other copy is in use, those that
 * are stay so, *KEPT is true, and a warning says that once.  Returns false if that is not possible now, as
 * another thread looks at copies: try again.  A copy that could not be opened again goes out of
 * use, but stays open; a later call closes it if that has changed.
 */
extern bool dm_log_release (struct dm_log *log, unsigned int leg, bool *kept);

/* Open these copies again; dm_log_restore then brings them into use.  Returns 0; or a negative errno
 * with a message in *ERROR, to be freed with g_free, and then all of them are as before.
 */
extern int dm_log_reopen (struct dm_log *log, unsigned int leg, char **error);

/* Call this regularly.  It finds copies in use whose files were deleted or replaced, and makes
 * them anew in their places, unless something is there that is neither blank nor an older state of
 * this log.  It also finds those whose server has failed while the log had nothing to write.
 */
extern void dm_log_look_after (struct dm_log *log);

/* Read the copies in use back from their media, and write again what is damaged, unreadable or old (E5).  Each
 * damaged copy gets a notice; one that cannot be written goes out of use.  Commits wait only for the repairs.
 * Returns the number of damaged copies.
 */
extern unsigned int dm_log_verify (struct dm_log *log);

/* Call this before a leg that was absent is used again.  It looks for a copy of the log that is
 * not in use and has recorded changes which this log has not: the leg may have been used with that
 * copy alone (split brain).  It reads the copies that are beside the leg, on its device BDEV, or
 * beside no leg.  A copy does not count if this mirror was using the leg when it first found these
 * changes there: then the leg was not used with that copy.  What is beside the leg also counts if
 * it is the log of another mirror.
 *
 * Sets *COPY to the name of such a copy, to be freed with g_free, or to NULL.  With OVERWRITE it
 * erases these copies, durably when it returns 0.  -EAGAIN: a copy cannot be read now; -EIO: one
 * cannot be erased; -ENOMEM.
 */
extern int dm_log_split_brain (struct dm_log *log, unsigned int leg,
                               const struct block_device *bdev,
                               bool overwrite, char **copy);

/* Remove the copy on the device BDEV for good: the others record durably that it is out of use, and it
 * is erased, so that it can never be taken for a valid one; not if BDEV is released (bdev_release).  In
 * between, DETACH is called with CONTEXT, and should see to it that the next start does not look for the
 * copy; if it returns false the copy comes into use again.  Returns 0, and then BDEV can be closed;
 * -ENODEV: there is no such copy; -EBUSY: no other copy is in use; -ECANCELED: DETACH returned false;
 * -EIO: all other copies have just failed; -EAGAIN: it does not answer, and is out of use for now.
 */
extern int dm_log_remove_copy (struct dm_log *log,
                               const struct block_device *bdev,
                               bool (*detach) (void *context), void *context);

/* What a region holds that may be overwritten, as a copy of the log or with the leg beside it. */
enum dm_log_content {
  DM_LOG_BLANK,
  DM_LOG_OLDER,                 /* this log, or an older state of it */
  DM_LOG_SPLIT,                 /* this log, with changes recorded that it has not: split brain */
  DM_LOG_OF_OTHER,              /* the log of another mirror */
  DM_LOG_NO_LOG,                /* something else, or it cannot be read */
};
/* Reads the region.  OF_OTHER: sets *WHOSE, such as "mirror UUID", to be freed with g_free; else to
 * NULL.
 */
extern enum dm_log_content dm_log_look_at (struct dm_log *log,
                                           const struct io_region *region,
                                           char **whose);

/* True if the region holds a copy of the log of the mirror UUID, perhaps one that was not written to
 * the end when it was coming into use.  Needs no log.
 */
extern bool dm_log_is_copy (const struct io_region *region, const char *uuid);

/* Set UUID, of 37 bytes, to that of such a copy, or make it empty.  Returns the version of a log that this release
 * does not know, or 0.
 */
extern uint32_t dm_log_identify (const struct io_region *region, char *uuid);

/* A disk has got another name: take the ID for the leg on it, and for its copy, or the strings of COPY for the one on
 * that device.  That is recorded as soon as a copy can be written, which may be only on this disk.  Errors are those of
 * dm_log_rename, without -EIO.  Two legs move in one commit, so they can trade their IDS.
 */
extern int dm_log_move_leg (struct dm_log *log, unsigned int leg, const char *id);
extern int dm_log_move_two_legs (struct dm_log *log, const unsigned int legs[2], const char *const ids[2]);
extern void dm_log_move_copy (struct dm_log *log, const struct dm_log_copy *copy);

/* Bring copies that are not in use up to date and into use, if they can be written (again).
 * Returns true if one came into use.
 */
extern bool dm_log_restore (struct dm_log *log);
/* The same for the copy on the device BDEV alone; waits while another thread looks at copies.
 * Returns true if that copy is in use now.
 */
extern bool dm_log_restore_copy (struct dm_log *log,
                                 const struct block_device *bdev);

#endif /* DMIO_DM_LOG_H */
