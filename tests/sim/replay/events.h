/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Events: what the product does to the world around it.  An act that waits for one, such as the
 * third flush of a leg, goes on at that very moment, before any other thread.
 */

#ifndef DMIO_SIM_EVENTS_H
#define DMIO_SIM_EVENTS_H

#include <stdint.h>

struct member;

extern void sim_events_reset (void);

/* Something has happened that is not about one medium.  NAME is a static string; M may be NULL. */
extern void sim_events_tell (const char *name, const struct member *m);

/* True if an act can wait for NAME. */
extern bool sim_events_exists (const char *name);

/* How many there have been. */
extern uint64_t sim_events_count (void);

/* Wait for so many of any kind; or until M is about to be written or flushed. */
extern void sim_events_await_any (uint64_t count, uint64_t until);
extern void sim_events_await_change (const struct member *m, uint64_t until);

/* The act 'wait'.  A new one waits for count= events of any kind, and records which was the last.
 */
extern void sim_events_wait (void);

#endif /* DMIO_SIM_EVENTS_H */
