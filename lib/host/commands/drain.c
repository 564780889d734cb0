/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A drain keeps no state: each step is chosen from a new inventory, and the log of a volume records
 * a replace that has begun.
 */

#include <config.h>

#include <string.h>
#include <unistd.h>

#include "backup/replicas.h"
#include "cluster/leftovers.h"
#include "cluster/machines/zones.h"
#include "cluster/placement.h"
#include "cluster/rebuild/rebuild.h"
#include "cluster/room.h"
#include "config/dictionary.h"
#include "config/refuse.h"
#include "dm-log/record.h"
#include "host/commands/drain.h"
#include "host/follow.h"
#include "host/machines.h"
#include "host/parameters.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

/* A volume needs at most these: cancel a replace, move a leg, move a vote, forget a spare. */
#define MAX_STEPS 4

/* Between two inventories, while a voter returns or joins. */
#define POLL_USEC 500000
#define JOIN_USEC (INT64_C (10) * G_USEC_PER_SEC)

struct drain {
  const struct host *host;
  const struct drain_request *request;
  char **named; /* the addresses of --to, and then that of the machine, if it was named by one */
  unsigned int num_targets;
  char *address;
  const struct inventory *all; /* the first one, or else the next field */
  struct inventory *later;
  const struct inventory_machine *machine; /* in ALL */
  GHashTable *failed;                      /* the UUIDs of the volumes whose failure is reported */
};

/* One step for one volume. */
struct step {
  const struct drain *drain;
  const struct inventory_volume *v;
  struct callee *callee; /* NULL until it is needed */
  char **to;             /* is set to where the replica goes */
  bool has_waited;       /* so its call has run */
};

static bool
take_inventory (struct drain *d, char **error)
{
  struct inventory *now =
    host_inventory (d->host, (const char *const *)d->named, SHARED_TIMEOUT, error);

  if (now == NULL)
    return false;
  g_clear_pointer (&d->later, inventory_free);
  d->all = d->later = now;
  d->machine = inventory_machine (d->all, d->address);
  return true;
}

/*----------------------------------------------------------------------
 * What a volume has there
 */

/* The SPEC of its spare there, to be freed with g_free; or NULL. */
static char *
spare_on (const struct drain *d, const struct inventory_volume *v)
{
  g_auto (GStrv) spares = record_values (v->log->record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    AUTO_MACHINE m;

    if (machine_parse (&m, *spare) && d->machine != NULL &&
        inventory_machine (d->all, m.address) == d->machine)
      return g_strdup (*spare);
  }
  return NULL;
}

static bool
uses_machine (const struct drain *d, const struct inventory_volume *v)
{
  g_autofree char *spare = spare_on (d, v);

  return spare != NULL || placement_member_on (v->legs, d->machine) != NULL ||
         placement_member_on (v->voters, d->machine) != NULL;
}

static bool
replaces (const struct inventory_volume *v, const struct inventory_member *new,
          const struct inventory_member *old)
{
  return v->log->super.legs[new->slot].replaces == old->slot;
}

/*----------------------------------------------------------------------
 * Where it goes
 */

static bool
is_allowed (const struct drain *d, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < d->num_targets; i++)
    if (inventory_machine (d->all, d->named[i]) == m)
      return true;
  return d->num_targets == 0 && m != d->machine;
}

static const struct inventory_machine *
choose (const struct step *s, bool is_leg, char **error)
{
  const struct inventory *all = s->drain->all;
  g_autoptr (GPtrArray) excluded = g_ptr_array_new ();
  g_autofree char *obstacles = NULL;

  for (unsigned int i = 0; i < all->machines->len; i++)
    if (!is_allowed (s->drain, all->machines->pdata[i]))
      g_ptr_array_add (excluded, all->machines->pdata[i]);

  const struct inventory_machine *target = placement_reserve_member (
    all, s->v, is_leg, s->drain->machine, excluded, SHARED_TIMEOUT, &obstacles);
  if (target != NULL)
    return target;
  refuse (error,
          "no machine%s that it does not use yet can take its %s; 'dmioctl machine add ADDRESS' "
          "adds one, and 'dmioctl machine prune' deletes leftovers%s",
          s->drain->num_targets > 0 ? " of --to" : "", is_leg ? "leg" : "vote", obstacles);
  return NULL;
}

