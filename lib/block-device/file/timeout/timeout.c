/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdlib.h>

#include "base/clock.h"
#include "base/path.h"
#include "block-device/file/timeout/timeout-private.h"

/* Requests that one device has under way (P1). */
#define MOST_RUNNING 64
/* Only an errand that is older makes it worth asking whether the medium works. */
#define LONG_NSEC (NSEC_PER_SEC / 20)

pthread_mutex_t timeout_lock = PTHREAD_MUTEX_INITIALIZER;
__thread const struct timeout_layer *timeout_running_for;

static GSList *layers;

#define FOR_EACH_LAYER(link)                                                                       \
  for (const GSList *(link) = layers; (link) != NULL; (link) = (link)->next)

/*----------------------------------------------------------------------
 * The list
 */

void
timeout_enlist (struct timeout_layer *g)
{
  const char *path = g->file->path;
  char *real = realpath (path, NULL);

  g->stem = g_strndup (path, path_stem_length (path));
  g->real_stem = real != NULL ? g_strndup (real, path_stem_length (real)) : g_strdup (g->stem);
  free (real);
  g->fds[0] = g->file->fd;
  g->fds[1] = g->file->file != NULL ? g->file->file->fd : -1;
  pthread_mutex_lock (&timeout_lock);
  FOR_EACH_LAYER (l)
  {
    struct timeout_layer *other = l->data;

    if (strcmp (other->real_stem, g->real_stem) == 0) {
      g->timeout = g->timeout != 0 ? g->timeout : other->timeout;
      __atomic_store_n (&other->timeout, g->timeout, __ATOMIC_RELAXED);
    }
  }
  layers = g_slist_prepend (layers, g);
  pthread_mutex_unlock (&timeout_lock);
}

static void
free_layer (struct timeout_layer *g)
{
  layers = g_slist_remove (layers, g);
  pthread_cond_destroy (&g->slot_is_free);
  g_free (g->stem);
  g_free (g->real_stem);
  g_free (g);
}

bool
timeout_are_all_closed (void)
{
  return layers == NULL;
}

static bool
is_busy (const struct timeout_layer *g)
{
  for (unsigned int i = 0; i < INLINE_SLOTS; i++)
    if (__atomic_load_n (&g->slots[i].writer, __ATOMIC_SEQ_CST) != NULL)
      return true;
  return g->running.length > 0;
}

bool
timeout_neighbour_hangs (const struct timeout_layer *g)
{
  FOR_EACH_LAYER (l)
  {
    const struct timeout_layer *other = l->data;

    if (other->medium == g->medium && other->hangs && is_busy (other))
      return true;
  }
  return false;
}

static bool
has_left_behind (const struct timeout_layer *g)
{
  for (const GList *l = g->running.head; l != NULL; l = l->next)
    if (((const struct timed_request *)l->data)->waiter == NULL)
      return true;
  return !g->is_closed && (g->hangs || bdev_is_given_up (&g->file->common)) && is_busy (g);
}

bool
timeout_is_any_stuck (void)
{
  FOR_EACH_LAYER (l)
  if (has_left_behind (l->data))
    return true;
  return false;
}

static bool
is_medium_silent (dev_t medium)
{
  FOR_EACH_LAYER (l)
  {
    const struct timeout_layer *g = l->data;

    if (g->medium == medium && g->is_stalled && is_busy (g))
      return true;
  }
  return false;
}

unsigned int
timeout_list_stalled (int *fds, unsigned int most)
{
  unsigned int n = 0;

  FOR_EACH_LAYER (l)
  {
    const struct timeout_layer *g = l->data;

    for (size_t i = 0; i < G_N_ELEMENTS (g->fds) && n < most && is_medium_silent (g->medium); i++)
      fds[n++] = g->fds[i];
  }
  return n;
}

struct timeout_layer *
timeout_find (const char *path, bool *is_stuck, char **real)
{
  g_autofree char *stem = g_strndup (path, path_stem_length (path));
  struct timeout_layer *found = NULL;

  *is_stuck = false;
  FOR_EACH_LAYER (l)
  {
    struct timeout_layer *g = l->data;

    if (*is_stuck || (strcmp (stem, g->stem) != 0 && strcmp (stem, g->real_stem) != 0))
      continue;
    *is_stuck = has_left_behind (g);
    if (*is_stuck || (!g->is_closed && (found == NULL || strcmp (found->file->path, path) != 0)))
      found = g;
  }
  *real = found != NULL ? g_strconcat (found->real_stem, path + strlen (stem), NULL) : NULL;
  return found;
}

/*----------------------------------------------------------------------
 * Errands
 */

static void
free_request (struct timed_request *e)
{
  free (e->buffer);
  g_free (e);
}

static void
begin (struct timed_request *e)
{
  e->link.data = e;
  e->since = clock_now ();
  g_queue_push_tail_link (&e->timeout_layer->running, &e->link);
}

/* Returns the errand that begins in its place, or NULL.  After the answer the guard may be gone. */
static struct timed_request *
end (struct timed_request *e)
{
  struct timeout_layer *g = e->timeout_layer;
  struct timed_request *next = NULL;

  pthread_mutex_lock (&timeout_lock);
  g_queue_unlink (&g->running, &e->link);
  if (g->queued.length > 0 && g->running.length < MOST_RUNNING)
    next = g_queue_pop_head_link (&g->queued)->data;
  else if (g->running.length == 0)
    next = g_steal_pointer (&g->closing);
  if (next != NULL)
    begin (next);
  else if (g->is_closed && g->running.length == 0)
    free_layer (g);
  pthread_mutex_unlock (&timeout_lock);
  if (e->waiter != NULL)
    e->answer (e, true);
  else if (e->undo != NULL)
    e->undo (e->buffer);
  free_request (e);
  return next;
}

