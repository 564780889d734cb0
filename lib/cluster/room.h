/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one account of room (Q17), in bytes.  Leg servers use the inline functions, so that they and
 * the hosts count in the same way.
 */

#ifndef DMIO_CLUSTER_ROOM_H
#define DMIO_CLUSTER_ROOM_H

#include "cluster/survey-format.h"

/* Questions to a machine; nbdkit-dmio-leg-plugin(1) describes them. */
#define ROOM_USAGE "@usage"
#define ROOM_RESERVE "@reserve="
/* A reservation ends after this time, unless it is made again. */
#define ROOM_LEASE_SECONDS 60

/* The figures of a machine. */
struct room {
  bool has_sizes; /* an earlier leg server tells none */
  bool can_clone;
  uint64_t capacity, free;
  uint64_t used;     /* by its replicas */
  uint64_t points;   /* the part of that which only snapshots and older restore points have */
  uint64_t promised; /* what its replicas can still take */
  uint64_t reserved; /* the part of that which is on its way to replicas that are being filled */
  uint64_t replicas, hanging;
  uint64_t leftovers; /* only a host can tell */
};

/* What a complete replica takes.  Its snapshots take less on a file system with clones. */
struct room_need {
  uint64_t leg; /* with its copy of the log; a witness has only that */
  uint64_t points, cloned_points;
};

static inline uint64_t
room_minus (uint64_t a, uint64_t b)
{
  return a - MIN (a, b);
}

/* What snapshots and backups may take of FREE.  The rest is for the legs. */
static inline uint64_t
room_for_points (uint64_t capacity, uint64_t free)
{
  return room_minus (free, MIN (capacity / 20, UINT64_C (1) << 30));
}

/* What a file of SIZE has of its file system. */
static inline uint64_t
room_used_by_file (const struct bdev_space *space, uint64_t size)
{
  return space->used ?: room_minus (size, space->wanted);
}

/* A write to a block that a snapshot shares needs a new one. */
static inline uint64_t
room_promised_to (const struct survey_export *leg)
{
  return room_minus (leg->size, room_minus (leg->used, leg->shared));
}

static inline void
room_add_replica (struct room *room, const struct survey_export *leg,
                  const struct survey_export *log, bool hangs)
{
  room->used += leg->used + leg->points + log->used;
  room->points += leg->points;
  room->promised += room_promised_to (leg);
  room->replicas++;
  room->hanging += hangs;
}

/* True if the promises are near what is free, or beyond it. */
static inline bool
room_is_overcommitted (const struct room *room)
{
  return room->has_sizes && room->promised > room->free - room->free / 10;
}

/* What is left of NEED on this machine for a replica that has LEG and LOG already. */
static inline struct room_need
room_rest (const struct room *room, struct room_need need, const struct survey_export *leg,
           const struct survey_export *log)
{
  const uint64_t points =
    room_minus (room->can_clone ? need.cloned_points : need.points, leg->points);

  return (struct room_need){ room_minus (need.leg, leg->used + log->used), points, points };
}

static inline uint64_t
room_available (const struct room *room)
{
  return room_minus (room->free, room->reserved);
}

/* True if such a REST fits, or if that is not known. */
static inline bool
room_holds (const struct room *room, struct room_need rest)
{
  const uint64_t available = room_available (room);

  return !room->has_sizes ||
         (rest.leg <= available &&
          rest.points <= room_for_points (room->capacity, available - rest.leg));
}

struct inventory;
struct inventory_machine;
struct inventory_member;
struct inventory_volume;
struct survey;

/* Without the leftovers; and with them, for a machine M that has answered. */
extern struct room room_of_survey (const struct survey *s);
extern struct room room_of (const struct inventory *all, const struct inventory_machine *m);

/* By the rule for the health problem space-low. */
extern bool room_is_low (const struct room *room);

/* About what a copy of the log takes with its checksums, if a volume of SIZE has so much DATA. */
extern uint64_t room_for_log (uint64_t size, uint64_t data);
/* The same for a new copy of the log of V, as the others show it. */
extern uint64_t room_for_log_of (const struct inventory_volume *v);
/* For a new leg of V, as the legs that work show it. */
extern struct room_need room_need_of (const struct inventory_volume *v);
/* The largest leg that the machine could hold with its log if it had nothing else. */
extern uint64_t room_largest_leg (const struct survey *s);
/* True if the replica NAME, which may exist in part, has room for NEED on that machine. */
extern bool room_fits (const struct survey *s, const char *name, struct room_need need);
/* True if NEED also leaves the machine its reserve, and room for the next writes of other legs. */
extern bool room_fits_with_headroom (const struct survey *s, const char *name,
                                     struct room_need need);
/* False if the machine of that LEG of V is known to have no room for what the leg lacks. */
extern bool room_can_resync (const struct inventory_volume *v, const struct inventory_member *leg);
/* True if the next writes to that LEG are likely to find no room. */
extern bool room_is_full (const struct inventory_member *leg);
/* The most data that fits into so many COPIES on MACHINES, of which none gets two. */
extern uint64_t room_for_copies (const GPtrArray *machines, uint64_t copies);

/* The rest waits for each machine, for up to TIMEOUT seconds at each step. */

/* What the leg with the SPEC TEXT takes.  False if no machine tells that. */
extern bool room_ask_usage (const char *text, unsigned int timeout, struct room_need *need);

/* Have the machine at ADDRESS reserve NEED for the replica NAME, which need not exist.  False if it
 * says that this does not fit.  If the leg IS_COMING anyway, its part is reserved even then.
 */
extern bool room_reserve (const char *address, const char *name, struct room_need need,
                          bool is_coming, unsigned int timeout);
extern void room_release (const char *address, const char *name, unsigned int timeout);

/* A warning if a file system could not hold its legs with SIZE and their logs even if it had
 * nothing else; or NULL.  LEGS has N SPECs or NULLs; a file need not exist, and must not hang.
 */
extern char *room_check_size (const char *const *legs, unsigned int n, uint64_t size,
                              unsigned int timeout);

#endif /* DMIO_CLUSTER_ROOM_H */
