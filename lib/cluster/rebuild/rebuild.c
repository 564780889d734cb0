/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "cluster/machines/away.h"
#include "cluster/machines/zones.h"
#include "cluster/placement.h"
#include "cluster/rebuild/rebuild.h"
#include "cluster/room.h"
#include "config/rebuild-after.h"
#include "config/refuse.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

/* So many volumes are copied at a time. */
#define MAX_RUNNING 2
/* A volume loses its turn after this time: its server may have just started, or be too old. */
#define TURN_NSEC (30 * NSEC_PER_SEC)
/* Replaces that show no progress for this long let one more begin. */
#define STALL_NSEC (1800 * NSEC_PER_SEC)

/* The other volumes, as one that is due sees them. */
struct queue {
  unsigned int ahead, running;
  uint64_t copied;     /* bytes on the new legs of those that are running */
  const char *first;   /* the name of one of them, if possible a running one */
  bool is_target_busy; /* one of them is copied to the chosen machine */
};

struct rebuild {
  struct absences *absences;
  GHashTable *avoided; /* the addresses of targets that have failed */
  struct queue queue;  /* only its numbers stay valid */
  uint64_t moved_at;   /* when these last changed; 0: the volume is not queued */
};

struct rebuild *
rebuild_new (void)
{
  struct rebuild *r = g_new0 (struct rebuild, 1);

  r->absences = absences_new ();
  r->avoided = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  return r;
}

void
rebuild_free (struct rebuild *r)
{
  absences_free (r->absences);
  g_hash_table_unref (r->avoided);
  g_free (r);
}

struct absences *
rebuild_absences (const struct rebuild *r)
{
  return r->absences;
}

void
rebuild_plan_clear (struct rebuild_plan *plan)
{
  g_clear_pointer (&plan->reason, g_free);
}

/*----------------------------------------------------------------------
 * Members
 */

/* The leg that M is to replace, and the one that is to replace M; or NULL. */
static const struct inventory_member *
predecessor_of (const struct inventory_volume *v, const struct inventory_member *m)
{
  for (unsigned int i = 0; m->slot >= 0 && i < v->legs->len; i++)
    if (MEMBER (v->legs, i)->slot == v->log->super.legs[m->slot].replaces)
      return MEMBER (v->legs, i);
  return NULL;
}

static const struct inventory_member *
successor_of (const struct inventory_volume *v, const struct inventory_member *m)
{
  for (unsigned int i = 0; i < v->legs->len; i++)
    if (predecessor_of (v, MEMBER (v->legs, i)) == m)
      return MEMBER (v->legs, i);
  return NULL;
}

/* True if M is a leg whose resync or replace cannot end.  A replace waits for the snapshots only
 * while the old leg works (Q17).
 */
static bool
lacks_room (const struct inventory_volume *v, const struct inventory_member *m)
{
  const struct inventory_member *old = predecessor_of (v, m);

  if (old == NULL)
    return m->slot >= 0 && !m->works && (!room_can_resync (v, m) || room_is_full (m));
  return !room_can_resync (v, m) ||
         (old->works && !room_fits (m->place.machine->survey, v->name, room_need_of (v)));
}

/* Why the machine of M counts as away, as a constant that follows its address; or NULL. */
static const char *
find_fault (const struct inventory_volume *v, const struct inventory_member *m)
{
  const struct survey_replica *r = m->place.replica;

  if (m->address == NULL || m->place.machine == NULL)
    return NULL;
  if (m->place.machine->survey == NULL)
    return "does not answer";
  if (m->place.machine->survey->cannot_store || (r != NULL && (r->cannot_store || r->hangs)))
    return "cannot write to its disk";
  if (m->slot >= 0 && !m->is_found && r != NULL && r->leg.report.replica.id != 0)
    return "has another replica in its place";
  return lacks_room (v, m) ? "has too little free space" : NULL;
}

static bool
is_absent (const struct inventory_volume *v, const struct inventory_member *m)
{
  return find_fault (v, m) != NULL;
}

static void
add_absent_legs (const struct inventory_volume *v, bool with_vote, GPtrArray *absent)
{
  for (unsigned int i = 0; i < v->legs->len; i++) {
    struct inventory_member *leg = MEMBER (v->legs, i);
    const bool has_vote = placement_member_on (v->voters, leg->place.machine) != NULL ||
                          predecessor_of (v, leg) != NULL;

    if (is_absent (v, leg) && has_vote == with_vote)
      g_ptr_array_add (absent, leg);
  }
}

