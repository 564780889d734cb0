/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/params.h"
#include "config/rebuild-after.h"
#include "host/call.h"
#include "tool/confirm.h"
#include "tool/machines/known.h"
#include "tool/machines/set.h"
#include "tool/machines/this-host.h"
#include "tool/task.h"

GVariant *
set_elsewhere (const char *setting)
{
  g_autoptr (Mirror) mirror = rebuild_after_is_key_of (setting) ? known_mirror_elsewhere () : NULL;
  g_autoptr (Record) record = record_new ();
  g_autofree char *why = NULL;

  if (mirror == NULL)
    return NULL;
  if (!params_change_record (record, setting, &why))
    die ("%s", why);

  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  g_autoptr (Callee) callee = callee_open (this_host (), known_volume_or_die (all, mirror), &why);
  GVariant *status =
    callee != NULL ?
      callee_call (callee, "set", g_variant_new_parsed ("{'setting': <%s>}", setting), &why) :
      NULL;

  if (status == NULL)
    die ("%s", why);
  confirm_print_remarks (status);
  return status;
}
