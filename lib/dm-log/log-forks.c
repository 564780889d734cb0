/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "dm-log/log-forks.h"
#include "dm-log/log-private.h"

bool
log_have_forked (const struct log_super *a, const struct log_super *b)
{
  return a->era != 0 && a->era == b->era && memcmp (a->uuid, b->uuid, LOG_UUID) == 0 &&
         !log_knows_no_more (a, b) && !log_knows_no_more (b, a);
}

static bool
is_on_other_side (const struct log_find *find, const struct log_find *ruling)
{
  return find->what == LOG_FIND_VALID && log_have_forked (&find->super, &ruling->super);
}

struct log_find *
log_choose_side (struct log_find *finds, unsigned int n, struct log_find *ruling)
{
  struct log_find *newest = NULL;
  unsigned int others = 0;

  for (struct log_find *find = finds; find < finds + n; find++)
    if (is_on_other_side (find, ruling)) {
      others++;
      if (newest == NULL || log_rules_over (&find->super, &newest->super))
        newest = find;
    }
  return newest != NULL && others > ruling->super.voters / 2 ? newest : ruling;
}

bool
log_check_side (const struct log_find *finds, const struct dm_log_copy *copies, unsigned int n,
                const struct log_find *ruling, char **error)
{
  const char *other = NULL;
  unsigned int votes = 0;

  for (unsigned int i = 0; i < n; i++)
    if (is_on_other_side (&finds[i], ruling))
      other = copies[i].name;
    else
      votes += log_has_vote (&finds[i], &ruling->super);
  if (other == NULL || votes > ruling->super.voters / 2)
    return true;
  log_refuse (error,
              "log copies %s and %s each have commits that the other has not (split brain), as "
              "after a machine was restored from an image, and neither side has a majority here; "
              "make the other voters reachable, or make a new volume from the right leg with "
              "'dmioctl create NEW --from LEG'",
              other, copies[ruling - finds].name);
  return false;
}
