/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "backup/catalog.h"
#include "cluster/machine.h"
#include "config/retired.h"
#include "volume/machines/retire.h"
#include "volume/members/cluster.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define NOTE_SECONDS 1

/* The notes of all voters in use.  The next voters will not have them. */
static char *
read_forgotten (const struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  g_auto (GStrv) entries = retired_entries (record);

  if (*entries == NULL)
    return NULL;

  g_auto (GStrv) voters = dm_log_voter_places (v->log);
  GString *notes = g_string_new (NULL);
  for (char **voter = voters; *voter != NULL; voter++) {
    AUTO_HELD *d = devices_hold_id (v->devices, DEVICE_COPY, *voter);
    g_autofree char *name = machine_volume_of (*voter, REPLICA_LOG);
    g_autofree char *note = name != NULL && d != NULL && !bdev_is_away (d->region.bdev) ?
                              machine_read_note (*voter, NOTE_FORGOTTEN, NOTE_SECONDS) :
                              NULL;

    g_string_append (notes, note ?: "");
  }
  return g_string_free (notes, FALSE);
}

static uint64_t
next_id (const struct record *record)
{
  g_autoptr (GArray) catalog = catalog_read (record);
  uint64_t id = g_get_real_time () / G_TIME_SPAN_MILLISECOND;

  FOR_EACH_SNAPSHOT (e, catalog)
    id = MAX (id, e->id + 1);
  return id;
}

static void
note_debt (const struct volume *v, struct record *record, unsigned int slot)
{
  const unsigned int number = dm_mirror_leg_number (v->mirror, slot);
  const int successor = dm_mirror_find_replacement (v->mirror, slot);
  g_autofree char *to =
    successor >= 0 ? machine_log_of (dm_mirror_leg_id (v->mirror, successor)) : NULL;
  g_autofree char *line =
    g_strdup_printf ("%u %s", number, to == NULL || cluster_has_vote (v->cluster, to) ? "-" : to);

  if (!retired_owes_vote (record, number))
    record_add (record, RECORD_OWED, line);
}

void
retire_record (struct volume *v, const char *location)
{
  g_autofree char *address =
    machine_address_of (location, REPLICA_LEG) ?: machine_address_of (location, REPLICA_LOG);

  if (address == NULL || v->cluster == NULL)
    return;

  g_autofree char *forgotten = read_forgotten (v), *why = NULL;
  g_autofree char *vote = cluster_vote_of (v->cluster, location);
  const int slot = vote != NULL ? dm_mirror_find_leg (v->mirror, location) : -1;
  struct record *record = registry_begin (v->registry);

  if (slot >= 0)
    note_debt (v, record, slot);
  retired_add (record, address, next_id (record));
  retired_forget (record, forgotten);
  if (!registry_end (v->registry, record, &why))
    owner_message (&v->owner,
                   "'dmioctl machine prune' may need the address %s to find the replica there: %s",
                   address, why);
}

/*----------------------------------------------------------------------
 * Legs that stay after all
 */

static bool
is_witness (const struct volume *v, const char *place)
{
  struct dm_log_leg leg;

  for (unsigned int slot = 0; dm_log_next_leg (v->log, &slot, &leg); slot++) {
    g_autofree char *vote = machine_log_of (leg.id);

    if (g_strcmp0 (vote, place) == 0)
      return false;
  }
  return cluster_has_vote (v->cluster, place);
}

/* The voter in whose place a leg gets its vote back, or NULL.  That is the leg's SUCCESSOR, unless
 * that is -1; or the TAKER of its vote, if that is left as a witness; or a lost witness, if one
 * more voter would make their number even.
 */
static char *
find_donor (const struct volume *v, int successor, const char *taker)
{
  if (successor >= 0)
    return cluster_vote_of (v->cluster, dm_mirror_leg_id (v->mirror, successor));
  if (is_witness (v, taker))
    return g_strdup (taker);
  if (dm_log_voters (v->log) % 2 == 0)
    return NULL;

  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  AUTO_MEMBER witness = { .log = NULL };

  dm_mirror_get_status (v->mirror, status);

  g_autofree char *address = cluster_lost_witness (v->cluster, status);

  dm_mirror_status_clear (status);
  if (address != NULL)
    cluster_parse (v->cluster, address, &witness);
  return g_steal_pointer (&witness.log);
}

/* True if the leg of this LINE is owed no vote any more.  The first attempt that fails sets
 * *CONCERN. */
static bool
return_vote (struct volume *v, const char *line, char **concern)
{
  g_auto (GStrv) words = g_strsplit (line, " ", 2);
  const int slot = *words != NULL ? dm_mirror_find_leg (v->mirror, words[0]) : -1;
  g_autofree char *to = slot >= 0 ? machine_log_of (dm_mirror_leg_id (v->mirror, slot)) : NULL;

  if (to == NULL)
    return true;

  const struct dm_mirror_slots slots = dm_mirror_get_slots (v->mirror);
  const unsigned long working = slots.in_sync & slots.answering;
  const int successor = dm_mirror_find_replacement (v->mirror, slot);
  struct dm_log_leg leg;

  dm_log_get_leg (v->log, slot, &leg);
  if (leg.replaces >= 0) /* it gets a vote when its replace ends */
    return true;
  if (cluster_has_vote (v->cluster, to))
    return successor < 0; /* an interrupted move may still take it */
  if (!(working & 1UL << slot) || (successor >= 0 && working & 1UL << successor))
    return false;

  g_autofree char *from = find_donor (v, successor, words[1]), *why = NULL;
  struct command_context nobody = { .remarks = NULL };

  if (cluster_pass_vote (v->cluster, from, to, &nobody, &why))
    owner_message (&v->owner, "%s has a vote again, since its leg stays", to);
  else if (*concern == NULL)
    *concern = g_strdup_printf ("%s has not got its vote back yet: %s", to, why);
  return why == NULL && successor < 0;
}

static void
forget_debt (struct volume *v, const char *line)
{
  struct record *record = registry_begin (v->registry);
  g_autofree char *why = NULL;

  record_remove (record, RECORD_OWED, line);
  if (!registry_end (v->registry, record, &why))
    owner_debug (&v->owner, "%s", why);
}

static char **
list_owed (const struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);

  return record_values (record, RECORD_OWED);
}

bool
retire_return_votes (struct volume *v)
{
  g_auto (GStrv) owed = dm_log_voters (v->log) != 0 && !v->params.readonly ? list_owed (v) : NULL;
  g_autofree char *concern = NULL;
  bool is_left = false;

  if (owed == NULL || *owed == NULL)
    return false;
  if (v->cluster == NULL || !dm_log_may_read (v->log, 0, 0) || legs_are_changing (v->legs) ||
      pthread_mutex_trylock (&v->removal_lock) != 0)
    return true;
  for (char **line = owed; *line != NULL; line++)
    if (return_vote (v, *line, &concern))
      forget_debt (v, *line);
    else
      is_left = true;
  pthread_mutex_unlock (&v->removal_lock);
  dm_mirror_set_concern (v->mirror, DM_MIRROR_VOTE_OWED, concern);
  return is_left;
}
