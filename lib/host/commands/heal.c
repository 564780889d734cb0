/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Any server resyncs its volume by itself, so a stopped volume only needs one. */

#include <config.h>

#include <string.h>

#include "backup/replicas.h"
#include "base/clock.h"
#include "cluster/rebuild/rebuild.h"
#include "cluster/room.h"
#include "config/dictionary.h"
#include "config/refuse.h"
#include "dm-log/record.h"
#include "host/commands/announce.h"
#include "host/commands/heal.h"
#include "host/commands/rebuilds.h"
#include "host/former.h"
#include "host/machines.h"
#include "offline/offline.h"

/* A server gives a leg its vote back within seconds, if it can. */
#define VOTE_NSEC (60 * NSEC_PER_SEC)

struct lack {
  const struct inventory_machine *silent; /* the machine of a member that does not work; or NULL */
  const struct inventory_machine *unwritable; /* the same, if that answers but cannot store */
  bool can_resync;   /* such a member is on a machine that answers, and has room */
  const char *other; /* the SPEC of a member that is not on a machine; or NULL */
  /* Of struct inventory_member.  A server waits for that room, so nothing there is awaited. */
  const GPtrArray *without_room;
  GPtrArray *absent; /* likewise, the members on silent and unwritable machines */
};

/* The legs of V for which their machines have no room. */
static GPtrArray *
find_without_room (const struct inventory_volume *v)
{
  GPtrArray *without_room = g_ptr_array_new ();

  for (unsigned int i = 0; i < v->legs->len; i++) {
    struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);

    if (!room_can_resync (v, leg))
      g_ptr_array_add (without_room, leg);
  }
  return without_room;
}

static bool
has_member_at (const GPtrArray *members, const char *address)
{
  for (unsigned int i = 0; address != NULL && i < members->len; i++) {
    const struct inventory_member *m = members->pdata[i];

    if (g_strcmp0 (m->address, address) == 0)
      return true;
  }
  return false;
}

static bool
cannot_store (struct inventory_place at)
{
  return at.replica != NULL ? at.replica->cannot_store :
                              at.machine != NULL && at.machine->survey->cannot_store;
}

static void
find_lack (const GArray *members, struct lack *lack)
{
  for (unsigned int i = 0; i < members->len; i++) {
    struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (m->spec != NULL && m->address == NULL)
      lack->other = m->spec;
    else if (!m->works && m->place.machine != NULL && m->place.machine->survey == NULL) {
      lack->silent = m->place.machine;
      g_ptr_array_add (lack->absent, m);
    }
    else if (cannot_store (m->place)) {
      lack->unwritable = m->place.machine;
      g_ptr_array_add (lack->absent, m);
    }
    else if (!m->works && !has_member_at (lack->without_room, m->address))
      lack->can_resync = true;
  }
}

static bool
is_complete (GVariant *status, const void *unused)
{
  g_autoptr (GVariant) health = value_get_object (status, "health");

  return value_get_bool (health, "complete");
}

static bool
is_awaited (const struct lack *lack, GVariant *member, const char *key, const char *role)
{
  const char *spec = value_get_string (member, key);
  g_autofree char *address = spec != NULL ? machine_address_of (spec, role) : NULL;

  return address != NULL && !has_member_at (lack->without_room, address) &&
         !has_member_at (lack->absent, address);
}

static bool
is_complete_on_machines (GVariant *status, const void *lack)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");
  g_autoptr (GPtrArray) copies = value_get_list (log, "places");

  for (unsigned int i = 0; i < legs->len; i++)
    if (is_awaited (lack, legs->pdata[i], "spec", REPLICA_LEG) &&
        g_strcmp0 (value_get_string (legs->pdata[i], "state"), "in sync") != 0)
      return false;
  for (unsigned int i = 0; i < copies->len; i++)
    if (is_awaited (lack, copies->pdata[i], "place", REPLICA_LOG) &&
        !value_get_bool (copies->pdata[i], "in_use"))
      return false;
  return true;
}

static bool
refuse_other (const struct lack *lack, char **error)
{
  return refuse (error,
                 "%s is not on a machine, and is left alone; to check or resync it, start the "
                 "volume on the host that has it",
                 lack->other);
}

static bool
refuse_full (const struct lack *lack, char **error)
{
  const struct inventory_member *leg = lack->without_room->pdata[0];

  return refuse (error,
                 "%s has too little free space for its leg; make room there, or "
                 "use 'dmioctl machine drain'",
                 leg->place.machine->address);
}

static bool
refuse_absent (const struct lack *lack, char **error)
{
  if (lack->unwritable != NULL)
    return refuse (error, "%s cannot write to its disk; mend that, or use 'dmioctl machine drain'",
                   lack->unwritable->address);
  return refuse (error, "%s; bring that machine back, or use 'dmioctl machine drain'",
                 lack->silent->error.text);
}

