/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The rules of reading and writing, which are the same for system calls and io_uring.
 *
 * A transfer is made in parts.  When a call fails, the rest of its part is given up, and the
 * next part is tried.
 *
 * Bouncing: data in memory that the device cannot use goes through an aligned buffer.  That is
 * as large as is useful if malloc succeeds, else one page of the reserve.  A page of the
 * reserve is held for one call only, so the thread that has it can always give it back without
 * getting another.
 *
 * A transfer belongs to one thread.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "block-device/transfer.h"

#define PART_SIZE (1024 * 1024)
#define MAX_IOVECS 256
#define BOUNCE_SIZE (256 * 1024)

/* A call that fails with EAGAIN is repeated every millisecond, for half a minute. */
#define EAGAIN_WAIT_US 1000
#define EAGAIN_RETRIES 30000

struct mempool bdev_bounce_pages =
  MEMPOOL_INIT (sizeof (struct page), DM_IO_PAGE_SIZE);

bool
transfer_retry (ssize_t r, int *attempts, unsigned int *usec)
{
  *usec = r == -EAGAIN ? EAGAIN_WAIT_US : 0;
  return r == -EINTR || (r == -EAGAIN && (*attempts)++ < EAGAIN_RETRIES);
}

/*----------------------------------------------------------------------
 * Bouncing
 */

/* True if the device can use memory at any address, and transfer any number of bytes. */
static bool
takes_any (const struct block_device *bdev)
{
  return bdev->mem_align == 1;
}

/* How many of the iovecs, from the first on, the device can take. */
static int
count_aligned (const struct block_device *bdev, const struct iovec *iov,
               int n)
{
  int i;

  if (takes_any (bdev))
    return n;
  for (i = 0; i < n; i++) {
    if ((uintptr_t) iov[i].iov_base % bdev->mem_align != 0)
      break;
    /* After it, the next iovec would start inside a block of the device. */
    if (iov[i].iov_len % bdev->block_size != 0)
      break;
  }
  return i;
}

static bool
get_bounce (struct transfer *t, enum transfer_reserve reserve)
{
  /* Enough for this call and all that may follow. */
  size_t size = MIN (t->length + t->io->length, BOUNCE_SIZE);

  if (t->bounce != NULL)
    return true;
  t->bounce_is_page =
    posix_memalign (&t->bounce, DM_IO_PAGE_SIZE, size) != 0;
  if (!t->bounce_is_page) {
    t->bounce_size = size;
    return true;
  }
  t->bounce_size = DM_IO_PAGE_SIZE;
  switch (reserve) {
  case TRANSFER_NO_RESERVE:
    t->bounce = NULL;
    break;
  case TRANSFER_TRY_RESERVE:
    t->bounce = mempool_try_alloc (&bdev_bounce_pages);
    break;
  case TRANSFER_WAIT_FOR_RESERVE:
    t->bounce = mempool_alloc (&bdev_bounce_pages);
    break;
  }
  return t->bounce != NULL;
}

static void
put_bounce (struct transfer *t)
{
  if (t->bounce_is_page)
    mempool_free (&bdev_bounce_pages, t->bounce);
  else
    free (t->bounce);
  t->bounce = NULL;
}

void
transfer_undo (struct transfer *t)
{
  t->bounced = false;
  if (t->bounce_is_page)
    put_bounce (t);
}

/* Prepare the next call with the bounce buffer. */
static int
bounce (struct transfer *t, struct iovec *iov, enum transfer_reserve reserve)
{
  if (!get_bounce (t, reserve))
    return -EAGAIN;
  t->bounced = true;
  iov->iov_base = t->bounce;
  iov->iov_len = MIN (t->length, t->bounce_size);
  if (t->io->op == DM_IO_WRITE)
    memory_copy_out (t->data, t->bounce, iov->iov_len);
  return 1;
}

/*----------------------------------------------------------------------
 * Parts and calls
 */

void
transfer_begin (struct transfer *t, struct bdev_io *io)
{
  *t = (struct transfer) { .io = io };
}

