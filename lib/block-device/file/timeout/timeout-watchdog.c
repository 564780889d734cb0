/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start takes what is given up for a device with errors.  The watchdog takes it back later. */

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
static __thread struct start_watchdog *own;

/* A file that a task opens, such as that of the checksums, joins the watchdog of the task's device.
 */
void
timeout_watchdog_add (struct timeout_layer *g)
{
  pthread_mutex_lock (&lock);
  g->watchdog = timeout_running_for != NULL ? timeout_running_for->watchdog : own;
  if (g->watchdog != NULL)
    g->watchdog->layers = g_slist_prepend (g->watchdog->layers, g);
  pthread_mutex_unlock (&lock);
}

void
timeout_watchdog_remove (struct timeout_layer *g)
{
  pthread_mutex_lock (&lock);
  if (g->watchdog != NULL)
    g->watchdog->layers = g_slist_remove (g->watchdog->layers, g);
  g->watchdog = NULL;
  pthread_mutex_unlock (&lock);
}

static bool
another_answers (const struct start_watchdog *p, const struct timeout_layer *g)
{
  for (const GSList *l = p->layers; l != NULL; l = l->next) {
    const struct timeout_layer *other = l->data;

    if (other->medium != g->medium &&
        !timeout_stall_time (&other->file->common, p->timeout).neighbour_hangs)
      return true;
  }
  return false;
}

static void
check (const struct start_watchdog *p, const struct timeout_layer *g, bool has_slept)
{
  struct block_device *bdev = &g->file->common;

  if (has_slept)
    timeout_excuse (bdev);
  const struct bdev_silence s = timeout_stall_time (bdev, p->timeout);

  if (s.neighbour_hangs && s.unexcused >= ROUND_NSEC && !bdev_is_given_up (bdev) &&
      another_answers (p, g))
    timeout_abandon (bdev);
}

static void *
watchdog_main (void *start_watchdog)
{
  struct start_watchdog *p = start_watchdog;

  pthread_mutex_lock (&lock);
  for (uint64_t due = clock_now (); !p->has_ended; clock_wait (&p->ended, &lock, due)) {
    for (const GSList *l = p->layers; l != NULL; l = l->next)
      check (p, l->data, clock_now () > due + NSEC_PER_SEC);
    due = clock_now () + ROUND_NSEC;
  }
  pthread_mutex_unlock (&lock);
  return NULL;
}

static void
free_watchdog (struct start_watchdog *p)
{
  pthread_cond_destroy (&p->ended);
  g_slist_free (p->layers);
  g_free (p);
}

struct start_watchdog *
timeout_watchdog_begin (unsigned int timeout)
{
  struct start_watchdog *p = g_new0 (struct start_watchdog, 1);

  p->timeout = timeout * NSEC_PER_SEC;
  clock_cond_init (&p->ended);
  if (create_thread (&p->thread, watchdog_main, p) != 0)
    g_clear_pointer (&p, free_watchdog);
  own = p;
  return p;
}

void
timeout_watchdog_end (struct start_watchdog *p)
{
  if (p == NULL)
    return;
  own = NULL;
  pthread_mutex_lock (&lock);
  p->has_ended = true;
  for (const GSList *l = p->layers; l != NULL; l = l->next)
    ((struct timeout_layer *)l->data)->watchdog = NULL;
  pthread_cond_signal (&p->ended);
  pthread_mutex_unlock (&lock);
  pthread_join (p->thread, NULL);
  free_watchdog (p);
}
