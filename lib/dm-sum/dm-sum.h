/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums of a volume: one 64-bit XXH3 for each block of 4 KiB.  They belong to the volume,
 * not to a leg, since legs in sync are equal.  dmio-sum(5) describes the format.
 *
 * Each copy of the log that is in use has a copy of the checksums, and there is a cache in memory.
 * A copy has a table and a journal.  A write enters the journal before it reaches a leg, and the
 * journal is flushed with the legs (E4).  A copy is up to date if it has the token that the log has
 * recorded (dm_log_sums); any other copy is filled from those.  While no copy that is up to date
 * can be written, writes and flushes fail (E5).
 *
 * Blocks are counted from the beginning of the volume.  All functions but those of the start and
 * dm_sum_free can be called by many threads at once.  They may wait for I/O to the copies, unless
 * their comment says that they do not.
 */

#ifndef DMIO_DM_SUM_H
#define DMIO_DM_SUM_H

#include <stdint.h>

#include <glib.h>

#include "block-device/batch.h"
#include "block-device/term.h"
#include "dm-io.h"
#include "dm-log/dm-log.h"

struct dm_sum;

/* A block, in bytes and in sectors. */
#define DM_SUM_BYTES 4096
#define DM_SUM_SECTORS (DM_SUM_BYTES / DM_IO_SECTOR_SIZE)
/* It takes no room to record that so many blocks are zero, from a multiple of this on. */
#define DM_SUM_SPAN 480

/* The default size of the cache, in bytes: at least this, and more on a machine with much memory.
 */
#define DM_SUM_CACHE (UINT64_C (64) * 1024 * 1024)
extern uint64_t dm_sum_default_cache (void);

/* The number of blocks that cover so many sectors. */
static inline uint64_t
dm_sum_blocks (sector_t sectors)
{
  return (sectors + DM_SUM_SECTORS - 1) / DM_SUM_SECTORS;
}

/* The checksum of a block of COUNT sectors; a short one, at the end of the volume, is filled up
 * with zeroes.  Never 0, which stands for "not known".  DATA NULL: zeroes.
 */
extern uint64_t dm_sum_of (const void *data, sector_t count);

/* How much a checksum proves (E3).  The format stores these numbers. */
enum dm_sum_trust {
  DM_SUM_UNKNOWN, /* there is none */
  DM_SUM_WEAK,    /* it was taken from one leg alone, or flushed writes may have replaced it */
  DM_SUM_EARLIER, /* only a write that was never flushed can have replaced it, or be missing */
  DM_SUM_SURE,
};

/* The size that a copy needs for a volume of so many sectors. */
extern sector_t dm_sum_sectors (sector_t volume);

/* Where the copies are.  LOCATION is that of a copy of the log.
 *
 * open: open the copy of the checksums that belongs to it, or create it, and set *REGION to all of
 *   it.  If it has less than SECTORS, make it that large.  If REGION->bdev is not NULL the copy is
 *   open already.  Returns 0; -ENOTSUP if this location can have no checksums; -ENOENT if SECTORS
 *   is 0 and the copy would have to be created; or another negative errno and a message in *ERROR,
 *   to be freed with g_free.
 *
 * close: close such a region.  REMOVE: checksums have been turned off, so it is not needed again.
 *
 * digest: set DIGESTS to dm_sum_of each block of WHERE, a part of such a region, as its medium has
 *   it; or to 0.  False if its server has no digests.  May be NULL.
 */
struct dm_sum_store {
  int (*open) (void *context, const char *location, sector_t sectors, struct io_region *region,
               char **error);
  void (*close) (void *context, struct io_region *region, bool remove);
  void *context;
  bool (*digest) (void *context, const struct io_region *where, uint64_t *digests);
};

/* Make the checksums for the mirror with this log, which must live as long as they do.  They are
 * off, and nothing is opened.  CACHE: bytes; memory is used as it is needed.
 */
extern struct dm_sum *dm_sum_new (struct dm_log *log, const struct dm_sum_store *store,
                                  uint64_t cache);
/* Before dm_sum_load: PATH is for a journal in memory, which is used only if it is on a tmpfs (E4).
 * Unless MAY_WRITE, it is only read.
 */
extern void dm_sum_use_memory (struct dm_sum *sums, const char *path, bool may_write);
/* Close the copies, and free SUMS, which may be NULL.  Writes nothing. */
extern void dm_sum_free (struct dm_sum *sums);

