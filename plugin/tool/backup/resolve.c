/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "backup/target/archive.h"
#include "cluster/machine.h"
#include "config/config-file.h"
#include "tool/backup/resolve.h"
#include "tool/backup/target-name.h"
#include "tool/backup/tell.h"
#include "tool/dmioctl-server.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/task.h"

/* Whether a backup is of the mirror of -s or -m, or without those of any on this host. */
enum owner {
  OWNER_MEANT,
  OWNER_OTHER,
  OWNER_UNREADABLE,
  OWNER_ANY, /* this host knows no such mirror, as after its loss */
};

static enum owner
owner_of (const char *spec)
{
  g_autofree char *why = NULL;
  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (&why);
  struct backup_header h;
  const bool has_header = archive_peek (&tool_task, spec, &h, NULL);
  g_autoptr (GVariant) status = has_header && socket_path != NULL ? tell_status (h.uuid) : NULL;
  bool is_known = socket_path != NULL, is_meant = status != NULL;

  for (guint i = 0; socket_path == NULL && mirrors != NULL && i < mirrors->len; i++) {
    const struct mirror *mirror = mirrors->pdata[i];
    g_auto (GStrv) uuids = config_file_values (mirror->config, "volume");

    if (*uuids != NULL && (mirror_option == NULL || strcmp (mirror->name, mirror_option) == 0)) {
      is_known = true;
      is_meant |= has_header && mirror_is_of (mirror, h.uuid);
    }
  }
  if (!is_known)
    return OWNER_ANY;
  return is_meant ? OWNER_MEANT : has_header ? OWNER_OTHER : OWNER_UNREADABLE;
}

/* Their SPECs; NULL if ADDRESS is no machine that answers. */
static GPtrArray *
list_backups (const char *address)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) exports = machine_parse (&m, address) ? machine_list (&m, 0, &why) : NULL;
  GPtrArray *specs = exports != NULL ? g_ptr_array_new_with_free_func (g_free) : NULL;

  for (char **line = exports; line != NULL && *line != NULL; line++) {
    g_autofree char *name = g_strndup (*line, replica_name_length (*line));

    if (strstr (*line, MACHINE_BACKUP REPLICA_LEG " ") != NULL)
      g_ptr_array_add (specs, machine_spec (&m, name, REPLICA_LEG));
  }
  return specs;
}

static bool
is_listed (const GPtrArray *specs, const char *spec)
{
  for (guint i = 0; i < specs->len; i++)
    if (target_name_is_same (specs->pdata[i], spec, NULL))
      return true;
  return false;
}

static char *
export_at (const char *address, const char *volume)
{
  g_autofree char *name = machine_backup_name (volume);
  AUTO_MACHINE m;

  return machine_parse (&m, address) ? machine_spec (&m, name, REPLICA_LEG) : g_strdup (address);
}

[[noreturn]] static void
die_of_several (const char *address)
{
  die (
    "%s: has several backups, as 'dmioctl list' shows for that address; name one as ADDRESS/NAME",
    address);
}

static char *
choose_by_name (const char *address, const GPtrArray *specs)
{
  if (mirror_option != NULL)
    return export_at (address, mirror_option);
  if (specs->len == 0)
    die ("%s: has no backup; name another machine", address);
  if (specs->len > 1)
    die_of_several (address);
  return g_strdup (specs->pdata[0]);
}

static char *
choose_for_reading (const char *address, const GPtrArray *specs)
{
  g_autofree char *named = choose_by_name (address, specs);
  const enum owner owner = owner_of (named);
  const char *own = NULL;

  if (owner != OWNER_OTHER && is_listed (specs, named))
    return g_steal_pointer (&named);
  for (guint i = 0; i < specs->len; i++)
    if (owner_of (specs->pdata[i]) == OWNER_MEANT) {
      if (own != NULL)
        die_of_several (address);
      own = specs->pdata[i];
    }
  if (own != NULL)
    note ("%s: the backup of this mirror is %s", address, own);
  else if (owner == OWNER_OTHER)
    note ("%s: that backup is of no mirror of this host, but of a former one or another host's",
          named);
  return g_strdup (own ?: named);
}

/* No other backup steps in, or else a repeated command would delete one after the other. */
static char *
choose_for_removal (const char *address, const GPtrArray *specs)
{
  char *named = choose_by_name (address, specs);
  const enum owner owner = is_listed (specs, named) ? owner_of (named) : OWNER_ANY;

  if (owner == OWNER_OTHER || owner == OWNER_UNREADABLE)
    die ("%s: %s; name the backup that you mean as ADDRESS/NAME", named,
         owner == OWNER_OTHER ? "that backup is of no mirror of this host" :
                                "its label does not show whose backup it is");
  return named;
}

static char *
resolve (const char *text, char *(*choose) (const char *address, const GPtrArray *specs))
{
  const char *at = archive_find_at (text) ?: text + strlen (text);
  g_autofree char *target = g_strndup (text, at - text);
  g_autoptr (GPtrArray) specs = list_backups (target);

  probe_or_die (target, 0);

  g_autofree char *spec = specs != NULL ? choose (target, specs) : target_name_expand (target, 0);
  return g_strconcat (spec, at, NULL);
}

char *
resolve_for_reading (const char *text)
{
  return resolve (text, choose_for_reading);
}

char *
resolve_for_removal (const char *text)
{
  return resolve (text, choose_for_removal);
}

static char *
choose_for_restore (const char *address, const GPtrArray *specs)
{
  return specs->len > 0 ? choose_for_reading (address, specs) : g_strdup (address);
}

char *
resolve_for_restore (const char *text)
{
  return resolve (text, archive_find_at (text) != NULL ? choose_for_reading : choose_for_restore);
}

bool
resolve_is_absent (const char *text)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);
  g_autoptr (GPtrArray) specs = machine_is_backup (spec) ? list_backups (spec->machine) : NULL;

  return specs != NULL && !is_listed (specs, text);
}
