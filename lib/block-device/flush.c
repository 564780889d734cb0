/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Flushes of a device, and stamps, which flush it too.
 *
 * When the kernel could not write data back, it reports that only once on each descriptor.  So
 * a device runs one flush at a time, and remembers a failure before the next flush can begin.
 * From then on all flushes fail, until bdev_revive or bdev_flush_again is called or the device
 * is opened again.  So no caller is told that lost data is durable.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>

#include <glib.h>

#include "block-device/transfer.h"

/* Flush the device once.  If STAMP is not NULL, taking the stamp is the flush. */
static int
flush_device (struct block_device *bdev, struct bdev_stamp *stamp)
{
  int r, attempts = 0;

  do
    r = stamp != NULL ? bdev->ops->stamp (bdev, stamp) :
      bdev->ops->flush (bdev);
  while (transfer_retry_now (r, &attempts));
  return r;
}

/* A leg and its label use one descriptor and one cache, so what fails for one may have cost the
 * other its writes (W6).  R is the result of this device's own flush.
 */
static int
share_failure (struct block_device *bdev, int r)
{
  struct shared_flush *shared = bdev->shared_flush;
  unsigned int n;

  if (shared == NULL)
    return r;
  if (r < 0)
    __atomic_store_n (&shared->error, r, __ATOMIC_SEQ_CST);
  n = __atomic_add_fetch (&shared->failures, r < 0, __ATOMIC_SEQ_CST);
  if (r == 0 && n > bdev->flush.shared_failures)
    r = __atomic_load_n (&shared->error, __ATOMIC_SEQ_CST);
  __atomic_store_n (&bdev->flush.shared_failures, n, __ATOMIC_SEQ_CST);
  return r;
}

bool
bdev_shares_failure (const struct block_device *bdev)
{
  return bdev->shared_flush != NULL &&
    __atomic_load_n (&bdev->shared_flush->failures, __ATOMIC_SEQ_CST) >
    __atomic_load_n (&bdev->flush.shared_failures, __ATOMIC_SEQ_CST);
}

uint64_t
bdev_flush_ticket (const struct block_device *bdev)
{
  if (bdev->shared_flush == NULL || bdev->mem_align == 1)
    return 0;
  return __atomic_load_n (&bdev->shared_flush->begun, __ATOMIC_SEQ_CST) + 1;
}

bool
bdev_was_flushed (struct block_device *bdev, uint64_t ticket)
{
  bool was;

  if (bdev->shared_flush == NULL || __atomic_load_n (&bdev->shared_flush->succeeded, __ATOMIC_SEQ_CST) < ticket)
    return false;
  pthread_mutex_lock (&bdev->flush.lock);
  was = bdev->flush.error == 0 && !bdev->flush.under_way && !bdev_shares_failure (bdev);
  pthread_mutex_unlock (&bdev->flush.lock);
  return was && !__atomic_load_n (&bdev->failed, __ATOMIC_ACQUIRE) && !bdev_is_given_up (bdev);
}

/* Flush the device, and tell the other parts of its file. */
static int
flush_and_share (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct shared_flush *shared = bdev->shared_flush;
  const uint64_t number = shared != NULL ? __atomic_add_fetch (&shared->begun, 1, __ATOMIC_SEQ_CST) : 0;
  const int r = share_failure (bdev, flush_device (bdev, stamp));

  if (r == 0 && shared != NULL && stamp == NULL)
    __atomic_store_n (&shared->succeeded, number, __ATOMIC_SEQ_CST);
  return r;
}

/* Run a flush in this thread.  Called with the lock held and no flush under way. */
static void
lead_flush (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct bdev_flush *f = &bdev->flush;
  int r;

  f->under_way = true;
  f->begun++;
  pthread_mutex_unlock (&f->lock);
  r = flush_and_share (bdev, stamp);
  pthread_mutex_lock (&f->lock);
  f->under_way = false;
  f->ended++;
  if (f->error == 0)
    f->error = r;
  pthread_cond_broadcast (&f->ended_one);
}

/* The result of the flush with this number.  Called with the lock held.  The thread that waited
 * for the flush may run only after bdev_flush_again has cleared the error: then the flush
 * counts as failed.
 */
static int
flush_result (const struct bdev_flush *f, uint64_t flush)
{
  return flush <= f->forgotten ? -EIO : f->error;
}

/* A flush that is under way need not cover the caller's writes, so wait for the next one. */
int
bdev_flush (struct block_device *bdev)
{
  struct bdev_flush *f = &bdev->flush;
  uint64_t mine;
  int r;

  pthread_mutex_lock (&f->lock);
  mine = f->begun + 1;
  while (f->ended < mine) {
    if (f->under_way)
      pthread_cond_wait (&f->ended_one, &f->lock);
    else
      lead_flush (bdev, NULL);
  }
  r = flush_result (f, mine);
  pthread_mutex_unlock (&f->lock);
  return r;
}

int
bdev_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct bdev_flush *f = &bdev->flush;
  uint64_t mine;
  int r;

  *stamp = (struct bdev_stamp) { .valid = false };
  if (bdev->ops->stamp == NULL)
    return 0;
  pthread_mutex_lock (&f->lock);
  while (f->under_way && !bdev_is_given_up (bdev))
    pthread_cond_wait (&f->ended_one, &f->lock);
  mine = f->begun + 1;
  r = -ETIMEDOUT;
  if (!f->under_way) {
    lead_flush (bdev, stamp);
    r = flush_result (f, mine);
  }
  pthread_mutex_unlock (&f->lock);
  if (r < 0)
    stamp->valid = false;
  return r;
}

void
bdev_wake_stampers (struct block_device *bdev)
{
  pthread_mutex_lock (&bdev->flush.lock);
  pthread_cond_broadcast (&bdev->flush.ended_one);
  pthread_mutex_unlock (&bdev->flush.lock);
}

void
bdev_flush_again (struct block_device *bdev)
{
  struct bdev_flush *f = &bdev->flush;

  pthread_mutex_lock (&f->lock);
  if (f->error != 0)
    f->forgotten = f->begun;
  f->error = 0;
  pthread_mutex_unlock (&f->lock);
  if (bdev->ops->flush_again != NULL)
    bdev->ops->flush_again (bdev);
}

int
bdev_revive (struct block_device *bdev)
{
  int r = bdev_is_released (bdev) || bdev_is_given_up (bdev) ? -EAGAIN :
    bdev->ops->revive != NULL ? bdev->ops->revive (bdev) : 0;

  if (r < 0)
    return r;
  bdev_flush_again (bdev);
  return 0;
}