/* The absent legs, and then the absent witnesses.  But a leg without a vote comes last: its
 * successor is one more voter, for which those witnesses may be needed. */
static GPtrArray *
list_absent (const struct inventory_volume *v)
{
  GPtrArray *absent = g_ptr_array_new ();

  add_absent_legs (v, true, absent);
  for (unsigned int i = 0; i < v->voters->len; i++)
    if (is_absent (v, MEMBER (v->voters, i)) &&
        placement_member_on (v->legs, MEMBER (v->voters, i)->place.machine) == NULL)
      g_ptr_array_add (absent, MEMBER (v->voters, i));
  add_absent_legs (v, false, absent);
  return absent;
}

/* The new leg of a replace that can go on; or NULL. */
static const struct inventory_member *
find_running (const struct inventory_volume *v)
{
  for (unsigned int i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = MEMBER (v->legs, i);

    if (predecessor_of (v, leg) != NULL && leg->is_found && !is_absent (v, leg))
      return leg;
  }
  return NULL;
}

bool
rebuild_is_running (const struct inventory_volume *v)
{
  return find_running (v) != NULL;
}

/* Time without a majority does not count, or the last machine to boot after a power cut would be
 * replaced.
 */
void
rebuild_observe (struct rebuild *r, const struct inventory_volume *v, GHashTable *missed)
{
  g_autoptr (GPtrArray) absent = list_absent (v), addresses = g_ptr_array_new ();

  for (unsigned int i = 0; i < absent->len && inventory_has_majority (v, NULL); i++) {
    const struct inventory_member *m = absent->pdata[i];

    if (missed == NULL || m->place.machine->survey != NULL ||
        g_hash_table_contains (missed, m->address))
      g_ptr_array_add (addresses, m->address);
  }
  absences_update (r->absences, addresses, clock_now ());
}

/* Why no machine could replace M, as a constant; or NULL. */
static const char *
find_obstacle (const struct inventory_volume *v, const struct inventory_member *m)
{
  if (v->clones != NULL)
    return "one of the machines has a clone; see 'dmioctl machine list'";
  if (!inventory_has_majority (v, NULL))
    return "no majority of the machines answers; bring more of them back";
  if (inventory_count (v, v->legs, NULL) == 0)
    return "no leg in sync answers; bring one back";
  if (m->slot >= 0 && v->log->legs[m->slot].state == DM_LOG_FAILED)
    return "its leg has failed until you decide; use 'dmioctl replace' or 'dmioctl add'";
  return NULL;
}

/*----------------------------------------------------------------------
 * The queue
 */

/* True if the server of V can be expected to begin a rebuild. */
static bool
is_in_queue (const struct inventory *all, const struct inventory_volume *v)
{
  g_autoptr (GPtrArray) absent = list_absent (v);

  for (unsigned int i = 0; i < absent->len; i++) {
    const struct inventory_member *m = absent->pdata[i];
    g_autofree char *obstacles = NULL;

    if (find_obstacle (v, m) == NULL && predecessor_of (v, m) == NULL &&
        successor_of (v, m) == NULL && !inventory_is_away (all, m->place.machine, NULL) &&
        placement_choose_member (all, v, m->slot >= 0, m->place.machine, NULL, &obstacles) != NULL)
      return true;
  }
  return false;
}

/* The order is: the shorter delay, served before stopped, the fewer legs, the name. */
static bool
comes_before (const struct inventory_volume *other, const struct inventory_volume *v,
              uint64_t delay)
{
  const uint64_t other_delay = rebuild_after_recorded (other->log->record);
  const int more_legs =
    (int)inventory_count (other, other->legs, NULL) - (int)inventory_count (v, v->legs, NULL);

  if (other_delay != delay)
    return other_delay != 0 && other_delay < delay;
  return v->server == NULL || (more_legs                       ?:
                                 strcmp (other->name, v->name) ?:
                                                                 strcmp (other->uuid, v->uuid)) < 0;
}

static struct queue
find_queue (const struct inventory *all, const struct inventory_volume *v, uint64_t delay,
            const struct inventory_machine *target)
{
  struct queue q = { .first = NULL };

  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *other = all->volumes->pdata[i];
    const struct inventory_member *leg = find_running (other);

    if (other == v || !inventory_has_living_server (other))
      continue;
    if (leg != NULL && inventory_has_majority (other, NULL)) {
      q.running++;
      q.copied += leg->place.replica->leg.used;
      q.is_target_busy |= leg->place.machine == target;
      q.first = other->name;
    }
    else if (comes_before (other, v, delay) && is_in_queue (all, other)) {
      q.ahead++;
      q.first = q.first ?: other->name;
    }
  }
  return q;
}

