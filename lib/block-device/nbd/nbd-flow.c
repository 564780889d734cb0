/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/nbd/nbd-flow.h"

#define LEAST_LIMIT (UINT64_C (16) << 10)
#define FIRST_LIMIT (UINT64_C (512) << 10)
#define MOST_LIMIT (UINT64_C (32) << 20)

/* Only an answer shows progress.  So commands are small even on a quick link: it may turn slow. */
#define PIECE ((size_t)256 << 10)
#define QUICK_PIECE ((size_t)1 << 20)

/* Well below the read lease (Q6), whose probes may be in the same queue. */
#define TARGET_NSEC (NSEC_PER_SEC / 2)

void
nbdev_flow_restart (struct nbdev_flow *flow, uint64_t timeout)
{
  flow->limit = flow->limit == 0 ? FIRST_LIMIT : MIN (flow->limit, FIRST_LIMIT);
  flow->least_latency = flow->timeout = timeout;
}

bool
nbdev_flow_is_full (const struct nbdev_flow *flow)
{
  return flow->in_flight >= flow->limit;
}

size_t
nbdev_flow_piece (const struct nbdev_flow *flow)
{
  size_t piece = flow->limit >= 8 * QUICK_PIECE ? QUICK_PIECE : PIECE;

  while (piece > flow->limit / 2)
    piece /= 2;
  return piece;
}

uint64_t
nbdev_flow_sent (struct nbdev_flow *flow, size_t bytes)
{
  flow->in_flight += bytes;
  return flow->ended;
}

/* Sending less does not help against the distance of a server. */
static uint64_t
target_latency (const struct nbdev_flow *flow)
{
  const uint64_t target = MAX (TARGET_NSEC, 2 * flow->least_latency);

  return MIN (target, flow->timeout / 4);
}

/* The bytes that ended while the command was in flight give a rate.  A quick answer never lowers
 * the limit, as there may have been no more to send, and raises it to at most twice what was tried.
 */
void
nbdev_flow_ended (struct nbdev_flow *flow, size_t bytes, uint64_t ticket, uint64_t latency)
{
  flow->in_flight -= bytes;
  flow->ended += bytes;
  flow->least_latency = MIN (flow->least_latency, latency);
  if (bytes == 0)
    return;
  if (flow->limit == LEAST_LIMIT && latency > target_latency (flow)) /* the distance has grown */
    flow->least_latency = latency;

  const uint64_t target = target_latency (flow);
  const double factor = 2 * latency <= target ? 2 : (double)target / (double)latency;
  const uint64_t fitting = (uint64_t)(factor * (double)(flow->ended - ticket));

  if (latency > target || fitting > flow->limit)
    flow->limit = CLAMP (fitting, LEAST_LIMIT, MOST_LIMIT);
}
