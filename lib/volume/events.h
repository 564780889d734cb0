/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The last notices of a volume, numbered from 1, and how many there were of each kind.  Any thread
 * can call these functions.  Callbacks are called with the list's lock, a leaf, and must not wait.
 */

#ifndef DMIO_VOLUME_EVENTS_H
#define DMIO_VOLUME_EVENTS_H

#include <stdint.h>

#include "base/notice.h"

#define EVENTS_KEPT 1024

struct events;

struct event {
  uint64_t number;
  uint64_t date; /* clock_date */
  enum notice_kind kind;
  int leg;              /* or -1 */
  char *name, *message; /* NAME may be NULL */
};

/* Notices to events_sink go to LOG first, and then into the list. */
extern struct events *events_new (struct notice_sink log);
extern void events_free (struct events *events);
extern struct notice_sink events_sink (struct events *events);

/* Call WAKE after each new event; NULL ends that. */
extern void events_listen (struct events *events, void (*wake) (void *context), void *context);

extern uint64_t events_count (struct events *events, enum notice_kind kind);
/* The number of the last event; 0 before the first. */
extern uint64_t events_last (struct events *events);

/* Call VISIT for at most MOST events after number SINCE, as far as they are still kept.  Returns
 * how many were visited, and sets *LAST to the SINCE for the next call.
 */
extern unsigned int events_visit (struct events *events, uint64_t since, unsigned int most,
                                  void (*visit) (void *context, const struct event *event),
                                  void *context, uint64_t *last);

#endif /* DMIO_VOLUME_EVENTS_H */
