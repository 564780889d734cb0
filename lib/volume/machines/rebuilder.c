/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "cluster/placement.h"
#include "config/rebuild-after.h"
#include "dm-log/record.h"
#include "volume/machines/rebuilder.h"
#include "volume/machines/voter-surveys.h"
#include "volume/members/cluster.h"
#include "volume/volume-private.h"

#define ROUND_NSEC NSEC_PER_SEC
/* Between two readings of the host's files, and at most between two inventories. */
#define LIST_NSEC (4 * NSEC_PER_SEC)
#define INVENTORY_NSEC (60 * NSEC_PER_SEC)
/* Seconds.  The end of the server waits for the job. */
#define SURVEY_TIMEOUT 3

struct rebuilder {
  struct volume *v;
  rebuilder_step *step;
  rebuilder_move *move;
  struct job *job;
  bool is_started, stopping; /* atomic */

  pthread_mutex_t lock; /* a leaf, for the next field */
  struct rebuild_status status;

  /* The job's. */
  struct rebuild *rebuild; /* NULL while there is nothing to rebuild */
  GHashTable *missed;      /* the addresses of the members that do not work */
  uint64_t delay;          /* rebuild-after= */
  char **known;            /* from the list; NULL if that cannot be read */
  uint64_t list_at, inventory_at;
  bool is_following;    /* a member could not be moved to its new address yet */
  GHashTable *reported; /* the errors since all members last worked */
};

static GHashTable *
new_set (void)
{
  return g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
}

static bool
is_new_error (struct rebuilder *r, const char *text)
{
  return g_hash_table_add (r->reported, g_strdup (text));
}

/* Takes STATUS. */
static void
publish (struct rebuilder *r, struct rebuild_status status)
{
  pthread_mutex_lock (&r->lock);
  rebuild_status_clear (&r->status);
  r->status = status;
  pthread_mutex_unlock (&r->lock);
}

/*----------------------------------------------------------------------
 * What the server knows without asking
 */

static void
add_machine_of (GHashTable *addresses, const char *spec, const char *role)
{
  char *address = spec != NULL ? machine_address_of (spec, role) : NULL;

  if (address != NULL)
    g_hash_table_add (addresses, address);
}

static GHashTable *
find_missed (const struct volume *v)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  g_auto (GStrv) voters = dm_log_voter_places (v->log);
  GHashTable *missed = new_set ();

  dm_mirror_get_status (v->mirror, status);
  for (unsigned int i = 0; i < status->num_legs; i++) {
    const struct dm_mirror_leg_status *leg = &status->legs[i];

    if (leg->by_user) /* its voter shows whether the machine is away */
      continue;
    if (leg->state == DM_MIRROR_FAILED || leg->state == DM_MIRROR_MISSING || leg->unreachable)
      add_machine_of (missed, dm_mirror_leg_id (v->mirror, leg->slot), REPLICA_LEG);
  }
  for (char **voter = voters; *voter != NULL; voter++)
    if (!voter_is_reached (status, *voter))
      add_machine_of (missed, *voter, REPLICA_LOG);
  dm_mirror_status_clear (status);
  return missed;
}

/* A leg on a dead or full disk may begin one resync after another, and is not missed meanwhile. */
static bool
is_filling_leg (const struct volume *v)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  bool is = false;

  dm_mirror_get_status (v->mirror, status);
  for (unsigned int i = 0; i < status->num_legs; i++)
    is |= status->legs[i].state != DM_MIRROR_IN_SYNC || status->legs[i].replaces >= 0;
  dm_mirror_status_clear (status);
  return is;
}

static gboolean
is_not_in (void *key, void *unused, void *set)
{
  return !g_hash_table_contains (set, key);
}

static uint64_t
present_delay (const struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  const struct record *given = v->params.settings;

  return rebuild_after_recorded (record_has (given, RECORD_REBUILD_AFTER, NULL) ? given : record);
}

