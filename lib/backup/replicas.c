/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>

#include "backup/catalog.h"
#include "backup/replicas.h"
#include "block-device/nbd/nbd-uri.h"

#define TIMEOUT 5

char *
replicas_location (struct inventory_place at)
{
  g_autofree char *export = g_strconcat (at.replica->name, REPLICA_LEG, NULL);

  return nbdev_uri_with_suffix (at.machine->address, export);
}

/* False if that is not known. */
static bool
list_files (struct inventory_place at, char ***files)
{
  g_autofree char *location = replicas_location (at);
  g_autoptr (Folder) f = folder_new (location, (struct folder_options){ .timeout = TIMEOUT });
  const int err = folder_list (f, files);

  return err == 0 || err == EPROTONOSUPPORT;
}

/* The files of each leg that is found, apart from one on WITHOUT. */
static GPtrArray *
list_legs (const struct inventory_volume *v, const GArray *catalog,
           const struct inventory_machine *without)
{
  GPtrArray *lists = g_ptr_array_new_with_free_func ((GDestroyNotify)g_strfreev);

  for (guint i = 0; i < v->legs->len && catalog->len > 0; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);
    g_auto (GStrv) files = NULL;

    if (leg->is_found && leg->place.machine != without && list_files (leg->place, &files))
      g_ptr_array_add (lists, g_steal_pointer (&files));
  }
  return lists;
}

static guint
count_copies (const GPtrArray *lists, const struct catalog_entry *e)
{
  guint n = 0;

  for (guint i = 0; i < lists->len; i++)
    n += catalog_has_copy (e, lists->pdata[i]);
  return n;
}

bool
replicas_lack_snapshot (const struct inventory_volume *v)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);
  g_autoptr (GPtrArray) lists = list_legs (v, catalog, NULL);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e) && count_copies (lists, e) > 0 &&
        count_copies (lists, e) < lists->len)
      return true;
  return false;
}

static bool
may_have (struct inventory_place at, const struct catalog_entry *e)
{
  g_auto (GStrv) files = NULL;

  return at.replica->leg.size > 0 && (!list_files (at, &files) || catalog_has_copy (e, files));
}

char *
replicas_find_only_copy (const struct inventory_volume *v, struct inventory_place at)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);
  g_autoptr (GPtrArray) lists = list_legs (v, catalog, at.machine);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e) && count_copies (lists, e) == 0 && may_have (at, e))
      return g_strdup (e->name);
  return NULL;
}

char *
replicas_find_damaged (const struct inventory_volume *v, struct inventory_place at)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DAMAGED && may_have (at, e))
      return g_strdup (e->name);
  return NULL;
}
