/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "cluster/leftovers.h"
#include "cluster/tombstone.h"
#include "config/retired.h"
#include "dm-log/record.h"
#include "inspect/identity.h"

/* True if E does not exist, or has a label of the volume. */
static bool
is_of (const struct survey_export *e, bool is_log, const char *uuid)
{
  char use[REPLICA_USE];

  replica_set_use (use, is_log, uuid);
  return e->size == 0 || (e->report.replica.id != 0 && strcmp (e->report.replica.use, use) == 0);
}

/* A replace leaves such an export if it ends early. */
static bool
is_unused (const struct survey_export *e)
{
  return e->size > 0 && e->report.replica.id == 0 && e->report.term.number == 0 &&
         !e->report.in_use;
}

/* Files that were copied have no label and no term either, but have data. */
static bool
is_all_of (struct inventory_place at, const char *uuid)
{
  const struct survey_replica *r = at.replica;
  const bool has_empty_leg =
    at.machine->survey->version != NULL && is_unused (&r->leg) && r->leg.used == 0;

  return (is_of (&r->leg, false, uuid) || has_empty_leg) &&
         (is_of (&r->log, true, uuid) || (is_unused (&r->log) && r->description == NULL));
}

/* True if a replace has ended before its resync began.  An earlier leg server does not tell what is
 * allocated.
 */
static bool
is_unwritten (struct inventory_place at)
{
  const struct survey_replica *r = at.replica;

  return at.machine->survey->version != NULL && r->leg.used == 0 &&
         (r->log.size == 0 || is_unused (&r->log) || is_unused (&r->leg));
}

static bool
is_voter (const struct inventory_volume *v, const struct survey_replica *r)
{
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    if (m->is_found && m->place.replica == r)
      return true;
  }
  return false;
}

bool
leftover_is_beside_vote (const struct inventory *all, struct inventory_place at)
{
  const char *uuid = at.replica != NULL ? survey_uuid (at.replica) : NULL;
  const struct inventory_volume *v = uuid != NULL ? inventory_volume (all, uuid) : NULL;

  return v != NULL && is_voter (v, at.replica);
}

bool
leftover_has_leg (struct inventory_place at)
{
  return at.replica->leg.size > 0 && at.replica->leg.report.replica.id != 0;
}

bool
leftover_has_log (const struct inventory *all, struct inventory_place at)
{
  return at.replica->log.size > 0 && at.replica->log.report.replica.id != 0 &&
         !leftover_is_beside_vote (all, at);
}

/* A clone of a leg counts as that leg.  One that is recorded without its label, and was not found,
 * can be anywhere.
 */
static bool
may_be_leg (const struct inventory_volume *v, const struct survey_replica *r)
{
  for (unsigned int i = 0; i < v->legs->len && r->leg.size > 0; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);

    if (leg->address == NULL)
      continue;
    if (leg->place.replica == r)
      return true;

    const struct identity known = identity_parse (v->log->legs[leg->slot].names.identity);
    const struct identity there = identity_of_export (leg->spec, 0, r->leg.report.replica.id);
    if (identity_is_replica (&known) ? identity_is_same (&known, &there) : !leg->is_found)
      return true;
  }
  return false;
}

static bool
is_spare (const struct inventory *all, const struct inventory_volume *v, struct inventory_place at)
{
  g_auto (GStrv) spares = record_values (v->log->record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    g_autofree char *address = machine_address_of (*spare, REPLICA_LEG);

    if (inventory_machine (all, address != NULL ? address : *spare) == at.machine)
      return true;
  }
  return false;
}

/* True if a majority of the voters has the members that the newest copy of the log has. */
static bool
is_committed (const struct inventory_volume *v)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);
    const struct log_description *d = m->is_found ? m->place.replica->description : NULL;

    n += d != NULL && d->super.seats == v->log->super.seats &&
         log_description_knows_no_more (v->log, d);
  }
  return n > v->log->voters / 2;
}

/* True if R has changes that V has not. */
static bool
is_split (const struct inventory_volume *v, const struct survey_replica *r)
{
  if (r->description == NULL)
    return false;

  g_autofree char *epoch = g_strdup_printf ("%" PRIu64, r->description->super.epoch);
  return g_strcmp0 (g_hash_table_lookup (r->notes, NOTE_SPLIT_BRAIN), epoch) == 0 ||
         !log_description_knows_no_more (r->description, v->log);
}

/* Nothing shows the age of a leg that has lost its log, unless the record lists it (L8). */
static bool
has_unknown_age (const struct inventory *all, const struct inventory_volume *v,
                 struct inventory_place at)
{
  if (at.replica->log.size > 0 || is_unwritten (at))
    return false;

