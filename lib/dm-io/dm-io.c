/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests: read one region or write many, and gather the results.
 *
 * A request becomes a job with a part for each region.  Parts that wait for a device do so at
 * the same time, each in the way that suits its device (enum bdev_way).  Parts of devices with
 * a thread of their own are started.  Direct transfers go through the io_uring of the thread
 * that runs the job, all in one system call.  Other parts that may wait are queued for the
 * workers.  Parts that only copy in memory are run one after another, since handing a copy to
 * another thread costs more than making it.
 *
 * A job lives on the stack of the thread that runs it, and needs no other memory.  That
 * thread makes the copies, runs one of the waiting parts, then those that no worker has taken
 * yet, and only then sleeps.  So it does not depend on a free worker, and can itself be a
 * worker or run a callback.  A guard (file/timeout/timeout.h) ends the parts of its device when it leaves
 * them behind, so nothing of a job outlives it.
 *
 * A synchronous request is run by its caller, an asynchronous one by a worker, from a copy of
 * the request and its vectors.  If there is no memory for the copy, or no worker, the caller
 * runs it, and the callback is called before dm_io returns; see complete_here about recursion.
 *
 * Locks: none.  The number of unfinished parts and the error bits are atomic, and a semaphore
 * wakes the thread that waits.  A part belongs to the thread that runs it.  The rest of a job
 * does not change after begin_ring.
 */

#include <config.h>

#include <errno.h>
#include <semaphore.h>
#include <stdbool.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/mempool.h"
#include "base/worker.h"
#include "block-device/poll-devices.h"
#include "block-device/block-device.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/file/ring.h"
#include "block-device/sparse-zero.h"
#include "dm-io/check-request.h"
#include "dm-io/dm-io-batches.h"

G_STATIC_ASSERT (DM_IO_MAX_REGIONS <= 64);

struct job;

struct part {
  struct work work;
  struct job *job;
  unsigned int index;           /* of the region */
  bool idle;                    /* nothing to do, or refused by dm_io_check_region */
  enum bdev_way way;
  uint64_t started;             /* of BDEV_START: clock_now */
  struct bdev_io io;
  struct ring_transfer transfer; /* BDEV_RING */
};

struct job {
  unsigned int unfinished;      /* atomic: parts given to other threads, plus 1 until the thread
                                 * that runs the job waits */
  sem_t finished;               /* posted when unfinished becomes 0 */
  unsigned long error_bits;     /* atomic */
  struct dm_io_result *results;
  unsigned int ways;            /* bit set of the ways of all parts */
  unsigned int num_parts;
  struct part parts[DM_IO_MAX_REGIONS]; /* last, as most are seldom touched */
};

/* Enough for a one-page request, even if each of its vectors is a single sector. */
#define INLINE_VECTORS (DM_IO_PAGE_SIZE / DM_IO_SECTOR_SIZE)

/* A copy of an asynchronous request, independent of the caller's lists. */
struct async {
  struct work work;
  struct dm_io_request req;
  struct bdev_io io;            /* of start_alone */
  uint64_t started;
  struct bio_vec *vectors;      /* allocated if inline_vectors is too small, or NULL */
  struct bio_vec inline_vectors[INLINE_VECTORS];
  unsigned int num_regions;
  struct io_region where[DM_IO_MAX_REGIONS]; /* last, as most are seldom touched */
};

static struct mempool asyncs =
  MEMPOOL_INIT (sizeof (struct async), __alignof__ (struct async));

/*----------------------------------------------------------------------
 * The reserve
 */

int
dm_io_get (unsigned int num_pages)
{
  if (!mempool_grow (&asyncs, num_pages))
    return -ENOMEM;
  if (!mempool_grow (&bdev_bounce_pages, num_pages)) {
    mempool_shrink (&asyncs, num_pages);
    return -ENOMEM;
  }
  return 0;
}

void
dm_io_put (unsigned int num_pages)
{
  if (mempool_shrink (&asyncs, num_pages))
    mempool_shrink (&bdev_bounce_pages, num_pages);
  else
    g_warning ("dm_io_put: %u pages are more than dm_io_get has reserved; "
               "nothing was given back", num_pages);
}

