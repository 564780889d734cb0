/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests add to the counters without a lock; each number is right, but those of a request that is
 * just ending may not fit each other.  While there are requests, a job samples the counters.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "volume/stats.h"

#define SAMPLE_INTERVAL (5 * NSEC_PER_SEC)
#define USEC (NSEC_PER_SEC / 1000000)

struct stats {
  struct stats_counters total[DM_IO_MAX_REGIONS][STATS_OPS]; /* atomic */
  struct job *job;
  pthread_mutex_t lock; /* owns the rest; only the scheduler's is taken under it */
  bool idle;            /* the job waits for a request; also read atomically */
  struct {
    uint64_t at; /* clock_now */
    struct stats_counters total[DM_IO_MAX_REGIONS][STATS_OPS];
  } newer, older;
};

struct stats_counters
stats_total (const struct stats *stats, unsigned int slot, enum stats_op op)
{
  const struct stats_counters *from = &stats->total[slot][op];
  struct stats_counters to = {
    .nsec = __atomic_load_n (&from->nsec, __ATOMIC_RELAXED),
    .bytes = __atomic_load_n (&from->bytes, __ATOMIC_RELAXED),
    .errors = __atomic_load_n (&from->errors, __ATOMIC_RELAXED),
  };

  for (unsigned int i = 0; i < STATS_BUCKETS; i++)
    to.buckets[i] = __atomic_load_n (&from->buckets[i], __ATOMIC_RELAXED);
  return to;
}

static uint64_t
sample_job (void *context)
{
  struct stats *stats = context;

  pthread_mutex_lock (&stats->lock);
  /* First this: a request that the sample misses then schedules the job again. */
  __atomic_store_n (&stats->idle, true, __ATOMIC_SEQ_CST);
  stats->older = stats->newer;
  stats->newer.at = clock_now ();
  for (unsigned int slot = 0; slot < DM_IO_MAX_REGIONS; slot++)
    for (enum stats_op op = STATS_READS; op < STATS_OPS; op++)
      stats->newer.total[slot][op] = stats_total (stats, slot, op);
  const bool idle = memcmp (stats->newer.total, stats->older.total, sizeof stats->total) == 0;
  __atomic_store_n (&stats->idle, idle, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&stats->lock);
  return idle ? JOB_NEVER : clock_now () + SAMPLE_INTERVAL;
}

G_GNUC_NO_INLINE static void
resume_sampling (struct stats *stats)
{
  pthread_mutex_lock (&stats->lock);
  if (__atomic_exchange_n (&stats->idle, false, __ATOMIC_RELAXED)) {
    stats->newer.at = stats->older.at = clock_now ();
    job_schedule (stats->job, stats->newer.at + SAMPLE_INTERVAL);
  }
  pthread_mutex_unlock (&stats->lock);
}

static unsigned int
bucket_of (uint64_t nsec)
{
  const uint64_t limits = (nsec - 1) / (STATS_LIMIT (0) * USEC);

  return MIN (63 - __builtin_clzl (2 * limits + 1), STATS_BUCKETS - 1);
}

void
stats_add (struct stats *stats, enum dm_io_op op, uint64_t length,
           const struct dm_io_result *results, unsigned int n)
{
  const enum stats_op kind = op == DM_IO_READ  ? STATS_READS :
                             op == DM_IO_FLUSH ? STATS_FLUSHES :
                                                 STATS_WRITES;
  const uint64_t bytes = op == DM_IO_READ || op == DM_IO_WRITE ? length : 0;

  for (unsigned int i = 0; i < n; i++) {
    struct stats_counters *c = &stats->total[i][kind];
    const struct dm_io_result r = results[i];

    if (r.error != 0 && r.error != BDEV_REFUSED)
      __atomic_fetch_add (&c->errors, 1, __ATOMIC_RELAXED);
    if (r.nsec == 0) /* it was not asked */
      continue;
    __atomic_fetch_add (&c->buckets[bucket_of (r.nsec)], 1, __ATOMIC_RELAXED);
    __atomic_fetch_add (&c->nsec, r.nsec, __ATOMIC_RELAXED);
    if (r.error == 0)
      __atomic_fetch_add (&c->bytes, bytes, __ATOMIC_RELAXED);
  }
  if (__atomic_load_n (&stats->idle, __ATOMIC_RELAXED))
    resume_sampling (stats);
}

struct stats_recent
stats_recent (struct stats *stats, unsigned int slot, enum stats_op op)
{
  uint64_t n = 0, seen = 0;
  unsigned int bucket = 0;

  pthread_mutex_lock (&stats->lock);
  const struct stats_counters old = stats->older.total[slot][op];
  const uint64_t nsec = clock_now () - stats->older.at;
  pthread_mutex_unlock (&stats->lock);

  const struct stats_counters now = stats_total (stats, slot, op);
  const double seconds = MAX ((double)nsec / NSEC_PER_SEC, 1);

  for (unsigned int i = 0; i < STATS_BUCKETS; i++)
    n += now.buckets[i] - old.buckets[i];
  if (n == 0)
    return (struct stats_recent){ 0 };
  while ((seen += now.buckets[bucket] - old.buckets[bucket]) < n - n / 100)
    bucket++;
  return (struct stats_recent){
    .bytes_per_second = (double)(now.bytes - old.bytes) / seconds,
    .per_second = (double)n / seconds,
    .mean = (double)(now.nsec - old.nsec) / (double)n / NSEC_PER_SEC,
    .percentile_99 = (double)STATS_LIMIT (bucket) / 1000000,
  };
}

void
stats_forget (struct stats *stats, unsigned int slot)
{
  pthread_mutex_lock (&stats->lock);
  memset (stats->total[slot], 0, sizeof stats->total[slot]);
  memset (stats->newer.total[slot], 0, sizeof stats->total[slot]);
  memset (stats->older.total[slot], 0, sizeof stats->total[slot]);
  pthread_mutex_unlock (&stats->lock);
}

struct stats *
stats_new (struct scheduler *scheduler)
{
  struct stats *stats = g_new0 (struct stats, 1);

  stats->job = job_new (scheduler, sample_job, stats);
  stats->idle = true;
  pthread_mutex_init (&stats->lock, NULL);
  return stats;
}

void
stats_free (struct stats *stats)
{
  job_free (stats->job);
  pthread_mutex_destroy (&stats->lock);
  g_free (stats);
}