/* Only the first of the queue begins, unless nothing moves. */
static void
take_turn (struct rebuild *r, struct queue q, struct rebuild_plan *plan)
{
  const bool is_full = q.running >= MAX_RUNNING || q.is_target_busy;
  const unsigned int others = q.ahead + q.running;

  if (r->moved_at == 0 || q.ahead != r->queue.ahead || q.running != r->queue.running ||
      q.copied != r->queue.copied)
    r->moved_at = clock_now ();
  r->queue = q;
  if (clock_now () - r->moved_at >= (is_full ? STALL_NSEC : 0) + q.ahead * TURN_NSEC)
    return;
  plan->state = REBUILD_QUEUED;
  plan->ahead = q.ahead;
  plan->reason = others == 1 ? g_strdup_printf ("volume '%s'", q.first) :
                               g_strdup_printf ("volume '%s' and %u more", q.first, others - 1);
}

/*----------------------------------------------------------------------
 * Planning
 */

static const struct inventory_machine *
choose_target (struct rebuild *r, const struct inventory *all, const struct inventory_volume *v,
               const struct inventory_member *old, char **error)
{
  const bool is_leg = old->slot >= 0;
  g_autoptr (GPtrArray) avoided = g_ptr_array_new ();
  g_autofree char *obstacles = NULL;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    struct inventory_machine *m = all->machines->pdata[i];

    if (g_hash_table_contains (r->avoided, m->address))
      g_ptr_array_add (avoided, m);
  }

  const struct inventory_machine *target =
    placement_choose_member (all, v, is_leg, old->place.machine, avoided, &obstacles);
  if (target == NULL && avoided->len > 0) {
    g_hash_table_remove_all (r->avoided);
    g_clear_pointer (&obstacles, g_free);
    target = placement_choose_member (all, v, is_leg, old->place.machine, NULL, &obstacles);
  }
  if (target == NULL)
    refuse (error, "no other machine can take its %s; 'dmioctl machine add ADDRESS' adds one%s",
            is_leg ? "leg" : "vote", obstacles);
  return target;
}

/* Of an even number of voters, one fewer can lose as many. */
static bool
is_needless_witness (const struct inventory_volume *v, const struct inventory_member *m)
{
  const unsigned int n = v->log->voters;

  return m->slot < 0 && n % 2 == 0 && n > DM_LOG_LEAST_VOTERS &&
         inventory_count (v, v->voters, NULL) == n - 1;
}

/* What is to be done about the absent member M once it is due.  A new leg keeps what it has got as
 * long as no other machine could take its place.
 */
static struct rebuild_plan
choose_step (struct rebuild *r, const struct inventory *all, const struct inventory_volume *v,
             const struct inventory_member *m)
{
  const struct inventory_member *old = predecessor_of (v, m);
  struct rebuild_plan plan = { REBUILD_BLOCKED, m, .reason = g_strdup (find_obstacle (v, m)) };

  if (plan.reason != NULL)
    return plan;
  if (is_needless_witness (v, m))
    return (struct rebuild_plan){ REBUILD_REMOVE, .member = m };
  if ((old == NULL || !old->works) &&
      (plan.target = choose_target (r, all, v, old ?: m, &plan.reason)) == NULL)
    return plan;
  plan.state = old != NULL ? REBUILD_CANCEL : REBUILD_REPLACE;
  return plan;
}

static struct rebuild_plan
plan_member (struct rebuild *r, const struct inventory *all, const struct inventory_volume *v,
             const struct inventory_member *m, uint64_t delay)
{
  struct rebuild_plan plan = choose_step (r, all, v, m);
  uint64_t seconds = 0;
  const bool is_announced = inventory_is_away (all, m->place.machine, &seconds);

  plan.time_left = absences_time_left (r->absences, m->address, delay);
  if (is_announced)
    plan.time_left =
      seconds > UINT32_MAX ? REBUILD_NEVER : MAX (plan.time_left, MAX (seconds, 1) * NSEC_PER_SEC);
  if (plan.state != REBUILD_BLOCKED && plan.time_left > 0) {
    plan.state = REBUILD_WAITING;
    if (is_announced)
      plan.reason = g_strdup ("it is announced as away");
    else if (m->place.machine->survey != NULL)
      plan.reason = g_strconcat ("it ", find_fault (v, m), NULL);
  }
  else if (plan.state == REBUILD_CANCEL) {
    plan.member = predecessor_of (v, m);
    plan.reason = g_strdup_printf ("%s %s; 'dmioctl machine prune' frees the unfinished copy",
                                   m->address, find_fault (v, m));
    g_hash_table_add (r->avoided, g_strdup (m->place.machine->address));
  }
  return plan;
}