static void
run_requests (struct work *work)
{
  for (struct timed_request *e = (struct timed_request *)work; e != NULL; e = end (e)) {
    timeout_running_for = e->timeout_layer;
    e->run (e);
    timeout_running_for = NULL;
  }
}

/* Without a thread it cannot be left behind, but it is done. */
void
timeout_dispatch (struct timed_request *e)
{
  e->work.run = run_requests;
  if (!io_thread_start (&e->work))
    run_requests (&e->work);
}

void
timeout_finish (struct timed_request *e)
{
  struct timed_request *next = end (e);

  if (next != NULL)
    timeout_dispatch (next);
}

bool
timeout_admit (struct timed_request *e)
{
  struct timeout_layer *g = e->timeout_layer;
  const bool is_refused = bdev_is_given_up (&g->file->common);
  const bool runs = !is_refused && (!e->may_queue || g->running.length < MOST_RUNNING);

  e->link.data = e;
  if (runs)
    begin (e);
  else if (!is_refused)
    g_queue_push_tail_link (&g->queued, &e->link);
  pthread_mutex_unlock (&timeout_lock);
  if (is_refused) {
    e->answer (e, false);
    free_request (e);
  }
  return runs;
}

void
timeout_close (struct timed_request *e)
{
  struct timeout_layer *g = e->timeout_layer;
  const bool runs = g->running.length == 0;

  g->is_closed = true;
  if (runs)
    begin (e);
  else {
    e->answer (e, false);
    e->waiter = NULL;
    g->closing = e;
  }
  pthread_mutex_unlock (&timeout_lock);
  if (runs)
    timeout_dispatch (e);
}

bool
timeout_abandon_request (const void *waiter)
{
  FOR_EACH_LAYER (l)
  for (const GList *k = ((const struct timeout_layer *)l->data)->running.head; k != NULL;
       k = k->next)
    if (((struct timed_request *)k->data)->waiter == waiter) {
      ((struct timed_request *)k->data)->waiter = NULL;
      return true;
    }
  return false;
}

/*----------------------------------------------------------------------
 * Hangs
 */

/* Since when the oldest errand runs that TAKES_LONG, or that does not; at most NOW. */
static uint64_t
oldest (const struct timeout_layer *g, bool takes_long, uint64_t now)
{
  for (const GList *l = g->running.head; l != NULL; l = l->next)
    if (((const struct timed_request *)l->data)->takes_long == takes_long)
      now = MIN (now, ((const struct timed_request *)l->data)->since);
  for (unsigned int i = 0; i < INLINE_SLOTS && !takes_long; i++) {
    const uint64_t since = __atomic_load_n (&g->slots[i].since, __ATOMIC_RELAXED);

    now = since != 0 ? MIN (now, since) : now;
  }
  return now;
}

/* A flush of gigabytes is no silence while the medium takes data (P1). */
struct bdev_silence
timeout_stall_time (struct block_device *bdev, uint64_t timeout)
{
  struct timeout_layer *g = layer_of (bdev);
  const uint64_t now = clock_now ();

  pthread_mutex_lock (&timeout_lock);
  if (now - oldest (g, true, now) >= LONG_NSEC) {
    pthread_mutex_unlock (&timeout_lock);
    if (medium_has_worked (g->file->fd, g->medium, &g->work))
      g->worked_at = now;
    pthread_mutex_lock (&timeout_lock);
  }
  const uint64_t of_short = oldest (g, false, now), of_long = oldest (g, true, now);
  const uint64_t since = MIN (of_short, MAX (of_long, g->worked_at));
  struct bdev_silence s = { .age = now - since,
                            .unexcused = now - MAX (since, g->excused_at),
                            .timeout = g->timeout != 0 ? g->timeout : timeout,
                            .is_busy = is_busy (g) };

  g->hangs = s.unexcused >= s.timeout;
  g->is_stalled = s.age >= NSEC_PER_SEC;
  if (g->is_stalled)
    timeout_closer_start ();
  s.neighbour_hangs = timeout_neighbour_hangs (g);
  FOR_EACH_LAYER (l)
  if (((const struct timeout_layer *)l->data)->medium == g->medium)
    __atomic_store_n (&((struct timeout_layer *)l->data)->is_wary, s.neighbour_hangs,
                      __ATOMIC_RELAXED);
  pthread_mutex_unlock (&timeout_lock);
  return s;
}

void
timeout_excuse (struct block_device *bdev)
{
  layer_of (bdev)->excused_at = clock_now ();
}

void
timeout_abandon (struct block_device *bdev)
{
  struct timeout_layer *g = layer_of (bdev);

  pthread_mutex_lock (&timeout_lock);
  __atomic_store_n (&bdev->given_up, true, __ATOMIC_SEQ_CST);
  for (const GList *l = g->running.head; l != NULL; l = l->next) {
    struct timed_request *e = l->data;

    if (e->waiter != NULL)
      e->answer (e, false);
    e->waiter = NULL;
  }
  while (g->queued.length > 0) {
    struct timed_request *e = g_queue_pop_head_link (&g->queued)->data;

    e->answer (e, false);
    free_request (e);
  }
  timeout_call_handlers (g);
  pthread_mutex_unlock (&timeout_lock);
  bdev_wake_stampers (bdev);
}