/* What the start knows about the time before it. */
struct dm_sum_past {
  bool lapsed;     /* the legs may have been written without these checksums: all are weak (E6) */
  bool none_stale; /* all legs were in sync until now */
  bool degraded;   /* start even if no copy is up to date while one cannot be read */
  /* A block-list.h of all that was written since checksums were last made durable (E7); or NULL. */
  const GArray *recent;
  /* The bdev_replica of each leg that stays in sync, or 0 for a leg that has none or is absent. */
  unsigned int num_legs;
  uint64_t legs[DM_IO_MAX_REGIONS];
  struct journal_position flushed; /* what their servers say that all of them have flushed; or 0 */
};

/* Read the copies; they stay valid as they are.  ON: the mirror is to have checksums.  False with a
 * message in *ERROR, to be freed with g_free.
 */
extern bool dm_sum_load (struct dm_sum *sums, bool on, const struct dm_sum_past *past,
                         char **error);
/* Before dm_sum_start: a leg will be read that may have had writes outside the recent set. */
extern void dm_sum_forget_recent (struct dm_sum *sums);
/* Before dm_sum_start: a leg stays in sync that dm_sum_load was not told of. */
extern void dm_sum_forget_legs (struct dm_sum *sums);
/* Call this after dm_sum_load, just before dm_log_start. */
extern void dm_sum_start (struct dm_sum *sums);
/* Call this when dm_log_start has succeeded.  From then on the copies are not up to date for an
 * older state of the log, which may be restored from a backup with its legs.
 */
extern void dm_sum_confirm (struct dm_sum *sums);
/* If no copy that is up to date can be written, fill another, as the first write would have to. */
extern void dm_sum_make_writable (struct dm_sum *sums);

/* Turn checksums on, with none known, or off.  Durable when it returns 0; -ENOMEM: nothing has
 * changed; -EIO: the log cannot be written, and they are on.
 */
extern int dm_sum_turn (struct dm_sum *sums, bool on);
/* Does not wait.  SUMS may be NULL. */
extern bool dm_sum_is_on (const struct dm_sum *sums);

/* The volume is about to have so many sectors.  Returns 0; or -ENOSPC, -ENOMEM or -EIO if no copy
 * that is up to date can be made that large.
 */
extern int dm_sum_grow (struct dm_sum *sums, sector_t volume);

/*----------------------------------------------------------------------
 * The checksums of blocks
 */

struct dm_sum_entry {
  uint64_t sum;
  uint64_t before; /* of the data that a write at a crash was to replace; or 0 */
  enum dm_sum_trust trust;
  bool unread; /* UNKNOWN only because no copy can be read now */
};

/* Set ENTRIES for N blocks from FIRST on. */
extern void dm_sum_get (struct dm_sum *sums, uint64_t first, unsigned int n,
                        struct dm_sum_entry *entries);

/* How many of N blocks from FIRST on may be zero, as no checksum contradicts that. */
extern uint64_t dm_sum_may_be_zero (struct dm_sum *sums, uint64_t first, uint64_t n);
/* How many of them have a checksum with at LEAST that trust, which is EARLIER or SURE. */
extern uint64_t dm_sum_count_trusted (struct dm_sum *sums, uint64_t first, uint64_t n,
                                      enum dm_sum_trust least);
/* How many of N blocks from FIRST on, at least one, have only sure checksums, or only others.
 * *SURE says which.
 */
extern uint64_t dm_sum_count_alike (struct dm_sum *sums, uint64_t first, uint64_t n, bool *sure);

/* The checksums of consecutive blocks. */
struct dm_sum_run {
  uint64_t first, n;
  const uint64_t *values; /* NULL: the blocks are zero */
  enum dm_sum_trust trust;
};

/* Take a ticket before blocks are read whose checksums are to be learnt.  Does not wait. */
extern uint64_t dm_sum_ticket (const struct dm_sum *sums);
#define DM_SUM_NO_TICKET 0

/* The legs have been found to hold RUN, and nobody has written it since TICKET was taken.  Does
 * nothing, and returns false, if dm_sum_doubt has been called since.  REPLACES: the blocks may have
 * had other checksums, or the data may not be flushed; then it is durable with the next flush.
 */
extern bool dm_sum_learn (struct dm_sum *sums, uint64_t ticket, const struct dm_sum_run *run,
                          bool replaces);
/* The checksums of these blocks have at most this TRUST, EARLIER or WEAK, from now on. */
extern void dm_sum_distrust (struct dm_sum *sums, uint64_t first, uint64_t n,
                             enum dm_sum_trust trust);

/* Writes that were not flushed may be lost, so their checksums are no longer sure.  If the journal
 * had no room for all those writes, that holds for all dirty chunks.  Does not wait.
 */
extern void dm_sum_doubt (struct dm_sum *sums);
/* True if dm_sum_doubt has concerned this block, which is in a dirty chunk.  Does not wait. */
extern bool dm_sum_was_doubted (struct dm_sum *sums, uint64_t block);
/* Grows whenever a copy fails, or the other copies have made up for that.  SUMS may be NULL. */
extern uint64_t dm_sum_version (struct dm_sum *sums);
/* True if the start has found a journal with every write that a leg in sync may have.  SUMS may be
 * NULL. */
