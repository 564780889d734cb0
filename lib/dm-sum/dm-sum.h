/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums of a volume: one 64-bit XXH3 for each block of 4 KiB.  They are of the volume, not of a
 * leg, since legs in sync are equal.  dmio-sum(5) describes the format.
 *
 * There is a copy of them beside each copy of the log that is in use, and a cache in memory.  They need
 * no journal: the checksums of a chunk are durable before it becomes clean (I1), and those of a chunk that
 * was dirty at a crash are not believed (I2).  A copy is believed only if it has the token that the log
 * has recorded (dm_log_sums); any other is filled anew from those that are.  If no copy is left, no checksum
 * is known, and the mirror takes them anew from its legs.  So nothing here can fail for a client.
 *
 * Blocks are counted from the beginning of the volume.  All functions but dm_sum_new, dm_sum_start and
 * dm_sum_free can be called by many threads at once.  They may wait for I/O to the copies, unless their
 * comment says that they do not.
 */

#ifndef DMIO_DM_SUM_H
#define DMIO_DM_SUM_H

#include <stdbool.h>
#include <stdint.h>

#include "dm-io.h"
#include "dm-log/dm-log.h"

struct dm_sum;

/* A block, in bytes and in sectors. */
#define DM_SUM_BYTES 4096
#define DM_SUM_SECTORS (DM_SUM_BYTES / DM_IO_SECTOR_SIZE)

/* The memory for the cache, in bytes, if the user says nothing. */
#define DM_SUM_CACHE (64 * 1024 * 1024)

/* The number of blocks that cover so many sectors. */
static inline uint64_t
dm_sum_blocks (sector_t sectors)
{
  return (sectors + DM_SUM_SECTORS - 1) / DM_SUM_SECTORS;
}

/* The checksum of a block of COUNT sectors; a short one, at the end of the volume, is filled up with zeroes.
 * Never 0, which stands for "not known".  DATA NULL: zeroes.
 */
extern uint64_t dm_sum_of (const void *data, sector_t count);

/* The size that a copy needs for a volume of so many sectors. */
extern sector_t dm_sum_sectors (sector_t volume);

/* Where the copies are.  PLACE is that of a copy of the log.
 *
 * open: open the copy of the checksums that belongs to it, or create it, and set *REGION to all of it.  If it has
 *   less than SECTORS, make it that large.  If REGION->bdev is not NULL the copy is open already.
 *   Returns 0; -ENOTSUP if there can be none for this place; or another negative errno and a message in
 *   *ERROR, to be freed with g_free.
 * close: close such a region.  REMOVE: checksums have been turned off, so it is not needed again.
 */
struct dm_sum_store {
  int (*open) (void *context, const char *place, sector_t sectors, struct io_region *region, char **error);
  void (*close) (void *context, struct io_region *region, bool remove);
  void *context;
};

/* Make the checksums for the mirror with this log, which must live as long as they do.  They are off, and
 * nothing is opened.  CACHE: bytes; memory is used as it is needed.
 */
extern struct dm_sum *dm_sum_new (struct dm_log *log, const struct dm_sum_store *store, uint64_t cache);
/* Close the copies, and free SUMS, which may be NULL.  Writes nothing. */
extern void dm_sum_free (struct dm_sum *sums);

/* Call this just before dm_log_start.  ON: the mirror is to have checksums.  BELIEVE: nobody can have
 * written the legs without this log, so that the copies may be used.  Returns 0 or -ENOMEM.
 */
extern int dm_sum_start (struct dm_sum *sums, bool on, bool believe);

/* Turn checksums on, with none known, or off.  Durable when it returns 0; -ENOMEM: nothing has changed;
 * -EIO: the log records it when it can be written again.
 */
extern int dm_sum_turn (struct dm_sum *sums, bool on);
/* Does not wait.  SUMS may be NULL. */
extern bool dm_sum_is_on (const struct dm_sum *sums);

/* The volume is about to have so many sectors. */
extern void dm_sum_grow (struct dm_sum *sums, sector_t volume);

/*----------------------------------------------------------------------
 * The checksums of blocks
 */

struct dm_sum_entry {
  uint64_t sum;                 /* 0: not known */
  bool sure;                    /* else SUM is only what the block had before a crash, or before writes
                                 * failed or were lost: it may have that still, or not (I2) */
};

/* Set ENTRIES for N blocks from FIRST on. */
extern void dm_sum_get (struct dm_sum *sums, uint64_t first, unsigned int n, struct dm_sum_entry *entries);

