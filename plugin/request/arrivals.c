/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>

#include <glib.h>

#include "request/arrivals.h"

static struct {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  pthread_cond_t has_left;
  unsigned int threads;
  bool has_ended;
} arrivals = { .lock = PTHREAD_MUTEX_INITIALIZER, .has_left = PTHREAD_COND_INITIALIZER };

static void
leave (void *unused)
{
  pthread_mutex_lock (&arrivals.lock);
  arrivals.threads--;
  pthread_cond_signal (&arrivals.has_left);
  pthread_mutex_unlock (&arrivals.lock);
}

/* No callback tells the end of a connection that has opened no export, but its thread ends. */
static GPrivate admitted = G_PRIVATE_INIT (leave);

bool
arrivals_admit (void)
{
  pthread_mutex_lock (&arrivals.lock);
  const bool admits = !arrivals.has_ended;
  arrivals.threads += admits;
  pthread_mutex_unlock (&arrivals.lock);
  if (admits)
    g_private_set (&admitted, &arrivals);
  return admits;
}

void
arrivals_end (void)
{
  g_private_replace (&admitted, NULL); /* with --single, this thread has had the connection */
  pthread_mutex_lock (&arrivals.lock);
  arrivals.has_ended = true;
  while (arrivals.threads > 0)
    pthread_cond_wait (&arrivals.has_left, &arrivals.lock);
  pthread_mutex_unlock (&arrivals.lock);
}