/* A replace that involves a leg which is not on a machine is left to the user. */
static struct rebuild_plan
consider (struct rebuild *r, const struct inventory *all, const struct inventory_volume *v,
          const struct inventory_member *m, uint64_t delay)
{
  const struct inventory_member *next = successor_of (v, m), *old = predecessor_of (v, m);

  if (!inventory_has_majority (v, NULL))
    return plan_member (r, all, v, m, delay);
  if (next != NULL && next->address != NULL && !is_absent (v, next))
    return (struct rebuild_plan){ REBUILD_RUNNING, m, .target = next->place.machine };
  if (next != NULL || (old != NULL && old->address == NULL) ||
      !absences_has (r->absences, m->address))
    return (struct rebuild_plan){ .state = REBUILD_NONE };
  return plan_member (r, all, v, m, delay);
}

struct rebuild_plan
rebuild_plan (struct rebuild *r, const struct inventory *all, const struct inventory_volume *v,
              uint64_t delay)
{
  g_autoptr (GPtrArray) absent = list_absent (v);
  struct rebuild_plan best = { .state = REBUILD_NONE };

  for (unsigned int i = 0; i < absent->len; i++) {
    AUTO_REBUILD_PLAN plan = consider (r, all, v, absent->pdata[i], delay);

    if (plan.state > best.state || (plan.state == best.state && plan.time_left < best.time_left)) {
      rebuild_plan_clear (&best);
      best = plan;
      plan.reason = NULL;
    }
  }
  if (best.state == REBUILD_REPLACE)
    take_turn (r, find_queue (all, v, delay, best.target), &best);
  if (best.state != REBUILD_QUEUED)
    r->moved_at = 0;
  return best;
}

/*----------------------------------------------------------------------
 * The target
 */

void
rebuild_avoid_target (struct rebuild *r, const struct rebuild_plan *plan)
{
  g_hash_table_add (r->avoided, g_strdup (plan->target->address));
}

char *
rebuild_target_spec (const struct rebuild_plan *plan)
{
  return spec_quote (plan->target->address, plan->member->slot >= 0 ? "" : MACHINE_WITNESS);
}

char *
rebuild_zone_warning (const struct inventory_volume *v, const struct rebuild_plan *plan)
{
  g_autoptr (GPtrArray) surveys = g_ptr_array_new ();

  if (plan->state != REBUILD_REPLACE)
    return NULL;
  g_ptr_array_add (surveys, plan->target->survey);
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);

    if (m->is_found && m->place.machine != plan->member->place.machine)
      g_ptr_array_add (surveys, m->place.machine->survey);
  }
  return zones_warning (v->name, surveys);
}

/* The export E of V on the machine M may be from before a growth. */
static bool
enlarge (const struct inventory_volume *v, const struct inventory_machine *m,
         const struct survey_export *e, const char *role, uint64_t size, unsigned int timeout,
         char **error)
{
  g_autofree char *spec =
    machine_spec (&(struct machine){ m->address, .options = (char *)"" }, v->name, role);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  return e->size == 0 || e->size >= size ||
         machine_enlarge (spec, v->uuid, e->size, size, timeout, &why) ||
         refuse (error, "%s", why.text);
}

bool
rebuild_prepare_target (const struct inventory_volume *v, const struct inventory_machine *m,
                        bool is_leg, unsigned int timeout, char **error)
{
  const struct survey_replica *r = survey_find (m->survey, v->name);
  const uint64_t size = v->log->volume * DM_IO_SECTOR_SIZE;
  struct room_need need =
    is_leg ? room_need_of (v) : (struct room_need){ .leg = room_for_log_of (v) };

  if (!room_fits (m->survey, v->name, need)) /* it was chosen for the leg alone */
    need.points = need.cloned_points = 0;
  if (!room_reserve (m->address, v->name, need, false, timeout))
    return refuse (error, "%s has too little free space; see 'dmioctl machine list'", m->address);
  return r == NULL ||
         ((!is_leg || enlarge (v, m, &r->leg, REPLICA_LEG, size, timeout, error)) &&
          enlarge (v, m, &r->log, REPLICA_LOG, machine_log_size (size), timeout, error));
}
