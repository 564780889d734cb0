/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Random numbers.  Each stream goes its own way, so one more lock or request in the product shifts
 * neither the faults nor the clients.
 */

#ifndef DMIO_SIM_RANDOM_H
#define DMIO_SIM_RANDOM_H

#include <stdint.h>

#include <glib.h>

enum sim_stream {
  STREAM_DEVICES,   /* what a history leaves open, such as latencies and what a cache keeps */
  STREAM_SCHEDULER, /* which thread runs next */
  STREAM_PRODUCT,   /* UUIDs, tokens and inode numbers */
  STREAM_FAULTS,    /* the acts of a new history; a replay does not use it */
  STREAM_CLIENTS,   /* likewise, the requests */
  STREAMS
};

/* The stream from which the functions below draw.  It is STREAM_DEVICES outside of DRAW. */
extern enum sim_stream sim_stream;

/* The value of EXPRESSION, which draws from that stream and lets no other fiber run. */
#define DRAW(stream, expression) (sim_enter_stream (stream), sim_leave_stream (expression))
extern void sim_enter_stream (enum sim_stream stream);
extern uint64_t sim_leave_stream (uint64_t result);

extern void sim_seed (enum sim_stream stream, uint64_t seed);
extern uint64_t sim_random (void);

/* From LOW to HIGH. */
extern uint32_t sim_pick (enum sim_stream stream, uint32_t low, uint32_t high);

static inline uint32_t
pick (uint32_t low, uint32_t high)
{
  return sim_pick (sim_stream, low, high);
}

static inline bool
chance (unsigned int percent)
{
  return pick (0, 99) < percent;
}

#define PICK_FROM(array) ((array)[pick (0, G_N_ELEMENTS (array) - 1)])

#endif /* DMIO_SIM_RANDOM_H */
