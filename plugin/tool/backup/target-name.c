/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/escape.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "config/spec.h"
#include "tool/backup/target-name.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"

char *
target_name (const char *text)
{
  g_autofree char *error = NULL;
  AUTO_SPEC *spec = spec_parse_at_start (text, false, &error);

  if (spec == NULL)
    die ("%s", error);
  return spec_id (spec);
}

/* The SPEC that TEXT stands for if its server is a machine, or NULL.  The address alone stands for
 * the backup of VOLUME, unless that is NULL.
 */
static char *
export_of (const char *text, const char *volume)
{
  g_autoptr (GRegex) form = g_regex_new (
    "^([^/]+://[^/?,]*/?)([^/?,]*?)(?:\\" MACHINE_BACKUP ")?([?,].*|)$", G_REGEX_RAW, 0, NULL);
  g_auto (GStrv) parts = g_regex_split (form, text, 0);

  if (g_strv_length (parts) < 4)
    return NULL;

  g_autofree char *address = g_strconcat (parts[1], parts[3], NULL);
  const char *name = *parts[2] != '\0' ? parts[2] : volume;
  AUTO_MACHINE m;
  if (!machine_parse (&m, address) || name == NULL ||
      replica_name_length (parts[2]) != strlen (parts[2]))
    return NULL;

  g_autofree char *replica = machine_backup_name (name);
  return machine_spec (&m, replica, REPLICA_LEG);
}

char *
target_name_expand (const char *text, unsigned int timeout)
{
  g_autofree char *export = export_of (text, NULL);
  g_autofree char *address = export != NULL ? machine_address_of (export, REPLICA_LEG) : NULL;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) exports =
    address != NULL ? machine_list (&(struct machine){ .address = address }, timeout, &why) : NULL;

  return exports != NULL ? g_steal_pointer (&export) : g_strdup (text);
}

GVariant *
target_name_find (GVariant *status, const char *name)
{
  g_autoptr (GPtrArray) backups = value_get_list (status, "backups");
  g_autofree char *escaped = escape_name (name);

  for (guint i = 0; i < backups->len; i++)
    if (g_strcmp0 (value_get_string (backups->pdata[i], "target"), escaped) == 0)
      return g_variant_ref (backups->pdata[i]);
  return NULL;
}

char *
target_name_in (GVariant *status, const char *text)
{
  const char *volume = value_get_string (status, "name") ?: value_get_string (status, "uuid");
  g_autofree char *name = target_name (text), *export = export_of (name, volume);
  g_autoptr (GVariant) exact = target_name_find (status, name);
  g_autoptr (GPtrArray) backups = value_get_list (status, "backups");

  if (exact != NULL)
    return g_steal_pointer (&name);
  for (guint i = 0; i < backups->len; i++) {
    g_autofree char *listed = escape_undo (value_get_string (backups->pdata[i], "target") ?: "");
    g_autofree char *other = export_of (listed, volume);

    if (g_strcmp0 (export, listed) == 0 || g_strcmp0 (name, other) == 0)
      return g_steal_pointer (&listed);
  }
  return NULL;
}
