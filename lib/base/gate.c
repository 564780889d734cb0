/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/gate.h"

void
gate_init (struct gate *g)
{
  g->inside = 0;
  g->is_shut = false;
  pthread_mutex_init (&g->lock, NULL);
  pthread_cond_init (&g->changed, NULL);
}

void
gate_fini (struct gate *g)
{
  pthread_cond_destroy (&g->changed);
  pthread_mutex_destroy (&g->lock);
}

/* Returns with the lock. */
static void
await_opening (struct gate *g)
{
  pthread_mutex_lock (&g->lock);
  while (g->is_shut)
    pthread_cond_wait (&g->changed, &g->lock);
}

void
gate_enter (struct gate *g)
{
  __atomic_add_fetch (&g->inside, 1, __ATOMIC_SEQ_CST);
  if (!__atomic_load_n (&g->is_shut, __ATOMIC_SEQ_CST))
    return;
  gate_leave (g);
  await_opening (g);
  __atomic_add_fetch (&g->inside, 1, __ATOMIC_SEQ_CST);
  pthread_mutex_unlock (&g->lock);
}

void
gate_leave (struct gate *g)
{
  if (__atomic_sub_fetch (&g->inside, 1, __ATOMIC_SEQ_CST) > 0 ||
      !__atomic_load_n (&g->is_shut, __ATOMIC_SEQ_CST))
    return;
  pthread_mutex_lock (&g->lock);
  pthread_cond_broadcast (&g->changed);
  pthread_mutex_unlock (&g->lock);
}

void
gate_shut (struct gate *g)
{
  await_opening (g);
  __atomic_store_n (&g->is_shut, true, __ATOMIC_SEQ_CST);
  while (__atomic_load_n (&g->inside, __ATOMIC_SEQ_CST) > 0)
    pthread_cond_wait (&g->changed, &g->lock);
  pthread_mutex_unlock (&g->lock);
}

void
gate_open (struct gate *g)
{
  pthread_mutex_lock (&g->lock);
  __atomic_store_n (&g->is_shut, false, __ATOMIC_SEQ_CST);
  pthread_cond_broadcast (&g->changed);
  pthread_mutex_unlock (&g->lock);
}
