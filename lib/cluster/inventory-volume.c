/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What one volume of an inventory can do: see inventory.h.  These functions do no I/O. */

#include <config.h>

#include <string.h>

#include "cluster/inventory.h"
#include "config/retired.h"
#include "cluster/predecessor.h"
#include "cluster/tombstone.h"
#include "dm-log/log-rivals.h"
#include "dm-log/record.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

/* An earlier leg server tells no id, so only the labels show that two addresses lead to it. */
static bool
is_on (const struct inventory_volume *v, const struct inventory_member *m,
       const struct inventory_machine *machine)
{
  if (machine == NULL)
    return false;
  if (m->place.machine == machine)
    return true;

  const struct survey_replica *r =
    m->is_found && machine->survey != NULL && machine->survey->id == NULL ?
      survey_find (machine->survey, v->name) :
      NULL;
  return r != NULL && replica_equal (&inventory_export (m, r)->report.replica,
                                     &inventory_export (m, m->place.replica)->report.replica);
}

static bool
is_on_any (const struct inventory_volume *v, const struct inventory_member *m,
           const GPtrArray *machines)
{
  for (unsigned int i = 0; machines != NULL && i < machines->len; i++)
    if (is_on (v, m, machines->pdata[i]))
      return true;
  return false;
}

/* The leg that is there to replace LEG; or NULL. */
static const struct inventory_member *
find_successor (const struct inventory_volume *v, const struct inventory_member *leg)
{
  for (unsigned int i = 0; i < v->legs->len; i++)
    if (MEMBER (v->legs, i)->is_found &&
        v->log->super.legs[MEMBER (v->legs, i)->slot].replaces == leg->slot)
      return MEMBER (v->legs, i);
  return NULL;
}

/* A server may end a replace before it notices that WITHOUT are off.  The old leg then leaves, and
 * so does its vote (Q4).
 */
static bool
may_leave (const struct inventory_volume *v, const struct inventory_member *m,
           const GPtrArray *without)
{
  for (unsigned int i = 0; i < v->legs->len && v->server != NULL && without != NULL; i++) {
    const struct inventory_member *leg = MEMBER (v->legs, i), *next = find_successor (v, leg);

    if (next != NULL &&
        (m->slot < 0 ? is_on (v, m, leg->place.machine) : m == leg && is_on_any (v, next, without)))
      return true;
  }
  return false;
}

/* The MEMBERS that count, with a bit for each index. */
static uint64_t
find_counting (const struct inventory_volume *v, const GArray *members, const GPtrArray *without,
               bool only_used)
{
  uint64_t found = 0;

  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = MEMBER (members, i);

    if ((only_used ? m->is_used : m->works) && !is_on_any (v, m, without) &&
        !(only_used && may_leave (v, m, without)))
      found |= UINT64_C (1) << i;
  }
  return found;
}

static unsigned int
count (const struct inventory_volume *v, const GArray *members, const GPtrArray *without,
       bool only_used)
{
  uint64_t slots = 0;
  unsigned int voters = 0;

  for (uint64_t left = find_counting (v, members, without, only_used); left != 0;
       left &= left - 1) {
    const struct inventory_member *m = MEMBER (members, __builtin_ctzll (left));

    if (m->slot < 0) {
      voters++;
      continue;
    }

    const int replaces = v->log->super.legs[m->slot].replaces;
    slots |= UINT64_C (1) << (replaces >= 0 ? replaces : m->slot);
  }
  return voters + __builtin_popcountll (slots);
}

unsigned int
inventory_count (const struct inventory_volume *v, const GArray *members,
                 const struct inventory_machine *without)
{
  g_autoptr (GPtrArray) one = g_ptr_array_new ();

  g_ptr_array_add (one, (void *)without);
  return count (v, members, one, false);
}

/* The voters are in the order of their numbers. */
bool
inventory_are_enough (const struct inventory_volume *v, uint64_t voters)
{
  const struct log_super *super = &v->log->super;
  struct log_voters all = { .all = v->log->voters };
  uint64_t seats = super->move.to != 0 ? super->seats : 0;

  for (unsigned int i = 0; seats != 0; i++, seats &= seats - 1)
    if (!(seats & -seats & (super->move.from | super->move.to)))
      all.staying |= 1UL << i;
  return log_voters_suffice (&all, voters);
}

/* True if the voters apart from those on WITHOUT suffice for a start, which needs no superblock on
 * each (Q4).
 */
static bool
can_start (const struct inventory_volume *v, const GPtrArray *without)
{
  uint64_t voting = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);

    if (m->is_found && !m->place.replica->cannot_store && !is_on_any (v, m, without))
      voting |= UINT64_C (1) << i;
  }
  return inventory_are_enough (v, voting);
}

bool
inventory_has_majority (const struct inventory_volume *v, const struct inventory_machine *without)
{
  g_autoptr (GPtrArray) one = g_ptr_array_new ();

  g_ptr_array_add (one, (void *)without);
  return can_start (v, one);
}

bool
inventory_can_serve (const struct inventory_volume *v, const struct inventory_machine *without)
{
  return inventory_has_majority (v, without) && inventory_count (v, v->legs, without) >= v->quorum;
}

bool
inventory_goes_on (const struct inventory_volume *v, const GPtrArray *without, unsigned int quorum)
{
  const bool has_votes = v->server == NULL ?
                           can_start (v, without) :
                           inventory_are_enough (v, find_counting (v, v->voters, without, true));

  return has_votes && count (v, v->legs, without, true) >= MAX (quorum, v->run_quorum);
}