/* True if other members are missed than before, or the setting has changed. */
static bool
review_volume (struct rebuilder *r)
{
  g_autoptr (GHashTable) before = r->missed;
  const uint64_t delay = r->delay;

  r->missed = find_missed (r->v);
  r->delay = present_delay (r->v);
  return r->delay != delay || g_hash_table_size (r->missed) != g_hash_table_size (before) ||
         g_hash_table_find (r->missed, is_not_in, before) != NULL;
}

/* True if the host knows other machines than before. */
static bool
review_list (struct rebuilder *r)
{
  if (clock_now () < r->list_at)
    return false;

  g_auto (GStrv) before = r->known;
  g_autofree char *why = NULL;

  r->known = r->v->owner.list_machines (&why);
  r->list_at = clock_now () + LIST_NSEC;
  if (r->known == NULL && is_new_error (r, why))
    owner_error (&r->v->owner, "this server knows no other machines than its own: %s", why);
  return r->known != NULL && (before == NULL || !g_strv_equal ((const char *const *)before,
                                                               (const char *const *)r->known));
}

/*----------------------------------------------------------------------
 * New addresses
 */

static bool
has_moved (const struct rebuilder *r, const struct inventory *all, const struct inventory_member *m)
{
  return m->is_found && m->address != NULL && g_hash_table_contains (r->missed, m->address) &&
         inventory_machine (all, m->address) != m->place.machine;
}

static bool
follow (struct rebuilder *r, const struct inventory_volume *v, const struct inventory_member *m)
{
  const char *options = m->slot >= 0 ? v->log->legs[m->slot].names.options : NULL;
  const struct machine now = { m->place.machine->address, .options = (char *)(options ?: "") };
  g_autofree char *to = machine_spec (&now, v->name, m->slot >= 0 ? REPLICA_LEG : REPLICA_LOG);
  g_autofree char *why = NULL;
  const bool ok = r->move (r->v, m, to, &why);

  r->is_following = !ok;
  if (ok)
    notice (&r->v->owner.notices, NOTICE_MACHINE_MOVED, -1, to, "the %s of %s is used at %s now",
            m->slot >= 0 ? "leg" : "vote", m->address, now.address);
  else if (is_new_error (r, why))
    owner_error (&r->v->owner,
                 "%s is at %s now, but cannot be used there; try 'dmioctl restart': %s", m->address,
                 now.address, why);
  return ok;
}

/* Another machine at the old address of LEG has looked like its own with an empty disk, and may
 * have got its vote.  False if that cannot be given back. */
static bool
bring_vote (struct rebuilder *r, const struct inventory *all, const struct inventory_volume *v,
            const struct inventory_member *leg)
{
  const struct inventory_machine *other = inventory_machine (all, leg->address);
  const struct inventory_member *voter = placement_member_on (v->voters, other);

  if (voter == NULL || !voter->is_found || g_strcmp0 (voter->address, leg->address) != 0 ||
      placement_member_on (v->legs, other) != NULL ||
      placement_member_on (v->voters, leg->place.machine) != NULL)
    return true;

  struct inventory_member moved = *voter;
  moved.place = leg->place;
  return follow (r, v, &moved);
}

/* Follow the legs, and then the voters.  A leg that fails to move keeps its vote beside it.  True
 * if any has moved.
 */
static bool
follow_machines (struct rebuilder *r, const struct inventory *all, const struct inventory_volume *v)
{
  const GArray *const kinds[] = { v->legs, v->voters };
  bool any = false;

  for (size_t k = 0; k < G_N_ELEMENTS (kinds) && v->clones == NULL; k++)
    for (unsigned int i = 0; i < kinds[k]->len; i++) {
      const struct inventory_member *m = &g_array_index (kinds[k], struct inventory_member, i);

      if (!has_moved (r, all, m))
        continue;
      if (!follow (r, v, m))
        return any;
      any = true;
      if (m->slot >= 0 && !bring_vote (r, all, v, m))
        return true;
    }
  return any;
}

