/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>

#include "base/lag.h"

#define FACTOR 5
#define RETURN_FACTOR 3

#define BACKOFF_GROWTH 4
#define LAST_BACKOFF_NSEC (3600 * NSEC_PER_SEC)
#define RELAPSE_NSEC (600 * NSEC_PER_SEC)

/* So many seconds without a loss make up for one that was lost. */
#define REPAY_SECONDS 3
#define MOST_DEBT (10 * NSEC_PER_SEC)
#define MOST_WEIGHT_OF_ONE NSEC_PER_SEC
#define TOO_MUCH_WEIGHT (4 * NSEC_PER_SEC)

uint64_t
lag_median (unsigned long set, const uint64_t *nsec)
{
  uint64_t found = UINT64_MAX;

  for (unsigned long left = set; left != 0; left &= left - 1) {
    const uint64_t own = nsec[__builtin_ctzl (left)];
    int n = 0;

    for (unsigned long others = set; others != 0; others &= others - 1)
      n += nsec[__builtin_ctzl (others)] <= own;
    if (n > __builtin_popcountl (set) / 2)
      found = MIN (found, own);
  }
  return found;
}

bool
lag_is_far (uint64_t own, uint64_t others)
{
  return own >= LAG_FLOOR_NSEC && own / FACTOR >= others;
}

uint64_t
lag_limit (uint64_t others)
{
  return MAX (RETURN_FACTOR * others, LAG_FLOOR_NSEC / 2);
}

uint64_t
lag_next_backoff (uint64_t last, uint64_t back_since, uint64_t first)
{
  const bool is_relapse = back_since != 0 && clock_now () < back_since + MAX (RELAPSE_NSEC, last);

  return is_relapse ? CLAMP (last * BACKOFF_GROWTH, LAG_BACKOFF_NSEC, LAST_BACKOFF_NSEC) : first;
}

/* Time that several requests lose together counts once. */
bool
lag_meter_note (struct lag_meter *meter, uint64_t lost)
{
  const uint64_t now = clock_now (), passed = now - meter->noted_at;

  lost = MIN (lost, passed);
  meter->debt -= MIN (meter->debt, (passed - lost) / REPAY_SECONDS);
  meter->weight = (meter->debt > 0 ? meter->weight : 0) + MIN (lost, MOST_WEIGHT_OF_ONE);
  meter->debt = MIN (meter->debt + lost, MOST_DEBT);
  meter->noted_at = now;
  return meter->weight >= TOO_MUCH_WEIGHT;
}
