/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Slow-leg detection (P3).  Finds legs that are much slower than the others, takes them out, and
 * sets the probation that a leg has to pass before clients wait for it again.
 */

#ifndef DMIO_MIRROR_MONITOR_SLOW_LEGS_H
#define DMIO_MIRROR_MONITOR_SLOW_LEGS_H

#include "dm-mirror/members/members.h"

extern struct slow_legs *slow_legs_new (void);
extern void slow_legs_free (struct slow_legs *p);

/* True if the next write of a client is to be the only one, so that it meets no queue. */
extern bool slow_legs_wants_lone_write (const struct dm_mirror *m);

/* A client's write of COUNT sectors, or its flush, has succeeded on LEGS. */
enum slow_legs_request { TIMED_WRITE, TIMED_LONE_WRITE, TIMED_FLUSH, TIMED_REQUESTS };
extern void slow_legs_note (struct dm_mirror *m, enum slow_legs_request kind, sector_t count,
                            unsigned long legs, const struct dm_io_result *results);
/* A client's write has first had to read, which took NSEC. */
extern void slow_legs_note_reading (struct dm_mirror *m, uint64_t nsec);
/* A request of any kind has FAILED on these legs. */
extern void slow_legs_note_failures (struct dm_mirror *m, unsigned long failed,
                                     const struct dm_io_result *results);

/* One job calls this about once a second.  MAY_DROP is false while a leg may have unique data. */
extern void slow_legs_review (struct dm_mirror *m, bool may_drop);
/* Legs that are slow, and stay in sync. */
extern unsigned long slow_legs_kept (const struct dm_mirror *m);

/* The probation of a leg consists of writes of COUNT sectors, each with a flush. */
struct probation_terms {
  sector_t count;
  uint64_t write_nsec, flush_nsec; /* the time that most of them may take */
  uint64_t not_before;             /* clock_now */
  unsigned int writes;             /* so many have to be in time */
};
/* A request to the leg has timed out. */
extern void slow_legs_demand_probation (struct dm_mirror *m, unsigned int leg);
/* False if the leg needs no probation, or the mirror cannot do without it. */
extern bool slow_legs_get_probation (struct dm_mirror *m, unsigned int leg,
                                     struct probation_terms *probation);
/* The leg has PASSED its probation, or not. */
extern void slow_legs_end_probation (struct dm_mirror *m, unsigned int leg, bool passed);
/* The user wants the leg back, or the slot gets another leg. */
extern void slow_legs_forget (struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_MIRROR_MONITOR_SLOW_LEGS_H */
