/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How many requests of clients each leg has done, and how long they took.  All functions can be called
 * by any thread.
 */

#ifndef DMIO_MEASURE_H
#define DMIO_MEASURE_H

#include <stdbool.h>
#include <stdint.h>

#include "dm-io.h"

/* Writes include discards and write zeroes. */
enum measured { MEASURED_READS, MEASURED_WRITES, MEASURED_FLUSHES, MEASURED_KINDS };

/* Bucket I counts what took at most MEASURE_LIMIT (I) microseconds, and more than bucket I-1; the last
 * one all that took longer.
 */
#define MEASURE_BUCKETS 23
#define MEASURE_LIMIT(i) (UINT64_C (16) << (i))

struct measure {
  uint64_t buckets[MEASURE_BUCKETS];
  uint64_t nsec, bytes, errors;
};

/* A request of LENGTH bytes has ended.  RESULTS has N elements, one for each slot of the mirror. */
extern void measure_add (enum dm_io_op op, uint64_t length, const struct dm_io_result *results,
                         unsigned int n);

/* What the leg in SLOT has done since the start. */
extern void measure_get (unsigned int slot, enum measured kind, struct measure *measure);

/* What it has done lately; returns in how many seconds.  To be called by
 * the thread that calls measure_tick, about every MEASURE_INTERVAL seconds.
 */
#define MEASURE_INTERVAL 5
extern double measure_get_lately (unsigned int slot, enum measured kind, struct measure *measure);
/* Ticks begin, at the start or after a pause. */
extern void measure_resume (void);
/* False if there has been no request lately.  Then the ticks can pause until the next one, which writes to the eventfd
 * FD, unless measure_resume has been called.
 */
extern bool measure_tick (int fd);

extern uint64_t measure_count (const struct measure *measure);
/* In seconds: the mean, and the time that 99 % did not exceed; 0 if there was no request. */
extern double measure_mean (const struct measure *measure);
extern double measure_99 (const struct measure *measure);

#endif /* DMIO_MEASURE_H */
