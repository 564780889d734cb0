/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Clocks, all in nanoseconds. */
#ifndef DMIO_CLOCK_H
#define DMIO_CLOCK_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

#define NSEC_PER_SEC UINT64_C (1000000000)

static inline uint64_t
clock_read (clockid_t clock)
{
  struct timespec t;

  clock_gettime (clock, &t);
  return (uint64_t) t.tv_sec * NSEC_PER_SEC + t.tv_nsec;
}

/* Nanoseconds on a clock that is never set, and stands still while the machine is suspended.  It is
 * for timeouts, and for waits that must not be too short.
 */
static inline uint64_t
clock_now (void)
{
  return clock_read (CLOCK_MONOTONIC);
}

/* The same on a clock that goes on during a suspend, as the other machines do.  It is for whatever
 * is safe only for a limited time, such as a lease.
 */
static inline uint64_t
clock_since_boot (void)
{
  return clock_read (CLOCK_BOOTTIME);
}

/* Nanoseconds since 1970, like the times of files. */
static inline uint64_t
clock_date (void)
{
  return clock_read (CLOCK_REALTIME);
}

/* clock_date at the kernel's last clock tick, which may be 10 ms ago.  It is the cheapest to read. */
static inline uint64_t
clock_tick (void)
{
  return clock_read (CLOCK_REALTIME_COARSE);
}

static inline uint64_t
clock_nsec (struct timespec time)
{
  return time.tv_sec * NSEC_PER_SEC + time.tv_nsec;
}

static inline struct timespec
clock_timespec (uint64_t nsec)
{
  return (struct timespec) { .tv_sec = nsec / NSEC_PER_SEC, .tv_nsec = nsec % NSEC_PER_SEC };
}

/* A condition for clock_wait. */
static inline void
clock_cond_init (pthread_cond_t *cond)
{
  pthread_condattr_t attr;

  pthread_condattr_init (&attr);
  pthread_condattr_setclock (&attr, CLOCK_MONOTONIC);
  pthread_cond_init (cond, &attr);
  pthread_condattr_destroy (&attr);
}

/* Wait for COND, but not longer than UNTIL (clock_now; UINT64_MAX: no limit). */
static inline void
clock_wait (pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until)
{
  const struct timespec t = clock_timespec (until);

  if (until == UINT64_MAX)
    pthread_cond_wait (cond, lock);
  else
    pthread_cond_timedwait (cond, lock, &t);
}

/* Wait until a change of a file gets a time that is later than now.  The kernel gives a file
 * the time of its last clock tick, which may be 10 ms ago.
 */
static inline void
clock_await_tick (void)
{
  const struct timespec pause = { .tv_nsec = NSEC_PER_SEC / 1000 };
  uint64_t before = clock_date ();
  unsigned int i;

  /* Give up after 20 ms, as the clock may be set back meanwhile. */
  for (i = 0; i < 20 && clock_tick () <= before; i++)
    nanosleep (&pause, NULL);
}

#endif /* DMIO_CLOCK_H */
