/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps messages that repeat from flooding the log.  Of those with one key, a burst passes in each
 * interval.  The rest are counted, and one line sums them up after the interval.
 *
 * Any thread can call these functions.  The limiter's lock is a leaf.  NOW is clock_now.
 */

#ifndef DMIO_RATELIMIT_H
#define DMIO_RATELIMIT_H

#include <stdint.h>

#include <glib.h>

#include "base/clock.h"

#define RATELIMIT_INTERVAL (60 * NSEC_PER_SEC)
#define RATELIMIT_STATE_BURST 8

struct ratelimit;

struct ratelimit_message {
  const char *key;    /* what it is about */
  unsigned int error; /* each errno has a burst of its own */
  /* For the summary, as far as it needs them. */
  const char *text;
  GLogLevelFlags level;
  uint64_t offset;
};

/* The messages with one key that did not pass. */
struct ratelimit_summary {
  char *key;
  uint64_t count;
  uint64_t lowest, highest; /* of their offsets */
  char *text;               /* of the last one, like the level */
  GLogLevelFlags level;
};

/* Lets one message pass in each interval.  LOG_SUMMARY is called with the limiter's lock. */
extern struct ratelimit *ratelimit_new (void (*log_summary) (const struct ratelimit_summary *));
/* For messages about a state that may flap.  RATELIMIT_STATE_BURST pass; from then on the log gets
 * only the last text of each interval, until there is an interval without any.
 */
extern struct ratelimit *ratelimit_new_for_states (void);
/* Logs the summaries that are pending, except those of states.  LIMIT may be NULL. */
extern void ratelimit_free (struct ratelimit *limit);

/* True if the caller is to log the message.  Logs the summaries that are due first. */
extern bool ratelimit_pass (struct ratelimit *limit, const struct ratelimit_message *message,
                            uint64_t now);

/* When the next summary is due; UINT64_MAX: none is pending.  Takes no lock. */
extern uint64_t ratelimit_due (const struct ratelimit *limit);
/* Log the summaries that are due.  Without this they wait for the next message. */
extern void ratelimit_tick (struct ratelimit *limit, uint64_t now);

#endif /* DMIO_RATELIMIT_H */
