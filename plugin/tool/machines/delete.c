/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>

#include "config/config-file.h"
#include "host/commands/destroy.h"
#include "tool/attach/attach.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/machines/delete.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/service/delete-files.h"
#include "tool/service/register.h"
#include "tool/service/service.h"
#include "tool/status/clients.h"

static void
confirm_and_stop (const struct mirror *mirror, const char *where)
{
  g_autofree char *warning =
    g_strdup_printf ("all data of '%s' would be deleted for good%s", mirror->name, where);

  if (mirror_is_known (mirror))
    attach_refuse_if_in_use (mirror);
  confirm_deletion (warning);
  if (!mirror_is_known (mirror))
    return;
  clients_confirm_cut (mirror);
  attach_detach (mirror);
  service_stop (mirror);
}

/* Whoever tidies up after a rescue means the old volume, but the name leads to the new one. */
static void
check_unambiguous (const struct destroy_plan *plan)
{
  const struct inventory_volume *old =
    inventory_rescued_namesake (plan->all, plan->name, plan->uuid);

  if (old != NULL)
    die ("a rescued volume is also called '%s'; instead of the name, give %s for that old one, or "
         "%s for the new one",
         plan->name, old->uuid, plan->uuid);
}

static bool
delete_on_machines (const struct mirror *mirror, const char *configured, bool is_by_uuid)
{
  g_auto (DestroyPlan) plan = { .all = NULL };
  g_autofree char *error = NULL;
  bool is_complete;

  if (!destroy_prepare (this_host (), mirror, configured, &plan, &error))
    die ("%s", error);
  if (!is_by_uuid)
    check_unambiguous (&plan);
  confirm_and_stop (mirror, plan.where);
  if (!destroy_run (this_host (), &plan, &is_complete, &error))
    die ("%s", error);
  return is_complete;
}

static void
delete_locked (const struct mirror *mirror, bool is_by_uuid)
{
  g_auto (GStrv) uuids =
    mirror_is_known (mirror) ? config_file_values (mirror->config, "volume") : NULL;
  bool is_all;

  if (uuids != NULL && *uuids == NULL)
    die ("%s has no volume=, so nothing shows which data is that of '%s'; add that line, or leave "
         "out --data",
         mirror->config, mirror->name);
  if (uuids == NULL || mirror_is_shared (mirror))
    is_all = delete_on_machines (mirror, uuids != NULL ? *uuids : NULL, is_by_uuid);
  else {
    delete_files_check (mirror);
    confirm_and_stop (mirror, "");
    is_all = delete_files (mirror, *uuids);
  }
  if (uuids != NULL)
    register_forget (mirror);
  if (options.as_json)
    printf ("{ \"name\" : \"%s\", \"complete\" : %s }\n", mirror->name, is_all ? "true" : "false");
  else
    printf ("mirror %s is destroyed, %s\n", mirror->name,
            is_all ? "and its data is deleted" : "but some of its data may be left");
}

void
delete_volume (const struct mirror *named)
{
  const bool is_by_uuid = !mirror_is_known (named) && g_uuid_string_is_valid (named->name);
  g_autoptr (Mirror) own = is_by_uuid ? host_mirror_of (this_host (), named->name) : NULL;

  mirror_lock (own ?: named);
  delete_locked (own ?: named, is_by_uuid);
}
