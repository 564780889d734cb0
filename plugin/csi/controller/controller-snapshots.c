/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Snapshots.  They lie beside the legs of their volume, whose log lists them. */

#include <config.h>

#include <string.h>

#include "backup/replicas.h"
#include "csi/controller/controller-private.h"

bool
controller_is_users_snapshot (const struct catalog_entry *e)
{
  return catalog_is_readable (e) && !g_str_has_prefix (e->name, CLONE_PREFIX);
}

bool
controller_find_snapshot (struct call *c, const struct volumes *seen, const char *id,
                          struct catalog_entry *e)
{
  g_auto (GStrv) parts = g_strsplit (id, "@", 2);
  const struct inventory_volume *v = NULL;
  const bool ok = g_strv_length (parts) < 2 || volumes_look_up (c, seen, parts[0], &v);
  g_autoptr (GArray) catalog = ok && v != NULL ? replicas_read_catalog (v) : catalog_read (NULL);

  *e = (struct catalog_entry){ .id = 0 };
  FOR_EACH_SNAPSHOT (each, catalog)
    if (each->state != CATALOG_DELETED && strcmp (each->name, parts[1]) == 0)
      *e = *each;
  return ok;
}

bool
controller_drop_snapshot (struct call *c, const char *id)
{
  g_autoptr (Volumes) seen = volumes_take ();
  g_autofree char *name = g_strndup (id, strcspn (id, "@"));
  struct catalog_entry e;

  return controller_find_snapshot (c, seen, id, &e) &&
         (e.state == CATALOG_NONE || (controller_may_use (c, volumes_need (c, seen, name)) &&
                                      DMIOCTL (c, "snapshot", "delete", id)));
}

/* No caller has heard of one that is not complete, so that is taken anew.  Damage in the volume is
 * no reason to do without a snapshot (B9).
 */
bool
controller_take_snapshot (struct call *c, const struct inventory_volume *v, const char *name)
{
  g_autofree char *id = g_strconcat (v->name, "@", name, NULL);
  const struct catalog_entry e = catalog_find (v->log->record, name, 0);

  if (catalog_is_readable (&e))
    return true;
  if (!controller_may_use (c, v) || (e.state != CATALOG_NONE && !controller_drop_snapshot (c, id)))
    return false;

  AUTO_RESULT r = process_run (ARGV ("dmioctl", "snapshot", "create", id));
  return r.status == 2 || process_check_dmioctl (c, &r);
}

static GVariant *
describe (const char *volume, const struct catalog_entry *e)
{
  g_autofree char *id = g_strconcat (volume, "@", e->name, NULL);

  return g_variant_new_parsed (
    "{'snapshot': <{'snapshot_id': <%s>, 'volume_id': <%s>, 'size_bytes': <%x>, 'ready_to_use': "
    "<%b>, 'creation_time': <{'seconds': <%x>, 'nanos': <%x>}>}>}",
    id, volume, e->sectors * DM_IO_SECTOR_SIZE, e->state == CATALOG_WHOLE, e->id / 1000,
    e->id % 1000 * 1000000);
}

bool
controller_create_snapshot (struct call *c)
{
  const char *volume = call_need (c, "volume_id"), *given = call_need (c, "name");

  if (volume == NULL || given == NULL)
    return false;

  g_autofree char *name = volumes_name_for (given), *id = g_strconcat (volume, "@", name, NULL);
  if (!call_claim (c, volume) || !call_claim (c, strrchr (id, '@')))
    return false;

  g_autoptr (Volumes) before = volumes_take ();
  for (guint i = 0; i < before->all->volumes->len; i++) {
    const struct inventory_volume *other = before->all->volumes->pdata[i];

    if (strcmp (other->name, volume) != 0 &&
        catalog_find (other->log->record, name, 0).state != CATALOG_NONE)
      return call_fail (c, CALL_ALREADY_EXISTS, "volume '%s' has a snapshot of that name",
                        other->name);
  }

  const struct inventory_volume *v = volumes_need (c, before, volume);
  if (v == NULL || !controller_take_snapshot (c, v, name)) {
    /* The snapshotter takes that code for "still under way", and would keep the claim from being
     * deleted. */
    if (c->code == CALL_RESOURCE_EXHAUSTED)
      c->code = CALL_FAILED_PRECONDITION;
    return false;
  }

  g_autoptr (Volumes) after = volumes_take ();
  struct catalog_entry e;
  if (!controller_find_snapshot (c, after, id, &e) || !catalog_is_readable (&e))
    return call_fail (c, CALL_UNAVAILABLE, "snapshot '%s' was made, but is not found; try again",
                      id);
  return call_reply (c, describe (volume, &e));
}

bool
controller_delete_snapshot (struct call *c)
{
  const char *id = call_need (c, "snapshot_id");
  g_autofree char *volume = id != NULL ? g_strndup (id, strcspn (id, "@")) : NULL;

  return id != NULL && call_claim (c, volume) && controller_drop_snapshot (c, id);
}

static bool
is_asked_for (const struct call *c, const char *field, const char *value)
{
  const char *wanted = value_get_string (c->request, field);

  return *wanted == '\0' || strcmp (wanted, value) == 0;
}

bool
controller_list_snapshots (struct call *c)
{
  g_autoptr (Volumes) seen = volumes_take ();
  g_autoptr (GTree) entries = controller_new_entries ();

  for (guint i = 0; i < seen->all->volumes->len; i++) {
    const struct inventory_volume *v = seen->all->volumes->pdata[i];
    g_autoptr (GArray) catalog = replicas_read_catalog (v);

    FOR_EACH_SNAPSHOT (e, catalog) {
      g_autofree char *id = g_strconcat (v->name, "@", e->name, NULL);

      if (volumes_is_name (v->name) && controller_is_users_snapshot (e) &&
          is_asked_for (c, "volume_id", v->name) && is_asked_for (c, "snapshot_id", id))
        g_tree_insert (entries, g_steal_pointer (&id), g_variant_ref_sink (describe (v->name, e)));
    }
  }
  return volumes_check_complete (c, seen) && controller_reply_page (c, entries);
}