/*----------------------------------------------------------------------
 * Rebuilding
 */

/* A step that fails leaves PLAN blocked. */
static void
carry_out (struct rebuilder *r, const struct inventory_volume *v, struct rebuild_plan *plan)
{
  const bool replaces = plan->state == REBUILD_REPLACE;
  const int slot = plan->member->slot;
  char *why = NULL;

  if (plan->member->expected_at != plan->member->address)
    refuse (&why,
            "another member has its address, and is not used there yet; try 'dmioctl restart'");
  else if (replaces && slot >= 0 && legs_has_own_history (r->v->legs, slot))
    refuse (&why, "its leg has writes of its own (split brain); see 'dmioctl status'");
  else if ((!replaces ||
            rebuild_prepare_target (v, plan->target, slot >= 0, SURVEY_TIMEOUT, &why)) &&
           r->step (r->v, plan, &why))
    return;
  if (replaces)
    rebuild_avoid_target (r->rebuild, plan);
  rebuild_plan_clear (plan);
  *plan = (struct rebuild_plan){ REBUILD_BLOCKED, plan->member, .reason = why };
}

static void
announce (struct rebuilder *r, const struct inventory_volume *v, const struct rebuild_plan *plan)
{
  AUTO_REBUILD_STATUS status = rebuild_status_of (plan);
  g_autofree char *text = rebuild_status_text (&status), *warning = rebuild_zone_warning (v, plan);
  const struct inventory_member *m = plan->member;
  const int leg = m->slot >= 0 ? (int)v->log->super.legs[m->slot].number : -1;

  if (plan->state == REBUILD_REPLACE)
    notice (&r->v->owner.notices, NOTICE_REBUILD_STARTED, leg, m->spec, "%s%s%s", text,
            warning != NULL ? "; " : "", warning ?: "");
  else if (rebuild_is_step (plan))
    owner_message (&r->v->owner, "%s", text);
  else if (plan->state == REBUILD_BLOCKED && plan->time_left == 0 && is_new_error (r, m->address))
    notice (&r->v->owner.notices, NOTICE_REBUILD_BLOCKED, leg, m->spec, "%s", text);
}

/* Returns the nsec until the next inventory.  Volumes far back in the queue seldom need one. */
static uint64_t
rebuild (struct rebuilder *r, const struct inventory *all, const struct inventory_volume *v)
{
  if (r->rebuild == NULL)
    r->rebuild = rebuild_new ();
  rebuild_observe (r->rebuild, v, r->missed);

  AUTO_REBUILD_PLAN plan = rebuild_plan (r->rebuild, all, v, r->delay);
  if (rebuild_is_step (&plan))
    carry_out (r, v, &plan);
  publish (r, rebuild_status_of (&plan));
  if (plan.state != REBUILD_NONE)
    announce (r, v, &plan);
  if (rebuild_is_step (&plan))
    return 0;
  if (plan.state == REBUILD_QUEUED)
    return (plan.ahead + 2) * ROUND_NSEC;
  return MIN (plan.time_left ?: UINT64_MAX, MAX (r->delay, LIST_NSEC));
}

/* None of its machines has answered, so no time counts. */
static void
note_isolation (struct rebuilder *r, const char *machine)
{
  g_clear_pointer (&r->rebuild, rebuild_free);
  publish (r, (struct rebuild_status){
                REBUILD_BLOCKED, g_strdup (machine),
                .reason = g_strdup ("no machine of the volume answers; bring them back") });
}

