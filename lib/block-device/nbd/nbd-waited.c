/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Block status and prefetch on an NBD device.  dm-io has no such operations, so
 * they have codes of their own (NBD_OP_EXTENTS, NBD_OP_PREFETCH).  The calling
 * thread waits until the server has answered.
 *
 * Lock: that of struct nbdev_waited is a leaf, taken with nbd->lock held.
 */

#include <config.h>

#include <pthread.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

/* The most bytes that a block status command can ask about: less than 4 GiB. */
#define MAX_STATUS_SPAN (UINT64_C (4) * 1024 * 1024 * 1024 - DM_IO_PAGE_SIZE)

static void
waited_done (struct bdev_io *io, int error)
{
  struct nbdev_waited *w = (struct nbdev_waited *) io;

  pthread_mutex_lock (&w->lock);
  w->ended = true;
  w->error = error;
  pthread_cond_signal (&w->done);
  pthread_mutex_unlock (&w->lock);
}

/* Returns 0 or a negative errno. */
static int
run_waited (struct nbdev_waited *w)
{
  w->io.done = waited_done;
  pthread_mutex_init (&w->lock, NULL);
  pthread_cond_init (&w->done, NULL);
  bdev_start (&w->io);
  pthread_mutex_lock (&w->lock);
  while (!w->ended)
    pthread_cond_wait (&w->done, &w->lock);
  pthread_mutex_unlock (&w->lock);
  pthread_cond_destroy (&w->done);
  pthread_mutex_destroy (&w->lock);
  return -w->error;
}

/* Cut off what is beyond LENGTH bytes.  Returns how many extents are left. */
static int
cut (struct bdev_extent *extents, int n, uint64_t length)
{
  int i;

  for (i = 0; i < n && length > 0; i++) {
    extents[i].length = MIN (extents[i].length, length);
    length -= extents[i].length;
  }
  return i;
}

static int
ask_for_extents (struct block_device *bdev, unsigned int flags, uint64_t offset, uint64_t length,
                 struct bdev_extent *extents, int max)
{
  struct nbdev_waited w = {
    .io = {
      .bdev = bdev, .op = NBD_OP_EXTENTS, .flags = flags,
      .offset = offset, .length = MIN (length, MAX_STATUS_SPAN),
    },
    .extents = extents, .max = max,
  };
  int r = run_waited (&w);

  if (r < 0)
    return r;
  if (w.n == 0)
    return -EIO;
  return cut (extents, bdev_round_extents (extents, w.n, DM_IO_SECTOR_SIZE),
              length);
}

/* Most servers answer for much more than their maximum of a command, which saves round trips. */
int
nbdev_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
               struct bdev_extent *extents, int max)
{
  int r = ask_for_extents (bdev, 0, offset, length, extents, max);

  if (r == -EOVERFLOW || r == -EINVAL)
    r = ask_for_extents (bdev, NBD_WITHIN_MAXIMUM, offset, length, extents, max);
  return r;
}

int
nbdev_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct nbdev_waited w = {
    .io = {
      .bdev = bdev, .op = NBD_OP_PREFETCH, .offset = offset, .length = length,
    },
  };

  return run_waited (&w);
}
