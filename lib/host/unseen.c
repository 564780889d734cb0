/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/tombstone.h"
#include "host/unseen.h"

unsigned int
unseen_report (const struct host *host, const struct inventory *all,
               const struct inventory_machine *only)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (only != NULL && m != only)
      continue;
    if (m->survey == NULL) {
      host_note (host, "%s; it is left out", m->error.text);
      n++;
    }
    for (unsigned int k = 0; m->survey != NULL && k < m->survey->replicas->len; k++) {
      const struct survey_replica *r = m->survey->replicas->pdata[k];

      if (r->hangs)
        host_note (host, "%s: the replica '%s' cannot be read; it is left out", m->address,
                   r->name);
      n += r->hangs;
    }
  }
  return n;
}

/* Without a majority, the newest copy of the log that was seen may be from before M joined. */
static bool
may_have_joined (const struct inventory *all, const struct inventory_volume *v,
                 const struct inventory_machine *m)
{
  g_autofree char *destroyed = tombstone_ended (all->surveys, v->uuid);

  return !inventory_is_certain (v) && !inventory_has_member (v, m) && v->rescued_as == NULL &&
         destroyed == NULL && !inventory_is_abandoned (v) &&
         (m->survey == NULL || survey_find (m->survey, v->name) != NULL);
}

/* A new leg has no log beside it, so only the other machines of its volume know it. */
static bool
is_unexplained (const struct inventory *all, const struct survey_replica *r)
{
  const char *uuid = survey_uuid (r);
  g_autofree char *destroyed = uuid != NULL ? tombstone_ended (all->surveys, uuid) : NULL;

  if (inventory_volume_called (all, r->name) != NULL || g_str_has_suffix (r->name, MACHINE_BACKUP))
    return false;
  return r->hangs ||
         (uuid != NULL && r->description == NULL && destroyed == NULL &&
          inventory_volume (all, uuid) == NULL && all->surveys->len < all->machines->len);
}

void
unseen_check_members (const struct host *host, const struct inventory *all,
                      const struct inventory_machine *only)
{
  for (unsigned int i = 0; i < all->strays->len; i++) {
    const struct inventory_place at = g_array_index (all->strays, struct inventory_place, i);

    if (is_unexplained (all, at.replica) && (only == NULL || only->survey == NULL ||
                                             survey_find (only->survey, at.replica->name) != NULL))
      host_fail (host,
                 "no log of '%s' on %s can be read, so that volume may have been missed; see "
                 "'dmioctl machine list', and run this command again",
                 at.replica->name, at.machine->address);
  }
  for (unsigned int i = 0; only != NULL && i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (may_have_joined (all, v, only))
      host_fail (host,
                 "volume '%s' may have a member on %s, as no majority of its machines answers; "
                 "bring them back, and run this command again",
                 v->name, only->address);
  }
}