static bool
snapshots_need_server (const struct inventory_volume *v)
{
  return replicas_differ_from_catalog (v) || replicas_may_mend_snapshot (v);
}

static bool
is_whole (const struct inventory_volume *v)
{
  return inventory_is_whole (v) && !snapshots_need_server (v);
}

/* A server that runs may not have noticed what its snapshots lack. */
static struct callee *
open_server (const struct host *host, const struct inventory_volume *v, char **error)
{
  g_autoptr (Callee) c = callee_open (host, v, error);
  g_autoptr (GVariant) status =
    c != NULL && snapshots_need_server (v) ? callee_call (c, "snapshot_list", NULL, error) : NULL;

  return *error == NULL ? g_steal_pointer (&c) : NULL;
}

struct debt {
  const char *address; /* of the leg that is owed a vote */
  uint64_t until;
};

static bool
has_entry_at (GVariant *object, const char *list, const char *key, const char *role,
              const char *address)
{
  g_autoptr (GPtrArray) entries = value_get_list (object, list);

  for (unsigned int i = 0; i < entries->len; i++) {
    g_autofree char *at =
      machine_address_of (value_get_string (entries->pdata[i], key) ?: "", role);

    if (g_strcmp0 (at, address) == 0)
      return true;
  }
  return false;
}

/* The leg has its vote, or has left after all; or the time is over. */
static bool
is_settled (GVariant *status, const void *debt)
{
  const struct debt *d = debt;
  g_autoptr (GVariant) log = value_get_object (status, "log");

  return clock_now () >= d->until ||
         !has_entry_at (status, "legs", "spec", REPLICA_LEG, d->address) ||
         (has_entry_at (log, "places", "place", REPLICA_LOG, d->address) &&
          is_complete (status, NULL));
}

static bool
await_votes (struct callee *c, const struct inventory_volume *v, char **error)
{
  for (unsigned int i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);
    const struct debt debt = { leg->address, clock_now () + VOTE_NSEC };

    if (inventory_is_owed_vote (v, leg) && !resync_await (c, is_settled, &debt, error))
      return false;
    if (clock_now () >= debt.until)
      return refuse (error,
                     "%s does not get its vote back; use 'dmioctl add %s" MACHINE_WITNESS "'",
                     leg->address, leg->address);
  }
  return true;
}

static bool
heal (const struct host *host, const struct inventory_volume *v, char **error)
{
  g_autoptr (GPtrArray) without_room = find_without_room (v), absent = g_ptr_array_new ();
  struct lack lack = { .without_room = without_room, .absent = absent };

  find_lack (v->legs, &lack);
  find_lack (v->voters, &lack);
  if (lack.unwritable != NULL && !lack.can_resync)
    return refuse_absent (&lack, error);
  if (!resync_is_possible (v, error))
    return false;
  if (without_room->len > 0 && !lack.can_resync)
    return refuse_full (&lack, error);
  if (lack.silent != NULL && !lack.can_resync)
    return refuse_absent (&lack, error);
  if (lack.other != NULL && !lack.can_resync && v->server == NULL)
    return refuse_other (&lack, error);

  g_autoptr (Callee) c = open_server (host, v, error);
  if (c != NULL && without_room->len > 0)
    return resync_await (c, is_complete_on_machines, &lack, error) && refuse_full (&lack, error);
  if (c != NULL && absent->len > 0 && !rebuild_is_running (v))
    return resync_await (c, is_complete_on_machines, &lack, error) && refuse_absent (&lack, error);
  if (c != NULL && lack.other != NULL && callee_is_own (c))
    return resync_await (c, is_complete_on_machines, &lack, error) && refuse_other (&lack, error);
  return c != NULL && resync_await (c, is_complete, NULL, error) && await_votes (c, v, error);
}

/* A server goes on using files that were deleted, so the machines have the last word (Q16). */
static bool
confirm (const GArray *members, char **error)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (m->place.machine != NULL && m->place.machine->survey != NULL && !m->works)
      return refuse (error,
                     "its server misses nothing, but %s has no working %s of it; see 'dmioctl "
                     "machine list', and use 'dmioctl restart' where it is served",
                     m->place.machine->address, m->slot >= 0 ? "leg" : "log");
  }
  return true;
}

/* Former machines are waited for only if they may have the last copy of a snapshot. */
static void
seek_snapshots (struct inventory *all)
{
  bool is_needed = false;

  for (unsigned int i = 0; all != NULL && i < all->volumes->len && !is_needed; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    g_auto (GStrv) former = former_addresses (all, v->uuid);

    is_needed = *former != NULL && replicas_have_lost_snapshot (v);
  }
  if (is_needed)
    former_ask (all, NULL);
}

