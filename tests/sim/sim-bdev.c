/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* bdev_* for simulated devices: what the library does with a device, but for the
 * requests, which are in sim-io.c, and what concerns its path (sim-open.c).
 */

#include <config.h>

#include <errno.h>
#include <stdarg.h>
#include <string.h>

#include <glib.h>

#include "sim.h"

#define SECTOR DM_IO_SECTOR_SIZE

int
sim_connection_error (const struct block_device *bdev)
{
  const struct sim_device *dev = sim_device_of (bdev);

  if (dev->dead || bdev->released)
    return EIO;
  if (dev->bdev.offline)
    return ENOTCONN;
  return bdev->failed ? EIO : 0;
}

void
bdev_open_failed (int err, char **error, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  if (error != NULL)
    *error = g_strdup_vprintf (fmt, args);
  va_end (args);
  errno = err;
}

sector_t
dm_bdev_sectors (const struct block_device *bdev)
{
  return bdev->size / SECTOR;
}

const char *
dm_bdev_name (const struct block_device *bdev)
{
  return bdev->name;
}

void
bdev_grown (struct block_device *bdev)
{
  const struct sim_device *dev = sim_device_of (bdev);

  if (!dev->remote)
    bdev->size = sim_device_size (dev);
}

void
bdev_quiesce (struct block_device *bdev)
{
}

unsigned int
dm_bdev_block_size (const struct block_device *bdev)
{
  return bdev->block_size;
}

int
bdev_activate (struct block_device *bdev)
{
  return 0;
}

int
bdev_claim (struct block_device *bdev, const struct term_claim *claim, char **error)
{
  return 0;                     /* none of these is a leg server */
}

bool
bdev_is_denied (const char *path, int mode)
{
  return false;
}

bool
bdev_is_locked_out (struct block_device *bdev)
{
  return false;
}

__thread bool bdev_examining;    /* simulated servers return with what they had */

int
sim_revive (struct sim_device *dev)
{
  struct block_device *bdev = &dev->bdev;

  sim_devices_update ();
  if (bdev->released || bdev->given_up)
    return -EAGAIN;
  if (dev->dead)
    return -EIO;
  if (bdev->offline && dev->back_at > sim_now)
    return bdev->failed ? -EAGAIN : 0;
  if (bdev->failed || dev->flush_failed)
    sim_trace ("%s: revived", dev->name);
  if (dev->flush_failed) {
    sim_lose_cache (dev);
    sim_cache_lost (dev);
  }
  bdev->failed = bdev->offline = false;
  dev->flush_failed = dev->is_unflushed = false;
  dev->renewals++;
  sim_update_losses ();
  return 0;
}

void
bdev_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct sim_device *dev = sim_device_of (bdev);

  *stamp = (struct bdev_stamp) {
    .valid = !dev->remote && !bdev->released && !bdev->given_up, .size = sim_device_size (dev), .mtime = dev->mtime,
  };
}

void
bdev_resume (struct block_device *bdev, struct bdev_stamp *stamp)
{
  bdev_glance (bdev, stamp);
}

int
bdev_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct sim_device *dev = sim_device_of (bdev);
  uint32_t since = sim_tick;

  memset (stamp, 0, sizeof *stamp);
  sim_yield ();
  if (dev->remote)
    return 0;
  sim_io_await_answer (bdev);
  if (bdev->given_up)
    return -ETIMEDOUT;
  if (sim_connection_error (bdev) != 0 || dev->flush_failed)
    return -EIO;
  sim_stabilize (dev, since);
  dev->renewed = false;
  bdev_glance (bdev, stamp);
  sim_yield ();
  return 0;
}

int
bdev_touch (struct block_device *bdev)
{
  struct sim_device *dev = sim_device_of (bdev);

  if (dev->remote || dev->is_overlay)
    return 0;
  sim_yield ();
  if (bdev->given_up)
    return -ETIMEDOUT;
  sim_note_change ();
  sim_check_limits (dev, "touched");
  sim_device_touch (dev);
  return 0;
}

void
bdev_flush_again (struct block_device *bdev)
{
  struct sim_device *dev = sim_device_of (bdev);

  dev->flush_failed = dev->is_unflushed = false;
  dev->renewals++;
}

bool
bdev_shows_changes (const struct block_device *bdev)
{
  return !sim_device_of (bdev)->remote;
}

bool
bdev_touched (struct block_device *bdev, uint64_t date)
{
  const struct sim_device *dev = sim_device_of (bdev);

  return !dev->remote &&
    (bdev->released || bdev->given_up || dev->renewed || MAX (dev->mtime, dev->ctime) > date);
}

static bool
is_hole (struct sim_device *dev, uint32_t sector)
{
  const unsigned char *block;

  if (dev->kind != SIM_LEG) {
    block = dev->cached_block[sector / (SIM_BLOCK / SECTOR)];
    return block == NULL || memory_is_zero (block, SIM_BLOCK);
  }
  return !(dev->flags[sector] & SIM_ALLOCATED) && dev->cached[sector] == 0;
}

/* The length of what is alike from a sector on. */
static uint32_t
alike (struct sim_device *dev, uint32_t sector, uint32_t end,
       bool *hole)
{
  uint32_t i, unit = dev->kind == SIM_LEG ? 1 : SIM_BLOCK / SECTOR;

  *hole = is_hole (dev, sector);
  for (i = sector - sector % unit + unit; i < end && is_hole (dev, i) == *hole; i += unit)
    ;
  return MIN (i, end) - sector;
}

int
bdev_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
              struct bdev_extent *extents, int max)
{
  struct sim_device *dev = sim_device_of (bdev);
  uint32_t sector = offset / SECTOR, end = (offset + length) / SECTOR, n;
  int i, r;

  sim_yield ();
  sim_io_await_answer (bdev);
  r = bdev->given_up ? ETIMEDOUT : sim_connection_error (bdev);
  if (r != 0)
    return -r;
  for (i = 0; i < max && sector < end; i++, sector += n) {
    n = alike (dev, sector, end, &extents[i].hole);
    extents[i].zero = extents[i].hole;
    extents[i].length = (uint64_t) n * SECTOR;
  }
  sim_yield ();
  return i;
}

int
bdev_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return 0;
}

bool
bdev_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct sim_device *dev = sim_device_of (bdev);

  sim_yield ();
  return !dev->remote && !bdev->released && sim_uncache (dev, offset / SECTOR, length / SECTOR);
}

bool
bdev_is_thick (struct block_device *bdev)
{
  return false;
}

uint64_t
bdev_cache_id (struct block_device *bdev)
{
  const struct sim_device *dev = sim_device_of (bdev);

  return dev->remote || bdev->released ? 0 : 1 + dev->caches_lost + dev->first_cache;
}

bool
bdev_can_punch (struct block_device *bdev)
{
  return bdev->can_punch == CAN_PUNCH;
}
