/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* All that the simulator knows of the inside of a mirror.  An oracle judges one instant, so these
 * functions take no lock and never let another fiber run.
 */

#ifndef DMIO_SIM_INSPECT_H
#define DMIO_SIM_INSPECT_H

#include <pthread.h>

#include "dm-mirror/dm-mirror.h"

/* The sets have a bit for each slot. */
struct mirror_view {
  struct dm_log *log;
  unsigned long legs; /* not those that were removed */
  unsigned long in_sync, recovering;
  unsigned long partial;        /* recovering, and in sync but for chunks in doubt (S5) */
  unsigned long in_doubt;       /* old writes may still land (S5) */
  unsigned long unflushed;      /* in sync although a flush has failed (F1) */
  unsigned long questioned;     /* perhaps edited, and not yet compared (S6) */
  unsigned int partial_changes; /* differs after each change of partial */
  bool has_untold_loss;         /* no client has been told of the last loss (F1) */
};

struct leg_view {
  enum dm_mirror_state state;
  bool by_user;  /* failed by the user */
  uint64_t left; /* clock_date when it went out of use */
  const struct block_device *bdev;
};

extern struct mirror_view inspect_mirror (struct dm_mirror *m);
extern struct leg_view inspect_leg (struct dm_mirror *m, unsigned int slot);

/* Wide marks (P4). */
struct marks_view {
  uint32_t chunks, marked;
  bool is_recorded; /* all copies have an exact record, and a superblock that says so */
  bool has_absent;  /* legs */
};

extern struct marks_view inspect_marks (struct dm_mirror *m);
extern bool inspect_is_dirty (struct dm_mirror *m, uint32_t chunk);
/* So many commits for first writes are enough from now on. */
extern void inspect_widen_after (struct dm_mirror *m, unsigned int commits);

/* The lock that the status, 'fail' and clients need. */
extern pthread_mutex_t *inspect_state_lock (struct dm_mirror *m);

/* The most sectors that are copied at once. */
extern sector_t inspect_copy_unit (void);

/* Is the checksum of each of these sectors known?  This one may wait. */
extern bool inspect_sums_known (struct dm_mirror *m, sector_t sector, sector_t count);

#endif /* DMIO_SIM_INSPECT_H */
