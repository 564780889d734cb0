/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The watchdog of a start.  The start treats an abandoned device like one that returns errors.  The
 * mirror's watchdog takes the device back later, when its requests have ended.
 */

#include <config.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

#define ROUND_NSEC (NSEC_PER_SEC / 10)

struct start_watchdog {
  pthread_t thread;
  pthread_cond_t ended;
  uint64_t timeout;
  GSList *layers;
  bool has_ended;
};

/* Owns all watchdogs, and keeps their devices open.  It is taken before timeout_lock. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* The watchdog of the start that this thread is running, or NULL. */
static thread_local struct start_watchdog *own;

/* A file that a task opens, such as the checksums, joins the watchdog of the task's device. */
void
timeout_watchdog_add (struct timeout_layer *layer)
{
  pthread_mutex_lock (&lock);
  layer->watchdog = timeout_running_for != NULL ? timeout_running_for->watchdog : own;
  if (layer->watchdog != NULL)
    layer->watchdog->layers = g_slist_prepend (layer->watchdog->layers, layer);
  pthread_mutex_unlock (&lock);
}

void
timeout_watchdog_remove (struct timeout_layer *layer)
{
  pthread_mutex_lock (&lock);
  if (layer->watchdog != NULL)
    layer->watchdog->layers = g_slist_remove (layer->watchdog->layers, layer);
  layer->watchdog = NULL;
  pthread_mutex_unlock (&lock);
}

static bool
another_answers (const struct start_watchdog *w, const struct timeout_layer *layer)
{
  for (const GSList *l = w->layers; l != NULL; l = l->next) {
    const struct timeout_layer *other = l->data;

    if (other->medium != layer->medium &&
        !timeout_stall_time (&other->file->common, w->timeout).neighbour_hangs)
      return true;
  }
  return false;
}

/* HAS_SLEPT: the process may have been stopped, and that time does not count as a stall. */
static void
check (const struct start_watchdog *w, const struct timeout_layer *layer, bool has_slept)
{
  struct block_device *bdev = &layer->file->common;

  if (has_slept)
    timeout_excuse (bdev);
  const struct bdev_silence s = timeout_stall_time (bdev, w->timeout);

  if (s.neighbour_hangs && s.unexcused >= ROUND_NSEC && !bdev_is_given_up (bdev) &&
      another_answers (w, layer))
    timeout_abandon (bdev);
}

static void *
watchdog_main (void *watchdog)
{
  struct start_watchdog *w = watchdog;

  pthread_mutex_lock (&lock);
  for (uint64_t due = clock_now (); !w->has_ended; clock_wait (&w->ended, &lock, due)) {
    for (const GSList *l = w->layers; l != NULL; l = l->next)
      check (w, l->data, clock_now () > due + NSEC_PER_SEC);
    due = clock_now () + ROUND_NSEC;
  }
  pthread_mutex_unlock (&lock);
  return NULL;
}

static void
free_watchdog (struct start_watchdog *w)
{
  pthread_cond_destroy (&w->ended);
  g_slist_free (w->layers);
  g_free (w);
}

struct start_watchdog *
timeout_watchdog_begin (unsigned int timeout)
{
  struct start_watchdog *w = g_new0 (struct start_watchdog, 1);

  w->timeout = timeout * NSEC_PER_SEC;
  clock_cond_init (&w->ended);
  if (create_thread (&w->thread, watchdog_main, w) != 0)
    g_clear_pointer (&w, free_watchdog);
  own = w;
  return w;
}

void
timeout_watchdog_end (struct start_watchdog *w)
{
  if (w == NULL)
    return;
  own = NULL;
  pthread_mutex_lock (&lock);
  w->has_ended = true;
  for (const GSList *l = w->layers; l != NULL; l = l->next)
    ((struct timeout_layer *)l->data)->watchdog = NULL;
  pthread_cond_signal (&w->ended);
  pthread_mutex_unlock (&lock);
  pthread_join (w->thread, NULL);
  free_watchdog (w);
}
