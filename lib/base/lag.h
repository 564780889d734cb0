/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* When does a device lag behind others that get the same requests, and what follows (P3)?  For legs
 * and for votes.  The caller locks.
 */

#ifndef DMIO_LAG_H
#define DMIO_LAG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

/* A request that is quicker than this does not lag, whatever the others do. */
#define LAG_FLOOR_NSEC (NSEC_PER_SEC / 100)
/* The first time that a slow device stays out. */
#define LAG_BACKOFF_NSEC (5 * NSEC_PER_SEC)

/* Of the elements of NSEC in SET; of an even number, the upper one; of none, UINT64_MAX. */
extern uint64_t lag_median (unsigned long set, const uint64_t *nsec);
/* True if a request that has taken OWN lags, where the median of the others is OTHERS. */
extern bool lag_is_far (uint64_t own, uint64_t others);
/* How long a request may take if the device is to come back: less than would take it out. */
extern uint64_t lag_limit (uint64_t others);
/* How long it stays out now.  That is FIRST; or more than BAN, the last time, if it has not been
 * back for long.  BACK_SINCE is 0 if it has never been out.
 */
extern uint64_t lag_next_backoff (uint64_t ban, uint64_t back_since, uint64_t first);

/* The time that is lost by one device. */
struct lag_meter {
  uint64_t noted_at;
  uint64_t debt;   /* shrinks while none is lost */
  uint64_t weight; /* grows until there is no debt */
};
/* A request has just ended, LOST nsec after the others.  True if a quarter of the time has been
 * lost for long, and not by a few stalls alone.
 */
extern bool lag_meter_note (struct lag_meter *meter, uint64_t lost);

#endif /* DMIO_LAG_H */