/*----------------------------------------------------------------------
 * Jobs
 */

/* Store the result of a part. */
static void
note (struct part *part, int error, uint64_t nsec)
{
  struct job *job = part->job;

  if (job->results != NULL)
    job->results[part->index] =
      (struct dm_io_result) { .error = error, .nsec = nsec };
  if (error != 0)
    __atomic_or_fetch (&job->error_bits, 1UL << part->index,
                       __ATOMIC_RELAXED);
}

/* It begins at BEGUN (clock_now).  Returns when it has ended. */
static uint64_t
run_part (struct part *part, uint64_t begun)
{
  uint64_t now = begun;
  int error = bdev_run (&part->io, &now);

  note (part, error, now - begun);
  return now;
}

static bool
nothing_to_do (const struct bdev_io *io)
{
  return io->length == 0 && io->op != DM_IO_FLUSH &&
    !(io->flags & DM_IO_PREFLUSH);
}

static void
set_way (struct part *part, enum bdev_way way)
{
  part->way = way;
  part->job->ways |= 1U << way;
}

static void
init_io (struct bdev_io *io, const struct dm_io_request *req,
         const struct io_region *where)
{
  bool flush = req->op == DM_IO_FLUSH;

  *io = (struct bdev_io) {
    .bdev = where->bdev,
    .op = req->op,
    .flags = req->flags,
    .offset = flush ? 0 : where->sector * DM_IO_SECTOR_SIZE,
    .length = flush ? 0 : where->count * DM_IO_SECTOR_SIZE,
  };
  if (dm_io_has_data (req->op))
    io->data = memory_begin (&req->mem);
}

static void
init_part (struct part *part, const struct dm_io_request *req,
           const struct io_region *where)
{
  int error = dm_io_check_region (req, where);

  part->work = (struct work) { 0 };
  init_io (&part->io, req, where);
  if (error != 0 && req->op == DM_IO_READ)
    memory_clear (part->io.data, part->io.length);
  part->idle = error != 0 || nothing_to_do (&part->io);
  set_way (part, bdev_way (&part->io));
  note (part, error, 0);
}

static bool
can_all_punch (const struct job *job)
{
  unsigned int i;

  for (i = 0; i < job->num_parts; i++)
    if (!bdev_can_punch (job->parts[i].io.bdev))
      return false;
  return true;
}

/* The part is not run, or no further.  ERROR, an errno or 0, is its result unless it has failed. */
static void
end_early (struct part *part, int error)
{
  if (!(part->job->error_bits & 1UL << part->index))
    note (part, error, 0);
  part->idle = true;
}

/* Try a discard or fast zero on the servers that may refuse it.  False if one does: then they all
 * have their old data again, or have failed.
 */
static bool
try_servers (struct job *job)
{
  struct sparse_zero_trial trials[DM_IO_MAX_REGIONS];
  bool refused = false;
  unsigned int n, i;
  int r;

  for (n = 0; n < job->num_parts && !refused; n++) {
    trials[n] = (struct sparse_zero_trial) { 0 };
    if (job->parts[n].idle || !sparse_zero_is_for (&job->parts[n].io))
      continue;
    r = sparse_zero_try (&job->parts[n].io, &trials[n]);
    refused = r == -BDEV_REFUSED;
    if (r < 0 && !refused)
      end_early (&job->parts[n], -r);
  }
  for (i = 0; i < n; i++) {
    r = sparse_zero_end_trial (&trials[i], refused);
    if (r < 0)
      end_early (&job->parts[i], -r);
  }
  return !refused;
}

/* A discard or fast zero is done on all regions or on none (W7). */
static void
punch_all_or_none (struct job *job, unsigned int flags)
{
  unsigned int i;

  if (can_all_punch (job) && try_servers (job))
    return;
  for (i = 0; i < job->num_parts; i++)
    end_early (&job->parts[i], flags & BDEV_FAST_ZERO ? BDEV_REFUSED : 0);
}

