/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/leftovers.h"
#include "cluster/tombstone.h"
#include "host/commands/delete.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

bool
delete_is_possible (const struct inventory_machine *m)
{
  return m->survey->version != NULL && !m->survey->is_read_only;
}

char *
delete_spec (struct inventory_place at, bool is_log)
{
  const struct machine m = { at.machine->address, .options = (char *)"" };

  return machine_spec (&m, at.replica->name, is_log ? REPLICA_LOG : REPLICA_LEG);
}

bool
delete_end_lingering (struct inventory_place at, bool is_log, struct term_report *seen,
                      char **error)
{
  g_autofree char *spec = delete_spec (at, is_log);

  *seen = is_log ? at.replica->log.report : at.replica->leg.report;
  return !seen->in_use || !leftover_may_be_fenced (at.replica) ||
         machine_fence (spec, seen, 0, error);
}

bool
delete_export (const struct host *host, struct inventory_place at, bool is_log,
               const char *tombstone)
{
  const struct survey_export *e = is_log ? &at.replica->log : &at.replica->leg;
  g_autofree char *spec = delete_spec (at, is_log), *why = NULL;
  struct term_report seen;

  if (e->size == 0 || (delete_end_lingering (at, is_log, &seen, &why) &&
                       machine_delete (spec, &seen, tombstone, 0, &why)))
    return true;
  host_fail (host, "%s", why);
  return false;
}

/* Its log goes last, as that shows what it is.  A retired one goes on saying where the voters are.
 * Each leaves a tombstone to show its deletion, but that of a vote must stay.
 */
bool
delete_leftover (const struct host *host, const struct inventory *all, struct inventory_place at)
{
  const char *uuid = survey_uuid (at.replica);
  const struct inventory_volume *v = inventory_volume (all, uuid);
  const char *places[DM_IO_MAX_REGIONS + 1] = { NULL }, **next = places;

  for (unsigned int i = 0; v != NULL && i < v->voters->len; i++)
    next += (*next = MEMBER (v->voters, i)->spec) != NULL;

  const bool keeps_old = leftover_kind (all, at) == LEFTOVER_DESTROYED &&
                         g_hash_table_contains (at.machine->survey->tombstones, uuid);
  g_autofree char *tombstone =
    keeps_old ? g_strdup ("") : tombstone_of_retired (uuid, NULL, places);
  if (!leftover_has_log (all, at))
    return delete_export (host, at, false, leftover_is_beside_vote (all, at) ? "" : tombstone);
  return (!leftover_has_leg (at) || delete_export (host, at, false, "")) &&
         delete_export (host, at, true, tombstone);
}
