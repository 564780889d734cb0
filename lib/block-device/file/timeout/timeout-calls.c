/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The timeout layer replaces the operations of a device with its own.  Each operation that may wait
 * becomes a request, whose arguments and results are copied.  An abandoned operation returns what
 * suits a device that cannot be asked.
 */

#include <config.h>

#include <stdlib.h>
#include <sys/statfs.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"
#include "block-device/file/timeout/probe.h"

/* How long a caller waits for an answer that it can do without; and for a file to be closed. */
#define BRIEF_NSEC NSEC_PER_SEC
#define CLOSE_NSEC (10 * NSEC_PER_SEC)

enum operation {
  /* These wait only on a network or FUSE file system, so for a local file they are no requests. */
  CACHE_ID,
  GLANCE,
  IS_THICK,
  LOCKED_OUT,
  LOOK,
  PLACE,
  PROBE,
  SPACE,
  TOUCHED,
  /* These may wait for any medium. */
  CLOSE,
  EXTENTS,
  GROWN,
  PREFETCH,
  RELEASE,
  REOPEN,
  REVIVE,
  STAMP,
  TOUCH,
  TRY_PUNCH,
  UNCACHE,
  UNTRUNCATE,
  TASK,
};

struct arguments {
  enum operation operation;
  int64_t result; /* preset to the result of an abandoned call */
  uint64_t offset, length, date;
  int max;
  struct bdev_stamp stamp;
  struct bdev_look look;
  struct bdev_space space;
  void (*use) (void *data), (*undo) (void *data);
  void *output; /* extents, a message or the data of use; to be freed with free */
};

static int64_t
find_extents (const struct timeout_layer *layer, struct arguments *a)
{
  a->output = calloc (a->max, sizeof (struct bdev_extent));
  return a->output == NULL ?
           -ENOMEM :
           layer->inner->extents (&layer->file->common, a->offset, a->length, a->output, a->max);
}

/* A device that is opened again may have another path and medium.  Returns RESULT. */
static int
locate_again (struct timeout_layer *layer, int result)
{
  struct stat st;

  if (result == 0 && file_status (layer->file, &st))
    timeout_locate (layer, &st);
  return result;
}

static int64_t
perform (struct timeout_layer *layer, struct arguments *a)
{
  struct block_device *bdev = &layer->file->common;
  const struct bdev_ops *ops = layer->inner;
  char *message = NULL;
  struct statfs fs;
  int r = 0;

  switch (a->operation) {
  case CACHE_ID:
    return (int64_t)ops->cache_id (bdev);
  case EXTENTS:
    return find_extents (layer, a);
  case IS_THICK:
    return ops->is_thick (bdev);
  case LOCKED_OUT:
    return ops->locked_out (bdev);
  case LOOK:
    return ops->look (bdev, &a->look);
  case PLACE:
    return ops->place (bdev);
  case PREFETCH:
    return ops->prefetch (bdev, a->offset, a->length);
  case RELEASE:
    return ops->release (bdev);
  case REVIVE:
    return locate_again (layer, ops->revive (bdev));
  case STAMP:
    return ops->stamp (bdev, &a->stamp);
  case TOUCH:
    return ops->touch (bdev);
  case TOUCHED:
    return ops->touched (bdev, a->date);
  case TRY_PUNCH:
    return ops->try_punch (bdev);
  case UNCACHE:
    return ops->uncache (bdev, a->offset, a->length);
  case UNTRUNCATE:
    return ops->untruncate (bdev);
  case CLOSE:
    ops->close (bdev);
    break;
  case GLANCE:
    ops->glance (bdev, &a->stamp);
    break;
  case GROWN:
    ops->grown (bdev);
    break;
  case PROBE:
    statfs (layer->file->path, &fs); /* no cache answers that */
    break;
  case SPACE:
    a->space = ops->space (bdev);
    break;
  case TASK:
    a->use (a->output);
    break;
  case REOPEN:
    r = locate_again (layer, ops->reopen (bdev, &message));
    a->output = message;
  }
  return r;
}

/*----------------------------------------------------------------------
 * Calls as requests
 */

struct call {
  struct timed_request request;
  struct arguments arguments;
};

struct caller {
  struct arguments *arguments;
  sem_t answered;
};

static void
run_call (struct timed_request *req)
{
  struct arguments *a = &((struct call *)req)->arguments;
  struct request_age *age = &req->layer->file->common.age;
  const unsigned int generation = request_age_begin (age);

  a->result = perform (req->layer, a);
  req->buffer = a->output;
  if (a->operation != CLOSE)
    request_age_end (age, generation);
}

static void
answer_call (struct timed_request *req, bool is_done)
{
  struct caller *caller = req->waiter;

  if (is_done) {
    *caller->arguments = ((const struct call *)req)->arguments;
    req->buffer = NULL;
  }
  sem_post (&caller->answered);
}

/* With the lock.  Most callers wait until the call ends or a watchdog abandons the device.  Three
 * calls have a deadline of their own, since they are also made while no watchdog runs.
 */