/*----------------------------------------------------------------------
 * Steps
 */

static bool
open_callee (struct step *s, char **error)
{
  return s->callee != NULL || (s->callee = callee_open (s->drain->host, s->v, error)) != NULL;
}

static bool
remove_spare (struct step *s, const char *spec, char **error)
{
  return open_callee (s, error) &&
         callee_change (s->callee, "spare_remove", "spec", spec, NULL, error);
}

/* True if the voters of V apart from that on M are a majority only with one whose machine answers,
 * and which no server uses yet.
 */
static bool
needs_returning_voter (const struct inventory_volume *v, const struct inventory_machine *m)
{
  const unsigned int majority = v->log->voters / 2 + 1;
  unsigned int used = 0, answering = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);
    const struct inventory_machine *at = voter->place.machine;

    if (at != NULL && at != m && at->survey != NULL) {
      used += voter->is_used;
      answering++;
    }
  }
  return used < majority && answering >= majority;
}

/* A vote moves only while a majority of the others is in use (Q4).  The machines know sooner than
 * the server that they have lost its connection.  If the voter stays away, the server refuses.
 */
static void
await_voters (const struct step *s)
{
  const int64_t end = g_get_monotonic_time () + RESYNC_STALL_USEC;

  if (s->v->server != NULL && !needs_returning_voter (s->v, s->drain->machine))
    return;
  for (; g_get_monotonic_time () < end; g_usleep (POLL_USEC)) {
    g_autoptr (Inventory) now = inventory_take_again (s->drain->all, SHARED_TIMEOUT);
    const struct inventory_volume *v = inventory_volume (now, s->v->uuid);

    if (v == NULL || !needs_returning_voter (v, inventory_machine (now, s->drain->address)))
      return;
  }
}

static bool
change_member (struct step *s, const char *method, const struct inventory_member *m, const char *to,
               char **error)
{
  if (m->address == NULL)
    return refuse (error, "a replace of %s is under way; end it with 'dmioctl replace --cancel'",
                   m->spec);
  if (!open_callee (s, error))
    return false;
  await_voters (s);

  g_autofree char *address =
    spec_quote (callee_is_own (s->callee) ? parameters_address (NULL, m) : m->address, "");
  return callee_change (s->callee, method, "leg", address, to, error);
}

static bool
replace (struct step *s, const struct inventory_member *m, char **error)
{
  const struct inventory_machine *target = choose (s, m->slot >= 0, error);

  if (target == NULL)
    return false;
  g_free (*s->to);
  *s->to = g_strdup (target->address);

  g_autofree char *to = spec_quote (target->address, m->slot >= 0 ? "" : MACHINE_WITNESS);
  if (rebuild_prepare_target (s->v, target, m->slot >= 0, SHARED_TIMEOUT, error) &&
      change_member (s, "replace", m, to, error))
    return true;
  room_release (target->address, s->v->name, SHARED_TIMEOUT);
  return false;
}

static bool
await_replace (struct step *s, char **error)
{
  s->has_waited = true;
  return open_callee (s, error) && resync_await (s->callee, resync_has_replaced, NULL, error);
}

/* A replace that works is not cancelled unless another machine can take the leg. */
static bool
redirect (struct step *s, const struct inventory_member *leg, char **error)
{
  const struct inventory_machine *target = choose (s, true, error);

  if (target == NULL)
    return false;
  room_release (target->address, s->v->name, SHARED_TIMEOUT);
  return change_member (s, "replace", leg, NULL, error);
}

/* A replace that has begun goes on, unless its new leg is on this machine, on a silent one, or on
 * one that --to leaves out. */
