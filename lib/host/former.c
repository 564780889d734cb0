/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/tombstone.h"
#include "config/retired.h"
#include "host/former.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

static bool
is_forgotten (const struct inventory_volume *v, const char *entry)
{
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);

    if (m->is_found &&
        retired_is_forgotten (entry, g_hash_table_lookup (m->place.replica->notes, NOTE_FORGOTTEN)))
      return true;
  }
  return false;
}

char **
former_addresses (const struct inventory_volume *v)
{
  g_auto (GStrv) entries = retired_entries (v->log->record);
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();

  for (char **entry = entries; *entry != NULL; entry++) {
    AUTO_MACHINE m;

    if (machine_parse (&m, retired_address (*entry)) && !is_forgotten (v, *entry))
      g_strv_builder_add (addresses, m.address);
  }
  return g_strv_builder_end (addresses);
}

/* The tombstones of a destroyed volume stand for its record.  If the known machines are clones,
 * their record leads to originals; the recorded addresses of the members then show that.
 */
void
former_ask (struct inventory *all, const char *uuid)
{
  g_autoptr (GStrvBuilder) builder = g_strv_builder_new ();
  const unsigned int before = all->machines->len;

  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    g_auto (GStrv) some = former_addresses (v);

    if (uuid == NULL || strcmp (uuid, v->uuid) == 0)
      g_strv_builder_addv (builder, (const char **)some);
  }
  for (unsigned int i = 0; uuid != NULL && i < all->surveys->len; i++) {
    const struct survey *s = all->surveys->pdata[i];
    g_auto (GStrv) some = tombstone_former (g_hash_table_lookup (s->tombstones, uuid), uuid);

    g_strv_builder_addv (builder, (const char **)some);
  }

  g_auto (GStrv) addresses = g_strv_builder_end (builder);
  inventory_ask_more (all, (const char *const *)addresses, SHARED_TIMEOUT);
  if (all->machines->len > before)
    inventory_ask_recorded (all, SHARED_TIMEOUT);
}

/* One voter is enough, as readers take the notes of all. */
static void
store_note (const struct host *host, const struct inventory_volume *v, const char *note)
{
  g_autofree char *why = NULL;
  bool is_stored = false;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);

    if (!voter->is_found)
      continue;

    const struct machine m = { voter->place.machine->address, .options = (char *)"" };
    g_autofree char *spec = machine_spec (&m, v->name, REPLICA_LOG);
    is_stored |= machine_note (spec, NOTE_FORGOTTEN, note, SHARED_TIMEOUT, &why);
  }
  if (!is_stored)
    host_note (host, "volume '%s' goes on listing a retired replica: %s; give this command again",
               v->name, why ?: "none of its voters is found");
}

/* ADDED has the parts of the note that are new. */
static void
forget (const struct host *host, const struct inventory_volume *v, const char *added)
{
  g_auto (GStrv) entries = retired_entries (v->log->record);
  g_autoptr (GString) note = g_string_new (NULL);
  bool is_new = false;

  for (char **entry = entries; *entry != NULL; entry++) {
    g_autofree char *part = retired_note (*entry);
    const bool was = is_forgotten (v, *entry);

    if (was || retired_is_forgotten (*entry, added)) {
      g_string_append (note, part);
      is_new |= !was;
    }
  }
  if (is_new)
    store_note (host, v, note->str);
}

/* Without a tombstone, the disk of the machine may just not be mounted. */
static bool
is_deleted (const struct inventory_volume *v, const struct inventory_machine *m)
{
  return m != NULL && m->survey != NULL && survey_find (m->survey, v->name) == NULL &&
         g_hash_table_contains (m->survey->tombstones, v->uuid) && !inventory_has_member (v, m);
}

void
former_forget_deleted (const struct host *host, const struct inventory *before,
                       const struct inventory *now)
{
  for (unsigned int i = 0; i < before->volumes->len; i++) {
    const struct inventory_volume *was = before->volumes->pdata[i],
                                  *v = inventory_volume (now, was->uuid);
    g_auto (GStrv) entries = retired_entries (was->log->record);
    g_autoptr (GString) added = g_string_new (NULL);

    for (char **entry = entries; v != NULL && *entry != NULL; entry++) {
      g_autofree char *part = retired_note (*entry);

      if (is_deleted (v, inventory_machine (now, retired_address (*entry))))
        g_string_append (added, part);
    }
    if (v != NULL)
      forget (host, v, added->str);
  }
}

void
former_give_up (const struct host *host, const struct inventory *all, const char *address)
{
  const struct inventory_machine *m = inventory_machine (all, address);

  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    g_auto (GStrv) entries = retired_entries (v->log->record);
    g_autoptr (GString) added = g_string_new (NULL);

    for (char **entry = entries; *entry != NULL && !inventory_has_member (v, m); entry++) {
      const char *listed = retired_address (*entry);
      g_autofree char *part = retired_note (*entry);

      if (!is_forgotten (v, *entry) &&
          (m != NULL ? inventory_machine (all, listed) == m : strcmp (listed, address) == 0))
        g_string_append (added, part);
    }
    if (added->len > 0 && !is_deleted (v, m))
      host_note (host,
                 "the retired replica of '%s' on %s is given up; 'dmioctl machine prune' with that "
                 "address still deletes it",
                 v->name, address);
    forget (host, v, added->str);
  }
}