/* Begin the next part. */
static void
begin_part (struct transfer *t)
{
  struct bdev_io *io = t->io;

  t->offset = io->offset;
  t->length = MIN (io->length, PART_SIZE);
  t->data = io->data;
  t->attempts = 0;
  memory_advance (&io->data, t->length);
  io->offset += t->length;
  io->length -= t->length;
}

/* Give up the current part; memory that a read did not fill is set to zero.  After EAGAIN,
 * which has lasted for half a minute, the other parts are given up, too.
 */
static void
fail_part (struct transfer *t, int error)
{
  struct bdev_io *io = t->io;

  if (t->error == 0)
    t->error = error;
  if (io->op == DM_IO_READ)
    memory_clear (t->data, t->length);
  t->length = 0;
  if (error != -EAGAIN)
    return;
  if (io->op == DM_IO_READ)
    memory_clear (io->data, io->length);
  io->length = 0;
}

int
transfer_next (struct transfer *t, struct iovec *iov, int max,
               enum transfer_reserve reserve)
{
  int n, aligned;

  if (t->length == 0 && t->io->length == 0) {
    put_bounce (t);
    return 0;
  }
  if (t->length == 0)
    begin_part (t);
  n = memory_iovecs (&t->data, t->length, iov, max);
  aligned = count_aligned (t->io->bdev, iov, n);
  return aligned > 0 ? aligned : bounce (t, iov, reserve);
}

/* What a disk itself reports of a sector that is bad has other errnos if it was not read or written through
 * the page cache: see blk_errors in the source of Linux.
 */
int
transfer_error (int error)
{
  return error == -ENODATA || error == -EILSEQ || error == -EREMOTEIO ? -EIO : error;
}

unsigned int
transfer_result (struct transfer *t, ssize_t r)
{
  const struct block_device *bdev = t->io->bdev;
  unsigned int usec;

  if (transfer_retry (r, &t->attempts, &usec)) {
    transfer_undo (t);
    return usec;
  }
  /* The next call cannot start inside a block. */
  if (r > 0 && !takes_any (bdev))
    r -= r % bdev->block_size;
  if (r > 0) {
    if (t->bounced && t->io->op == DM_IO_READ)
      memory_copy_in (t->data, t->bounce, r);
    memory_advance (&t->data, r);
    t->offset += r;
    t->length -= r;
    t->attempts = 0;
  }
  else
    fail_part (t, r < 0 ? transfer_error (r) : -EIO);
  transfer_undo (t);
  return 0;
}

static ssize_t
call_device (const struct bdev_io *io, const struct iovec *iov, int n, uint64_t offset)
{
  if (io->op == DM_IO_READ)
    return io->bdev->ops->readv (io->bdev, iov, n, offset);
  return io->bdev->ops->writev (io->bdev, iov, n, offset, io->flags & DM_IO_FUA);
}

static void
take_result (struct transfer *t, ssize_t r)
{
  unsigned int usec = transfer_result (t, r);

  if (usec > 0)
    g_usleep (usec);
}

int
transfer_run (struct transfer *t)
{
  struct iovec iov[MAX_IOVECS];
  int n;

  while ((n = transfer_next (t, iov, MAX_IOVECS, TRANSFER_WAIT_FOR_RESERVE)) > 0)
    take_result (t, call_device (t->io, iov, n, t->offset));
  return t->error;
}

/* Nearly all transfers are one buffer, and done by their first call.  So that is made before anything is set up. */
int
transfer_all (struct bdev_io *io)
{
  bool at_once = io->data.type == DM_IO_VM && io->length <= PART_SIZE && takes_any (io->bdev);
  struct transfer t;
  ssize_t r = 0;

  if (at_once) {
    r = call_device (io, &(struct iovec) { io->data.at.vm + io->data.offset, io->length }, 1, io->offset);
    if (r == (ssize_t) io->length)
      return 0;
  }
  transfer_begin (&t, io);
  if (at_once) {
    begin_part (&t);
    take_result (&t, r);
  }
  return transfer_run (&t);
}

/* As transfer_retry, but wait before returning true. */
bool
transfer_retry_now (int r, int *attempts)
{
  unsigned int usec;

  if (!transfer_retry (r, attempts, &usec))
    return false;
  if (usec > 0)
    g_usleep (usec);
  return true;
}