static void
init_job (struct job *job, const struct dm_io_request *req,
          unsigned int num_regions, const struct io_region *where)
{
  unsigned int i;

  job->error_bits = 0;
  job->results = req->results;
  job->ways = 0;
  job->num_parts = num_regions;

  for (i = 0; i < num_regions; i++) {
    job->parts[i].job = job;
    job->parts[i].index = i;
    init_part (&job->parts[i], req, &where[i]);
  }
  if (req->op == DM_IO_DISCARD || req->flags & BDEV_FAST_ZERO)
    punch_all_or_none (job, req->flags);
}

/*----------------------------------------------------------------------
 * Running
 */

/* Iterate over the parts that are to be done in one way. */
static struct part *
next_part (struct job *job, enum bdev_way way, struct part *previous)
{
  struct part *part = previous == NULL ? job->parts : previous + 1;

  if (!(job->ways & 1U << way))
    return NULL;
  for (; part < job->parts + job->num_parts; part++)
    if (!part->idle && part->way == way)
      return part;
  return NULL;
}

#define for_each_part(part, job, way)                   \
  for (part = next_part (job, way, NULL); part != NULL; \
       part = next_part (job, way, part))

static void
given_away (struct job *job)
{
  __atomic_add_fetch (&job->unfinished, 1, __ATOMIC_RELAXED);
}

/* A part that was given to another thread has ended.  The job may be gone after this, as the
 * thread that runs it waits no longer.
 */
static void
finished (struct job *job)
{
  if (__atomic_sub_fetch (&job->unfinished, 1, __ATOMIC_ACQ_REL) == 0)
    sem_post (&job->finished);
}

static void
wait_finished (struct job *job)
{
  if (__atomic_sub_fetch (&job->unfinished, 1, __ATOMIC_ACQ_REL) == 0)
    return;
  while (sem_wait (&job->finished) == -1)
    continue;                   /* a signal came */
}

static void
started_part_done (struct bdev_io *io, int error)
{
  struct part *part =
    (struct part *) ((char *) io - offsetof (struct part, io));

  request_age_end (&io->bdev->age, io->generation);
  note (part, error, clock_now () - part->started);
  finished (part->job);
}

static void
start_parts (struct job *job)
{
  bool attends = job->ways == 1U << BDEV_START;
  struct bdev_attendance attendance;
  struct part *part;

  attendance.n = 0;
  for_each_part (part, job, BDEV_START)
    attends = attends && !bdev_is_guarded (part->io.bdev); /* else this thread has its ring to watch */
  for_each_part (part, job, BDEV_START) {
    given_away (job);
    part->started = clock_now ();
    part->io.generation = request_age_begin (&part->io.bdev->age);
    part->io.done = started_part_done;
    part->io.attendance = attends ? &attendance : NULL;
    bdev_start (&part->io);
  }
  bdev_attend (&attendance, UINT64_MAX);
}

/* Run a part that was queued: in a worker, or in the job's own thread after worker_cancel. */
static void
run_for_waiter (struct work *work)
{
  struct part *part = (struct part *) work;

  run_part (part, clock_now ());
  finished (part->job);
}

/* Queue the BDEV_WAIT parts for the workers, except the first: the caller runs that one. */
static struct part *
share_out (struct job *job)
{
  struct part *own = next_part (job, BDEV_WAIT, NULL), *part;

  if (own == NULL)
    return NULL;
  part = own;
  while ((part = next_part (job, BDEV_WAIT, part)) != NULL) {
    given_away (job);
    part->work.run = run_for_waiter;
    part->work.optional = true; /* see take_back */
    if (!worker_push (&part->work))
      run_for_waiter (&part->work);
  }
  return own;
}

static void
take_back (struct job *job)
{
  struct part *part;

  for_each_part (part, job, BDEV_WAIT)
    if (worker_cancel (&part->work))
      run_for_waiter (&part->work);
}

/* Begin the direct transfers through the ring.  A single transfer is faster as a plain system
 * call, and some threads can have no ring: then the parts are run like others that may wait.
 */
static void
begin_ring (struct job *job, struct ring_batch *batch)
{
  struct part *part;
  unsigned int n = 0;

  for_each_part (part, job, BDEV_RING) {
    ring_add (batch, &part->transfer, &part->io);
    n++;
  }
  if (n == 0)
    return;
  if (n > 1 && ring_begin (batch, job->ways & ~(1U << BDEV_RING)))
    return;
  batch->first = NULL;
  for_each_part (part, job, BDEV_RING)
    set_way (part, BDEV_WAIT);
}

