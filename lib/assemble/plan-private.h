/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For the files of plan_make.  Each calls only those before it:
 *
 * - plan-history.c: which volume and which history the named members mean, and its newest log.
 * - plan-locate.c: where the legs of that history are now.
 * - plan-match.c: which region is which leg.
 * - plan-copies.c: the copies of the log.
 * - plan.c: the legs, and the order of these steps.
 *
 * A side is one history of the volume; after a split brain or cloning there are several.
 */

#ifndef DMIO_ASSEMBLE_PLAN_PRIVATE_H
#define DMIO_ASSEMBLE_PLAN_PRIVATE_H

#include "assemble/plan.h"
#include "dm-log/record.h"
#include "inspect/identity.h"

/* A copy of a log that the plan has come across. */
struct find {
  const struct membership *log;
  const struct spec *location;
  const struct inspection *leg; /* the leg or labelled disk that it belongs to; or NULL */
};

struct planner {
  const struct named_members *given;
  struct inspections *seen;
  struct plan *plan;
  GPtrArray *kept;  /* specs that have to outlive their uses */
  GPtrArray *named; /* the named regions; for a labelled disk, the leg on it */
  GPtrArray *logs;  /* likewise those of log= */
  GArray *finds;    /* struct find */
  GPtrArray *disks; /* the legs on all labelled disks; NULL until they are needed */
  bool said_degraded;

  const char *uuid; /* NULL: no log was found, or logs of several mirrors and none fits */
  const struct membership *side; /* stands for the history that is started */
  const struct membership *own;  /* a copy in the epoch in which this host left the log; or NULL */
  bool is_exact;                 /* no other server has written OWN since */
  bool has_both_sides;           /* two histories are named, and nothing says which is meant */

  /* The directory FROM has moved to TO.  Both are NULL if no named member shows such a move. */
  char *from, *to;
  bool is_copied;  /* the named files are copies of the legs that their logs record */
  bool are_clones; /* the named disks are clones, and only other clones belong with them */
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

/* True if SPEC is an export that has not been connected to yet. */
static inline bool
plan_is_unasked (const struct planner *p, const struct spec *spec)
{
  return spec->is_uri && !plan_see (p, spec)->export.is_tried;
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

/* The first sets named, logs, in_sidecars and uuid; the second sets side and what follows. */
extern void history_read_named (struct planner *p);
extern void history_choose_side (struct planner *p);

/* The copy of any log at LOCATION, and the own log copy of REGION; or NULL.  Both add the copy to
 * the finds.
 */
extern const struct membership *history_log_at (struct planner *p, const struct spec *location);
extern const struct membership *history_own_log (struct planner *p, const struct spec *region);

/* True if the region that is SEEN is meant to have a copy of the log of its own. */
extern bool history_has_own_log (const struct planner *p, const struct inspection *seen);

extern const GPtrArray *history_disks (struct planner *p);

/* True if LOG is of our volume but not of the chosen side, after a split brain or cloning. */
extern bool history_is_other_side (struct planner *p, const struct membership *log);

/* True if the member with this LOG, which may be NULL, belongs to another mirror or history, and
 * must be left alone.
 */
extern bool history_is_foreign (struct planner *p, const struct membership *log, bool is_named);

/* True if REGION has the right disk label, but its hardware shows that it is not the disk that is
 * meant (L8).
 */
extern bool history_is_wrong_disk (struct planner *p, const struct spec *region);

/* Compare the hardware of the disk that is SEEN with the state file, or else with the side. */
extern enum record_hardware history_hardware (const struct planner *p,
                                              const struct inspection *seen);

/* The record that distinguishes clones from our disks; NULL if no original disk is present. */
extern const struct record *history_hardware_record (struct planner *p);

/* The newest find of the chosen side. */
extern const struct find *history_ruling (struct planner *p);

/* True if LOG says that a leg is or was at the location of REGION. */
extern bool history_knows_location (const struct planner *p, const struct membership *log,
                                    const struct spec *region);

/*----------------------------------------------------------------------
 * plan-locate.c.  Specs that these return belong to the planner or the log.
 */

/* Sets from, to and is_copied.  Refuses a copy that has the log of its original. */
extern void locate_anchor (struct planner *p);

/* The slot of the leg that REGION claims to be, where its identity does not decide; or -1. */
extern int locate_claim (struct planner *p, const struct spec *region);

/* The slot of the leg whose location has moved to REGION with its directory; or -1. */
extern int locate_moved_slot (struct planner *p, const struct spec *region);

/* The slot of the leg of which REGION is a copy, and which is still at its location; or -1. */
extern int locate_original (struct planner *p, const struct spec *region);

/* If REGION is a clone of a leg that is there, that leg; else NULL. */
extern const struct spec *locate_cloned (struct planner *p, const struct spec *region);

/* REGION is where a leg once was, and none is recorded now.  True if one has come back there. */
extern bool locate_has_returned (struct planner *p, const struct spec *region);

/* True if REGION has a leg's disk label, but is a clone, an old image or overwritten. */
extern bool locate_is_unusable (struct planner *p, const struct spec *region);

/* Both return a region that is not in the plan yet, or NULL. locate_leg finds the leg in SLOT
 * itself; locate_expected gives its expected location, whatever is there.
 */
extern struct spec *locate_leg (struct planner *p, unsigned int slot);
extern struct spec *locate_expected (struct planner *p, unsigned int slot);

/* The present location of the copy that was at RECORDED, which may be NULL; NULL if it must not be
 * used.
 */
extern struct spec *locate_log (struct planner *p, struct spec *recorded);

/*----------------------------------------------------------------------
 * The rest
 */

/* Set the slots with recognise, taking the present slots as claims.  A location alone matches only
 * if LOOSELY.
 */
extern void match_legs (struct planner *p, bool loosely);

/* Add the copies that the log records to the finds.  With a majority log, add the voters. */
extern void copies_consider (struct planner *p);
extern void copies_plan (struct planner *p);

/* For a start that has not found the log as the state file knows it.  Once the planned exports have
 * been asked, add those in which that file records a copy.  True if any is still to be asked.
 */
extern bool copies_ask_state_file (struct planner *p);

/* recognise.c: Matches regions with the legs of the mirror: first by their own log copies, then by
 * identity, then by name, then by location.  No I/O is done, and any thread can call this.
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
  bool is_told; /* its own log copy or its directory says that it is this leg: */
  unsigned int told;
};

struct recognised {
  int leg;       /* its number, or -1: the region is no leg, or must not be used */
  bool moved;    /* the leg is not where the log says */
  bool ignored;  /* the region is missing, but its leg was found elsewhere: no name is wrong */
  char *message; /* to be reported and freed: the leg has moved, or why it is unusable; or NULL */
};

/* Set RESULTS, one for each region.  No two regions are the same leg.  The order of legs and
 * regions does not matter.  There can be up to DM_IO_MAX_REGIONS of each.
 */
extern void recognise (unsigned int num_legs, const struct known_leg *legs,
                       unsigned int num_regions, const struct given_region *regions,
                       struct recognised *results);

#endif /* DMIO_ASSEMBLE_PLAN_PRIVATE_H */
