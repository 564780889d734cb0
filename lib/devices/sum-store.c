/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens the checksums that follow a copy of the log, as a window that holds the copy's device.
 * With one device for both, an NBD server needs no second connection.  Its term (T1) and the wait
 * for late writes (S5) then cover the checksums as well as the log.
 */

#include <config.h>

#include <errno.h>

#include "base/clock.h"
#include "devices/sum-store.h"
#include "dm-io/digests.h"
#include "dm-io/window.h"
#include "dm-sum/sum-format.h"
#include "inspect/sidecar.h"

static bool
is_area (const struct device *d)
{
  return d->region.bdev != NULL && !device_is_file (d);
}

/* Hold the copy of the log under the window OPEN or, if OPEN is NULL, the copy at LOCATION.  NULL
 * if the copy is a file.
 */
static struct device *
hold_area (const struct sum_store *s, const struct block_device *open, const char *location)
{
  AUTO_HELD *d = open != NULL ? devices_hold (s->devices, open->whole) :
                                devices_hold_id (s->devices, DEVICE_COPY, location);

  return d != NULL && is_area (d) ? g_steal_pointer (&d) : NULL;
}

static bool
is_ready (const struct sum_store *s, struct block_device *bdev, char **error)
{
  dm_log_mend_copy (s->log, bdev);
  if (bdev_is_away (bdev))
    return refuse (error, "it cannot be reached");
  return clock_now () >= __atomic_load_n (&bdev->late_until, __ATOMIC_ACQUIRE) ||
         refuse (error, "old writes may still land there");
}

/* A location that is too small is no fault: the log may have been given it for itself alone. */
static int
open_behind (struct sum_store *s, struct device *d, sector_t sectors, struct io_region *region,
             char **error)
{
  const struct io_region behind = { d->region.bdev, d->region.sector + SIDECAR_AREA_SUMS,
                                    MAX (sectors, dm_sum_sectors (dm_log_volume (s->log))) };

  if (!device_reserve (s->devices, d, SIDECAR_AREA_SUMS + behind.count))
    return -ENOTSUP;
  if (region->bdev != NULL) { /* it keeps step with the volume also while it is away */
    window_enlarge (region->bdev, behind.count);
    region->count = dm_bdev_sectors (region->bdev);
  }
  if (!is_ready (s, behind.bdev, error))
    return -EIO;
  if (region->bdev != NULL) {
    bdev_flush_again (region->bdev);
    return 0;
  }
  *region = (struct io_region){ .bdev = window_open (&behind), .count = behind.count };
  if (region->bdev == NULL) {
    refuse (error, "%s", g_strerror (ENOMEM));
    return -ENOMEM;
  }
  devices_hold (s->devices, behind.bdev);
  __atomic_add_fetch (&d->windows, 1, __ATOMIC_RELAXED);
  return 0;
}

static const struct dm_sum_store *
files_of (const struct sum_store *s)
{
  return devices_are_read_only (s->devices) ? &sum_files_to_read : &sum_files;
}

static int
open_sums (void *context, const char *location, sector_t sectors, struct io_region *region,
           char **error)
{
  struct sum_store *s = context;
  AUTO_HELD *d = hold_area (s, region->bdev, location);

  if (d != NULL)
    return open_behind (s, d, sectors, region, error);

  AUTO_HELD *copy =
    region->bdev == NULL ? devices_hold_id (s->devices, DEVICE_COPY, location) : NULL;

  if (copy != NULL && bdev_place (copy->region.bdev) != BDEV_IN_PLACE) {
    refuse (error, "that copy is not in its place");
    return -EIO;
  }
  return files_of (s)->open (copy != NULL ? (void *)copy->region.bdev->file : NULL, location,
                             sectors, region, error);
}

/* Zeroing the first page invalidates the checksums.  If that fails they still do not count, as the
 * log lacks their token.
 */
static void
erase (struct block_device *bdev, sector_t sector)
{
  struct io_region first = { bdev, sector, DM_SUM_SECTORS };
  unsigned char page[DM_SUM_BYTES];
  const struct dm_io_request zero = { .op = DM_IO_WRITE_ZEROES, .flags = DM_IO_FUA };

  if (dm_io_sync_vm (1, &first, READ, page, NULL) == 0 && sum_has_magic (page))
    dm_io (&zero, 1, &first, NULL);
}

static void
close_sums (void *context, struct io_region *region, bool remove)
{
  const struct sum_store *s = context;
  AUTO_HELD *d = hold_area (s, region->bdev, NULL);

  if (d == NULL) {
    files_of (s)->close (NULL, region, remove);
    return;
  }
  if (remove)
    erase (region->bdev, 0);
  dm_bdev_close (region->bdev);
  __atomic_sub_fetch (&d->windows, 1, __ATOMIC_RELAXED);
  device_let_go (d); /* the hold of the window */
}

/* The export with the digests of LOG; NULL unless it belongs to that very replica. */
static struct block_device *
open_digests (struct block_device *log)
{
  struct block_device *bdev =
    bdev_replica (log) != 0 ? bdev_open_beside (log, REPLICA_DIGESTS) : NULL;

  if (bdev != NULL &&
      (bdev_replica (bdev) != bdev_replica (log) || bdev_cache_id (bdev) != bdev_cache_id (log)))
    g_clear_pointer (&bdev, dm_bdev_close);
  return bdev;
}

static bool
digest_sums (void *context, const struct io_region *where, uint64_t *digests)
{
  const struct sum_store *s = context;
  AUTO_HELD *d = hold_area (s, where->bdev, NULL);

  if (d == NULL)
    return false;

  const sector_t sector = d->region.sector + SIDECAR_AREA_SUMS + where->sector;
  struct block_device *bdev = sector % DM_SUM_SECTORS == 0 ? open_digests (d->region.bdev) : NULL;
  const bool ok = bdev != NULL && digests_fetch (bdev, true, sector / DM_SUM_SECTORS,
                                                 where->count / DM_SUM_SECTORS, digests);

  dm_bdev_close (bdev);
  return ok;
}

struct dm_sum_store
sum_store_interface (struct sum_store *s)
{
  return (struct dm_sum_store){
    .open = open_sums, .close = close_sums, .context = s, .digest = digest_sums
  };
}

void
sum_store_remove (struct device *d)
{
  if (!is_area (d))
    sum_files_remove (d->id);
  else if (!__atomic_load_n (&d->windows, __ATOMIC_RELAXED) &&
           d->for_sums >= SIDECAR_AREA_SUMS + DM_SUM_SECTORS)
    erase (d->region.bdev, d->region.sector + SIDECAR_AREA_SUMS);
}
