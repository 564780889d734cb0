/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/repair/repair-private.h"
#include "dm-mirror/repair/scan.h"

/* Deal with the first of COUNT sectors, and return how many.  It is a step of the resync that is
 * not recorded.
 */
static sector_t
reclaim_some (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  const unsigned int source = compare_choose_source (m, members_in_sync (m));
  struct bdev_extent extent;

  if (leg_io_extents (m, source, sector, count, &extent, 1) != 1)
    return count;
  count = MIN (count, MAX (extent.length / BYTES (DM_SUM_SECTORS), 1) * DM_SUM_SECTORS);
  if (extent.zero && dm_log_keep_lease (m->log) == 0)
    scan_step (r, sector, &count);
  return count;
}

static bool
may_go_on (const struct repair *r)
{
  const struct dm_mirror *m = r->mirror;

  return !jobs_are_stopping (m) && r->targets & members_recovering (m) &&
         (members_in_doubt (m) & members_in_sync (m)) == 0;
}

static void
reclaim (struct dm_mirror *m, unsigned long legs)
{
  const sector_t chunk = dm_log_chunk (m->log);
  struct repair r = { m, REPAIR_RESYNC, .targets = legs };

  for (uint64_t first = 0, end;
       dm_log_next_out_of_sync (m->log, legs, &first, mirror_chunks (m), &end, &r.targets);
       first = end) {
    const sector_t last = MIN (end * chunk, mirror_sectors (m));

    for (sector_t at = first * chunk; at < last && may_go_on (&r);) {
      const sector_t equal = members_count_equal (m, at, last - at);

      at += equal > 0 ? reclaim_some (&r, at, equal) : chunk - at % chunk;
    }
  }
  repair_clear (&r);
}

void
reclaim_trimmed (struct dm_mirror *m)
{
  const unsigned long legs = space_begin_reclaim (m, members_recovering (m));

  if (legs != 0)
    reclaim (m, legs);
  space_end_reclaim (m);
}
