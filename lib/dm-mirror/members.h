/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the modules above may ask about legs, and tell about them. */

#ifndef DMIO_MEMBERS_H
#define DMIO_MEMBERS_H

#include "dm-mirror/mirror.h"

#define member leg
#define members_leg(m, i) (&(m)->legs[i])
#define members_bdev(m, i) ((m)->legs[i].region.bdev)
#define members_all mirror_all_legs
#define members_in_sync mirror_in_sync
#define members_written mirror_used
#define members_readable mirror_in_sync_for
#define members_recovering mirror_recovering
#define members_unflushed mirror_unflushed
#define members_offline mirror_offline
#define members_is_outage mirror_is_outage
#define members_given_first mirror_given_first
#define members_in_doubt(m) LOAD ((m)->in_doubt)
#define members_write_mostly(m) LOAD ((m)->write_mostly)
#define members_losses(m) LOAD ((m)->losses)
#define members_differences(m) LOAD ((m)->differences)
#define members_may_differ(m) LOAD ((m)->unreconciled)
#define members_log_unread mirror_log_unread
#define members_tell mirror_tell
#define members_tell_rewritten mirror_tell_rewritten
#define members_distrust mirror_distrust
#define members_drop_unflushed mirror_failed_flush
#define members_await_drops mirror_await_drops
#define members_await_doubt mirror_await_doubt
#define members_must_await_doubt mirror_must_await_doubt
#define members_read mirror_reading
#define members_end_read mirror_is_right

struct leg_failure {
  enum dm_io_op op;
  sector_t sector, count;
  bool fua;
  unsigned long source, legs;
  int errors[DM_IO_MAX_REGIONS];
};

static inline void
leg_failure_add (struct leg_failure *failure, unsigned int leg, int error)
{
  failure->legs |= 1UL << leg;
  failure->errors[leg] = error;
}

struct members_snapshot {
  unsigned long unflushed;
};

extern struct members_snapshot members_snapshot (struct dm_mirror *m);
extern bool members_have_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector,
                                 sector_t count);
extern struct members_read members_begin_read (const struct dm_mirror *m, sector_t sector,
                                               sector_t count);
extern bool members_may_read_again (struct dm_mirror *m, const struct members_read *r);
extern void members_note_changed (struct dm_mirror *m, unsigned long legs);
extern int members_drop (struct dm_mirror *m, const struct leg_failure *failure);
extern bool members_tell_of_loss (struct dm_mirror *m, struct dm_mirror_client *client);
extern void members_tell_corrected (struct dm_mirror *m, unsigned int leg, sector_t sector,
                                    sector_t count, bool by_sum);

#endif /* DMIO_MEMBERS_H */
