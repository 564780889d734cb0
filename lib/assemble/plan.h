/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a start is to do with each member (L6).  The plan is a pure function of the named members,
 * and of the inspections of their locations and of all locations that their logs record (M1 to M3).
 */

#ifndef DMIO_ASSEMBLE_PLAN_H
#define DMIO_ASSEMBLE_PLAN_H

#include "config/params.h"
#include "inspect/inspect.h"
#include "inspect/state-file.h"

/* What the user has given, before a log has added to it. */
struct named_members {
  const struct params *params; /* its regions and log copies are not used */
  GPtrArray *regions, *logs;   /* struct spec */
  struct state_file state;
  const char *host; /* the name of this host */
};

struct planned_leg {
  struct spec *spec; /* with the options that the log has recorded */
  int slot;          /* -1: it is no leg, which the mirror refuses; or there is no log yet */
  bool is_named;     /* else a search has found it, or it is where the log expects the leg */
  bool is_left;      /* it is not opened, as it belongs to something else (L8) */
  bool may_be_busy;  /* the start does without it if another program has it open (S8) */
  bool has_returned; /* to a location that a leg had left */
  bool is_ignored;   /* after plan_match: it is missing, and its leg is elsewhere */
  char *moved;       /* after plan_match: the report that its leg has moved, or NULL */
};

enum planned_copy_kind {
  COPY_NAMED,    /* by log=, or recorded like those */
  COPY_OWN,      /* of a leg (L1) */
  COPY_LINKED,   /* a link in the place of a leg's sidecar leads there */
  COPY_RECORDED, /* the start does without it if it cannot be opened, or is no copy any more */
  COPY_VOTER,    /* that the log names, and log= does not (Q4) */
};

struct planned_copy {
  struct spec *spec;
  enum planned_copy_kind kind;
  struct spec *leg;      /* whose own copy or link it is; or NULL */
  char *left;            /* NULL, or why it is not opened */
  struct identity known; /* what the log has recorded of it, unless it is a leg's own */
  bool is_added;         /* a file from 'dmioctl log add', which is waited for while it is away */
  bool is_dispensable;   /* an own copy: if it cannot be opened, the start does without its leg */
  bool is_superseded;    /* see judge_is_superseded */
};

struct plan {
  char *refusal; /* NULL, or why there is no start; then the rest may be incomplete */
  const struct membership *log; /* the newest of the history that is started, or NULL */
  GArray *legs, *copies;        /* struct planned_leg, planned_copy */
  GPtrArray *remarks;           /* for the user */
  bool in_sidecars;             /* files have their own copies of the log */
  bool is_copy;                 /* of another mirror, which is left alone (M3) */
  bool is_provisional;          /* an NBD server that has not been asked yet may have a newer log */
  bool is_waiting;              /* for a leg in sync, or any log, that may still appear */
  bool degraded;                /* by degraded=yes or degraded=auto */
};

#define PLANNED_LEG(plan, i) (&g_array_index ((plan)->legs, struct planned_leg, (i)))
#define PLANNED_COPY(plan, i) (&g_array_index ((plan)->copies, struct planned_copy, (i)))

/* FOR_EACH_PLANNED (leg, plan->legs), or (copy, plan->copies).  The array must not grow. */
#define FOR_EACH_PLANNED(item, array)                                                              \
  for (struct planned_##item * (item) = &g_array_index (array, struct planned_##item, 0);          \
       (item) < &g_array_index (array, struct planned_##item, (array)->len); (item)++)

/* Does no I/O: see inspected() in inspect.h.  The plan points into SEEN. */
extern struct plan *plan_make (const struct named_members *given, struct inspections *seen);
extern void plan_free (struct plan *plan);

/* Set the slots again by the loaded LOG.  MISSING has a bit for each leg of the plan that is not
 * open.  Returns the reasons for a refusal.
 */
extern GPtrArray *plan_match (struct plan *plan, struct inspections *seen,
                              const struct membership *log, unsigned long missing);

/* The configuration may have the new address of a machine before the log has.  So while a leg is
 * not found, an unknown address that does not answer is no reason to refuse the start.  True if the
 * planned leg INDEX is such an address.  MISSING is as for plan_match.
 */
extern bool plan_is_silent_machine (const struct plan *plan, const struct membership *log,
                                    unsigned long missing, unsigned int index);

/* Which of these SLOTS of LOG has the leg that is at SPEC now, even if it has moved? -1: none. */
extern int plan_recognise (struct inspections *seen, const struct membership *log,
                           unsigned long slots, const struct spec *spec);

#endif /* DMIO_ASSEMBLE_PLAN_H */
