/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of volume.h for the scrub. */

#include <config.h>

#include "control/scrub.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

bool
volume_scrub_start (struct volume *v, struct volume_change *c, char **error)
{
  int from = -1;

  return volume_may_change (v, false, error) &&
    (c->from == NULL || (from = volume_find_leg (v, c->from, error)) >= 0) &&
    scrub_start (c->rate, c->repair || from >= 0, from, error);
}

bool
volume_scrub_pause (struct volume *v, struct volume_change *c, char **error)
{
  return volume_may_change (v, false, error) && scrub_pause (error);
}

bool
volume_scrub_resume (struct volume *v, struct volume_change *c, char **error)
{
  return volume_may_change (v, false, error) && scrub_resume (error);
}

bool
volume_scrub_stop (struct volume *v, struct volume_change *c, char **error)
{
  return volume_may_change (v, false, error) && scrub_stop (error);
}
