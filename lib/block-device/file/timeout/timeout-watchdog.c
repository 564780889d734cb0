/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start takes what is given up for a device with errors.  The watchdog takes it back later. */

#include <config.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

#define ROUND_NSEC (NSEC_PER_SEC / 10)

struct patrol {
  pthread_t thread;
  pthread_cond_t ended;
  uint64_t timeout;
  GSList *guards;
};

/* Owns the patrol, and keeps its guards open.  It is taken before guard_lock. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct patrol *current;

void
guard_patrol_add (struct guard *g)
{
  pthread_mutex_lock (&lock);
  if (current != NULL)
    current->guards = g_slist_prepend (current->guards, g);
  pthread_mutex_unlock (&lock);
}

void
guard_patrol_remove (struct guard *g)
{
  pthread_mutex_lock (&lock);
  if (current != NULL)
    current->guards = g_slist_remove (current->guards, g);
  pthread_mutex_unlock (&lock);
}

static bool
another_answers (const struct patrol *p, const struct guard *g)
{
  for (const GSList *l = p->guards; l != NULL; l = l->next) {
    const struct guard *other = l->data;

    if (other->medium != g->medium &&
        !guard_silence (&other->file->common, p->timeout).neighbour_hangs)
      return true;
  }
  return false;
}

static void
check (const struct patrol *p, const struct guard *g, bool has_slept)
{
  struct block_device *bdev = &g->file->common;

  if (has_slept)
    guard_excuse (bdev);
  const struct bdev_silence s = guard_silence (bdev, p->timeout);

  if (s.neighbour_hangs && s.unexcused >= ROUND_NSEC && !bdev_is_given_up (bdev) &&
      another_answers (p, g))
    guard_give_up (bdev);
}

static void *
patrol_main (void *patrol)
{
  struct patrol *p = patrol;

  pthread_mutex_lock (&lock);
  for (uint64_t due = clock_now (); current == p; clock_wait (&p->ended, &lock, due)) {
    for (const GSList *l = p->guards; l != NULL; l = l->next)
      check (p, l->data, clock_now () > due + NSEC_PER_SEC);
    due = clock_now () + ROUND_NSEC;
  }
  pthread_mutex_unlock (&lock);
  return NULL;
}

static void
free_patrol (struct patrol *p)
{
  pthread_cond_destroy (&p->ended);
  g_slist_free (p->guards);
  g_free (p);
}

struct patrol *
guard_patrol_begin (unsigned int timeout)
{
  struct patrol *p = g_new0 (struct patrol, 1);

  p->timeout = timeout * NSEC_PER_SEC;
  clock_cond_init (&p->ended);
  pthread_mutex_lock (&lock);
  if (current == NULL && create_thread (&p->thread, patrol_main, p) == 0)
    current = p;
  else
    g_clear_pointer (&p, free_patrol);
  pthread_mutex_unlock (&lock);
  return p;
}

void
guard_patrol_end (struct patrol *p)
{
  if (p == NULL)
    return;
  pthread_mutex_lock (&lock);
  current = NULL;
  pthread_cond_signal (&p->ended);
  pthread_mutex_unlock (&lock);
  pthread_join (p->thread, NULL);
  free_patrol (p);
}
