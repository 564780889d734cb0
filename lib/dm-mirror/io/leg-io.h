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
/* The leg of LEGS from which an answer can be expected first.  SPARE is -1, or a leg that is left
 * alone if another is nearly as quick.
 */
extern unsigned int leg_io_balance (struct dm_mirror *m, unsigned long legs, int spare,
                                    sector_t sector, sector_t count);

/* Like bdev_extents. */
extern int leg_io_extents (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                           struct bdev_extent *extents, int max);
/* How many of COUNT sectors, from SECTOR on, are zero on all LEGS according to their extents. */
extern sector_t leg_io_count_zero (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                   sector_t count);
/* Let the next read of these sectors come from the media of LEGS.  Returns those where it will. */
extern unsigned long leg_io_uncache (struct dm_mirror *m, unsigned long legs, sector_t sector,
                                     sector_t count);

/* True if a request is under way, or was left behind.  One may still begin on a leg that has been
 * dropped just now. */
extern bool leg_io_is_busy (const struct dm_mirror *m, unsigned int leg);
/* Bytes that leg_io_write_copy has written since the start. */
extern uint64_t leg_io_copied (const struct dm_mirror *m);

/*----------------------------------------------------------------------
 * These drop the legs that fail.
 */

/* Returns 0, or -EIO if any leg has failed. */
extern int leg_io_flush (struct dm_mirror *m, unsigned long legs);
/* The same, and the journal of the checksums at the same time, which learns that writes are durable
 * if these are all legs in sync. */
extern int leg_io_flush_with_sums (struct dm_mirror *m, unsigned long legs);
/* LEGS have been flushed, and the log is about to forget what they had lacked: advance the labels
 * of those on leg servers (L2).  For dm_log_commit.  False if any cannot be; a leg in sync stays
 * so if only the new connection for that has failed. */
extern bool leg_io_mark (struct dm_mirror *m, unsigned long legs);

/* Flush a leg, and set *STAMP.  False if the leg has failed. */
extern bool leg_io_stamp (struct dm_mirror *m, unsigned int leg, struct bdev_stamp *stamp);
/* Give the files of LEGS a new time, durably; a chunk has to be dirty meanwhile.  ADVICE is for the
 * warning if that is not possible.
 */
extern void leg_io_touch (struct dm_mirror *m, unsigned long legs, const char *advice);
/* With the range locked: write DATA that was read from a leg, or zeroes if it is NULL, to those
 * TARGETS that are still written.  SOURCE: see struct leg_failure.  Returns 0; or -EIO if a target
 * that has failed stays in sync (W4), or the log cannot be written.
 */
extern int leg_io_write_copy (struct dm_mirror *m, unsigned long targets, unsigned long source,
                              unsigned int flags, const void *data, sector_t sector,
                              sector_t count);

/* The same for DATA that is not NULL; but small writes to servers are gathered in *BURST, at first
 * NULL, and sent together.  leg_io_end_burst sends the rest, before the range is unlocked. */
struct burst;
extern int leg_io_burst_copy (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                              unsigned long source, const void *data, sector_t sector,
                              sector_t count);
extern int leg_io_end_burst (struct dm_mirror *m, struct burst **burst);

/* The slot is to get another leg. */
extern void leg_io_forget (struct dm_mirror *m, unsigned int leg);
/* As bdev_can_punch. */
extern bool leg_io_can_punch (const struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_IO_LEG_IO_H */
