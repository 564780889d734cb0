/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Carries out the acts of a history, be it stored, new or scripted. */

#ifndef DMIO_SIM_PLAY_H
#define DMIO_SIM_PLAY_H

#include "history.h"

struct play {
  enum { PLAY_STORED, PLAY_NEW, PLAY_CASE } source;
  uint64_t number;   /* the schedule; of a new history, its seed */
  uint64_t cut_at;   /* 0, or the event after 'create' at which all power is cut */
  int scripted;      /* the number of the case */
  int setup;         /* of a new history; -1: by the seed */
  int faults;        /* likewise */
  unsigned int bans; /* faults that it does not have */
};

/* H is replayed, or else recorded.  Returns the number of events from 'create' to 'mend'. */
extern uint64_t play_history (struct history *h, const struct play *how);

/* Add an act to a new history, and carry it out.  The choices that the line lacks are drawn. */
extern void perform (const char *fmt, ...) G_GNUC_PRINTF (1, 2);

/* In each fourth schedule a wait ends up to two events earlier or later.  So a history still meets
 * its moment when the product has come to make one more request of that very kind.
 */
extern bool play_tries_neighbours (void);

/* Only the ending is left to do. */
extern bool play_is_work_over (void);

/* Ends the program if H, from that file, has an act that is not known. */
extern void play_check (const struct history *h, const char *path);

/* Is it one of those that need a kind of fault? */
extern bool play_is_fault (const struct act *a);

#endif /* DMIO_SIM_PLAY_H */
