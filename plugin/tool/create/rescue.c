/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/tombstone.h"
#include "tool/create/rescue.h"
#include "tool/machines/known.h"
#include "tool/task.h"

#define VOTER(v, i) (&g_array_index ((v)->voters, struct inventory_member, i))

/* A note that die is to set back. */
static struct change {
  char *spec, *old;
} changes[DM_IO_MAX_REGIONS];
static char *announced; /* the new note */

static char *
log_at (const struct inventory_place *at)
{
  return machine_spec (&(struct machine){ .address = at->machine->address }, at->replica->name,
                       REPLICA_LOG);
}

static void
take_back (void *context)
{
  const struct change *c = context;
  g_autofree char *why = NULL;

  if (!machine_note (c->spec, NOTE_RESCUED, c->old, SHARED_TIMEOUT, &why))
    note ("%s", why);
}

void
rescue_announce (const char *from, const char *name)
{
  g_autofree char *address = machine_address_of (from, REPLICA_LEG);
  g_autofree char *old_name = machine_volume_of (from, REPLICA_LEG);

  if (address == NULL)
    return;

  g_autoptr (Inventory) all =
    inventory_take ((const char *const[]){ address, NULL }, SHARED_TIMEOUT);
  const struct inventory_machine *m = inventory_machine (all, address);
  if (m->survey == NULL)
    die ("%s", m->error.text);

  const struct survey_replica *r = survey_find (m->survey, old_name);
  const struct inventory_volume *v =
    r != NULL && survey_uuid (r) != NULL ? inventory_volume (all, survey_uuid (r)) : NULL;
  if (v == NULL || inventory_has_majority (v, NULL))
    return;

  announced = rescue_note (v->uuid, name);
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_place *at = &VOTER (v, i)->place;
    g_autofree char *why = NULL;

    if (!VOTER (v, i)->is_found)
      continue;
    changes[i] =
      (struct change){ log_at (at),
                       g_strdup (g_hash_table_lookup (at->replica->notes, NOTE_RESCUED) ?: "") };
    if (machine_note (changes[i].spec, NOTE_RESCUE_DONE, "", SHARED_TIMEOUT, &why) &&
        machine_note (changes[i].spec, NOTE_RESCUED, announced, SHARED_TIMEOUT, &why))
      die_add_undo (take_back, &changes[i]);
    else
      note ("%s; so take care that '%s' is not started when its machines are back", why, v->name);
  }
}

void
rescue_complete (void)
{
  for (const struct change *c = changes; c < changes + G_N_ELEMENTS (changes); c++) {
    g_autofree char *why = NULL;

    if (c->spec != NULL &&
        !machine_note (c->spec, NOTE_RESCUE_DONE, announced, SHARED_TIMEOUT, &why))
      note ("%s; so 'dmioctl destroy --data' will not delete the old volume there", why);
  }
}

void
rescue_withdraw (const struct mirror *mirror)
{
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  const struct inventory_volume *v = known_volume (all, mirror);

  for (unsigned int i = 0; v != NULL && i < v->voters->len; i++) {
    const struct inventory_place *at = &VOTER (v, i)->place;

    if (at->replica == NULL || !g_hash_table_contains (at->replica->notes, NOTE_RESCUED))
      continue;

    g_autofree char *spec = log_at (at), *why = NULL;
    if (!machine_note (spec, NOTE_RESCUED, "", SHARED_TIMEOUT, &why))
      die ("%s", why);
  }
}
