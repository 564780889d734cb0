/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Flow control (P1): how much data may be in flight to one server, and in one command.
 *
 * The limit follows what the server has lately done in about half a second.  The rest waits here,
 * where it does not hold up a copy of the log behind the same link, and cannot land late (S5).
 * Times are in nanoseconds.  The caller serialises all calls for one struct.
 */

#ifndef DMIO_NBD_FLOW_H
#define DMIO_NBD_FLOW_H

#include <stddef.h>
#include <stdint.h>

struct nbdev_flow {
  uint64_t limit, in_flight; /* bytes */
  uint64_t ended;            /* bytes of all commands that have ended */
  uint64_t least_latency;
  uint64_t timeout;
};

/* For new connections, with nothing in flight; or for the first, when *FLOW is all zero. */
extern void nbdev_flow_restart (struct nbdev_flow *flow, uint64_t timeout);

/* True if the next command with data has to wait. */
extern bool nbdev_flow_is_full (const struct nbdev_flow *flow);
/* The most bytes that one command may have: a power of two. */
extern size_t nbdev_flow_piece (const struct nbdev_flow *flow);

/* Report that a command with BYTES of data was sent, and with the returned TICKET that it has
 * ended. */
extern uint64_t nbdev_flow_sent (struct nbdev_flow *flow, size_t bytes);
extern void nbdev_flow_ended (struct nbdev_flow *flow, size_t bytes, uint64_t ticket,
                              uint64_t latency);

#endif /* DMIO_NBD_FLOW_H */