static bool
move_leg (struct step *s, const struct inventory_member *leg, char **error)
{
  for (unsigned int i = 0; i < s->v->legs->len; i++) {
    const struct inventory_member *other = MEMBER (s->v->legs, i);

    if (replaces (s->v, leg, other))
      return change_member (s, "replace", other, NULL, error);
    if (!replaces (s->v, other, leg))
      continue;
    if (other->place.machine != NULL && other->place.machine->survey == NULL)
      return change_member (s, "replace", leg, NULL, error);
    if (other->place.machine != NULL && !is_allowed (s->drain, other->place.machine))
      return redirect (s, leg, error);
    if (!open_callee (s, error))
      return false;
    if (other->address == NULL && callee_is_own (s->callee))
      return refuse (error,
                     "%s replaces its leg, and is not on a machine; start the volume on the host "
                     "that has it, and run this command again",
                     other->spec);
    g_free (*s->to);
    *s->to = g_strdup (other->address);
    return await_replace (s, error);
  }
  return replace (s, leg, error) && await_replace (s, error);
}

/* An interrupted move of a vote leaves an even number of voters.  One fewer can lose as many. */
static bool
move_vote (struct step *s, const struct inventory_member *voter, char **error)
{
  const unsigned int n = s->v->log->voters;

  if (n % 2 == 0 && n > DM_LOG_LEAST_VOTERS &&
      inventory_count (s->v, s->v->voters, s->drain->machine) == n - 1)
    return change_member (s, "remove", voter, NULL, error);
  return replace (s, voter, error) && await_replace (s, error);
}

static bool
do_step (struct step *s, char **error)
{
  const struct inventory_member *leg = placement_member_on (s->v->legs, s->drain->machine);
  const struct inventory_member *voter = placement_member_on (s->v->voters, s->drain->machine);
  g_autofree char *spare = spare_on (s->drain, s->v);
  const bool ok =
    resync_is_possible (s->v, error) && (leg != NULL   ? move_leg (s, leg, error) :
                                         voter != NULL ? move_vote (s, voter, error) :
                                                         remove_spare (s, spare, error));

  callee_close (s->callee);
  return ok;
}

/* A number that changes when V gets or loses a leg or a vote. */
static unsigned int
shape_of (const struct drain *d, const struct inventory_volume *v)
{
  return inventory_count (v, v->voters, NULL) << 24 | v->legs->len << 16 | v->voters->len << 8 |
         (placement_member_on (v->legs, d->machine) != NULL) << 1 |
         (placement_member_on (v->voters, d->machine) != NULL);
}

/* True if the server of the volume uses a copy of the log that does not count as a voter yet. */
static bool
has_joining_voter (const struct drain *d, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (d->all, uuid);

  for (unsigned int i = 0; v != NULL && i < v->replicas->len; i++) {
    const struct inventory_place at = g_array_index (v->replicas, struct inventory_place, i);
    const struct inventory_member *voter = placement_member_on (v->voters, at.machine);

    if (inventory_has_living_server (v) && at.replica->log.report.in_use &&
        (voter == NULL || !voter->works))
      return true;
  }
  return false;
}

static bool
await_joining_voter (struct drain *d, const char *uuid, char **error)
{
  const int64_t end = g_get_monotonic_time () + JOIN_USEC;

  while (has_joining_voter (d, uuid) && g_get_monotonic_time () < end) {
    g_usleep (POLL_USEC);
    if (!take_inventory (d, error))
      return false;
  }
  return true;
}

/* The call of a command that was killed may still run, and do the step first.  WAS is as below.
 * *WHY is set if the step fails, and *ERROR if the whole command does.
 */
static bool
try_step (struct drain *d, const struct inventory_volume *was, char **to, char **why, char **error)
{
  const struct inventory_volume *v = inventory_volume (d->all, was->uuid);
  const unsigned int shape = shape_of (d, v);
  struct step s = { d, v, .to = to };
  const bool ok = do_step (&s, why);

  if (!take_inventory (d, error) || (!ok && !await_joining_voter (d, was->uuid, error)))
    return false;
  v = inventory_volume (d->all, was->uuid);
  if (!ok && !s.has_waited && v != NULL && shape_of (d, v) != shape) {
    g_clear_pointer (why, g_free);
    g_clear_pointer (to, g_free); /* another command has chosen the machine */
  }
  return true;
}