  g_auto (GStrv) entries = retired_entries (v->log->record);
  for (char **entry = entries; *entry != NULL; entry++)
    if (inventory_machine (all, retired_address (*entry)) == at.machine)
      return g_hash_table_contains (at.replica->notes, NOTE_SPLIT_BRAIN);
  return true;
}

/* A witness has only what its log shows.  It may obey a claimant that has never committed. */
static bool
is_log_retired (const struct inventory_volume *v, const struct survey_replica *r)
{
  const struct log_description *own = r->description;
  const struct term *last = own != NULL && r->leg.size == 0 ? &own->term : &r->log.report.term;

  return last->number <= v->log->term.number &&
         (own == NULL || (own->copy >= 0 && !(v->log->super.seats >> own->copy & 1)));
}

/* Of a voter, this judges only the leg. */
static bool
is_retired (const struct inventory *all, const struct inventory_volume *v,
            struct inventory_place at)
{
  const struct survey_replica *r = at.replica;

  if (strcmp (r->name, v->name) != 0 || v->log->lacks_names || v->log->super.seats == 0 ||
      r->leg.report.term.number > v->log->term.number || may_be_leg (v, r) || is_split (v, r))
    return false;
  return (is_voter (v, r) ? leftover_has_leg (at) : is_log_retired (v, r)) &&
         !has_unknown_age (all, v, at) && !is_spare (all, v, at) && is_committed (v);
}

static bool
is_stray (const struct inventory *all, const struct survey_replica *r)
{
  for (unsigned int i = 0; i < all->strays->len; i++)
    if (g_array_index (all->strays, struct inventory_place, i).replica == r)
      return true;
  return false;
}

static bool
is_in_use (const struct survey_replica *r)
{
  return r->leg.report.in_use || r->log.report.in_use;
}

static bool
has_other_user (const struct survey_export *e, const struct term *term)
{
  return e->report.in_use && strcmp (e->report.term.owner, term->owner) != 0;
}

bool
leftover_may_be_fenced (const struct survey_replica *r)
{
  const struct log_description *own = r->description;

  return own != NULL && own->voters != 0 && !has_other_user (&r->leg, &own->term) &&
         !has_other_user (&r->log, &own->term);
}

/* The UUID of the volume that all of the replica AT was of, if no volume counts it; else NULL. */
static const char *
stray_of (const struct inventory *all, struct inventory_place at)
{
  const struct survey_replica *r = at.replica;
  const char *uuid = r != NULL && !r->hangs && is_stray (all, r) ? survey_uuid (r) : NULL;

  return uuid != NULL && is_all_of (at, uuid) ? uuid : NULL;
}

/* The same if no server uses it either. */
static const char *
idle_stray_of (const struct inventory *all, struct inventory_place at)
{
  return at.replica != NULL && !is_in_use (at.replica) ? stray_of (all, at) : NULL;
}

bool
leftover_is_retired (const struct inventory *all, struct inventory_place at)
{
  const char *uuid = stray_of (all, at);
  const struct inventory_volume *v = uuid != NULL ? inventory_volume (all, uuid) : NULL;

  return v != NULL && is_retired (all, v, at);
}

/* True if AT may have the only right copy of a block of V. */
static bool
may_mend (const struct inventory_volume *v, struct inventory_place at)
{
  return at.replica->leg.size > 0 && !is_unwritten (at) &&
         inventory_damage (v) & ~(1U << DAMAGE_REPAIRABLE);
}

/* The volume that has had AT, and now counts at most its vote; or NULL. */
static const struct inventory_volume *
former_volume (const struct inventory *all, struct inventory_place at)
{
  const char *uuid = at.replica != NULL ? survey_uuid (at.replica) : NULL;
  const struct inventory_volume *v = uuid != NULL ? inventory_volume (all, uuid) : NULL;

  if (v == NULL || at.replica->hangs || strcmp (at.replica->name, v->name) != 0)
    return NULL;
  if (is_voter (v, at.replica))
    return leftover_has_leg (at) && !may_be_leg (v, at.replica) ? v : NULL;
  return is_stray (all, at.replica) ? v : NULL;
}

