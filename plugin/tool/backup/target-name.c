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
  AUTO_SPEC *spec = address != NULL ? spec_parse_region (text, NULL) : NULL;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) exports = spec != NULL ? machine_list (&(struct machine){ .address = address },
                                                        timeout ?: spec->timeout, &why) :
                                          NULL;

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

const char *
target_name_of_volume (GVariant *status)
{
  return value_get_string (status, "name") ?: value_get_string (status, "uuid");
}

static bool
leads_to (const char *text, const char *backup, const char *volume)
{
  g_autofree char *export = export_of (text, volume);
  AUTO_SPEC *a = spec_parse_at_start (export ?: text, false, NULL);
  AUTO_SPEC *b = spec_parse_at_start (backup, false, NULL);

  return machine_is_backup (a) && machine_is_backup (b) && !a->has_sector && !b->has_sector &&
         strcmp (a->volume, b->volume) == 0 && machine_same_address (a->machine, b->machine);
}

bool
target_name_is_same (const char *a, const char *b, const char *volume)
{
  AUTO_MACHINE x = { .address = NULL };
  AUTO_MACHINE y = { .address = NULL };

  if (machine_parse (&x, a) && machine_parse (&y, b))
    return machine_same_address (x.address, y.address);
  return leads_to (a, b, volume) || leads_to (b, a, volume);
}

char **
target_names_in (GVariant *status, const char *text)
{
  g_autofree char *name = target_name (text);
  g_autoptr (GPtrArray) backups = value_get_list (status, "backups");
  GPtrArray *names = g_ptr_array_new ();

  for (guint i = 0; i < backups->len; i++) {
    g_autofree char *listed = escape_undo (value_get_string (backups->pdata[i], "target") ?: "");
    const bool is_exact = strcmp (name, listed) == 0;

    if (is_exact || target_name_is_same (name, listed, target_name_of_volume (status)))
      g_ptr_array_insert (names, is_exact ? 0 : -1, g_steal_pointer (&listed));
  }
  g_ptr_array_add (names, NULL);
  return (char **)g_ptr_array_free (names, FALSE);
}

char *
target_name_in (GVariant *status, const char *text)
{
  g_auto (GStrv) names = target_names_in (status, text);

  return g_strdup (names[0]);
}