static void
warn_of_zones (const struct drain *d, const char *uuid)
{
  g_autofree char *warning = zones_volume_warning (inventory_volume (d->all, uuid));

  if (warning != NULL)
    host_note (d->host, "%s", warning);
}

/* WAS is of an earlier inventory. */
static bool
drain_volume (struct drain *d, const struct inventory_volume *was, char **error)
{
  g_autofree char *to = NULL, *why = NULL;

  for (unsigned int steps = 0; why == NULL; steps++) {
    const struct inventory_volume *v = inventory_volume (d->all, was->uuid);

    if (v == NULL)
      refuse (&why, "it is not found any more; see 'dmioctl machine list'");
    else if (!uses_machine (d, v))
      break;
    else if (steps == MAX_STEPS)
      refuse (&why, "it is still there; see its status, and run this command again");
    else if (!try_step (d, was, &to, &why, error))
      return false;
  }
  if (why == NULL && to != NULL)
    warn_of_zones (d, was->uuid);
  if (why != NULL)
    g_hash_table_add (d->failed, (char *)was->uuid);
  d->request->listener (d->request->context,
                        &(struct resync_outcome){ was, to != NULL ? OUTCOME_MOVED : OUTCOME_LEFT,
                                                  why == NULL ? to : NULL, why });
  return true;
}

/*----------------------------------------------------------------------
 * The command
 */

static bool
parse_arguments (struct drain *d, char **error)
{
  AUTO_MACHINE m = { .address = NULL };

  d->num_targets = d->request->to != NULL ? g_strv_length (d->request->to) : 0;
  d->named = g_new0 (char *, d->num_targets + 2);
  for (unsigned int i = 0; i < d->num_targets; i++) {
    AUTO_MACHINE to;

    if (!machine_parse (&to, d->request->to[i]) || to.is_witness || *to.options != '\0')
      return refuse (error, "--to %s: give the address of a leg server, such as nbds://HOST",
                     d->request->to[i]);
    d->named[i] = g_steal_pointer (&to.address);
  }
  if (machine_parse (&m, d->request->machine))
    d->named[d->num_targets] = g_steal_pointer (&m.address);
  return true;
}

/* A slip in the address must not pass for a machine that is empty. */
static bool
is_real (const struct drain *d, char *const *known)
{
  for (unsigned int i = 0; i < d->all->volumes->len; i++)
    if (uses_machine (d, d->all->volumes->pdata[i]))
      return true;
  return d->machine->survey != NULL ||
         g_strv_contains ((const char *const *)known, d->machine->address);
}

static void
mark (const struct drain *d)
{
  const struct inventory_machine *m = d->machine;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (m->survey == NULL)
    host_note (d->host,
               "%s; if it comes back, it may be chosen for new replicas until it is drained again",
               m->error.text);
  else if (m->survey->version == NULL)
    host_note (
      d->host,
      "%s has an earlier leg server, so it may still be chosen for new replicas; upgrade it, or "
      "use 'dmioctl machine remove'",
      m->address);
  else if (!survey_set_drained (m->address, true, SHARED_TIMEOUT, &why))
    host_note (d->host,
               "%s; so it may still be chosen for new replicas, until 'dmioctl machine remove'",
               why.text);
}

static void
note_what_stays (const struct drain *d)
{
  for (unsigned int i = 0; i < d->all->strays->len; i++) {
    const struct inventory_place at = g_array_index (d->all->strays, struct inventory_place, i);

    if (at.machine != d->machine || at.replica->hangs ||
        leftover_kind (d->all, at) != LEFTOVER_NONE)
      continue;

    const char *why = leftover_obstacle (d->all, at);
    if (why == NULL && leftover_has_unknown_user (d->all, at) &&
        !g_str_has_suffix (at.replica->name, MACHINE_BACKUP))
      host_fail (d->host,
                 "'%s' is in use there, but no majority log names it; use 'dmioctl replace' on the "
                 "host that serves it",
                 at.replica->name);
    else
      host_note (d->host, "'%s' stays there: %s", at.replica->name,
                 why ?: "it is a backup, or no member of a volume that is known");
  }
}

