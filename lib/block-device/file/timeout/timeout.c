/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdlib.h>

#include "base/buffer-cache.h"
#include "base/clock.h"
#include "base/path.h"
#include "block-device/file/timeout/probe.h"
#include "block-device/file/timeout/timeout-private.h"

/* One device runs so many reads and writes at a time, and queues the rest (P1). */
#define MOST_RUNNING 64
/* Whether the medium takes data is worth asking only when a request is this old. */
#define LONG_NSEC (NSEC_PER_SEC / 20)

pthread_mutex_t timeout_lock = PTHREAD_MUTEX_INITIALIZER;
thread_local const struct timeout_layer *timeout_running_for;

static struct timeout_layer *layers;

/*----------------------------------------------------------------------
 * The list
 */

void
timeout_locate (struct timeout_layer *layer, const struct stat *st)
{
  const char *path = __atomic_load_n (&layer->file->path, __ATOMIC_ACQUIRE);
  char *real = realpath (path, NULL);

  layer->is_local = fd_has_local_cache (layer->file->fd);
  layer->is_in_memory = !layer->file->direct && fd_is_in_memory (layer->file->fd);
  layer->file->must_not_seek = layer->is_local && !layer->is_in_memory;
  pthread_mutex_lock (&timeout_lock);
  g_free (layer->stem);
  g_free (layer->real_stem);
  layer->stem = g_strndup (path, path_stem_length (path));
  layer->real_stem =
    real != NULL ? g_strndup (real, path_stem_length (real)) : g_strdup (layer->stem);
  layer->medium = S_ISBLK (st->st_mode) ? st->st_rdev : st->st_dev;
  if (layer->ring_thread != NULL)
    ring_thread_set_medium (layer->ring_thread, layer->medium);
  pthread_mutex_unlock (&timeout_lock);
  free (real);
}

/* A file and its sidecars share a timeout that was given for any of them. */
void
timeout_enlist (struct timeout_layer *layer)
{
  layer->fds[0] = layer->file->fd;
  layer->fds[1] = layer->file->file != NULL ? layer->file->file->fd : -1;
  pthread_mutex_lock (&timeout_lock);
  for (struct timeout_layer *other = layers; other != NULL; other = other->next)
    if (strcmp (other->real_stem, layer->real_stem) == 0) {
      layer->timeout = layer->timeout != 0 ? layer->timeout : other->timeout;
      __atomic_store_n (&other->timeout, layer->timeout, __ATOMIC_RELAXED);
    }
  layer->next = layers;
  layers = layer;
  pthread_mutex_unlock (&timeout_lock);
}

static void
free_layer (struct timeout_layer *layer)
{
  struct timeout_layer **link = &layers;

  while (*link != layer)
    link = &(*link)->next;
  *link = layer->next;
  if (layers == NULL)
    buffer_cache_clear ();
  g_clear_pointer (&layer->ring_thread, ring_thread_unref);
  pthread_cond_destroy (&layer->slot_is_free);
  g_free (layer->stem);
  g_free (layer->real_stem);
  g_free (layer);
}

bool
timeout_are_all_closed (void)
{
  return layers == NULL;
}

static bool
is_busy (const struct timeout_layer *layer)
{
  for (unsigned int i = 0; i < INLINE_SLOTS; i++)
    if (__atomic_load_n (&layer->slots[i].writer, __ATOMIC_SEQ_CST) != NULL)
      return true;
  return layer->running.length > 0;
}

bool
timeout_neighbour_hangs (const struct timeout_layer *layer)
{
  for (const struct timeout_layer *other = layers; other != NULL; other = other->next)
    if (other->medium == layer->medium && other->hangs && is_busy (other))
      return true;
  return false;
}

/* True if a system call on the device is abandoned or hangs, and has not returned. */
static bool
has_stuck_call (const struct timeout_layer *layer)
{
  for (const GList *l = layer->running.head; l != NULL; l = l->next)
    if (((const struct timed_request *)l->data)->waiter == NULL)
      return true;
  return !layer->is_closed && (layer->hangs || bdev_is_given_up (&layer->file->common)) &&
         is_busy (layer);
}

bool
timeout_is_any_stuck (void)
{
  for (const struct timeout_layer *layer = layers; layer != NULL; layer = layer->next)
    if (has_stuck_call (layer))
      return true;
  return false;
}

static bool
is_medium_stalled (dev_t medium)
{
  for (const struct timeout_layer *layer = layers; layer != NULL; layer = layer->next)
    if (layer->medium == medium && layer->is_stalled && is_busy (layer))
      return true;
  return false;
}

/* Once a close has begun, other files may have the numbers of its descriptors. */
static unsigned int
list_files (struct listed_file *files, unsigned int most)
{
  unsigned int n = 0;

  pthread_mutex_lock (&timeout_lock);
  for (const struct timeout_layer *layer = layers; layer != NULL; layer = layer->next) {
    const bool is_open = !layer->is_closed || layer->closing != NULL;

    for (size_t i = 0; i < G_N_ELEMENTS (layer->fds) && n < most && is_open; i++)
      files[n++] =
        (struct listed_file){ layer->fds[i], layer->medium, is_medium_stalled (layer->medium) };
  }
  pthread_mutex_unlock (&timeout_lock);
  return n;
}

