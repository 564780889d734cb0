/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The requests of dm-io to a guarded device.  An errand has a copy of the data, so the client has
 * its buffer back when it is left behind.
 */

#include <config.h>

#include <semaphore.h>
#include <stdlib.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

static bool
has_data (const struct bdev_io *io)
{
  return (io->op == DM_IO_READ || io->op == DM_IO_WRITE) && io->length > 0;
}

static void
run_transfer (struct timed_request *e)
{
  struct transfer_request *t = (struct transfer_request *)e;
  uint64_t now = clock_now ();

  t->error = bdev_run_here (&t->io, &now);
}

static void
answer_transfer (struct timed_request *e, bool is_done)
{
  struct bdev_io *io = e->waiter;

  if (io->op == DM_IO_READ && is_done)
    memory_copy_in (io->data, e->buffer, io->length);
  else if (io->op == DM_IO_READ)
    memory_clear (io->data, io->length);
  io->done (io, is_done ? ((const struct transfer_request *)e)->error : ETIMEDOUT);
}

/* NULL: there is no memory. */
static struct transfer_request *
new_transfer (struct bdev_io *io)
{
  const size_t align = io->bdev->mem_align > 1 ? DM_IO_PAGE_SIZE : sizeof (void *);
  struct transfer_request *t = g_try_new (struct transfer_request, 1);
  void *buffer = NULL;

  if (t == NULL || (has_data (io) && posix_memalign (&buffer, align, io->length) != 0)) {
    g_free (t);
    return NULL;
  }
  *t =
    (struct transfer_request){ .timed_request = { .timeout_layer = layer_of (io->bdev),
                                                  .run = run_transfer,
                                                  .answer = answer_transfer,
                                                  .waiter = io,
                                                  .buffer = buffer,
                                                  .may_queue = true,
                                                  .takes_long = !has_data (io) || io->flags != 0 },
                               .io = *io };
  t->io.data = (struct memory_cursor){ .type = DM_IO_VM, .at.vm = buffer };
  if (io->op == DM_IO_WRITE)
    memory_copy_out (io->data, buffer, io->length);
  return t;
}

/* Without memory a request cannot be left behind, but it is done. */
static void
run_unguarded (struct bdev_io *io)
{
  uint64_t now = clock_now ();

  if (bdev_is_given_up (io->bdev)) {
    answer_transfer (&(struct timed_request){ .waiter = io }, false);
    return;
  }
  timeout_running_for = layer_of (io->bdev);
  const int error = bdev_run_here (io, &now);
  timeout_running_for = NULL;
  io->done (io, error);
}

static void
start (struct bdev_io *io, bool with_ring)
{
  struct transfer_request *t = new_transfer (io);

  if (t == NULL) {
    run_unguarded (io);
    return;
  }
  pthread_mutex_lock (&timeout_lock);
  if (timeout_admit (&t->timed_request) && !(with_ring && timeout_ring_add (t)))
    timeout_dispatch (&t->timed_request);
}

/* Even with io_uring a file system may let the submitter wait, as for its journal. */
void
timeout_start (struct bdev_io *io)
{
  const struct timeout_layer *g = layer_of (io->bdev);

  start (io, g->is_disk && g->file->direct && has_data (io) && io->flags == 0);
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
  const struct timeout_layer *g = layer_of (io->bdev);

  if (!g->is_local || g->file->direct || !has_data (io) || io->flags != 0)
    return BDEV_START;
  if (io->op == DM_IO_READ)
    return BDEV_COPY;
  return timeout_has_handler () && __atomic_load_n (&g->timeout, __ATOMIC_RELAXED) == 0 &&
             !__atomic_load_n (&g->is_wary, __ATOMIC_RELAXED) && !bdev_writes_are_slow (io->bdev) ?
           BDEV_SEATED :
           BDEV_START;
}

/* False unless all of it is in the page cache. */
static bool
try_read (struct timeout_layer *g, const struct bdev_io *io)
{
  if (io->data.type != DM_IO_VM || __atomic_load_n (&g->cannot_try, __ATOMIC_RELAXED) ||
      bdev_is_given_up (io->bdev))
    return false;
  const struct iovec iov = { io->data.at.vm + io->data.offset, io->length };
  const ssize_t n = preadv2 (g->file->fd, &iov, 1, (off_t)io->offset, RWF_NOWAIT);

  if (n == -1 && errno == EOPNOTSUPP)
    __atomic_store_n (&g->cannot_try, true, __ATOMIC_RELAXED);
  return n == (ssize_t)io->length && (g->is_disk || file_check_size (g->file) == 0);
}

struct waited {
  struct bdev_io io;
  sem_t ended;
  int error;
};

static void
wake_reader (struct bdev_io *io, int error)
{
  ((struct waited *)io)->error = error;
  sem_post (&((struct waited *)io)->ended);
}

static int
read_by_request (const struct bdev_io *io)
{
  struct waited w = { .io = *io };

  w.io.done = wake_reader;
  sem_init (&w.ended, 0, 0);
  start (&w.io, false);
  while (sem_wait (&w.ended) == -1)
    continue;
  sem_destroy (&w.ended);
  return w.error;
}

int
timeout_run (struct bdev_io *io, uint64_t *now)
{
  if (io->op == DM_IO_WRITE)
    return timeout_write_inline (io, now);
  const int error = try_read (layer_of (io->bdev), io) ? 0 : read_by_request (io);

  *now = clock_now ();
  return error;
}
