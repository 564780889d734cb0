/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A shared lock that one thread can have alone by shutting it.  That thread goes before those that
 * come later.  Unlike with a pthread_rwlock_t, one thread may leave in the place of another.
 */

#ifndef DMIO_GATE_H
#define DMIO_GATE_H

#include <pthread.h>

struct gate {
  unsigned int inside;  /* atomic */
  bool is_shut;         /* atomic to read */
  pthread_mutex_t lock; /* a leaf */
  pthread_cond_t changed;
};

extern void gate_init (struct gate *g);
extern void gate_fini (struct gate *g);

extern void gate_enter (struct gate *g);
extern void gate_leave (struct gate *g);
/* Returns when nobody is inside. */
extern void gate_shut (struct gate *g);
extern void gate_open (struct gate *g);

#endif /* DMIO_GATE_H */
