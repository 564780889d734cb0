/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the machines show of a volume that 'create --from' has copied while it had no majority
 * (Q13).  These functions do no I/O.
 */

#include <config.h>

#include <string.h>

#include "cluster/inventory.h"
#include "cluster/tombstone.h"
#include "dm-log/record.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

/* The name in the note KEY of a voter, or in the tombstone that stands for both notes.  A split
 * brain that has outlived a destruction needs a note of its own.  With a majority, only what a
 * start would see counts: see cluster_check_rescue.
 */
static char *
find_name (const struct inventory *all, const struct inventory_volume *v, const char *key)
{
  const bool is_certain = inventory_is_certain (v);
  g_autofree char *destroyed = tombstone_destroyed (all->surveys, v->uuid, NULL);
  char *name = NULL;

  for (unsigned int i = 0; i < v->voters->len && name == NULL; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);
    const struct survey *s = m->place.machine != NULL ? m->place.machine->survey : NULL;

    if (m->is_found)
      name = rescue_name (g_hash_table_lookup (m->place.replica->notes, key), v->uuid);
    else if (is_certain && s != NULL)
      name = rescue_name (g_hash_table_lookup (s->tombstones, v->uuid), v->uuid);
  }
  return name != NULL || destroyed != NULL || is_certain ?
           name :
           tombstone_rescued (all->surveys, v->uuid);
}

static bool
has_other_called (const struct inventory *all, const struct inventory_volume *v, const char *name)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *other = all->volumes->pdata[i];

    if (other != v && strcmp (other->name, name) == 0 &&
        !record_has (other->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
      return true;
  }
  return false;
}

bool
inventory_is_superseded (const struct inventory *all, const struct inventory_volume *v)
{
  g_autofree char *destroyed = tombstone_rescued (all->surveys, v->uuid);

  return v->is_rescue_done && (destroyed != NULL || has_other_called (all, v, v->rescued_as));
}

/* A volume with a majority may have been served since.  The new one may be on files, or gone. */
static char *
advise (const struct inventory *all, const struct inventory_volume *v)
{
  const bool is_ambiguous =
    strcmp (v->name, v->rescued_as) == 0 || has_other_called (all, v, v->name);
  const bool is_superseded = inventory_is_superseded (all, v);
  g_autofree char *destroyed = tombstone_rescued (all->surveys, v->uuid);
  GString *text = g_string_new (NULL);

  g_string_printf (text, "was rescued as '%s'", v->rescued_as);
  if (!v->is_rescue_done)
    g_string_append (text, ", but that 'dmioctl create' has not finished");
  else if (!is_superseded)
    g_string_append (text, ", which the machines do not show");
  if (!v->is_given_up && destroyed == NULL)
    g_string_append_printf (
      text, "; it starts again only after 'dmioctl start %s --ignore-rescue' on its host", v->name);
  else if (!v->is_rescue_done)
    g_string_append (text, "; run that again");
  if (v->is_given_up ? v->is_rescue_done : is_superseded && v->server == NULL)
    g_string_append_printf (
      text,
      "; if the new volume has all that you need, 'dmioctl destroy --data %s' deletes the old one",
      is_ambiguous ? v->uuid : v->name);
  return g_string_free (text, FALSE);
}

void
inventory_judge_rescue (const struct inventory *all, struct inventory_volume *v)
{
  v->rescued_as = find_name (all, v, NOTE_RESCUED);
  if (v->rescued_as == NULL)
    return;

  g_autofree char *done =
    tombstone_rescued (all->surveys, v->uuid) ?: find_name (all, v, NOTE_RESCUE_DONE);
  v->is_rescue_done = done != NULL;
  v->is_given_up = !inventory_is_certain (v);
  v->rescue_advice = advise (all, v);
}

const struct inventory_volume *
inventory_rescued_namesake (const struct inventory *all, const char *name, const char *uuid)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (v->rescued_as != NULL && strcmp (v->name, name) == 0 && strcmp (v->uuid, uuid) != 0)
      return v;
  }
  return NULL;
}
