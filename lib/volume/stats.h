/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How many requests of clients each leg has done, and how long they took.  Any thread can call
 * these functions.
 */

#ifndef DMIO_VOLUME_STATS_H
#define DMIO_VOLUME_STATS_H

#include <stdint.h>

#include "base/scheduler.h"
#include "dm-io.h"

/* Writes include discards and write zeroes. */
enum stats_op { STATS_READS, STATS_WRITES, STATS_FLUSHES, STATS_OPS };

/* Bucket I counts what took at most STATS_LIMIT (I) microseconds, and more than bucket I-1; the
 * last one all that took longer.
 */
#define STATS_BUCKETS 23
#define STATS_LIMIT(i) (UINT64_C (16) << (i))

struct stats;

struct stats_counters {
  uint64_t buckets[STATS_BUCKETS];
  uint64_t nsec, bytes, errors;
};

/* The last 5 to 10 seconds.  Times are in seconds, and 0 if there was no request. */
struct stats_recent {
  double bytes_per_second, per_second;
  double mean, percentile_99;
};

extern struct stats *stats_new (struct scheduler *scheduler);
extern void stats_free (struct stats *stats);

/* A request of LENGTH bytes has ended.  RESULTS has N elements, one for each slot of the mirror. */
extern void stats_add (struct stats *stats, enum dm_io_op op, uint64_t length,
                       const struct dm_io_result *results, unsigned int n);

/* What the leg in SLOT has done since the start, and recently. */
extern struct stats_counters stats_total (const struct stats *stats, unsigned int slot,
                                          enum stats_op op);
extern struct stats_recent stats_recent (struct stats *stats, unsigned int slot, enum stats_op op);

/* Reset the counters of an empty SLOT for its next leg. */
extern void stats_forget (struct stats *stats, unsigned int slot);

#endif /* DMIO_VOLUME_STATS_H */
