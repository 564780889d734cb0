/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "backup/replicas.h"
#include "base/path.h"
#include "config/refuse.h"
#include "host/commands/delete.h"
#include "host/commands/prune.h"
#include "host/machines.h"
#include "offline/offline.h"

#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

/* OLD was a leftover before the logs in ALL were read, and nobody has used it since.  So it has not
 * become a member between the surveys of two machines.
 */
static struct inventory_place
find_unchanged (const struct inventory *all, struct inventory_place old)
{
  const struct inventory_machine *m = inventory_machine (all, old.machine->address);
  const struct survey_replica *r =
    m->survey != NULL ? survey_find (m->survey, old.replica->name) : NULL;

  if (r != NULL && replica_equal (&r->leg.report.replica, &old.replica->leg.report.replica) &&
      replica_equal (&r->log.report.replica, &old.replica->log.report.replica) &&
      leftover_kind (all, (struct inventory_place){ m, r }) != LEFTOVER_NONE)
    return (struct inventory_place){ m, r };
  return (struct inventory_place){ NULL, NULL };
}

static void
note_obstacles (const struct host *host, const struct inventory *all,
                const struct inventory_machine *only)
{
  for (unsigned int i = 0; i < all->strays->len; i++) {
    const struct inventory_place at = PLACE (all->strays, i);
    const char *why = only == NULL || at.machine == only ? leftover_obstacle (all, at) : NULL;

    if (why != NULL)
      host_note (host, "'%s' stays on %s: %s", at.replica->name, at.machine->address, why);
  }
}

/* B10. */
static bool
has_only_snapshot (const struct host *host, const struct inventory *all, struct inventory_place at)
{
  const struct inventory_volume *v = leftover_kind (all, at) == LEFTOVER_RETIRED ?
                                       inventory_volume (all, survey_uuid (at.replica)) :
                                       NULL;
  g_autofree char *name = v != NULL ? replicas_find_only_copy (v, at) : NULL;
  g_autofree char *damaged = v != NULL && name == NULL ? replicas_find_damaged (v, at) : NULL;

  if (name != NULL)
    host_note (
      host,
      "%s on %s stays, as no leg has its snapshot '%s'; copy its directory leg.img" POINTS_FOLDER
      " to a leg, or delete that snapshot",
      at.replica->name, at.machine->address, name);
  if (damaged != NULL)
    host_note (
      host,
      "%s on %s stays, as it may have blocks that the damaged snapshot '%s' lacks; save the "
      "image in its directory leg.img" POINTS_FOLDER ", and then delete that snapshot",
      at.replica->name, at.machine->address, damaged);
  return name != NULL || damaged != NULL;
}

static void
note_silent (const struct host *host, const struct inventory *all)
{
  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (m->survey == NULL)
      host_note (host, "%s; it is left out", m->error.text);
  }
}

void
prune_plan_clear (struct prune_plan *plan)
{
  g_clear_pointer (&plan->leftovers, g_array_unref);
  g_clear_pointer (&plan->all, inventory_free);
}

bool
prune_prepare (const struct host *host, const char *machine, struct prune_plan *plan, char **error)
{
  AUTO_MACHINE named = { .address = NULL };
  const bool is_address = machine != NULL && machine_parse (&named, machine);
  const char *const more[] = { is_address ? named.address : NULL, NULL };
  const struct inventory_machine *only = NULL;

  *plan = (struct prune_plan){ .all = host_inventory (host, more, SHARED_TIMEOUT, error) };
  if (plan->all == NULL ||
      (machine != NULL && !host_find_machine (host, plan->all, machine, &only, error)))
    return false;
  if (machine != NULL && only == NULL)
    return refuse (error, "there is no machine '%s'; 'dmioctl machine list' shows them", machine);
  if (!host_check_clones (plan->all, NULL, error))
    return false;
  if (only == NULL)
    note_silent (host, plan->all);
  else if (only->survey == NULL)
    return refuse (error, "%s", only->error.text);
  note_obstacles (host, plan->all, only);
  plan->leftovers = leftovers_find (plan->all, only);
  return true;
}

void
prune_run (const struct host *host, const struct prune_plan *plan, prune_listener *listener,
           void *context)
{
  if (plan->leftovers->len == 0)
    return;

  g_autoptr (Inventory) all = inventory_take_again (plan->all, SHARED_TIMEOUT);
  for (unsigned int i = 0; i < plan->leftovers->len; i++) {
    const struct inventory_place old = PLACE (plan->leftovers, i), at = find_unchanged (all, old);

    if (at.replica == NULL)
      host_note (host, "%s on %s has changed meanwhile, and stays", old.replica->name,
                 old.machine->address);
    else if (!has_only_snapshot (host, all, at) && delete_leftover (host, all, at))
      listener (context, at, leftover_kind (all, at));
  }
}
