/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How often something has happened in the last 24 hours, counted by the hour.  The caller locks. */

#ifndef DMIO_DAY_COUNT_H
#define DMIO_DAY_COUNT_H

#include <stdint.h>

#include "base/clock.h"

#define DAY_COUNT_HOURS 24
#define DAY_COUNT_HOUR (3600 * NSEC_PER_SEC)

struct day_count {
  struct {
    uint64_t hour, count;
  } hours[DAY_COUNT_HOURS];
};

/* NOW is from clock_now. */
static inline void
day_count_add (struct day_count *day, uint64_t now, uint64_t count)
{
  const uint64_t hour = now / DAY_COUNT_HOUR;
  const unsigned int i = hour % DAY_COUNT_HOURS;

  if (day->hours[i].hour != hour)
    day->hours[i].count = 0;
  day->hours[i].hour = hour;
  day->hours[i].count += count;
}

static inline uint64_t
day_count_sum (const struct day_count *day, uint64_t now)
{
  uint64_t sum = 0;

  for (unsigned int i = 0; i < DAY_COUNT_HOURS; i++)
    if (day->hours[i].hour + DAY_COUNT_HOURS > now / DAY_COUNT_HOUR)
      sum += day->hours[i].count;
  return sum;
}

#endif /* DMIO_DAY_COUNT_H */
