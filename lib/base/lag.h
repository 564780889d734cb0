/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Slow-leg detection (P3), for legs and for voters: when a device lags behind others that get the
 * same requests, and for how long it is then excluded.  The caller locks.
 */

#ifndef DMIO_LAG_H
#define DMIO_LAG_H

#include <stdint.h>

#include "base/clock.h"

/* A request that is quicker than this does not lag, whatever the others do. */
#define LAG_FLOOR_NSEC (NSEC_PER_SEC / 100)
/* The first back-off of a slow device. */
#define LAG_BACKOFF_NSEC (5 * NSEC_PER_SEC)

/* The upper median of the elements of NSEC whose bits are in SET; UINT64_MAX if there are none. */
extern uint64_t lag_median (unsigned long set, const uint64_t *nsec);
/* True if a request that has taken OWN lags, where the median of the others is OTHERS. */
extern bool lag_is_far (uint64_t own, uint64_t others);
/* How long a request may take if the device is to come back: less than would exclude it. */
extern uint64_t lag_limit (uint64_t others);
/* The next back-off.  That is FIRST; or more than LAST, the previous one, if the device has not
 * been back for long.  BACK_SINCE is 0 if it has never been excluded.
 */
extern uint64_t lag_next_backoff (uint64_t last, uint64_t back_since, uint64_t first);

/* The time that requests lose by waiting for one device. */
struct lag_meter {
  uint64_t noted_at;
  uint64_t debt;   /* lost time; it shrinks while none is lost */
  uint64_t weight; /* the sum of the losses, each capped, since the debt was last 0 */
};
/* A request has just ended, LOST nsec after the others.  True if a quarter of the time has been
 * lost for long, and not by a few stalls alone.
 */
extern bool lag_meter_note (struct lag_meter *meter, uint64_t lost);

#endif /* DMIO_LAG_H */