static void
end_ring (struct job *job, struct ring_batch *batch)
{
  struct part *part;

  if (batch->first == NULL)
    return;
  ring_end (batch);
  for_each_part (part, job, BDEV_RING)
    note (part, part->transfer.error, part->transfer.nsec);
}

static void
run_copies (struct job *job)
{
  struct part *part;
  uint64_t now = 0;

  for_each_part (part, job, BDEV_COPY)
    now = run_part (part, now != 0 ? now : clock_now ());
}

/* These come first, so that a thread which is caught has nothing else under way.  False if it was: then its deputy has
 * done the request, and newer ones may have followed.
 */
static bool
run_seated (struct job *job)
{
  struct part *part;
  uint64_t begun, now = 0;
  unsigned int i;
  int error;

  for_each_part (part, job, BDEV_SEATED) {
    begun = now = now != 0 ? now : clock_now ();
    error = bdev_run (&part->io, &now);
    if (error == BDEV_CAUGHT) {
      for (i = 0; i < job->num_parts; i++)
        note (&job->parts[i], ETIMEDOUT, 0);
      return false;
    }
    note (part, error, now - begun);
  }
  return true;
}

static void
run_all_ways (struct job *job)
{
  struct ring_batch batch = { 0 };
  struct part *own;

  sem_init (&job->finished, 0, 0);
  job->unfinished = 1;
  start_parts (job);
  if (job->ways != 1U << BDEV_START)
    uring_submit ();
  begin_ring (job, &batch);
  own = share_out (job);
  run_copies (job);
  if (own != NULL)
    run_part (own, clock_now ());
  end_ring (job, &batch);
  take_back (job);
  timeout_await ();
  wait_finished (job);
  sem_destroy (&job->finished);
}

static void
run_job (struct job *job)
{
  if (!run_seated (job))
    return;
  job->ways &= ~(1U << BDEV_SEATED);
  if ((job->ways & ~(1U << BDEV_COPY)) == 0)
    run_copies (job);
  else
    run_all_ways (job);
}

/* Returns the error bits. */
static unsigned long
do_it_here (const struct dm_io_request *req, unsigned int num_regions,
            const struct io_region *where)
{
  struct job job;

  init_job (&job, req, num_regions, where);
  run_job (&job);
  return job.error_bits;
}

/*----------------------------------------------------------------------
 * Asynchronous
 */

static void
free_async (struct async *async)
{
  g_free (async->vectors);
  mempool_free (&asyncs, async);
}

/* ASYNC is freed before the callback, so that a request which the callback submits can get it
 * from the reserve.
 */
static void
run_async (struct work *work)
{
  struct async *async = (struct async *) work;
  io_notify_fn fn = async->req.fn;
  void *context = async->req.context;
  unsigned long error_bits;

  error_bits = do_it_here (&async->req, async->num_regions, async->where);
  free_async (async);
  fn (error_bits, context);
}

/* False if there is no memory. */
static bool
copy_vectors (struct async *async)
{
  struct dm_io_request *req = &async->req;
  struct bio_vec *vectors = async->inline_vectors;
  uint64_t length =
    dm_io_largest_count (async->num_regions, async->where) * DM_IO_SECTOR_SIZE;
  size_t n;

  async->vectors = NULL;
  if (!dm_io_has_data (req->op) || req->mem.type == DM_IO_VM)
    return true;
  n = memory_count_vectors (&req->mem, length);
  if (n > INLINE_VECTORS) {
    vectors = async->vectors = g_try_new (struct bio_vec, n);
    if (vectors == NULL)
      return false;
  }
  memory_to_vectors (&req->mem, length, vectors);
  return true;
}

static void
alone_done (struct bdev_io *io, int error)
{
  struct async *async = (struct async *) ((char *) io - offsetof (struct async, io));
  const struct dm_io_request req = async->req;

  if (req.results != NULL)
    *req.results = (struct dm_io_result) { .error = error, .nsec = clock_now () - async->started };
  free_async (async);
  req.fn (error != 0, req.context);
}