/* How many of N blocks from FIRST on may be zero: none of them is sure to be something else. */
extern uint64_t dm_sum_may_be_zero (struct dm_sum *sums, uint64_t first, uint64_t n);

/* Take a ticket before the blocks are written or read whose checksums are to be set.  If dm_sum_doubt is
 * called in between, what is set with it is not sure.  Does not wait.
 */
extern uint64_t dm_sum_ticket (const struct dm_sum *sums);
/* Nothing is sure that is set with this one. */
#define DM_SUM_NO_TICKET 0

/* N blocks from FIRST on have these checksums now; where that is 0, the old one is no longer sure.  No other
 * thread may write or set these blocks meanwhile; if their data has changed, their chunks must be dirty, between
 * dm_log_begin and dm_log_end.
 */
extern void dm_sum_set (struct dm_sum *sums, uint64_t ticket, uint64_t first, unsigned int n,
                        const uint64_t *values);
/* The same for blocks that are zero.  Takes no space where a copy has a hole. */
extern void dm_sum_set_zero (struct dm_sum *sums, uint64_t ticket, uint64_t first, uint64_t n);

/* Writes that were not flushed may be lost: no checksum of a chunk that is dirty now is sure.  Does not wait. */
extern void dm_sum_doubt (struct dm_sum *sums);

/* A chunk lacks checksums from the moment that one of them may have stopped being sure.  dm_sum_next_lacking returns
 * the next such chunk from FIRST on, or DM_SUM_NONE, and sets *SINCE.  dm_sum_retaken: all that can be taken anew there
 * has been since then.  They do not wait.
 */
#define DM_SUM_NONE UINT64_MAX
extern uint64_t dm_sum_next_lacking (struct dm_sum *sums, uint64_t first, uint64_t *since);
extern void dm_sum_retaken (struct dm_sum *sums, uint64_t chunk, uint64_t since);

/* Checksums that are new are filled in from the first block to the last.  dm_sum_filled returns how many blocks
 * have been dealt with, and does not wait.  dm_sum_fill: the next ones, up to END, have been dealt with since this
 * ticket was taken; those that were not set stay unknown.
 */
extern uint64_t dm_sum_filled (struct dm_sum *sums);
extern void dm_sum_fill (struct dm_sum *sums, uint64_t ticket, uint64_t end);

/* Since this ticket was taken, N blocks from FIRST on have been found to be zero, and nobody has written them.  Set
 * their checksums; but change nothing once dm_sum_doubt has been called.  FILL: they are the next that have to be
 * filled in.
 */
extern void dm_sum_found_zero (struct dm_sum *sums, uint64_t ticket, uint64_t first, uint64_t n, bool fill);

/*----------------------------------------------------------------------
 * The copies
 */

/* Make all checksums durable.  CLEANING: this is between dm_log_clean_begin and dm_log_clean_end, which must
 * not be called if it returns false (I1).  One thread at a time may say that.
 */
extern bool dm_sum_sync (struct dm_sum *sums, bool cleaning);

/* Call this after dm_log_start and dm_log_clean_end, if they have succeeded.  From then on the copies are not
 * believed with an older state of the log, which may be restored from a backup with its legs.
 */
extern void dm_sum_confirm (struct dm_sum *sums);

/* Do a part of what is needed so that each copy of the log in use has a copy of the checksums.  Returns true if
 * there is more to do now.  To be called regularly.
 */
extern bool dm_sum_tend (struct dm_sum *sums);

/* The copy of the log at PLACE is about to be removed.  If it has the only checksums that are up to date, give them
 * to the others first.  Returns false if no other can take them.
 */
extern bool dm_sum_hand_over (struct dm_sum *sums, const char *place);

/* Close the copies that are no longer used, since their copies of the log are not.  Returns false if a request is
 * still under way on one.  Does not wait for it.  A copy that could not be opened again stays open
 * as long as the log has its place.
 */
extern bool dm_sum_close_unused (struct dm_sum *sums);
/* True if the copy beside this PLACE of the log has stayed open for that reason. */
extern bool dm_sum_is_held_open (struct dm_sum *sums, const char *place);

struct dm_sum_status {
  bool on;
  unsigned int copies;          /* that are up to date; with 0, no checksum is known */
  unsigned int wanted;          /* one beside each copy of the log in use that can have one */
  uint64_t filled;              /* see dm_sum_filled */
};
/* Does not wait. */
extern void dm_sum_get_status (struct dm_sum *sums, struct dm_sum_status *status);

#endif /* DMIO_DM_SUM_H */