/* A volume may have been started or stopped while the one before it was healed. */
static bool
heal_if_needed (const struct host *host, const struct inventory *all,
                const struct inventory_volume *was, bool is_stale,
                const struct rebuilds_outcome *rebuilt, const struct heal_request *request,
                char **error)
{
  g_autoptr (Inventory) now = is_stale ? host_inventory (host, NULL, SHARED_TIMEOUT, error) : NULL;

  seek_snapshots (now);

  const struct inventory_volume *v = now != NULL ? inventory_volume (now, was->uuid) : was;
  g_autofree char *why = NULL;

  if (is_stale && now == NULL)
    return false;
  if (v == NULL)
    refuse (&why, "it is not found any more; see 'dmioctl machine list'");
  else if (rebuilt->error != NULL)
    refuse (&why, "%s", rebuilt->error);
  else if (!is_whole (v) && heal (host, v, &why) && replicas_lack_snapshot (v))
    refuse (&why, "a leg lacks a snapshot; see whether its machine has room, and this release");
  if (why != NULL && rebuilt->rest != NULL)
    refuse (&why, "%s; %s", why, rebuilt->rest);

  /* The resync may have lost blocks, or found some. */
  g_autoptr (Inventory) after = v != NULL && why == NULL && !is_whole (v) ?
                                  inventory_take_again (now ?: all, SHARED_TIMEOUT) :
                                  NULL;

  if (after != NULL) {
    v = inventory_volume (after, was->uuid) ?: v;
    if (confirm (v->legs, &why))
      confirm (v->voters, &why);
  }

  const bool has_lost = resync_note_lost_blocks (host, v);
  request->listener (
    request->context,
    &(struct resync_outcome){ was, has_lost ? OUTCOME_ALL_COPIES : OUTCOME_WHOLE, .error = why });
  return true;
}

/* True if a server that is started now would give V something that it lacks. */
static bool
is_resync_due (const struct inventory_volume *v)
{
  g_autofree char *why = NULL;
  g_autoptr (GPtrArray) without_room = find_without_room (v), absent = g_ptr_array_new ();
  struct lack lack = { .without_room = without_room, .absent = absent };

  if (!resync_is_possible (v, &why))
    return false;
  for (unsigned int i = 0; i < v->log->num_legs; i++)
    if (v->log->legs[i].state == DM_LOG_FAILED)
      return false;
  find_lack (v->legs, &lack);
  find_lack (v->voters, &lack);
  return lack.can_resync || rebuild_is_running (v) ||
         (inventory_is_whole (v) && replicas_differ_from_catalog (v));
}

static bool
is_wanted (const struct host *host, const struct heal_request *request, bool is_scheduled,
           const struct inventory_volume *v, const struct rebuilds_outcome *rebuilt)
{
  if (request->name != NULL && strcmp (v->name, request->name) != 0)
    return false;
  if (rebuilt->error != NULL || (rebuilt->has_acted && inventory_is_whole (v)))
    return true;
  if (is_scheduled)
    return rebuilds_may_take (host, v) && (rebuilt->is_overdue || is_resync_due (v));
  return request->name != NULL ||
         (!is_whole (v) && !record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN));
}

static bool
heal_wanted (const struct host *host, const struct heal_request *request, bool is_scheduled,
             struct heal_result *result, char **error)
{
  const char *name = request->name;
  g_autoptr (Inventory) all = host_inventory (host, NULL, SHARED_TIMEOUT, error);

  *result = (struct heal_result){ .volumes = 0 };
  if (all == NULL)
    return false;
  if (all->machines->len == 0 && !is_scheduled)
    return refuse (error, "this host knows no machine; 'dmioctl machine add nbds://HOST' adds one");
  announce_pass_on (host, all);

  g_autoptr (GHashTable) rebuilds = rebuilds_run (host, &all, name, error);
  if (rebuilds == NULL)
    return false;
  seek_snapshots (all);
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    const struct rebuilds_outcome none = { .has_acted = false };
    const struct rebuilds_outcome *rebuilt = g_hash_table_lookup (rebuilds, v->uuid) ?: &none;

    if (is_wanted (host, request, is_scheduled, v, rebuilt)) {
      if (!heal_if_needed (host, all, v, result->volumes++ > 0, rebuilt, request, error))
        return false;
    }
    else if (name == NULL && !is_scheduled)
      result->others_have_lost |= resync_note_lost_blocks (host, v);
  }
  if (is_scheduled)
    return true;
  if (name != NULL && result->volumes == 0)
    return refuse (error, "no machine that answers has a volume '%s'; see 'dmioctl list'", name);
  if (name == NULL)
    result->has_seen_all = resync_check_silent (host, all);
  return true;
}

bool
heal_volumes (const struct host *host, const struct heal_request *request,
              struct heal_result *result, char **error)
{
  return heal_wanted (host, request, false, result, error);
}

bool
heal_scheduled (const struct host *host, const struct heal_request *request,
                struct heal_result *result, char **error)
{
  return heal_wanted (host, request, true, result, error);
}
