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
#include "host/former.h"
#include "host/machines.h"
#include "host/unseen.h"
#include "offline/offline.h"

#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

/* An inventory justifies a deletion for so long, as the volume may lose a leg meanwhile. */
#define FRESH_USEC (2 * G_TIME_SPAN_SECOND)

struct pruning {
  const struct host *host;
  struct inventory *all;
  int64_t taken_at;
};

/* Each new connection raises the count of its term. */
static bool
is_untouched (const struct term_report *now, const struct term_report *was)
{
  return replica_equal (&now->replica, &was->replica) && now->term.number == was->term.number &&
         now->term.count <= was->term.count;
}

/* OLD was a leftover before the logs in ALL were read, and nobody has used it since.  So it has not
 * become a member between the surveys of two machines.
 */
static struct inventory_place
find_unchanged (const struct inventory *all, struct inventory_place old)
{
  const struct inventory_machine *m = inventory_machine (all, old.machine->address);
  const struct survey_replica *r =
    m != NULL && m->survey != NULL ? survey_find (m->survey, old.replica->name) : NULL;
  const struct inventory_place at = { m, r };

  if (r != NULL && is_untouched (&r->leg.report, &old.replica->leg.report) &&
      (leftover_is_beside_vote (all, at) ||
       is_untouched (&r->log.report, &old.replica->log.report)) &&
      leftover_kind (all, at) != LEFTOVER_NONE)
    return at;
  return (struct inventory_place){ NULL, NULL };
}

/* Returns their number. */
static unsigned int
note_obstacles (const struct host *host, const struct inventory *all,
                const struct inventory_machine *m)
{
  unsigned int n = 0;

  for (unsigned int i = 0; m->survey != NULL && i < m->survey->replicas->len; i++) {
    const struct inventory_place at = { m, m->survey->replicas->pdata[i] };
    const char *why = leftover_why_kept (all, at);

    if (why != NULL)
      host_note (host, "'%s' stays on %s: %s", at.replica->name, m->address, why);
    n += why != NULL;
  }
  return n;
}

/* B10. */
static bool
has_only_snapshot (const struct host *host, const struct inventory *all, struct inventory_place at)
{
  const struct inventory_volume *v = leftover_kind (all, at) == LEFTOVER_RETIRED ?
                                       inventory_volume (all, survey_uuid (at.replica)) :
                                       NULL;
  g_autofree char *name = v != NULL ? replicas_find_only_copy (v, at) : NULL;
  g_autofree char *damaged =
    v != NULL && name == NULL ? replicas_find_damaged (v, at, false) : NULL;

  if (name != NULL)
    host_note (host,
               "%s on %s stays, as no leg has its snapshot '%s'; use 'dmioctl heal' to copy that, "
               "or delete it",
               at.replica->name, at.machine->address, name);
  if (damaged != NULL)
    host_note (host,
               "%s on %s stays, as it may have blocks that the damaged snapshot '%s' lacks; if a "
               "scrub does not mend that, save the image in its directory leg.img" POINTS_FOLDER
               ", and then delete that snapshot",
               at.replica->name, at.machine->address, damaged);
  return name != NULL || damaged != NULL;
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
  if (plan->all == NULL)
    return false;
  if (!is_address)
    former_ask (plan->all, NULL);
  if (machine != NULL && !host_find_machine (host, plan->all, machine, &only, error))
    return false;
  if (machine != NULL && only == NULL)
    return refuse (error, "there is no machine '%s'; 'dmioctl machine list' shows them", machine);
  if (!host_check_clones (plan->all, NULL, error))
    return false;
  if (only != NULL && only->survey == NULL)
    return refuse (error, "%s", only->error.text);
  plan->unseen = unseen_report (host, plan->all, only);
  plan->unseen += former_report_blank (host, plan->all, NULL, only);
  for (unsigned int i = 0; i < plan->all->machines->len; i++)
    if (only == NULL || only == plan->all->machines->pdata[i])
      plan->kept += note_obstacles (host, plan->all, plan->all->machines->pdata[i]);
  plan->leftovers = leftovers_find (plan->all, only);
  return true;
}

static void
refresh (struct pruning *p)
{
  g_autoptr (Inventory) old = p->all;

  p->all = inventory_take_again (old, SHARED_TIMEOUT);
  p->taken_at = g_get_monotonic_time ();
}

/* Set *AT to the leftover OLD as it is now.  False after a note. */
static bool
find_again (struct pruning *p, struct inventory_place old, struct inventory_place *at)
{
  if (g_get_monotonic_time () - p->taken_at > FRESH_USEC)
    refresh (p);
  *at = find_unchanged (p->all, old);
  if (at->replica == NULL)
    host_note (p->host, "%s on %s has changed meanwhile, and stays", old.replica->name,
               old.machine->address);
  return at->replica != NULL;
}

/* An earlier leg server does not delete each export that nobody has used. */
static void
note_unlabelled (const struct pruning *p, struct inventory_place old)
{
  const struct inventory_machine *m = inventory_machine (p->all, old.machine->address);
  const struct survey_replica *r =
    m != NULL && m->survey != NULL ? survey_find (m->survey, old.replica->name) : NULL;

  if (r != NULL && !r->hangs && survey_uuid (r) == NULL)
    host_note (p->host, "a file of '%s' without a label stays on %s; remove its directory there",
               r->name, m->address);
}

/* The snapshots can take long to compare. */
void
prune_run (const struct host *host, const struct prune_plan *plan, prune_listener *listener,
           void *context)
{
  struct pruning p = { host, .all = inventory_take_again (plan->all, SHARED_TIMEOUT) };

  p.taken_at = g_get_monotonic_time ();
  for (unsigned int i = 0; i < plan->leftovers->len; i++) {
    const struct inventory_place old = PLACE (plan->leftovers, i);
    struct inventory_place at;

    if (find_again (&p, old, &at) && !has_only_snapshot (host, p.all, at) &&
        find_again (&p, old, &at) && delete_leftover (host, p.all, at))
      listener (context, p.all, at);
  }
  if (plan->leftovers->len > 0)
    refresh (&p);
  for (unsigned int i = 0; i < plan->leftovers->len; i++)
    note_unlabelled (&p, PLACE (plan->leftovers, i));
  former_forget_deleted (host, plan->all, p.all);
  inventory_free (p.all);
}
