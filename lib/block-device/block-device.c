/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What all kinds of block device have in common.
 *
 * Threads: many threads use a device at the same time.  Its fields do not change after it was
 * opened, except those that are marked atomic in struct block_device, and the state of its
 * flushes, which has a lock.  can_punch, has_punched and slow_writes are only hints: nothing else depends on
 * their values, so relaxed order will do.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/worker.h"
#include "block-device/block-device.h"

int
bdev_init (struct block_device *bdev, const struct bdev_ops *ops,
           const char *name, uint64_t size)
{
  memset (bdev, 0, sizeof *bdev);
  if (!mempool_grow (&bdev_bounce_pages, 1))
    return -ENOMEM;
  bdev->ops = ops;
  bdev->name = g_strdup (name);
  bdev->size = size;
  bdev->block_size = DM_IO_SECTOR_SIZE;
  bdev->mem_align = 1;
  pthread_mutex_init (&bdev->flush.lock, NULL);
  pthread_cond_init (&bdev->flush.ended_one, NULL);
  workers_get ();
  return 0;
}

void
bdev_fini (struct block_device *bdev)
{
  workers_put ();
  mempool_shrink (&bdev_bounce_pages, 1);
  pthread_cond_destroy (&bdev->flush.ended_one);
  pthread_mutex_destroy (&bdev->flush.lock);
  if (bdev->gate != NULL)
    bdev->gate->free (bdev->gate);
  g_free (bdev->name);
}

void
bdev_open_failed (int err, char **error, const char *fmt, ...)
{
  va_list args;

  if (error != NULL) {
    va_start (args, fmt);
    if (vasprintf (error, fmt, args) == -1)
      *error = NULL;
    va_end (args);
  }
  errno = err;
}

void
dm_bdev_close (struct block_device *bdev)
{
  if (bdev != NULL)
    bdev->ops->close (bdev);
}

sector_t
dm_bdev_sectors (const struct block_device *bdev)
{
  return bdev_size (bdev) / DM_IO_SECTOR_SIZE;
}

unsigned int
dm_bdev_block_size (const struct block_device *bdev)
{
  return bdev->block_size;
}

const char *
dm_bdev_name (const struct block_device *bdev)
{
  return bdev->name;
}

int
dm_bdev_read_only (const struct block_device *bdev)
{
  return bdev->read_only;
}

bool
bdev_can_punch (struct block_device *bdev)
{
  int can = __atomic_load_n (&bdev->can_punch, __ATOMIC_RELAXED);

  if (can == NOT_TRIED) {
    can = bdev->ops->try_punch (bdev) ? CAN_PUNCH : CANNOT_PUNCH;
    if (!bdev_is_given_up (bdev))
      __atomic_store_n (&bdev->can_punch, can, __ATOMIC_RELAXED);
  }
  return can == CAN_PUNCH;
}

int
bdev_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
              struct bdev_extent *extents, int max)
{
  if (bdev->ops->extents != NULL)
    return bdev->ops->extents (bdev, offset, length, extents, max);
  *extents = (struct bdev_extent) { .length = length };
  return 1;
}

int
bdev_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  if (bdev->ops->prefetch != NULL)
    return bdev->ops->prefetch (bdev, offset, length);
  return 0;
}

bool
bdev_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return bdev->ops->uncache != NULL && bdev->ops->uncache (bdev, offset, length);
}

uint64_t
bdev_cache_id (struct block_device *bdev)
{
  return bdev->ops->cache_id != NULL ? bdev->ops->cache_id (bdev) : 0;
}

bool
bdev_is_thick (struct block_device *bdev)
{
  return bdev->ops->is_thick != NULL && bdev->ops->is_thick (bdev);
}

void
bdev_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  *stamp = (struct bdev_stamp) { .valid = false };
  if (bdev->ops->glance != NULL)
    bdev->ops->glance (bdev, stamp);
}

void
bdev_resume (struct block_device *bdev, struct bdev_stamp *stamp)
{
  bdev_glance (bdev, stamp);
  if (bdev->ops->resume != NULL)
    bdev->ops->resume (bdev, stamp);
}

int
bdev_touch (struct block_device *bdev)
{
  if (bdev->ops->touch == NULL)
    return 0;
  clock_await_tick ();          /* so that the new time differs from the old one */
  return bdev->ops->touch (bdev);
}

bool
bdev_touched (struct block_device *bdev, uint64_t date)
{
  return bdev->ops->touched != NULL && bdev->ops->touched (bdev, date);
}

bool
bdev_shows_changes (const struct block_device *bdev)
{
  return bdev->ops->touched != NULL;
}

void
bdev_grown (struct block_device *bdev)
{
  if (bdev->ops->grown != NULL)
    bdev->ops->grown (bdev);
}

enum bdev_place
bdev_place (struct block_device *bdev)
{
  return bdev->ops->place != NULL ? bdev->ops->place (bdev) : BDEV_IN_PLACE;
}

int
bdev_release (struct block_device *bdev)
{
  if (bdev_is_released (bdev))
    return 0;
  return bdev->ops->release != NULL ? bdev->ops->release (bdev) : -EOPNOTSUPP;
}

bool
bdev_is_denied (const char *path, int mode)
{
  return faccessat (AT_FDCWD, path, mode, AT_EACCESS) == -1 && errno == EACCES;
}

bool
bdev_is_locked_out (struct block_device *bdev)
{
  return !bdev_is_released (bdev) && bdev->ops->locked_out != NULL && bdev->ops->locked_out (bdev);
}

int
bdev_reopen (struct block_device *bdev, char **error)
{
  return bdev_is_released (bdev) ? bdev->ops->reopen (bdev, error) : 0;
}

int
bdev_claim (struct block_device *bdev, const struct term_claim *claim, char **error)
{
  return bdev->leg_server != NULL ? bdev->ops->claim (bdev, claim, error) : 0;
}

int
bdev_activate (struct block_device *bdev)
{
  return bdev->ops->activate != NULL ? bdev->ops->activate (bdev) : 0;
}

void
bdev_quiesce (struct block_device *bdev)
{
  if (bdev->ops->quiesce != NULL)
    bdev->ops->quiesce (bdev);
}
