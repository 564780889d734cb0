/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "backup/catalog.h"
#include "cluster/machine.h"
#include "config/retired.h"
#include "volume/machines/retire.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define NOTE_SECONDS 1

/* The notes of all voters in use.  The next voters will not have them. */
static char *
read_forgotten (const struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  g_auto (GStrv) entries = retired_entries (record);

  if (*entries == NULL)
    return NULL;

  g_auto (GStrv) voters = dm_log_voter_places (v->log);
  GString *notes = g_string_new (NULL);
  for (char **voter = voters; *voter != NULL; voter++) {
    AUTO_HELD *d = devices_hold_id (v->devices, DEVICE_COPY, *voter);
    g_autofree char *name = machine_volume_of (*voter, REPLICA_LOG);
    g_autofree char *note = name != NULL && d != NULL && !bdev_is_away (d->region.bdev) ?
                              machine_read_note (*voter, NOTE_FORGOTTEN, NOTE_SECONDS) :
                              NULL;

    g_string_append (notes, note ?: "");
  }
  return g_string_free (notes, FALSE);
}

static uint64_t
next_id (const struct record *record)
{
  g_autoptr (GArray) catalog = catalog_read (record);
  uint64_t id = g_get_real_time () / G_TIME_SPAN_MILLISECOND;

  FOR_EACH_SNAPSHOT (e, catalog)
    id = MAX (id, e->id + 1);
  return id;
}

void
retire_record (struct volume *v, const char *location)
{
  g_autofree char *address =
    machine_address_of (location, REPLICA_LEG) ?: machine_address_of (location, REPLICA_LOG);

  if (address == NULL || v->cluster == NULL)
    return;

  g_autofree char *forgotten = read_forgotten (v), *why = NULL;
  struct record *record = registry_begin (v->registry);
  retired_add (record, address, next_id (record));
  retired_forget (record, forgotten);
  if (!registry_end (v->registry, record, &why))
    owner_message (&v->owner,
                   "'dmioctl machine prune' may need the address %s to find the replica there: %s",
                   address, why);
}