extern bool dm_sum_was_kept (const struct dm_sum *sums);
/* True if no checksum has had to be doubted since the last server began to write. */
extern bool dm_sum_is_exact (struct dm_sum *sums);
/* True if the checksums are not known to have missed writes, and all legs were in sync when they
 * became weak.  Then a leg that matches a weak checksum is not simply as outdated as that (E6).
 */
extern bool dm_sum_none_was_stale (struct dm_sum *sums);

/* A chunk lacks checksums from the moment that one of them may have stopped being sure.
 * dm_sum_next_lacking returns the next such chunk from FIRST on, or DM_SUM_NONE, and sets *SINCE.
 * dm_sum_retaken says that the chunk's checksums have been computed again since then, as far as
 * possible.  Neither waits.
 */
#define DM_SUM_NONE UINT64_MAX
extern uint64_t dm_sum_next_lacking (struct dm_sum *sums, uint64_t first, uint64_t *since);
extern void dm_sum_retaken (struct dm_sum *sums, uint64_t chunk, uint64_t since);

/* Checksums that are not sure are filled in from the legs, from the first block to the last.
 * dm_sum_filled returns how many blocks are done.  dm_sum_fill says that those from FIRST to END
 * have been done since TICKET was taken.  dm_sum_note_alone says that some were taken without a
 * second leg; if so, dm_sum_fill_again restarts at the first block.  None of these waits.
 */
extern uint64_t dm_sum_filled (struct dm_sum *sums);
extern void dm_sum_fill (struct dm_sum *sums, uint64_t ticket, uint64_t first, uint64_t end);
extern void dm_sum_note_alone (struct dm_sum *sums);
extern void dm_sum_fill_again (struct dm_sum *sums);

/*----------------------------------------------------------------------
 * Writes and flushes.  They return 0, or -EIO if no copy can be written.
 */

/* The legs of a write or flush, by their slots.  A leg on a machine can take the journal along to
 * the copy beside it, in a batch, so that it need not wait for that (E4).
 */
struct dm_sum_legs {
  /* The caller sets these, and batched to 0. */
  unsigned long set;
  struct block_device *bdevs[DM_IO_MAX_REGIONS];
  bool may_batch;        /* the request fits into a batch */
  unsigned long in_sync; /* of a flush: those legs, unless one may have lost a write; else 0 */
  uint32_t caches[DM_IO_MAX_REGIONS]; /* of those: the cache id that the log has */

  /* These legs must not get the request without their batches, until dm_sum_write_leads. */
  unsigned long batched;
  const struct bdev_batch *batches[DM_IO_MAX_REGIONS];
  unsigned long stored; /* the copies that have got theirs */
};

/* Call this when the legs have answered, or will not be asked: those in DONE have succeeded with
 * their batches.  No leg is batched afterwards.  Does not wait.
 */
extern void dm_sum_end_batches (struct dm_sum *sums, struct dm_sum_legs *legs, unsigned long done);

/* The caller sets the runs, which may be empty, and keeps them until the end. */
struct dm_sum_write {
  struct dm_sum_run runs[3]; /* a block that is written in part; whole ones; another in part */
  bool is_missed;            /* by a leg; it can also be set before the end */
  struct dm_sum_legs *legs;  /* NULL: it may go to any, and has no batches */

  GList link;
  uint64_t ticket, position;
  uint64_t version; /* of the journal with its entry, if each leg has its own lead; else 0 */
  bool is_on_lead;  /* and not only in memory */
  bool announced;   /* the journal has all its checksums */
};

enum dm_sum_outcome {
  DM_SUM_DONE,    /* by all legs in sync */
  DM_SUM_DURABLE, /* and with FUA, which does not cover the rest of a block */
  DM_SUM_FAILED,  /* any part of it may have been done */
  DM_SUM_REFUSED, /* no part of it was done */
};

/* Call these around a write to the legs, with its blocks locked, between dm_log_begin and
 * dm_log_end.  If the first fails, the legs must not be written, and the second is not called.
 */
extern int dm_sum_begin_write (struct dm_sum *sums, struct dm_sum_write *write);
extern int dm_sum_end_write (struct dm_sum *sums, struct dm_sum_write *write,
                             enum dm_sum_outcome outcome);
/* In between, and after dm_sum_end_batches: afterwards its legs may be written without batches. */
extern int dm_sum_write_leads (struct dm_sum *sums, struct dm_sum_write *write);
/* Call this before data goes from one leg to another, with its blocks locked.  It may be of a write
 * that the lead of the target has missed (E11).  If this fails, the target must not be written.
 */
