/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The age of the oldest request that a device has under way, without a clock or a list on the
 * request's path.
 *
 * Requests are counted in two generations.  Whoever samples closes the open generation if the
 * other has drained; what is left of a closed generation is at least as old as that moment.  So
 * the result is short by up to two sampling intervals, and never too long.
 */

#ifndef DMIO_REQUEST_AGE_H
#define DMIO_REQUEST_AGE_H

#include <stdint.h>

struct request_age {
  unsigned int open;         /* atomic: the generation of new requests, 0 or 1 */
  unsigned int under_way[2]; /* atomic */
  uint64_t closed_at;        /* atomic: when the other generation was closed */
};

/* Returns the generation, for request_age_end. */
static inline unsigned int
request_age_begin (struct request_age *age)
{
  const unsigned int generation = __atomic_load_n (&age->open, __ATOMIC_RELAXED);

  __atomic_add_fetch (&age->under_way[generation], 1, __ATOMIC_RELAXED);
  return generation;
}

static inline void
request_age_end (struct request_age *age, unsigned int generation)
{
  __atomic_sub_fetch (&age->under_way[generation], 1, __ATOMIC_RELAXED);
}

/* Returns the age at the time NOW, in its unit. */
static inline uint64_t
request_age_sample (struct request_age *age, uint64_t now)
{
  const unsigned int closed = !__atomic_load_n (&age->open, __ATOMIC_ACQUIRE);

  if (__atomic_load_n (&age->under_way[closed], __ATOMIC_RELAXED) == 0) {
    __atomic_store_n (&age->closed_at, now, __ATOMIC_RELAXED);
    __atomic_store_n (&age->open, closed, __ATOMIC_RELEASE);
    return 0;
  }
  const uint64_t closed_at = __atomic_load_n (&age->closed_at, __ATOMIC_RELAXED);
  return now > closed_at ? now - closed_at : 0;
}

#endif /* DMIO_REQUEST_AGE_H */
