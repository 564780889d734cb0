/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The read-only devices of snapshots.  They end with 'dmioctl stop', and do not return at a boot.
 */

#include <config.h>

#include <string.h>

#include "backup/catalog.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/rpc-client.h"

#define DIRECTORY_SUFFIX "@attach"

const char *
attach_snapshot_name (const struct mirror *mirror)
{
  const char *at = strchr (mirror->name, '@');

  return at != NULL ? at + 1 : NULL;
}

struct mirror *
attach_origin (const struct mirror *mirror)
{
  g_autofree char *name = g_strndup (mirror->name, strcspn (mirror->name, "@"));

  return mirror_new (name);
}

/* With SNAPSHOT NULL it is the origin. */
static struct mirror *
of_snapshot (const struct mirror *origin, const char *snapshot)
{
  struct mirror *mirror = attach_origin (origin);
  char **const own[] = { &mirror->name, &mirror->runtime, &mirror->device };

  for (size_t i = 0; i < G_N_ELEMENTS (own); i++) {
    g_autofree char *plain = *own[i];

    *own[i] = g_strjoin ("@", plain, snapshot, NULL);
  }
  return mirror;
}

struct mirror *
attach_choose (const char *argument)
{
  const char *at = argument != NULL ? strchr (argument, '@') : NULL;

  if (at == NULL)
    return mirror_choose (argument);

  g_autofree char *name = at > argument ? g_strndup (argument, at - argument) : NULL, *why = NULL;
  g_autoptr (Mirror) origin = mirror_choose (name);
  if (!catalog_check_name (at + 1, &why))
    die ("%s: %s", argument, why);
  return of_snapshot (origin, at + 1);
}

void
attach_refuse_if_elsewhere (const char *argument)
{
  const char *at = argument != NULL ? strchr (argument, '@') : NULL;
  g_autofree char *name = at != NULL ? g_strndup (argument, at - argument) : NULL;

  if (name == NULL || (*name != '\0' && mirror_check_name (name) != NULL))
    return;

  g_autoptr (Mirror) origin = *name != '\0' ? mirror_new (name) : mirror_choose (NULL);
  if (g_file_test (origin->config, G_FILE_TEST_EXISTS) &&
      !(mirror_is_shared (origin) && rpc_client_is_stopped (origin)))
    return;

  g_autoptr (Inventory) all = known_inventory (NULL, known_timeout ());
  const struct inventory_volume *v = known_volume (all, origin);
  if (v != NULL && v->server != NULL && !term_is_maintenance (v->server))
    die ("%s is served on host %s; attach its snapshot there, or copy it here with 'dmioctl create "
         "NEW --from %s%s LEG'",
         origin->name, term_host (v->server), origin->name, at);
}

static void
add_with_snapshots (GPtrArray *list, const struct mirror *mirror)
{
  g_autofree char *path = g_path_get_dirname (mirror->runtime);
  g_autoptr (GDir) directory = g_dir_open (path, 0, NULL);
  const char *file;

  while (directory != NULL && (file = g_dir_read_name (directory)) != NULL) {
    g_auto (GStrv) parts = g_strsplit (file, "@", 0);

    if (g_str_has_suffix (file, DIRECTORY_SUFFIX) && g_strv_length (parts) == 3 &&
        strcmp (parts[0], mirror->name) == 0)
      g_ptr_array_add (list, of_snapshot (mirror, parts[1]));
  }
  g_ptr_array_add (list, of_snapshot (mirror, attach_snapshot_name (mirror)));
}

GPtrArray *
attach_list (const struct mirror *mirror)
{
  GPtrArray *list = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) all = mirror == NULL ? mirrors_try_to_list (&error) : NULL;

  if (mirror != NULL)
    add_with_snapshots (list, mirror);
  for (guint i = 0; all != NULL && i < all->len; i++)
    add_with_snapshots (list, all->pdata[i]);
  return list;
}

char *
attach_find_export (const struct mirror *mirror, GVariant *status)
{
  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) list = value_get_list (snapshots, "list");

  for (guint i = 0; i < list->len; i++) {
    const char *state = value_get_string (list->pdata[i], "state");

    if (g_strcmp0 (value_get_string (list->pdata[i], "name"), attach_snapshot_name (mirror)) == 0 &&
        g_strcmp0 (state, "making") != 0 && g_strcmp0 (state, "incomplete") != 0)
      return g_strdup (value_get_string (list->pdata[i], "export"));
  }
  return NULL;
}

char *
attach_require_export (const struct mirror *mirror, GVariant *status)
{
  char *export = attach_find_export (mirror, status);

  if (export == NULL)
    die ("there is no complete snapshot %s; see 'dmioctl snapshot list'", mirror->name);
  return export;
}
