/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that the job of rebuilder.h gives, as a user would. */

#include <config.h>

#include "volume/members/rebuilder.h"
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
bool
volume_follow_member (struct volume *v, const struct inventory_member *m, const char *to,
                      char **error)
{
  g_autofree char *from = g_strdup (m->spec), *spec = g_strdup (to);
  struct volume_change change = { .what = from, .to = spec, .cmd.ask = true };

  if (m->slot >= 0)
    return volume_leg_move (v, &change, error);
  return volume_end_change (v, volume_may_change (v, true, error) &&
                                 log_files_change (v->files, from, to, &change.cmd, error));
}