bool
inventory_is_silent (const struct inventory_volume *v, uint64_t msec)
{
  uint64_t silent = 0;

  for (unsigned int i = 0; i < v->voters->len; i++)
    if (MEMBER (v->voters, i)->is_found &&
        MEMBER (v->voters, i)->place.replica->log.silence >= msec)
      silent |= UINT64_C (1) << i;
  return inventory_are_enough (v, silent);
}

bool
inventory_has_dead_server (const struct inventory_volume *v)
{
  return v->server != NULL && inventory_is_silent (v, predecessor_dead_after_msec (v->log->record));
}

bool
inventory_has_living_server (const struct inventory_volume *v)
{
  return v->server != NULL && !inventory_has_dead_server (v);
}

unsigned int
inventory_damage (const struct inventory_volume *v)
{
  const struct damage_summary *damage = &v->log->super.damage;
  unsigned int kinds = damage->num_skipped > 0 ? 1U << DAMAGE_SKIPPED : 0;

  for (unsigned int i = 0; i < damage->n; i++)
    kinds |= 1U << damage->ranges[i].kind;
  return kinds;
}

bool
inventory_is_certain (const struct inventory_volume *v)
{
  uint64_t found = 0;

  for (unsigned int i = 0; i < v->voters->len; i++)
    found |= (uint64_t)MEMBER (v->voters, i)->is_found << i;
  return inventory_are_enough (v, found);
}

static bool
is_being_filled (const struct log_description *log)
{
  return log != NULL && record_has (log->record, RECORD_CREATE, RECORD_CREATE_BEGUN);
}

static bool
has_destroyed_namesake (const struct survey *survey, const struct survey_replica *r)
{
  GHashTableIter all;
  void *uuid, *text;

  g_hash_table_iter_init (&all, survey->tombstones);
  while (g_hash_table_iter_next (&all, &uuid, &text)) {
    g_autofree char *name = tombstone_name (text, uuid);

    if (g_strcmp0 (name, r->name) == 0 && strcmp (uuid, r->description->uuid) != 0)
      return true;
  }
  return false;
}

/* True if the machine of the voter at PLACE answers, and has nothing of the volume of R.  A volume
 * that IS_COMPLETE may have been served and then have lost that disk, so only another volume of
 * that name, or its tombstone, shows that.
 */
static bool
has_given_up (const struct inventory *all, const char *place, const struct survey_replica *r,
              bool is_complete)
{
  g_autofree char *address = place != NULL ? machine_address_of (place, REPLICA_LOG) : NULL;
  const struct inventory_machine *m = address != NULL ? inventory_machine (all, address) : NULL;

  if (m == NULL || m->survey == NULL)
    return false;

  const struct survey_replica *there = survey_find (m->survey, r->name);

  if (there != NULL && there->hangs)
    return false;

  const char *uuid = there != NULL ? survey_uuid (there) : NULL;

  return uuid != NULL ? strcmp (uuid, r->description->uuid) != 0 :
                        !is_complete || has_destroyed_namesake (m->survey, r);
}

static bool
is_filled (const struct log_description *log)
{
  return !is_being_filled (log);
}

static bool
was_started (const struct log_description *log)
{
  return !record_has (log->record, RECORD_CREATE, NULL);
}

/* True if any log of the volume of R passes the TEST. */
static bool
anywhere (const struct inventory *all, const struct survey_replica *r,
          bool (*test) (const struct log_description *log))
{
  for (unsigned int i = 0; i < all->surveys->len; i++) {
    const struct survey_replica *other = survey_find (all->surveys->pdata[i], r->name);
    const struct log_description *log = other != NULL ? other->description : NULL;

    if (log != NULL && strcmp (log->uuid, r->description->uuid) == 0 && test (log))
      return true;
  }
  return false;
}

bool
inventory_is_remnant (const struct inventory *all, const struct survey_replica *r)
{
  const struct log_description *log = r->description;
  unsigned int gone = 0;

  if (log == NULL || was_started (log) || log->voters == 0 || r->leg.report.in_use ||
      r->log.report.in_use ||
      MAX (r->leg.report.term.number, r->log.report.term.number) > log->term.number ||
      anywhere (all, r, was_started))
    return false;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    gone += log->super.seats >> i & 1 &&
            has_given_up (all, log->places[i], r, anywhere (all, r, is_filled));
  return gone > log->voters / 2;
}

bool
inventory_is_abandoned (const struct inventory_volume *v)
{
  return v->server == NULL && is_being_filled (v->log);
}

bool
inventory_has_member (const struct inventory_volume *v, const struct inventory_machine *m)
{
  bool has = false;

  for (unsigned int i = 0; i < v->voters->len; i++)
    has |= is_on (v, MEMBER (v->voters, i), m);
  for (unsigned int i = 0; i < v->legs->len; i++)
    has |= is_on (v, MEMBER (v->legs, i), m);
  return has;
}

bool
inventory_is_owed_vote (const struct inventory_volume *v, const struct inventory_member *leg)
{
  bool is_owed = retired_owes_vote (v->log->record, v->log->legs[leg->slot].number);

  for (unsigned int i = 0; i < v->voters->len; i++)
    is_owed &= MEMBER (v->voters, i)->place.machine != leg->place.machine;
  return is_owed;
}

bool
inventory_is_whole (const struct inventory_volume *v)
{
  for (unsigned int i = 0; i < v->legs->len; i++)
    if (inventory_is_owed_vote (v, MEMBER (v->legs, i)))
      return false;
  return count (v, v->voters, NULL, true) == v->log->voters &&
         count (v, v->legs, NULL, true) == v->legs->len;
}
