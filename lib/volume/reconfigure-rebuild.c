/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that the job of rebuilder.h gives, as a user would. */

#include <config.h>

#include "volume/machines/rebuilder.h"
#include "volume/members/returns.h"
#include "volume/registry.h"
#include "volume/snapshots/snapshots.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

bool
volume_rebuild (struct volume *v, const struct rebuild_plan *plan, char **error)
{
  g_autofree char *what = spec_quote (plan->member->address, "");
  g_autofree char *to = plan->state == REBUILD_REPLACE ? rebuild_target_spec (plan) : NULL;
  struct volume_change change = { .what = what, .to = to };

  return (plan->state == REBUILD_REMOVE ? volume_leg_remove : volume_leg_replace) (v, &change,
                                                                                   error);
}

/* A leg keeps its data, and gets only the writes that it has missed. */
static bool
follow_leg (struct volume *v, const struct inventory_member *leg, const char *to, char **error)
{
  AUTO_SPEC *spec = spec_parse_region (to, error);

  if (spec == NULL || !legs_follow_machine (v->legs, leg->slot, leg->spec, spec,
                                            leg->place.replica->leg.report.replica.id, error))
    return false;
  log_files_pair (v->log);
  registry_update (v->registry);
  returns_review (v->returns);
  snapshots_follow_legs (v->snapshots);
  return true;
}

bool
volume_follow_member (struct volume *v, const struct inventory_member *m, const char *to,
                      char **error)
{
  struct command_context cmd = { .ask = true };

  return volume_may_change (v, true, error) &&
         volume_end_change (v, m->slot >= 0 ?
                                 follow_leg (v, m, to, error) :
                                 log_files_change (v->files, m->spec, to, &cmd, error));
}