extern int dm_sum_before_copy (struct dm_sum *sums);

/* Call these around a flush of the legs, so that all devices work at once.  FLUSHED: it has
 * succeeded on all legs in sync.  LEGS may be NULL; else it stays until the end.
 */
struct dm_sum_flush {
  uint64_t ticket, position, changes, forced;
  struct sum_transfer *transfer;
  unsigned long sharing; /* copies that share a disk, and its flush, with a leg */
  uint64_t disk_tickets[DM_IO_MAX_REGIONS]; /* of those: see bdev_flush_ticket */
  struct dm_sum_legs *legs;
  uint64_t begun;
  unsigned long batched; /* copies that are flushed by the batch of a leg */
  unsigned long told; /* of those, the ones whose legs are told the position; or 0 if not all legs
                         in sync are */
};
extern void dm_sum_begin_flush (struct dm_sum *sums, struct dm_sum_flush *flush,
                                struct dm_sum_legs *legs);
extern int dm_sum_end_flush (struct dm_sum *sums, struct dm_sum_flush *flush, bool flushed);
/* Flush only the checksums. */
extern int dm_sum_flush (struct dm_sum *sums);
/* The same; true if the copies then also record every checksum that is in doubt. */
extern bool dm_sum_flush_doubts (struct dm_sum *sums);

/*----------------------------------------------------------------------
 * The copies
 */

/* Write all checksums to the tables, durably.  False if no copy can be written. */
extern bool dm_sum_sync (struct dm_sum *sums);
/* After the last sync: free the room and the memory that the journal no longer needs. */
extern void dm_sum_give_back (struct dm_sum *sums);
/* While the first function is true, the second reserves room for the next part of the table.  If
 * that is not IS_WANTED, it skips the rest.
 */
extern bool dm_sum_may_reserve (struct dm_sum *sums);
extern void dm_sum_reserve_some (struct dm_sum *sums, bool is_wanted);
/* While IS_SHORT, a write reserves only the pages that it needs.  Does not wait. */
extern void dm_sum_set_short_of_space (struct dm_sum *sums, bool is_short);
/* Make the checksums durable, and then call dm_log_clean_end (I1).  Use this in its place. */
extern void dm_sum_clean_end (struct dm_sum *sums);

/* Do a part of what is needed so that each copy of the log in use has a copy of the checksums, and
 * the journal and the cache have room.  Returns true if there is more to do now.  To be called
 * regularly; and soon if dm_sum_wants_maintenance, which does not wait, has returned true.
 */
extern bool dm_sum_maintain (struct dm_sum *sums);
extern bool dm_sum_wants_maintenance (struct dm_sum *sums);
/* The next dm_sum_maintain tries the copies that have failed, however recently.  Does not wait. */
extern void dm_sum_retry_now (struct dm_sum *sums);

/* A scrub has passed N blocks from FIRST on: read their part of all copies from the media, and
 * report and repair what is damaged.  The parts are larger than blocks, and all are covered when
 * all blocks have been.
 */
extern void dm_sum_verify (struct dm_sum *sums, uint64_t first, uint64_t n);

/* The copy of the log at LOCATION is about to be removed.  If it has the only checksums that are up
 * to date, give them to the others first.  Returns false if no other can take them.
 */
extern bool dm_sum_hand_over (struct dm_sum *sums, const char *location);

/* Close the copies whose copies of the log are no longer used.  Returns false if such a copy is
 * still needed, or has a request under way, which is not waited for.  A copy that could not be
 * opened again stays open as long as the log has its location.
 */
extern bool dm_sum_close_unused (struct dm_sum *sums);
/* True if the copy for this LOCATION of the log has stayed open for that reason. */
extern bool dm_sum_is_held_open (struct dm_sum *sums, const char *location);

struct dm_sum_status {
  bool on;
  bool refusing;       /* no copy that is up to date can be written */
  bool alone;          /* see dm_sum_note_alone */
  bool lack_room;      /* some are only in memory, as the file system of the copies is full */
  unsigned int copies; /* that are up to date, and in use */
  unsigned int wanted; /* one for each copy of the log in use that can have one */
  uint64_t filled;     /* see dm_sum_filled */
};
/* Does not wait. */
extern void dm_sum_get_status (struct dm_sum *sums, struct dm_sum_status *status);

/* True while a copy is being filled, or only one is up to date. */
extern bool dm_sum_is_short_of_copies (struct dm_sum *s);

/* Abandon the copies that hang: see block-device/hangs.h.  Never waits. */
extern void dm_sum_watch_hangs (struct dm_sum *s, struct hang_watch *watch);

#endif /* DMIO_DM_SUM_H */
