/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The last events of the mirror, for 'dmioctl events'.  There is one list, as there is one log.
 * All functions can be called by any thread.
 */

#ifndef DMIO_EVENTS_H
#define DMIO_EVENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/notice.h"

/* How many are kept. */
#define EVENTS_KEPT 1024

/* Logs a notice, and adds it to the list. */
extern const struct notice_sink events_sink;

/* From now on, write to FD, an eventfd, after each new event; -1: no longer. */
extern void events_wake (int fd);

/* How many of this kind there were. */
extern uint64_t events_count (enum notice_kind kind);

/* True if there are events after number SINCE. */
extern bool events_are_new (uint64_t since);

/* Returns the result of the method events, see dmio-control(7), floating.  It has the events after SINCE, or
 * the first of them if there are many; or none if SINCE is UINT64_MAX.
 */
extern GVariant *events_as_variant (uint64_t since);

/* True if this list is the one called RUN in events_as_variant, and there has been an event N; or N is 0. */
extern bool events_have (const char *run, uint64_t n);

extern void events_clear (void);

#endif /* DMIO_EVENTS_H */