/* Why the retired replica AT has to stay; or NULL. */
static const char *
find_need (const struct inventory_volume *v, struct inventory_place at)
{
  if (!inventory_is_whole (v))
    return "it is retired, but its volume is not whole and may need its data; see 'dmioctl list', "
           "and bring back or replace what is missing";
  if (may_mend (v, at))
    return "it is retired, but may have the only right copy of blocks that its volume lists as "
           "damaged; 'dmioctl create NEW --salvage --from' with its export NAME/leg saves its "
           "data, and it is deleted when those blocks have been written again";
  if (is_voter (v, at.replica) ? at.replica->leg.report.in_use : is_in_use (at.replica))
    return "it is retired, but a server still has a connection to it; try again in a few minutes";
  return NULL;
}

static bool
is_destroyed (const struct inventory *all, struct inventory_place at)
{
  const struct survey_replica *r = at.replica;
  const char *uuid = stray_of (all, at);

  if (uuid == NULL || (is_in_use (r) && !leftover_may_be_fenced (r)))
    return false;
  if (inventory_is_remnant (all, r))
    return true;

  g_autofree char *destroyed = r->description == NULL && inventory_volume (all, uuid) == NULL ?
                                 tombstone_ended (all->surveys, uuid) :
                                 tombstone_destroyed (all->surveys, uuid, r->description);
  return g_strcmp0 (destroyed, r->name) == 0;
}

enum leftover_kind
leftover_kind (const struct inventory *all, struct inventory_place at)
{
  if (is_destroyed (all, at))
    return LEFTOVER_DESTROYED;

  const struct inventory_volume *v = former_volume (all, at);
  return v != NULL && is_all_of (at, v->uuid) && is_retired (all, v, at) &&
             find_need (v, at) == NULL ?
           LEFTOVER_RETIRED :
           LEFTOVER_NONE;
}

bool
leftover_has_unknown_user (const struct inventory *all, struct inventory_place at)
{
  return is_in_use (at.replica) && !leftover_is_retired (all, at) &&
         leftover_kind (all, at) == LEFTOVER_NONE;
}

bool
leftover_may_rejoin (const struct inventory *all, const struct inventory_volume *v,
                     struct inventory_place at)
{
  return g_strcmp0 (idle_stray_of (all, at), v->uuid) == 0 && is_retired (all, v, at) &&
         inventory_count (v, v->legs, NULL) > 0 && !may_mend (v, at);
}

const char *
leftover_obstacle (const struct inventory *all, struct inventory_place at)
{
  const struct inventory_volume *v = former_volume (all, at);

  if (v == NULL || leftover_kind (all, at) != LEFTOVER_NONE)
    return NULL;
  if (is_split (v, at.replica))
    return "it has changes that its volume has not (split brain); save them with 'dmioctl create "
           "NEW --from', or give them up by removing its directory there";
  if (!is_committed (v))
    return "no majority of the voters of its volume says that it is retired; see 'dmioctl list'";
  if (is_spare (all, v, at))
    return "its machine is a spare of its volume; first use 'dmioctl spare remove'";
  if (is_all_of (at, v->uuid) && is_retired (all, v, at))
    return find_need (v, at);
  return "its volume does not use it, but nothing shows that its data is older; save that with "
         "'dmioctl create NEW --from', or give it up by removing its leg.img there";
}

const char *
leftover_why_kept (const struct inventory *all, struct inventory_place at)
{
  const char *uuid = survey_uuid (at.replica);
  const struct inventory_volume *v = uuid != NULL ? inventory_volume (all, uuid) : NULL;

  if (former_volume (all, at) != NULL)
    return leftover_obstacle (all, at);
  if (v != NULL && v->rescued_as != NULL && !is_stray (all, at.replica))
    return "its volume was rescued, but it may have writes that the new one lacks; see 'dmioctl "
           "status --check'";
  if (uuid == NULL || !is_stray (all, at.replica) || is_destroyed (all, at))
    return NULL;
  return "it is no member of a volume that is known; use 'dmioctl machine add' for the other "
         "machines of its volume, or remove its directory there if no mirror needs it";
}

const char *
leftover_kind_name (enum leftover_kind kind)
{
  return kind == LEFTOVER_RETIRED ? "retired" : kind == LEFTOVER_DESTROYED ? "destroyed" : NULL;
}

GArray *
leftovers_find (const struct inventory *all, const struct inventory_machine *m)
{
  GArray *found = g_array_new (FALSE, FALSE, sizeof (struct inventory_place));

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *each = all->machines->pdata[i];

    if (each->survey == NULL || (m != NULL && each != m))
      continue;
    for (unsigned int k = 0; k < each->survey->replicas->len; k++) {
      const struct inventory_place at = { each, each->survey->replicas->pdata[k] };

      if (leftover_kind (all, at) != LEFTOVER_NONE)
        g_array_append_val (found, at);
    }
  }
  return found;
}