static uint64_t
deadline_for (const struct timeout_layer *layer, enum operation operation)
{
  if (operation != CLOSE && operation != LOCKED_OUT && operation != PROBE)
    return UINT64_MAX;
  if (timeout_neighbour_hangs (layer))
    return clock_now () + BRIEF_NSEC / 10;
  return clock_now () + (operation == CLOSE ? CLOSE_NSEC : BRIEF_NSEC);
}

static void
await_answer (struct caller *caller, uint64_t deadline)
{
  if (semaphore_wait (&caller->answered, deadline))
    return;
  pthread_mutex_lock (&timeout_lock);
  const bool is_abandoned = timeout_abandon_request (caller);
  pthread_mutex_unlock (&timeout_lock);
  if (!is_abandoned)
    semaphore_wait (&caller->answered, UINT64_MAX);
}

/* With the lock, which it releases. */
static int64_t
call_by_request (struct timeout_layer *layer, struct arguments *a)
{
  const uint64_t deadline = deadline_for (layer, a->operation);
  struct caller caller = { .arguments = a };
  struct call *c = g_new (struct call, 1);

  sem_init (&caller.answered, 0, 0);
  *c = (struct call){ { .layer = layer,
                        .run = run_call,
                        .answer = answer_call,
                        .undo = a->undo,
                        .waiter = &caller,
                        .buffer = a->output,
                        .takes_long = a->operation == STAMP || a->operation == RELEASE ||
                                      a->operation == UNCACHE || a->operation == TASK },
                      *a };
  if (a->operation == CLOSE)
    timeout_close (&c->request);
  else if (timeout_admit (&c->request))
    timeout_dispatch (&c->request);
  await_answer (&caller, deadline);
  sem_destroy (&caller.answered);
  return a->result;
}

/* A path may lead to another medium by now.  Only a request can close the layer. */
static bool
needs_request (const struct timeout_layer *layer, enum operation operation)
{
  if (layer->is_in_memory)
    return operation == CLOSE || operation == REOPEN || operation == REVIVE;
  return !layer->is_local || operation >= CLOSE;
}

static int64_t
call (struct block_device *bdev, struct arguments *a)
{
  struct timeout_layer *layer = layer_of (bdev);

  if (timeout_running_for != NULL ||
      (!needs_request (layer, a->operation) && !bdev_is_given_up (bdev)))
    return perform (layer, a);
  pthread_mutex_lock (&timeout_lock);
  return call_by_request (layer, a);
}

#define CALL(bdev, what, otherwise, ...)                                                           \
  call (bdev, &(struct arguments){ .operation = (what), .result = (otherwise), __VA_ARGS__ })

bool
timeout_path_hangs (const char *path, char **real)
{
  g_autofree char *known = NULL;
  bool hangs;

  pthread_mutex_lock (&timeout_lock);
  struct timeout_layer *layer = timeout_find (path, &hangs, &known);
  if (layer != NULL && !hangs && !layer->is_local)
    hangs = call_by_request (layer, &(struct arguments){ PROBE, .result = -ETIMEDOUT }) < 0;
  else
    pthread_mutex_unlock (&timeout_lock);
  hangs = hangs || (layer == NULL && probe_path_hangs (path));
  if (hangs && real != NULL)
    *real = g_strdup (known != NULL ? known : path);
  return hangs;
}

/* With the lock, which it releases. */
static bool
run_task (struct timeout_layer *layer, const struct timeout_task *t)
{
  struct arguments a = { TASK, -ETIMEDOUT, .use = t->run, .undo = t->undo,
                         .output = g_memdup2 (t->data, t->size) };

  if (call_by_request (layer, &a) < 0)
    return false;
  memcpy (t->data, a.output, t->size);
  free (a.output);
  return true;
}

bool
timeout_use_path (const char *path, const struct timeout_task *task)
{
  g_autofree char *known = NULL;
  bool hangs;

  pthread_mutex_lock (&timeout_lock);
  struct timeout_layer *layer = timeout_find (path, &hangs, &known);
  if (layer != NULL && !hangs)
    return run_task (layer, task);
  pthread_mutex_unlock (&timeout_lock);
  if (hangs || probe_path_hangs (path))
    return false;
  task->run (task->data);
  return true;
}

bool
timeout_use_device (struct block_device *bdev, const struct timeout_task *task)
{
  if (bdev_is_guarded (bdev)) {
    pthread_mutex_lock (&timeout_lock);
    return run_task (layer_of (bdev), task);
  }
  task->run (task->data);
  return true;
}

/*----------------------------------------------------------------------
 * The operations
 */

#define PLAIN(type, name, what, otherwise)                                                         \
  static type timed_##name (struct block_device *bdev)                                             \
  {                                                                                                \
    return (type)CALL (bdev, what, otherwise);                                                     \
  }

PLAIN (uint64_t, cache_id, CACHE_ID, 0)
PLAIN (bool, is_thick, IS_THICK, false)
PLAIN (bool, locked_out, LOCKED_OUT, false)
PLAIN (enum bdev_place, place, PLACE, BDEV_IN_PLACE)
PLAIN (int, release, RELEASE, -ETIMEDOUT)
PLAIN (int, revive, REVIVE, -EAGAIN)
PLAIN (int, touch, TOUCH, -ETIMEDOUT)
PLAIN (bool, try_punch, TRY_PUNCH, false)
PLAIN (bool, untruncate, UNTRUNCATE, false)