void
timeout_let_go_at_death (void)
{
  closer_enable (list_files);
}

struct timeout_layer *
timeout_find (const char *path, bool *is_stuck, char **real)
{
  g_autofree char *stem = g_strndup (path, path_stem_length (path));
  struct timeout_layer *found = NULL;

  *is_stuck = false;
  for (struct timeout_layer *layer = layers; layer != NULL && !*is_stuck; layer = layer->next) {
    if (strcmp (stem, layer->stem) != 0 && strcmp (stem, layer->real_stem) != 0)
      continue;
    *is_stuck = has_stuck_call (layer);
    if (*is_stuck ||
        (!layer->is_closed && (found == NULL || strcmp (found->file->path, path) != 0)))
      found = layer;
  }
  *real = found != NULL ? g_strconcat (found->real_stem, path + strlen (stem), NULL) : NULL;
  return found;
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
free_request (struct timed_request *req)
{
  if (req->cached_size != 0)
    buffer_cache_put (req->buffer, req->cached_size);
  else
    free (req->buffer);
  g_free (req);
}

static void
begin (struct timed_request *req)
{
  req->link.data = req;
  req->since = clock_now ();
  g_queue_push_tail_link (&req->layer->running, &req->link);
}

/* Answers and frees a request that has run.  Returns the request that the caller is to run next, or
 * NULL.  The layer may be gone after the answer, since the waiter may then close the device.
 */
static struct timed_request *
end (struct timed_request *req)
{
  struct timeout_layer *layer = req->layer;
  struct timed_request *next = NULL;

  pthread_mutex_lock (&timeout_lock);
  g_queue_unlink (&layer->running, &req->link);
  if (layer->queued.length > 0 && layer->running.length < MOST_RUNNING)
    next = g_queue_pop_head_link (&layer->queued)->data;
  else if (layer->running.length == 0)
    next = g_steal_pointer (&layer->closing);
  if (next != NULL)
    begin (next);
  else if (layer->is_closed && layer->running.length == 0)
    free_layer (layer);
  pthread_mutex_unlock (&timeout_lock);
  if (req->waiter != NULL)
    req->answer (req, true);
  else if (req->undo != NULL)
    req->undo (req->buffer);
  free_request (req);
  return next;
}

static void
run_requests (struct work *work)
{
  for (struct timed_request *req = (struct timed_request *)work; req != NULL; req = end (req)) {
    struct blocking_call *call = closer_call_begin (req->layer->medium);

    timeout_running_for = req->layer;
    req->run (req);
    timeout_running_for = NULL;
    closer_call_end (call);
  }
}

/* If no thread can be started, the caller runs the request, and cannot abandon it. */
void
timeout_dispatch (struct timed_request *req)
{
  req->work.run = run_requests;
  if (!io_thread_start (&req->work))
    run_requests (&req->work);
}

void
timeout_finish (struct timed_request *req)
{
  struct timed_request *next = end (req);

  if (next != NULL)
    timeout_dispatch (next);
}

bool
timeout_admit (struct timed_request *req)
{
  struct timeout_layer *layer = req->layer;
  const bool is_refused = bdev_is_given_up (&layer->file->common);
  const bool runs = !is_refused && (!req->may_queue || layer->running.length < MOST_RUNNING);

  req->link.data = req;
  if (runs)
    begin (req);
  else if (!is_refused)
    g_queue_push_tail_link (&layer->queued, &req->link);
  pthread_mutex_unlock (&timeout_lock);
  if (is_refused) {
    req->answer (req, false);
    free_request (req);
  }
  return runs;
}

/* The caller does not wait for a close that has to wait for other requests. */
void
timeout_close (struct timed_request *req)
{
  struct timeout_layer *layer = req->layer;
  const bool runs = layer->running.length == 0;

  layer->is_closed = true;
  if (runs)
    begin (req);
  else {
    req->answer (req, false);
    req->waiter = NULL;
    layer->closing = req;
  }
  pthread_mutex_unlock (&timeout_lock);
  if (runs)
    timeout_dispatch (req);
}

bool
timeout_abandon_request (const void *waiter)
{
  for (const struct timeout_layer *layer = layers; layer != NULL; layer = layer->next)
    for (const GList *l = layer->running.head; l != NULL; l = l->next)
      if (((struct timed_request *)l->data)->waiter == waiter) {
        ((struct timed_request *)l->data)->waiter = NULL;
        return true;
      }
  return false;
}

/*----------------------------------------------------------------------
 * Hangs
 */

/* When the oldest running request with this value of TAKES_LONG began; NOW if there is none. Inline
 * writes count as short requests.
 */
static uint64_t
oldest (const struct timeout_layer *layer, bool takes_long, uint64_t now)
{
  for (const GList *l = layer->running.head; l != NULL; l = l->next)
    if (((const struct timed_request *)l->data)->takes_long == takes_long)
      now = MIN (now, ((const struct timed_request *)l->data)->since);
  for (unsigned int i = 0; i < INLINE_SLOTS && !takes_long; i++) {
    const uint64_t since = __atomic_load_n (&layer->slots[i].since, __ATOMIC_RELAXED);

    now = since != 0 ? MIN (now, since) : now;
  }
  return now;
}

/* The stall time is the age of the oldest running request.  But a flush of gigabytes is no stall
 * while the medium takes data, so a long request counts only from the last progress on (P1).
 */
static uint64_t
stalled_since (const struct timeout_layer *layer, uint64_t now)
{
  return MIN (oldest (layer, false, now),
              MAX (oldest (layer, true, now), MIN (layer->worked_at, now)));
}

struct bdev_silence
timeout_stall_time (struct block_device *bdev, uint64_t timeout)
{
  struct timeout_layer *layer = layer_of (bdev);
  const uint64_t now = clock_now ();

  buffer_cache_expire ();
  pthread_mutex_lock (&timeout_lock);
  if (now - oldest (layer, true, now) >= LONG_NSEC) {
    pthread_mutex_unlock (&timeout_lock);
    if (medium_has_worked (layer->file->fd, layer->medium, &layer->work))
      layer->worked_at = now;
    pthread_mutex_lock (&timeout_lock);
  }
  const uint64_t since = stalled_since (layer, now);
  struct bdev_silence s = { .age = now - since,
                            .unexcused = now - MAX (since, layer->excused_at),
                            .timeout = layer->timeout != 0 ? layer->timeout : timeout,
                            .is_busy = is_busy (layer),
                            .medium = layer->medium };

  layer->hangs = s.unexcused >= s.timeout;
  layer->is_stalled = s.age >= NSEC_PER_SEC;
  if (layer->is_stalled)
    closer_note_stall ();
  s.neighbour_hangs = timeout_neighbour_hangs (layer);

  const bool medium_stalls = s.neighbour_hangs || is_medium_stalled (layer->medium);

  for (struct timeout_layer *other = layers; other != NULL; other = other->next)
    if (other->medium == layer->medium) {
      __atomic_store_n (&other->medium_stalls, medium_stalls, __ATOMIC_RELAXED);
      s.medium_age = MAX (s.medium_age, now - stalled_since (other, now));
    }
  pthread_mutex_unlock (&timeout_lock);
  return s;
}

static bool
has_old_request (dev_t medium)
{
  const uint64_t now = clock_now ();

  for (const struct timeout_layer *layer = layers; layer != NULL; layer = layer->next)
    if (layer->medium == medium &&
        now - MIN (oldest (layer, false, now), oldest (layer, true, now)) >= LONG_NSEC)
      return true;
  return false;
}

static void
run_probe (struct timed_request *req)
{
  probe_ask_leg (req->layer->file->path, !req->layer->file->common.read_only);
}

static void
ignore_answer (struct timed_request *req, bool is_done)
{
}

/* The request has a waiter, or else it would count as abandoned.  The caller never runs it. */
void
timeout_probe (struct block_device *bdev)
{
  if (!bdev_is_guarded (bdev) || bdev->ops->give_up != timeout_abandon)
    return;
  struct timeout_layer *layer = layer_of (bdev);

  pthread_mutex_lock (&timeout_lock);
  if (has_old_request (layer->medium)) {
    pthread_mutex_unlock (&timeout_lock);
    return;
  }
  struct timed_request *req = g_new (struct timed_request, 1);

  *req = (struct timed_request){ .work.run = run_requests,
                                 .layer = layer,
                                 .run = run_probe,
                                 .answer = ignore_answer,
                                 .waiter = layer };
  if (timeout_admit (req) && !io_thread_start (&req->work))
    timeout_finish (req);
}

void
timeout_excuse (struct block_device *bdev)
{
  layer_of (bdev)->excused_at = clock_now ();
}

void
timeout_abandon (struct block_device *bdev)
{
  struct timeout_layer *layer = layer_of (bdev);

  pthread_mutex_lock (&timeout_lock);
  __atomic_store_n (&bdev->given_up, true, __ATOMIC_SEQ_CST);
  for (const GList *l = layer->running.head; l != NULL; l = l->next) {
    struct timed_request *req = l->data;

    if (req->waiter != NULL)
      req->answer (req, false);
    req->waiter = NULL;
  }
  while (layer->queued.length > 0) {
    struct timed_request *req = g_queue_pop_head_link (&layer->queued)->data;

    req->answer (req, false);
    free_request (req);
  }
  timeout_call_handlers (layer);
  pthread_mutex_unlock (&timeout_lock);
  bdev_wake_stampers (bdev);
}
