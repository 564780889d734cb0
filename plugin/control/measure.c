/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Threads that serve clients add to the counters, without a lock; each number is right, but those of a
 * request that is just ending may not fit each other.
 */

#include <config.h>

#include <string.h>
#include <sys/eventfd.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "control/measure.h"

#define USEC (NSEC_PER_SEC / 1000000)

typedef struct measure measures[DM_IO_MAX_REGIONS][MEASURED_KINDS];

static measures now;            /* atomic */
static int paused_fd = -1;      /* atomic: see measure_tick */

/* The thread that calls measure_tick owns these: what now was at the last ticks, the latest first. */
static struct {
  uint64_t at;                  /* clock_now */
  measures counted;
} ticks[2];

static enum measured
kind_of (enum dm_io_op op)
{
  return op == DM_IO_READ ? MEASURED_READS :
    op == DM_IO_FLUSH ? MEASURED_FLUSHES : MEASURED_WRITES;
}

static unsigned int
bucket_of (uint64_t nsec)
{
  /* In units of the first limit, rounded up. */
  uint64_t units = (nsec + MEASURE_LIMIT (0) * USEC - 1) / (MEASURE_LIMIT (0) * USEC);

  return units <= 1 ? 0 : MIN (64 - __builtin_clzl (units - 1), MEASURE_BUCKETS - 1);
}

static void
add (uint64_t *counter, uint64_t n)
{
  __atomic_fetch_add (counter, n, __ATOMIC_RELAXED);
}

static void
end_pause (void)
{
  int fd = __atomic_exchange_n (&paused_fd, -1, __ATOMIC_ACQUIRE);

  if (fd != -1)
    eventfd_write (fd, 1);
}

void
measure_add (enum dm_io_op op, uint64_t length, const struct dm_io_result *results, unsigned int n)
{
  struct measure *m;
  unsigned int i;

  if (__atomic_load_n (&paused_fd, __ATOMIC_RELAXED) != -1)
    end_pause ();
  for (i = 0; i < n; i++) {
    m = &now[i][kind_of (op)];
    if (results[i].error != 0 && results[i].error != BDEV_REFUSED)
      add (&m->errors, 1);
    if (results[i].nsec == 0)   /* it was not asked */
      continue;
    add (&m->buckets[bucket_of (results[i].nsec)], 1);
    add (&m->nsec, results[i].nsec);
    if (results[i].error == 0 && (op == DM_IO_READ || op == DM_IO_WRITE))
      add (&m->bytes, length);
  }
}

/* All members are counters. */
#define COUNTERS (sizeof (struct measure) / sizeof (uint64_t))

void
measure_get (unsigned int slot, enum measured kind, struct measure *measure)
{
  const uint64_t *from = (const uint64_t *) &now[slot][kind];
  uint64_t *to = (uint64_t *) measure;
  unsigned int i;

  for (i = 0; i < COUNTERS; i++)
    to[i] = __atomic_load_n (&from[i], __ATOMIC_RELAXED);
}

void
measure_resume (void)
{
  __atomic_store_n (&paused_fd, -1, __ATOMIC_RELAXED);
  ticks[0].at = ticks[1].at = clock_now ();
}

bool
measure_tick (int fd)
{
  unsigned int i, kind;

  ticks[1] = ticks[0];
  ticks[0].at = clock_now ();
  for (i = 0; i < DM_IO_MAX_REGIONS; i++)
    for (kind = 0; kind < MEASURED_KINDS; kind++)
      measure_get (i, kind, &ticks[0].counted[i][kind]);
  if (memcmp (ticks[0].counted, ticks[1].counted, sizeof (measures)) != 0)
    return true;
  __atomic_store_n (&paused_fd, fd, __ATOMIC_RELEASE);
  return false;
}

double
measure_get_lately (unsigned int slot, enum measured kind, struct measure *measure)
{
  const uint64_t *before = (const uint64_t *) &ticks[1].counted[slot][kind];
  uint64_t *after = (uint64_t *) measure;
  unsigned int i;

  measure_get (slot, kind, measure);
  for (i = 0; i < COUNTERS; i++)
    after[i] -= before[i];
  return (double) (clock_now () - ticks[1].at) / NSEC_PER_SEC;
}

uint64_t
measure_count (const struct measure *measure)
{
  uint64_t n = 0;
  unsigned int i;

  for (i = 0; i < MEASURE_BUCKETS; i++)
    n += measure->buckets[i];
  return n;
}

double
measure_mean (const struct measure *measure)
{
  uint64_t n = measure_count (measure);

  return n == 0 ? 0 : (double) measure->nsec / n / NSEC_PER_SEC;
}

double
measure_99 (const struct measure *measure)
{
  uint64_t n = measure_count (measure), seen = 0;
  unsigned int i = 0;

  if (n == 0)
    return 0;
  while (seen + measure->buckets[i] < n - n / 100)
    seen += measure->buckets[i++];
  return (double) MEASURE_LIMIT (i) / 1000000;
}
