/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides how a volume gets back the members whose machines stay away (Q19).  Its server carries
 * that out, or else 'dmioctl heal'.  A machine also counts as away if it cannot store, or has no
 * room to end a resync or a replace.
 *
 * Each step is chosen from a new inventory, as the log records a replace that has begun.  All
 * servers and hosts see the same queue in their inventories, so they take turns without a lock.
 * One thread at a time uses a struct rebuild.  Only rebuild_prepare_target does I/O.
 */

#ifndef DMIO_CLUSTER_REBUILD_REBUILD_H
#define DMIO_CLUSTER_REBUILD_REBUILD_H

#include "cluster/inventory.h"
#include "cluster/rebuild/absences.h"

/* As a time: the machine is announced as away until the user ends that. */
#define REBUILD_NEVER UINT64_MAX

/* Of several members, the one with the later state counts. */
enum rebuild_state {
  REBUILD_NONE,    /* no machine of the volume is away */
  REBUILD_WAITING, /* it has not been away for long enough, or is announced as away */
  REBUILD_BLOCKED,
  REBUILD_QUEUED, /* other volumes come first */
  /* These three are steps that the caller is to do now. */
  REBUILD_REPLACE,
  REBUILD_REMOVE, /* a witness that an interrupted replace has made needless */
  REBUILD_CANCEL, /* the replace of the member, whose new machine has failed */
  REBUILD_RUNNING,
};

/* The pointers lead into the inventory. */
struct rebuild_plan {
  enum rebuild_state state;
  const struct inventory_member *member;
  const struct inventory_machine *target; /* or NULL */
  uint64_t time_left;                     /* nsec until it is due */
  unsigned int ahead;                     /* volumes before it in the queue */
  char *reason;                           /* why it is held up, other than by the delay; or NULL */
};

extern void rebuild_plan_clear (struct rebuild_plan *plan);

#define AUTO_REBUILD_PLAN __attribute__ ((cleanup (rebuild_plan_clear))) struct rebuild_plan

static inline bool
rebuild_is_step (const struct rebuild_plan *plan)
{
  return plan->state >= REBUILD_REPLACE && plan->state <= REBUILD_CANCEL;
}

/* What is remembered of one volume between two inventories. */
struct rebuild;

extern struct rebuild *rebuild_new (void);
extern void rebuild_free (struct rebuild *r);
extern struct absences *rebuild_absences (const struct rebuild *r);

/* Note which machines of V are away.  Unless MISSED is NULL, a silent one counts only if its
 * address is in that, since a server may still be using a machine that takes no new connection.
 */
extern void rebuild_observe (struct rebuild *r, const struct inventory_volume *v,
                             GHashTable *missed);

/* After rebuild_observe.  DELAY is rebuild-after= in nsec, and not 0. */
extern struct rebuild_plan rebuild_plan (struct rebuild *r, const struct inventory *all,
                                         const struct inventory_volume *v, uint64_t delay);

/* True if V has a replace that can go on. */
extern bool rebuild_is_running (const struct inventory_volume *v);

/* If PLAN leaves two replicas of V in one zone: a warning (Q18), to be freed with g_free. */
extern char *rebuild_zone_warning (const struct inventory_volume *v,
                                   const struct rebuild_plan *plan);

/* The replace of PLAN has failed, so other machines are tried before its target. */
extern void rebuild_avoid_target (struct rebuild *r, const struct rebuild_plan *plan);

/* The second argument of that replace, to be freed with g_free. */
extern char *rebuild_target_spec (const struct rebuild_plan *plan);

/* Reserve room on M (Q17), and give what it has of V already the size of a new replica. */
extern bool rebuild_prepare_target (const struct inventory_volume *v,
                                    const struct inventory_machine *m, bool is_leg,
                                    unsigned int timeout, char **error);

/* A plan without its inventory, for the user.  The strings may be NULL. */
struct rebuild_status {
  enum rebuild_state state;
  char *machine, *target, *reason;
  uint64_t due_at; /* clock_now */
};

extern struct rebuild_status rebuild_status_of (const struct rebuild_plan *plan);
extern void rebuild_status_clear (struct rebuild_status *status);

#define AUTO_REBUILD_STATUS __attribute__ ((cleanup (rebuild_status_clear))) struct rebuild_status

/* These are not for REBUILD_NONE.  The sentence is to be freed with g_free. */
extern const char *rebuild_status_name (const struct rebuild_status *status);
extern uint64_t rebuild_status_seconds (const struct rebuild_status *status);
extern char *rebuild_status_text (const struct rebuild_status *status);

#endif /* DMIO_CLUSTER_REBUILD_REBUILD_H */
