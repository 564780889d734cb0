/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For the files of plan_make.  Each calls only those before it:
 *
 * - plan-history.c: which volume and which history the seeds mean, and its newest log.
 * - plan-locate.c: where its legs are now.
 * - plan-match.c: which region is which leg.
 * - plan-copies.c: the copies of the log.
 * - plan.c: the legs, and the order of all that.
 */

#ifndef DMIO_ASSEMBLE_PLAN_PRIVATE_H
#define DMIO_ASSEMBLE_PLAN_PRIVATE_H

#include "assemble/plan.h"
#include "config/record.h"
#include "inspect/identity.h"

/* A copy of a log that the plan has come across. */
struct find {
  const struct membership *log;
  const struct spec *location;
  const struct inspection *leg; /* whose own copy it is, or its labelled disk; or NULL */
};

struct planner {
  const struct named_members *given;
  struct inspections *seen;
  struct plan *plan;
  GPtrArray *kept;  /* specs that have to outlive their uses */
  GPtrArray *named; /* the regions of the seeds; for a labelled disk, the leg on it */
  GPtrArray *logs;  /* likewise those of log= */
  GArray *finds;    /* struct find */
  GPtrArray *disks; /* the legs on all labelled disks; NULL until they are needed */
  bool said_degraded;

  const char *uuid; /* NULL: no log was found, or logs of several mirrors and none fits */
  const struct membership *side; /* stands for the history that is started */
  const struct membership *own;  /* is in the epoch in which this host has left the log; or NULL */
  bool is_exact;                 /* no other server has written that since */
  bool has_both_sides; /* the seeds are of two histories, and nothing says which is meant */

  /* What was below FROM is below TO now; both are NULL if no seed shows that. */
  char *from, *to;
  bool is_copied;  /* no seed is the file that it has the label of */
  bool are_clones; /* the seeds are clones of disks, and only their like belong to them */
};

static inline const struct inspection *
plan_see (const struct planner *p, const struct spec *spec)
{
  return inspected (p->seen, spec);
}

static inline bool
plan_exists (const struct planner *p, const struct spec *spec)
{
  return inspection_exists (plan_see (p, spec));
}

static inline bool
plan_meet (const struct planner *p, const struct spec *a, const struct spec *b)
{
  return a != NULL && b != NULL && inspections_meet (plan_see (p, a), plan_see (p, b));
}

/* Returns SPEC, which may be NULL, and is released with the planner. */
static inline struct spec *
plan_keep (const struct planner *p, struct spec *spec)
{
  if (spec != NULL)
    g_ptr_array_add (p->kept, spec);
  return spec;
}

#define plan_remark(p, ...) g_ptr_array_add ((p)->plan->remarks, g_strdup_printf (__VA_ARGS__))

/*----------------------------------------------------------------------
 * plan-history.c
 */

/* Sets named, logs, in_sidecars and uuid; and then side and all that goes with it. */
extern void history_read_named (struct planner *p);
extern void history_choose_side (struct planner *p);

/* The copy of any log at PLACE, and the own copy of REGION; or NULL.  These count from now on. */
extern const struct membership *history_log_at (struct planner *p, const struct spec *location);
extern const struct membership *history_own_log (struct planner *p, const struct spec *region);

/* True if the region that is SEEN is meant to have a copy of the log of its own. */
extern bool history_has_own_log (const struct planner *p, const struct inspection *seen);

extern const GPtrArray *history_disks (struct planner *p);

/* True if LOG, of our volume, is of another history than the side: after a split brain, or as it is
 * of a clone.
 */
extern bool history_is_other_side (struct planner *p, const struct membership *log);

/* True if the member with this LOG, which may be NULL, is left to another mirror or history. */
extern bool history_is_foreign (struct planner *p, const struct membership *log, bool is_named);

/* True if REGION is a labelled disk, but by its hardware not the one that is meant (L8). */
extern bool history_is_wrong_disk (struct planner *p, const struct spec *region);

/* What the hardware of the disk that is SEEN says, by what this host or else the side has recorded.
 */
