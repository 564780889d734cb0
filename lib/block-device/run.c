/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs one operation from beginning to end, or starts it on a device with a thread of its own. */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/sparse-zero.h"
#include "block-device/transfer.h"

/* A plain write that takes longer than SLOW_NSEC has waited for the device.  One such write may
 * only have been delayed by the scheduler, so SLOW_FROM are needed before further ones are run
 * as BDEV_WAIT.
 */
#define SLOW_NSEC(bytes) (8000000 + (bytes))
#define SLOW_FROM 2
#define SLOW_MOST 8

static unsigned char zeroes[65536]
  __attribute__ ((__aligned__ (DM_IO_PAGE_SIZE)));

/* Other writes may be lost, too.  The caller of a write with FUA knows that by EIO (F1). */
static int
flush_for_fua (struct block_device *bdev)
{
  const int r = bdev_flush (bdev);

  return r == 0 || r == -EAGAIN || bdev_lacks_room (-r) ? r : -EIO;
}

/* Write, with FUA by the device itself or by a flush afterwards. */
static int
write_data (struct bdev_io *io)
{
  bool then_flush = io->flags & DM_IO_FUA && io->bdev->fua_by_flush;
  int r;

  if (then_flush)
    io->flags &= ~DM_IO_FUA;
  r = transfer_all (io);
  return r == 0 && then_flush ? flush_for_fua (io->bdev) : r;
}

static int
write_zeroes_by_hand (const struct bdev_io *io)
{
  uint64_t at, end = io->offset + io->length;
  struct bdev_io part = *io;
  int r = 0, error = 0;

  part.op = DM_IO_WRITE;
  part.flags = 0;
  for (at = io->offset; at < end && r != -EAGAIN; at += sizeof zeroes) {
    part.offset = at;
    part.length = MIN (end - at, sizeof zeroes);
    part.data = (struct memory_cursor) { .type = DM_IO_VM, .at.vm = zeroes };
    r = transfer_all (&part);
    if (error == 0)
      error = r;
  }
  return error;
}

/* The device cannot do it, at all or for this range. */
static bool
unsupported (int r)
{
  return r == -EOPNOTSUPP || r == -EINVAL;
}

static int
punch (const struct bdev_io *io)
{
  struct block_device *bdev = io->bdev;
  int r, attempts = 0;

  if (!bdev_can_punch (bdev))
    return -EOPNOTSUPP;
  do
    r = bdev->ops->punch (bdev, io->offset, io->length);
  while (transfer_retry_now (r, &attempts));
  if (r == -EOPNOTSUPP)
    __atomic_store_n (&bdev->can_punch, CANNOT_PUNCH, __ATOMIC_RELAXED);
  return r;
}

/* Write zeroes and discard.  dm-io runs a discard only if every device can punch.  If this one
 * then fails to punch the range, it is zeroed in another way, so that all regions are equal
 * afterwards (W7).
 */
static int
zero (const struct bdev_io *io)
{
  struct block_device *bdev = io->bdev;
  int r = -EOPNOTSUPP, attempts = 0;
  bool slow;

  if (sparse_zero_is_for (io))
    return sparse_zero (io);
  if (!(io->flags & DM_IO_NO_UNMAP))
    r = punch (io);
  if (unsupported (r)) {
    do
      r = bdev->ops->zero (bdev, io->offset, io->length);
    while (transfer_retry_now (r, &attempts));
  }
  slow = unsupported (r);
  if (slow)
    r = write_zeroes_by_hand (io);
  if (r == 0 && io->flags & DM_IO_FUA)
    r = flush_for_fua (bdev);
  if (r == 0 && slow && io->op == DM_IO_WRITE_ZEROES && io->flags & BDEV_FAST_ZERO)
    return -BDEV_DONE_SLOWLY;
  return r;
}

static int
run (struct bdev_io *io)
{
  int r = 0;

  if (io->op == DM_IO_FLUSH)
    return bdev_flush (io->bdev);
  if (io->flags & DM_IO_PREFLUSH)
    r = bdev_flush (io->bdev);
  if (r < 0 || io->length == 0)
    return r;
  switch (io->op) {
  case DM_IO_READ: return transfer_all (io);
  case DM_IO_WRITE: return write_data (io);
  default: return zero (io);
  }
}

/* Update slow_writes, by which bdev_way decides. */
static void
note_duration (struct block_device *bdev, uint64_t length, uint64_t nsec)
{
  int slow = __atomic_load_n (&bdev->slow_writes, __ATOMIC_RELAXED);

  if (nsec > SLOW_NSEC (length))
    slow = MIN (slow + 1, SLOW_MOST);
  else if (slow > 0)
    slow--;
  else
    return;
  __atomic_store_n (&bdev->slow_writes, slow, __ATOMIC_RELAXED);
}

bool
bdev_writes_are_slow (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->slow_writes, __ATOMIC_RELAXED) >= SLOW_FROM;
}

int
bdev_run (struct bdev_io *io, uint64_t *now)
{
  return io->bdev->ops->run != NULL ? io->bdev->ops->run (io, now) : bdev_run_here (io, now);
}

int
bdev_run_here (struct bdev_io *io, uint64_t *now)
{
  bool plain_write = io->op == DM_IO_WRITE && io->flags == 0;
  uint64_t start = *now, length = io->length;
  unsigned int generation = request_age_begin (&io->bdev->age);
  int r;

  r = run (io);
  request_age_end (&io->bdev->age, generation);
  *now = clock_now ();
  if (plain_write)
    note_duration (io->bdev, length, *now - start);
  return -r;
}

__thread bool bdev_examining;

void
bdev_start (struct bdev_io *io)
{
  io->examines = bdev_examining;
  io->next = NULL;
  io->waiting = io->is_alone = false;
  io->stage = io->pending = 0;
  io->error = 0;
  io->bdev->ops->start (io);
}

enum bdev_way
bdev_way (const struct bdev_io *io)
{
  const struct block_device *bdev = io->bdev;

  if (bdev->ops->way != NULL)
    return bdev->ops->way (io);
  if (bdev->ops->start != NULL)
    return sparse_zero_is_for (io) ? BDEV_WAIT : BDEV_START;
  if ((io->op != DM_IO_READ && io->op != DM_IO_WRITE) || io->flags != 0)
    return BDEV_WAIT;
  if (bdev->ops->ring_prepare != NULL)
    return BDEV_RING;
  return bdev->always_waits || bdev_writes_are_slow (bdev) ? BDEV_WAIT : BDEV_COPY;
}