static void
timed_grown (struct block_device *bdev)
{
  CALL (bdev, GROWN, 0);
}

static bool
timed_touched (struct block_device *bdev, uint64_t date)
{
  return CALL (bdev, TOUCHED, true, .date = date);
}

static int
timed_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return (int)CALL (bdev, PREFETCH, 0, .offset = offset, .length = length);
}

static bool
timed_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return CALL (bdev, UNCACHE, false, .offset = offset, .length = length);
}

static void
timed_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct arguments a = { .operation = GLANCE };

  call (bdev, &a);
  *stamp = a.stamp;
}

static struct bdev_space
timed_space (struct block_device *bdev)
{
  struct arguments a = { .operation = SPACE };

  call (bdev, &a);
  return a.space;
}

static int
timed_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct arguments a = { STAMP, .result = -ETIMEDOUT };
  const int r = (int)call (bdev, &a);

  *stamp = a.stamp;
  return r;
}

static bool
timed_look (struct block_device *bdev, struct bdev_look *look)
{
  struct arguments a = { .operation = LOOK };
  const bool ok = call (bdev, &a);

  *look = a.look;
  return ok;
}

static int
timed_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
               struct bdev_extent *extents, int max)
{
  struct arguments a = { EXTENTS, -ETIMEDOUT, offset, length, .max = max };
  const int n = (int)call (bdev, &a);

  if (n > 0 && a.output != NULL)
    memcpy (extents, a.output, n * sizeof *extents);
  free (a.output);
  return n;
}

static int
timed_reopen (struct block_device *bdev, char **error)
{
  struct arguments a = { REOPEN, .result = -ETIMEDOUT };
  const int r = (int)call (bdev, &a);

  if (r < 0 && a.output != NULL)
    bdev_open_failed (-r, error, "%s", (const char *)a.output);
  else if (r < 0)
    bdev_open_failed (-r, error, "%s: " BDEV_HANGS, bdev->name);
  free (a.output);
  return r;
}

static void
timed_quiesce (struct block_device *bdev)
{
  pthread_mutex_lock (&timeout_lock);
  const bool is_any_stuck = timeout_is_any_stuck ();
  pthread_mutex_unlock (&timeout_lock);
  uring_quiesce ();
  io_threads_quiesce (is_any_stuck ? BRIEF_NSEC / 10 : CLOSE_NSEC);
}

/* The library keeps no thread when it has no device. */
static void
timed_close (struct block_device *bdev)
{
  timeout_watchdog_remove (layer_of (bdev));
  CALL (bdev, CLOSE, 0);
  pthread_mutex_lock (&timeout_lock);
  const bool was_last = timeout_are_all_closed ();
  pthread_mutex_unlock (&timeout_lock);
  if (was_last) {
    uring_quiesce ();
    io_threads_quiesce (BRIEF_NSEC);
  }
}

/* The operations from readv to zero stay: only requests and inline writes call them. */
static void
replace_operations (struct bdev_ops *ops)
{
#define REPLACE(name) (ops->name = ops->name != NULL ? timed_##name : NULL)
  REPLACE (cache_id);
  REPLACE (close);
  REPLACE (extents);
  REPLACE (glance);
  REPLACE (grown);
  REPLACE (is_thick);
  REPLACE (locked_out);
  REPLACE (look);
  REPLACE (place);
  REPLACE (prefetch);
  REPLACE (release);
  REPLACE (reopen);
  REPLACE (revive);
  REPLACE (space);
  REPLACE (stamp);
  REPLACE (touch);
  REPLACE (touched);
  REPLACE (try_punch);
  REPLACE (uncache);
  REPLACE (untruncate);
  ops->quiesce = timed_quiesce;
  ops->way = timeout_way;
  ops->run = timeout_run;
  ops->start = timeout_start;
  ops->silence = timeout_stall_time;
  ops->excuse = timeout_excuse;
  ops->give_up = timeout_abandon;
}

void
timeout_attach (struct block_device *bdev, unsigned int timeout)
{
  struct file_bdev *f = (struct file_bdev *)bdev;

  if (f->file == NULL)
    return;
  struct timeout_layer *layer = g_new (struct timeout_layer, 1);
  const struct stat *st = &f->file->st;

  *layer = (struct timeout_layer){ .ops = *bdev->ops,
                                   .inner = bdev->ops,
                                   .file = f,
                                   .is_disk = S_ISBLK (st->st_mode),
                                   .timeout = timeout * NSEC_PER_SEC };
  pthread_cond_init (&layer->slot_is_free, NULL);
  if (f->direct && fd_is_local (f->fd))
    layer->ring_thread = ring_thread_new ();
  replace_operations (&layer->ops);
  timeout_locate (layer, st);
  bdev->always_waits |= !layer->is_local;
  bdev->ops = &layer->ops;
  timeout_enlist (layer);
  timeout_watchdog_add (layer);
}