/* B10.  A leg that was replaced while its machine was away has not passed its snapshots on. */
static void
check_snapshots (const struct drain *d)
{
  const struct survey *s = d->machine != NULL ? d->machine->survey : NULL;

  for (unsigned int i = 0; s != NULL && i < d->all->volumes->len; i++) {
    const struct inventory_volume *v = d->all->volumes->pdata[i];
    const struct inventory_place at = { d->machine, survey_find (s, v->name) };
    const bool is_former = at.replica != NULL && replicas_is_former_leg (v, at);
    g_autofree char *name = is_former ? replicas_find_only_copy (v, at) : NULL;
    g_autofree char *damaged =
      is_former && name == NULL ? replicas_find_damaged (v, at, true) : NULL;

    if (damaged != NULL)
      host_fail (d->host,
                 "%s may have blocks that the damaged snapshot '%s' of volume '%s' lacks; use "
                 "'dmioctl heal' or delete that snapshot, and run this command again",
                 d->address, damaged, v->name);
    if (name != NULL)
      host_fail (d->host,
                 "%s has the only copy of snapshot '%s' of volume '%s'; use 'dmioctl heal', and "
                 "run this command again",
                 d->address, name, v->name);
  }
}

/* A volume may have been out of sight at first, or have got a member there since. */
static void
check_latecomers (const struct drain *d)
{
  for (unsigned int i = 0; i < d->all->volumes->len; i++) {
    const struct inventory_volume *v = d->all->volumes->pdata[i];

    if (uses_machine (d, v) && !g_hash_table_contains (d->failed, v->uuid))
      host_fail (d->host, "volume '%s' uses %s by now; run this command again", v->name,
                 d->address);
  }
}

static bool
find_machine (struct drain *d, char **error)
{
  g_auto (GStrv) known = host_addresses (d->host, NULL, error);

  if (known == NULL ||
      !host_find_machine (d->host, d->all, d->request->machine, &d->machine, error))
    return false;
  if (d->machine == NULL || !is_real (d, known))
    return refuse (error,
                   "there is no machine '%s'; 'dmioctl machine list' shows those that there are",
                   d->request->machine);
  if (d->num_targets > 0 && is_allowed (d, d->machine))
    return refuse (error, "--to names the machine that is to be drained; name another");
  d->address = d->machine->address;
  return true;
}

static bool
update_files (const struct host *host, struct inventory *all, char **error)
{
  inventory_ask_recorded (all, SHARED_TIMEOUT);

  const int lock = host_lock_machines (host, error);
  if (lock == -1)
    return false;

  const bool ok = follow_all (host, all, error);
  close (lock);
  return ok;
}

static char *
drain_volumes (struct drain *d, char **error)
{
  g_autoptr (Inventory) first =
    host_inventory (d->host, (const char *const *)d->named, SHARED_TIMEOUT, error);

  d->all = first;
  if (first == NULL || !find_machine (d, error) || !host_check_clones (first, NULL, error))
    return NULL;
  mark (d);

  const struct drain at_first = *d;
  for (unsigned int i = 0; i < first->volumes->len; i++)
    if (uses_machine (&at_first, first->volumes->pdata[i]) &&
        !drain_volume (d, first->volumes->pdata[i], error))
      return NULL;
  check_latecomers (d);
  check_snapshots (d);
  resync_check_unseen (d->host, d->all, d->machine);
  note_what_stays (d);
  if (d->request->is_silent != NULL)
    *d->request->is_silent = d->machine == NULL || d->machine->survey == NULL;
  return update_files (d->host, d->later ?: first, error) ? g_strdup (d->address) : NULL;
}

char *
drain_machine (const struct host *host, const struct drain_request *request, char **error)
{
  g_autoptr (GHashTable) failed = g_hash_table_new (g_str_hash, g_str_equal);
  struct drain d = { host, .failed = failed, .request = request };
  char *address = parse_arguments (&d, error) ? drain_volumes (&d, error) : NULL;

  g_clear_pointer (&d.later, inventory_free);
  g_strfreev (d.named);
  return address;
}