extern enum record_hardware history_hardware (const struct planner *p,
                                              const struct inspection *seen);

/* The record that tells clones from the disks of the volume; NULL if none of these is there. */
extern const char *history_hardware_record (struct planner *p);

/* The newest of those that count and are of the side, and where it was found. */
extern const struct find *history_ruling (struct planner *p);

/* True if LOG says that a leg is or was at the place of REGION. */
extern bool history_knows_location (const struct planner *p, const struct membership *log,
                                    const struct spec *region);

/*----------------------------------------------------------------------
 * plan-locate.c.  Specs that these return belong to the planner or the log.
 */

/* Sets from, to and is_copied.  Refuses a copy that has the log of its original. */
extern void locate_anchor (struct planner *p);

/* The slot of the leg that REGION says it is, where its identity does not tell that; or -1. */
extern int locate_claim (struct planner *p, const struct spec *region);

/* The slot of the leg whose place has moved to REGION with its directory; or -1. */
extern int locate_moved_slot (struct planner *p, const struct spec *region);

/* The slot of the leg of which REGION is a copy, and which is still at its place; or -1. */
extern int locate_original (struct planner *p, const struct spec *region);

/* If REGION is a clone of a leg that is there, that leg; else NULL. */
extern const struct spec *locate_cloned (struct planner *p, const struct spec *region);

/* REGION is where a leg once was, and none is recorded now.  True if one has come back there. */
extern bool locate_has_returned (struct planner *p, const struct spec *region);

/* True if the disk REGION has the label of a leg, but must be left as it is. */
extern bool locate_is_unusable (struct planner *p, const struct spec *region);

/* These return a region that the plan does not have yet, or NULL: the one that is the leg in SLOT;
 * and the place where it belongs, whatever is there.
 */
extern struct spec *locate_leg (struct planner *p, unsigned int slot);
extern struct spec *locate_expected (struct planner *p, unsigned int slot);

/* Where the copy of the log is that was RECORDED, which may be NULL; NULL if it must not be used.
 */
extern struct spec *locate_log (struct planner *p, struct spec *recorded);

/*----------------------------------------------------------------------
 * The rest
 */

/* Set the slots by recognise.h, for which those so far are claims.  Unless LOOSELY, not by place.
 */
extern void match_legs (struct planner *p, bool loosely);

/* Let the copies count that the log records.  With a majority, those that have votes. */
extern void copies_consider (struct planner *p);
extern void copies_plan (struct planner *p);

/* recognise.c: Which region is which leg of the mirror: by what its label says, then by what it is,
 * then by its name, then by its place.  These functions do no I/O, and any thread can call them.
 */

/* A leg that the log knows. */
struct known_leg {
  unsigned int number;
  const char *name;  /* for messages, and to be compared with those that are given */
  const char *place; /* spec_id */
  const struct identity *identity;
};

/* A region that the user names. */
struct given_region {
  const char *text;  /* as given, for messages */
  const char *name;  /* of name=; NULL: none was given */
  const char *place; /* spec_id */
  const struct identity *identity;
  bool missing; /* it is not open */
  bool is_told; /* its label or its directory says that it is the leg with this number: */
  unsigned int told;
};

struct recognised {
  int leg;       /* its number, or -1: the region is no leg, or must not be used */
  bool moved;    /* the leg is not where the log says */
  bool ignored;  /* the region is missing, and the leg that was there has been found
                  * elsewhere: so another leg is missing, perhaps, but no name is
                  * wrong */
  char *message; /* one line that has to be reported: that the leg has moved; or why
                  * the region must not be used; NULL: nothing.  To be freed with
                  * g_free */
};

/* Set RESULTS, one for each region.  No two regions are the same leg.  The order of legs and
 * regions does not matter.  There can be up to DM_IO_MAX_REGIONS of each.
 */
extern void recognise (unsigned int num_legs, const struct known_leg *legs,
                       unsigned int num_regions, const struct given_region *regions,
                       struct recognised *results);

#endif /* DMIO_ASSEMBLE_PLAN_PRIVATE_H */
