/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See sparse-device.h. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/worker.h"
#include "sparse-device.h"

unsigned char *
sparse_block (struct sparse_device *device, unsigned int block)
{
  g_assert (block < SPARSE_BLOCKS);
  if (device->blocks[block] == NULL)
    device->blocks[block] = g_malloc0 (SPARSE_BLOCK);
  return device->blocks[block];
}

const unsigned char *
sparse_peek (const struct sparse_device *device, unsigned int block)
{
  static const unsigned char hole[SPARSE_BLOCK];

  if (block >= device->bdev.size / SPARSE_BLOCK || device->unreadable[block])
    return NULL;
  return device->blocks[block] != NULL ? device->blocks[block] : hole;
}

struct io_region
sparse_region (struct sparse_device *device)
{
  return (struct io_region){ &device->bdev, 0, dm_bdev_sectors (&device->bdev) };
}

/* Returns 0 or an errno. */
static int
run_block (struct sparse_device *device, struct bdev_io *io, unsigned int block)
{
  if (io->op == DM_IO_READ && device->unreadable[block])
    return EIO;
  device->unreadable[block] = false;
  if (io->op == DM_IO_READ)
    memory_copy_in (io->data, sparse_peek (device, block), SPARSE_BLOCK);
  else if (io->op == DM_IO_WRITE)
    memory_copy_out (io->data, sparse_block (device, block), SPARSE_BLOCK);
  else {
    g_clear_pointer (&device->blocks[block], g_free);
    return 0;
  }
  memory_advance (&io->data, SPARSE_BLOCK);
  return 0;
}

static void
start (struct bdev_io *io)
{
  struct sparse_device *device = (struct sparse_device *)io->bdev;
  uint64_t end = io->op == DM_IO_FLUSH ? 0 : io->offset + io->length;
  int error = 0;

  g_assert (end <= device->bdev.size && (end == 0 || (io->offset | end) % SPARSE_BLOCK == 0));
  if (io->op != DM_IO_READ && io->op != DM_IO_FLUSH) /* several threads may write at once */
    __atomic_add_fetch (&device->changes, 1, __ATOMIC_RELAXED);
  for (uint64_t at = io->offset; at < end && error == 0; at += SPARSE_BLOCK)
    error = run_block (device, io, at / SPARSE_BLOCK);
  io->done (io, error);
}

static int
extents (struct block_device *bdev, uint64_t offset, uint64_t length, struct bdev_extent *found,
         int max)
{
  const struct sparse_device *device = (struct sparse_device *)bdev;
  unsigned int block = offset / SPARSE_BLOCK;
  bool hole = device->blocks[block] == NULL && !device->unreadable[block];

  *found = (struct bdev_extent){ MIN (length, SPARSE_BLOCK - offset % SPARSE_BLOCK), hole, hole };
  return 1;
}

static uint64_t
cache_id (struct block_device *bdev)
{
  return ((struct sparse_device *)bdev)->cache_id;
}

static void
close_device (struct block_device *bdev)
{
  struct sparse_device *device = (struct sparse_device *)bdev;

  for (unsigned int i = 0; i < SPARSE_BLOCKS; i++)
    if (device->blocks[i] != NULL)
      g_free (device->blocks[i]);
  bdev_fini (bdev);
  g_free (device);
}

struct sparse_device *
sparse_open (const char *name, unsigned int blocks)
{
  static const struct bdev_ops ops = {
    .start = start, .extents = extents, .cache_id = cache_id, .close = close_device
  };
  struct sparse_device *device = g_new0 (struct sparse_device, 1);
  static bool has_workers;

  if (!has_workers) /* for ever: else they would be started and ended for each input */
    workers_get ();
  has_workers = true;
  g_assert_cmpint (bdev_init (&device->bdev, &ops, name, (uint64_t)blocks * SPARSE_BLOCK), ==, 0);
  return device;
}