/* A worker would only wait for a write or flush of one guarded device.  Only the library has such devices, and its
 * callbacks keep the rules of bdev_start.  False if the request is of another kind.
 */
static bool
start_alone (struct async *async)
{
  const struct dm_io_request *req = &async->req;

  if (async->num_regions > 1 || !bdev_is_guarded (async->where->bdev) ||
      (req->op != DM_IO_WRITE && req->op != DM_IO_FLUSH) || dm_io_check_region (req, async->where) != 0)
    return false;
  init_io (&async->io, req, async->where);
  async->io.done = alone_done;
  async->started = clock_now ();
  timeout_start_unattended (&async->io);
  return true;
}

/* Queue a copy of the request for the workers.  False if there is no memory for it, or no
 * worker.
 */
static bool
submit (const struct dm_io_request *req, unsigned int num_regions,
        const struct io_region *where)
{
  struct async *async = mempool_try_alloc (&asyncs);

  if (async == NULL)
    return false;
  async->work = (struct work) { .run = run_async };
  async->req = *req;
  async->num_regions = num_regions;
  memcpy (async->where, where, num_regions * sizeof *where);
  if (copy_vectors (async) && (start_alone (async) || worker_push (&async->work)))
    return true;
  free_async (async);
  return false;
}

/* Callbacks that this thread still has to call: each was due while another callback was
 * running.
 */
#define MAX_DEFERRED 16
static __thread struct {
  bool running;                 /* in complete_here */
  unsigned int n;
  struct {
    io_notify_fn fn;
    void *context;
    unsigned long error_bits;
  } stack[MAX_DEFERRED];
} deferred;

static void
call_deferred (void)
{
  unsigned int i = --deferred.n;

  deferred.stack[i].fn (deferred.stack[i].error_bits,
                        deferred.stack[i].context);
}

/* Call the callback in the thread that submitted the request.  If that thread is inside another
 * callback, which has submitted the request, wait until that has returned: otherwise a chain of
 * requests would use up the stack.  When there is no room for one more deferred callback, the
 * newest is called now, one level deeper.  Taking the newest limits the depth to that of the
 * tree in which requests submit requests.
 */
static void
complete_here (io_notify_fn fn, void *context, unsigned long error_bits)
{
  if (deferred.running) {
    while (deferred.n == MAX_DEFERRED)
      call_deferred ();
    deferred.stack[deferred.n].fn = fn;
    deferred.stack[deferred.n].context = context;
    deferred.stack[deferred.n].error_bits = error_bits;
    deferred.n++;
    return;
  }

  deferred.running = true;
  fn (error_bits, context);
  while (deferred.n > 0)
    call_deferred ();
  deferred.running = false;
}

/*----------------------------------------------------------------------
 * The public functions
 */

void
dm_io_with_batches (const struct dm_io_request *request, unsigned int num_regions, const struct io_region *where,
                    const struct bdev_batch *const *batches)
{
  struct job job;

  init_job (&job, request, num_regions, where);
  for (unsigned int i = 0; i < num_regions; i++)
    job.parts[i].io.batch = batches[i];
  run_job (&job);
}

int
dm_io (const struct dm_io_request *request, unsigned int num_regions,
       const struct io_region *where, unsigned long *error_bits)
{
  unsigned long bits = 0;
  int r;

  if (request->fn != NULL)
    error_bits = NULL;
  if (error_bits != NULL)
    *error_bits = 0;
  r = dm_io_check_request (request, num_regions, where);
  if (r < 0)
    return r;

  if (request->fn == NULL) {
    bits = do_it_here (request, num_regions, where);
    if (error_bits != NULL)
      *error_bits = bits;
    return bits != 0 ? -EIO : 0;
  }

  if (!submit (request, num_regions, where)) {
    struct timeout_handler *deputy = timeout_set_handler (NULL); /* it could not call the callback */

    bits = do_it_here (request, num_regions, where);
    timeout_set_handler (deputy);
    complete_here (request->fn, request->context, bits);
  }
  return 0;
}
