/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The reads, writes and flushes of dm-io.  A request works on a copy of the data, so the client has
 * its buffer back when the request is abandoned.
 */

#include <config.h>

#include "base/buffer-cache.h"
#include "base/clock.h"
#include "block-device/poll-devices.h"
#include "block-device/file/timeout/timeout-private.h"

/* For larger requests, copying costs more than a ring thread saves, and is better done in parallel.
 */
#define RING_THREAD_BYTES (64 << 10)

static bool
has_data (const struct bdev_io *io)
{
  return (io->op == DM_IO_READ || io->op == DM_IO_WRITE) && io->length > 0;
}

static void
run_transfer (struct timed_request *req)
{
  struct transfer_request *t = (struct transfer_request *)req;
  uint64_t now = clock_now ();

  t->error = bdev_run_here (&t->io, &now);
}

static void
answer_transfer (struct timed_request *req, bool is_done)
{
  struct bdev_io *io = req->waiter;

  if (io->op == DM_IO_READ && is_done)
    memory_copy_in (io->data, req->buffer, io->length);
  else if (io->op == DM_IO_READ)
    memory_clear (io->data, io->length);
  io->done (io, is_done ? ((const struct transfer_request *)req)->error : ETIMEDOUT);
}

/* NULL: there is no memory. */
static struct transfer_request *
new_transfer (struct bdev_io *io)
{
  struct transfer_request *t = g_try_new (struct transfer_request, 1);
  const size_t size = has_data (io) ? io->length : 0;
  void *buffer = t != NULL && size > 0 ? buffer_cache_get (size) : NULL;

  if (t == NULL || (size > 0 && buffer == NULL)) {
    g_free (t);
    return NULL;
  }
  *t = (struct transfer_request){ .request = { .layer = layer_of (io->bdev),
                                               .run = run_transfer,
                                               .answer = answer_transfer,
                                               .waiter = io,
                                               .buffer = buffer,
                                               .cached_size = size,
                                               .may_queue = true,
                                               .takes_long = !has_data (io) || io->flags != 0 },
                                  .io = *io };
  t->io.data = (struct memory_cursor){ .type = DM_IO_VM, .at.vm = buffer };
  if (io->op == DM_IO_WRITE)
    memory_copy_out (io->data, buffer, io->length);
  return t;
}

/* If there is no memory for a request, the caller does the I/O, and cannot abandon it. */
static void
run_in_caller (struct bdev_io *io)
{
  uint64_t now = clock_now ();

  if (bdev_is_given_up (io->bdev)) {
    answer_transfer (&(struct timed_request){ .waiter = io }, false);
    return;
  }
  struct blocking_call *call = closer_call_begin (layer_of (io->bdev)->medium);

  timeout_running_for = layer_of (io->bdev);
  const int error = bdev_run_here (io, &now);
  timeout_running_for = NULL;
  closer_call_end (call);
  io->done (io, error);
}

/* The only request of a file is quicker in an I/O thread of its own. */
static bool
start_in_ring (struct transfer_request *t, bool is_alone)
{
  const struct timeout_layer *layer = t->request.layer;

  if (layer->is_disk && !__atomic_load_n (&layer->lacks_nowait, __ATOMIC_RELAXED))
    return timeout_ring_add (t);
  return layer->ring_thread != NULL && !is_alone && t->io.length <= RING_THREAD_BYTES &&
         ring_thread_add (layer->ring_thread, t);
}

static void
start (struct bdev_io *io, bool with_ring)
{
  struct transfer_request *t = new_transfer (io);

  if (t == NULL) {
    run_in_caller (io);
    return;
  }
  pthread_mutex_lock (&timeout_lock);
  const bool is_alone = t->request.layer->running.length == 0;

  if (timeout_admit (&t->request) && !(with_ring && start_in_ring (t, is_alone)))
    timeout_dispatch (&t->request);
}

void
timeout_start (struct bdev_io *io)
{
  start (io, layer_of (io->bdev)->file->direct && has_data (io) && io->flags == 0);
}

void
timeout_start_unattended (struct bdev_io *io)
{
  start (io, false);
}

/*----------------------------------------------------------------------
 * Through the page cache
 */

enum bdev_way
timeout_way (const struct bdev_io *io)
{
  const struct timeout_layer *layer = layer_of (io->bdev);

  if (layer->is_in_memory)
    return has_data (io) && io->flags == 0 && !bdev_writes_are_slow (io->bdev) ? BDEV_COPY :
                                                                                 BDEV_WAIT;
  if (!layer->is_local || layer->file->direct || !has_data (io) || io->flags != 0)
    return BDEV_START;
  if (io->op == DM_IO_READ)
    return BDEV_COPY;
  return timeout_own_handler != NULL && __atomic_load_n (&layer->timeout, __ATOMIC_RELAXED) == 0 &&
             !__atomic_load_n (&layer->medium_stalls, __ATOMIC_RELAXED) &&
             !bdev_writes_are_slow (io->bdev) ?
           BDEV_SEATED :
           BDEV_START;
}

/* A read that never waits.  False unless all of the data is in the page cache.  A disk has no such
 * read: even with RWF_NOWAIT the kernel waits for the lock of its inode, which others can hold up.
 */
static bool
try_read (struct timeout_layer *layer, const struct bdev_io *io)
{
  if (layer->is_disk || io->data.type != DM_IO_VM ||
      __atomic_load_n (&layer->lacks_nowait, __ATOMIC_RELAXED) || bdev_is_given_up (io->bdev))
    return false;
  const struct iovec iov = { io->data.at.vm + io->data.offset, io->length };
  const ssize_t n = preadv2 (layer->file->fd, &iov, 1, (off_t)io->offset, RWF_NOWAIT);

  if (n == -1 && errno == EOPNOTSUPP)
    __atomic_store_n (&layer->lacks_nowait, true, __ATOMIC_RELAXED);
  return n == (ssize_t)io->length && file_check_after_read (layer->file) == 0;
}

/* The file may have left memory since timeout_way, so IO can be of any kind. */
int
timeout_run (struct bdev_io *io, uint64_t *now)
{
  if (layer_of (io->bdev)->is_in_memory && !bdev_is_given_up (io->bdev))
    return bdev_run_here (io, now);
  if (io->op == DM_IO_WRITE && timeout_own_handler != NULL)
    return timeout_write_inline (io, now);
  const int error = io->op == DM_IO_READ && io->flags == 0 && try_read (layer_of (io->bdev), io) ?
                      0 :
                      bdev_start_and_wait (io, timeout_start_unattended);

  *now = clock_now ();
  return error;
}
