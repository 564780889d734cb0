/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* --dry-run of 'start' and 'import' assembles the volume read-only, and shows what a start would
 * do. */

#include <config.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/escape.h"
#include "control/message.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/task.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

static const char *
action_of (const struct dm_mirror_leg_status *leg)
{
  if (leg->state == DM_MIRROR_IN_SYNC)
    return "use";
  return leg->state == DM_MIRROR_MISSING || leg->by_user || leg->stuck ? "leave" : "resync";
}

static void
report_leg (GVariantBuilder *legs, const struct dm_mirror_leg_status *leg)
{
  g_autofree char *name = escape_line (leg->name), *size = text_size ((int64_t)leg->out_of_sync);
  g_autofree char *reason = leg->reason != NULL ? escape_line (leg->reason) : NULL;
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "number", g_variant_new_int64 (leg->number));
  message_put (&object, "spec", message_name (leg->name));
  message_put (&object, "state", message_name (dm_mirror_state_name (leg->state)));
  message_put (&object, "reason", message_name (leg->reason));
  message_put (&object, "action", message_name (action_of (leg)));
  message_put (&object, "out_of_sync", g_variant_new_int64 ((int64_t)leg->out_of_sync));
  g_variant_builder_add_value (legs, g_variant_builder_end (&object));
  if (options.as_json)
    return;
  terminal_row ("%-6s  region %u  %s  %s%s%s%s%s", action_of (leg), leg->number, name,
                dm_mirror_state_name (leg->state), leg->out_of_sync > 0 ? ", lacks at most " : "",
                leg->out_of_sync > 0 ? size : "", reason != NULL ? ": " : "", reason ?: "");
}

static void
report_legs (GVariantBuilder *legs, struct volume *volume)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (volume_mirror (volume), &status);
  for (unsigned int i = 0; i < status.num_legs; i++)
    report_leg (legs, &status.legs[i]);
  dm_mirror_status_clear (&status);
}

void
plan_print (const char *name, GPtrArray *parameters)
{
  struct own_volume own = { &tool_task, .least = G_LOG_LEVEL_MESSAGE, .is_dry_run = true };
  g_auto (GVariantBuilder) all = MESSAGE_OBJECT;
  GVariantBuilder legs = MESSAGE_LIST, remarks = MESSAGE_TEXTS;

  own_volume_add (parameters, "readonly", "yes");
  if (own_volume_open (&own, parameters))
    report_legs (&legs, own.volume);
  else
    options.exit_status = EXIT_FAILURE;
  g_clear_pointer (&own.volume, volume_free);
  for (guint i = 0; i < own.messages->len; i++) {
    g_autofree char *line = escape_line (own.messages->pdata[i]);

    g_variant_builder_add (&remarks, "s", line);
    if (!options.as_json)
      terminal_printf ("%s\n", line);
  }
  message_put (&all, "name", message_name (name));
  message_put (&all, "refusal", message_name (own.error));
  message_put (&all, "legs", g_variant_builder_end (&legs));
  message_put (&all, "remarks", g_variant_builder_end (&remarks));

  g_autofree char *refusal = own.error != NULL ? escape_line (own.error) : NULL;

  if (options.as_json)
    value_print (g_variant_builder_end (&all));
  else if (refusal != NULL)
    terminal_printf ("mirror %s would not start: %s\n", name, refusal);
  else
    printf ("mirror %s would start; nothing was changed\n", name);
  own_volume_clear (&own);
}

GPtrArray *
plan_list_members (GPtrArray *parameters)
{
  struct own_volume own = { &tool_task, .least = G_LOG_LEVEL_ERROR };
  GPtrArray *legs = g_ptr_array_new_with_free_func (g_free);

  own_volume_add (parameters, "readonly", "yes");
  if (own_volume_open (&own, parameters)) {
    struct dm_mirror *mirror = volume_mirror (own.volume);
    const unsigned long missing = dm_mirror_get_slots (mirror).missing;
    struct dm_log_leg leg;
    struct dm_log_copy_status copy;

    for (unsigned int slot = 0; dm_log_next_leg (volume_log (own.volume), &slot, &leg); slot++)
      if (!(missing & 1UL << slot))
        g_ptr_array_add (legs, g_strdup (leg.id));
    for (unsigned int i = 0; dm_log_get_copy (volume_log (own.volume), i, &copy); i++)
      if (copy.leg == NULL && !copy.on_server && copy.place != NULL)
        g_ptr_array_add (legs, g_strdup (copy.place));
  }
  own_volume_clear (&own);
  return legs;
}
