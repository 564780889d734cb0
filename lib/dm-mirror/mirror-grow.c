/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The volume becomes larger while it is served.  The log records all that is new as chunks that may
 * differ between legs, so that they are made equal before they are read (R2).
 */

#include <config.h>

#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* What is being copied while the volume grows is copied again, as its last chunk may have been shorter
 * then.
 */
static int
grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors)
{
  struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  sector_t before = mirror_sectors (m);
  int r;

  pthread_mutex_lock (&m->state_lock);
  FOR_EACH_LEG (i, mirror_used (m))
    bdev_glance (m->legs[i].region.bdev, &stamps[i]);
  r = dm_log_grow (m->log, volume, sectors, stamps);
  if (r == 0) {
    __atomic_store_n (&m->unreconciled, true, __ATOMIC_RELEASE);
    __atomic_store_n (&m->sectors, volume, __ATOMIC_RELEASE);
    /* Whoever has made the last chunk equal since dm_log_grow began has left out what is new of it. */
    if (volume > before && before % dm_log_chunk (m->log) != 0)
      dm_log_unreconcile (m->log, before, 1);
    mirror_copy_again (m);
  }
  pthread_mutex_unlock (&m->state_lock);
  mirror_wake (m);
  if (r == 0 && volume > before)
    notice (&m->options.sink, NOTICE_VOLUME_GROWN, -1, NULL,
            "the volume has grown from %" PRIu64 " to %" PRIu64 " bytes",
            before * DM_IO_SECTOR_SIZE, volume * DM_IO_SECTOR_SIZE);
  return r;
}

/* If the last block was short, it gets another checksum when it is made equal. */
int
dm_mirror_grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors)
{
  const uint64_t unknown = 0;
  sector_t before = mirror_sectors (m), last = before - before % DM_SUM_SECTORS;
  struct range_lock range;
  int r;

  if (m->sums == NULL)
    return grow (m, volume, sectors);
  dm_sum_grow (m->sums, volume);
  range_lock (m->ranges, &range, last, DM_SUM_SECTORS);
  if (last < before && volume > before)
    dm_sum_set (m->sums, DM_SUM_NO_TICKET, last / DM_SUM_SECTORS, 1, &unknown);
  r = grow (m, volume, sectors);
  range_unlock (m->ranges, &range);
  return r;
}
