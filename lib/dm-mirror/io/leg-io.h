/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* I/O to legs, in sectors of the volume.  Owns what is in flight, the latencies, and the count of
 * copied bytes.  All functions wait for the I/O, and take no lock.
 */

#ifndef DMIO_MIRROR_IO_LEG_IO_H
#define DMIO_MIRROR_IO_LEG_IO_H

#include "dm-mirror/members/members.h"

extern struct leg_io *leg_io_new (void);
extern void leg_io_free (struct leg_io *io);

/* A request of OP for COUNT sectors of DATA. */
static inline struct dm_io_request
leg_io_request (enum dm_io_op op, unsigned int flags, const void *data, sector_t count)
{
  const struct dm_io_memory mem = { .type = DM_IO_VM,
                                    .length = BYTES (count),
                                    .ptr.vm = (void *)data };

  return (struct dm_io_request){ .op = op, .flags = flags, .mem = mem };
}

/* Run one request on LEGS, a set that is not empty.  Sets RESULTS for all slots, to 0 for other
 * legs.  Returns the legs that failed: the caller has to drop them.
 */
extern unsigned long leg_io_run (struct dm_mirror *m, const struct dm_io_request *request,
                                 unsigned long legs, sector_t sector, sector_t count,
                                 struct dm_io_result *results);

/* Returns 0 or an errno, positive.  RESULT may be NULL. */
extern int leg_io_read (struct dm_mirror *m, unsigned int leg, void *data, sector_t sector,
                        sector_t count, struct dm_io_result *result);
/* Choose the leg of LEGS that is likely to answer first.  SPARE is -1, or a leg that is left alone
 * if another is nearly as quick.
 */
extern unsigned int leg_io_balance (struct dm_mirror *m, unsigned long legs, int spare,
                                    sector_t sector, sector_t count);

/* Like bdev_extents. */
extern int leg_io_extents (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                           struct bdev_extent *extents, int max);
/* How many of COUNT sectors, from SECTOR on, are zero on all LEGS according to their extents. */
extern sector_t leg_io_count_zero (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                   sector_t count);
/* Make the next read of these sectors come from the media of LEGS.  Returns the legs that can. */
extern unsigned long leg_io_uncache (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                     sector_t count);

/* True if a request is under way, or was abandoned.  A request may still begin on a leg that has
 * only just been dropped.
 */
extern bool leg_io_is_busy (const struct dm_mirror *m, unsigned int leg);
/* Bytes that leg_io_write_copy has written since the start. */
extern uint64_t leg_io_copied (const struct dm_mirror *m);

/*----------------------------------------------------------------------
 * These drop the legs that fail.
 */

/* Returns 0, or -EIO if any leg has failed. */
extern int leg_io_flush (struct dm_mirror *m, unsigned long legs);
/* The same, together with the journal of the checksums.  If LEGS include all legs in sync, the
 * journal records that the writes are durable.
 */
extern int leg_io_flush_with_sums (struct dm_mirror *m, unsigned long legs);
/* LEGS have been flushed, and the log is about to forget what they lacked.  Advance the generation
 * in the replica labels of those on leg servers, so that an old image can be recognised (L2).  The
 * caller commits the log.  False if a generation cannot be advanced; a leg in sync stays so if only
 * the extra connection for that has failed.
 */
extern bool leg_io_advance_generation (struct dm_mirror *m, unsigned long legs);

/* Flush a leg, and set *STAMP.  False if the leg has failed. */
extern bool leg_io_stamp (struct dm_mirror *m, unsigned int leg, struct bdev_stamp *stamp);
/* The same for all LEGS, with STAMPS by leg.  Also false if leg_io_touch ran meanwhile: the
 * checkpoint job is then woken when that has ended.
 */
extern bool leg_io_stamp_all (struct dm_mirror *m, unsigned long legs, struct bdev_stamp *stamps);
/* Give the files of LEGS a new mtime, durably; a chunk has to be dirty meanwhile.  ADVICE is for
 * the warning if that is not possible.
 */
extern void leg_io_touch (struct dm_mirror *m, unsigned long legs, const char *advice);
/* With the range locked, before data of one leg is written to another: false if the log or the
 * checksums cannot be written as that needs.
 */
extern bool leg_io_prepare_copy (struct dm_mirror *m);
/* How often that has returned false.  A repair that has failed for this reason says nothing of a
 * leg. */
extern uint64_t leg_io_count_refused_copies (const struct dm_mirror *m);
/* With the range locked: write DATA that was read from a leg, or zeroes if it is NULL, to those
 * TARGETS that are still written.  SOURCE: see struct leg_failure.  Returns 0; or -EIO if a target
 * that has failed stays in sync (W4), or leg_io_prepare_copy fails.
 */
extern int leg_io_write_copy (struct dm_mirror *m, unsigned long targets, unsigned long source,
                              unsigned int flags, const void *data, sector_t sector,
                              sector_t count);

/* The same without flags, except that zeroes and small writes to servers are gathered in *BURST,
 * at first NULL, and sent together.  leg_io_end_burst sends the rest, before the range is unlocked.
 */
struct burst;
extern int leg_io_burst_copy (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                              unsigned long source, const void *data, sector_t sector,
                              sector_t count);
extern int leg_io_end_burst (struct dm_mirror *m, struct burst **burst);

/* Give back the room of sectors that are zero already.  That does not count as copied. */
extern int leg_io_punch (struct dm_mirror *m, unsigned long targets, unsigned long source,
                         sector_t sector, sector_t count);
/* The same in a burst, for thin legs on leg servers. */
extern int leg_io_burst_punch (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                               unsigned long source, sector_t sector, sector_t count);

/* A burst can also read ahead, with the range locked.  leg_io_burst_want adds sectors of LEG,
 * unless they are too many, and returns false if *BURST is full.  leg_io_burst_read reads them all
 * at once. leg_io_burst_get is false unless it has just these sectors, and no write has been lost
 * since. BURST may be NULL, and is freed with g_free.
 */
extern bool leg_io_burst_want (struct burst **burst, unsigned int leg, sector_t sector,
                               sector_t count);
extern void leg_io_burst_read (struct dm_mirror *m, struct burst *burst);
extern bool leg_io_burst_get (struct dm_mirror *m, const struct burst *burst, unsigned int leg,
                              void *data, sector_t sector, sector_t count);

/* The slot is to get another leg. */
extern void leg_io_forget (struct dm_mirror *m, unsigned int leg);
/* As bdev_can_punch. */
extern bool leg_io_can_punch (const struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_IO_LEG_IO_H */