/* Returns the nsec until the next inventory.  The volume may have changed during this one. */
static uint64_t
look_for_machines (struct rebuilder *r)
{
  g_auto (GStrv) addresses = cluster_list_machines (r->v->cluster, r->known);
  g_autoptr (Inventory) all = inventory_take ((const char *const *)addresses, SURVEY_TIMEOUT);
  const struct inventory_volume *v = inventory_volume (all, dm_log_uuid (r->v->log));

  if (__atomic_load_n (&r->stopping, __ATOMIC_RELAXED) || review_volume (r) ||
      (v != NULL && follow_machines (r, all, v)))
    return 0;
  if (r->delay == 0)
    return INVENTORY_NSEC;
  if (v != NULL)
    return rebuild (r, all, v);
  note_isolation (r, addresses[0]);
  return r->delay;
}

static uint64_t
rebuilder_job (void *context)
{
  struct rebuilder *r = context;
  const bool has_changed = review_volume (r);
  const bool has_work =
    g_hash_table_size (r->missed) > 0 || (r->delay != 0 && is_filling_leg (r->v));
  const bool is_idle = !has_work || claim_is_lost (r->v->claim);

  if (is_idle || r->delay == 0) {
    g_clear_pointer (&r->rebuild, rebuild_free);
    publish (r, (struct rebuild_status){ .state = REBUILD_NONE });
  }
  if (is_idle) {
    g_hash_table_remove_all (r->reported);
    return JOB_NEVER;
  }
  if (review_list (r) || has_changed || clock_now () >= r->inventory_at) {
    r->is_following = false;

    const uint64_t pause = look_for_machines (r);
    r->inventory_at = clock_now () + MIN (pause, r->is_following ? LIST_NSEC : INVENTORY_NSEC);
  }
  return clock_now () + ROUND_NSEC;
}

/*----------------------------------------------------------------------
 * The start and the end
 */

struct rebuilder *
rebuilder_new (struct volume *v, rebuilder_step *step, rebuilder_move *move)
{
  if (v->cluster == NULL || v->params.maintenance)
    return NULL;

  struct rebuilder *r = g_new (struct rebuilder, 1);
  *r = (struct rebuilder){ v, step, move, .missed = new_set (), .reported = new_set () };
  r->job = job_new (v->scheduler, rebuilder_job, r);
  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
rebuilder_inherit (struct volume *v, struct rebuild *seen)
{
  if (v->rebuilder != NULL)
    v->rebuilder->rebuild = seen;
  else
    rebuild_free (seen);
}

void
rebuilder_start (struct volume *v)
{
  if (v->rebuilder != NULL)
    __atomic_store_n (&v->rebuilder->is_started, true, __ATOMIC_RELAXED);
  rebuilder_wake (v->rebuilder);
}

void
rebuilder_wake (struct rebuilder *r)
{
  if (r != NULL && __atomic_load_n (&r->is_started, __ATOMIC_RELAXED))
    job_schedule (r->job, clock_now () + ROUND_NSEC);
}

struct rebuild_status
rebuilder_get_status (const struct volume *v)
{
  struct rebuilder *r = v->rebuilder;

  if (r == NULL)
    return (struct rebuild_status){ .state = REBUILD_NONE };
  pthread_mutex_lock (&r->lock);

  const struct rebuild_status *s = &r->status;
  const struct rebuild_status copy = { s->state, g_strdup (s->machine), g_strdup (s->target),
                                       g_strdup (s->reason), s->due_at };
  pthread_mutex_unlock (&r->lock);
  return copy;
}

void
rebuilder_stop (struct rebuilder *r)
{
  if (r == NULL)
    return;
  __atomic_store_n (&r->stopping, true, __ATOMIC_RELAXED);
  job_stop (r->job);
}

void
rebuilder_free (struct rebuilder *r)
{
  job_free (r->job);
  g_clear_pointer (&r->rebuild, rebuild_free);
  rebuild_status_clear (&r->status);
  pthread_mutex_destroy (&r->lock);
  g_hash_table_unref (r->missed);
  g_hash_table_unref (r->reported);
  g_strfreev (r->known);
  g_free (r);
}
