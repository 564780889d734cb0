/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine prune'. */

#include <config.h>

#include <stdio.h>

#include "control/message.h"
#include "host/commands/prune.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/tool-private.h"

#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

static void
report_deleted (void *list, const struct inventory *all, struct inventory_place at)
{
  const char *kind = leftover_kind_name (leftover_kind (all, at));
  const bool keeps_vote = leftover_is_beside_vote (all, at);
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "name", message_name (at.replica->name));
  message_put (&object, "machine", message_name (at.machine->address));
  message_put (&object, "kind", message_name (kind));
  message_put (&object, "witness", g_variant_new_boolean (keeps_vote));
  g_variant_builder_add_value (list, g_variant_builder_end (&object));
  if (!options.as_json)
    printf ("%s %s %s on %s is deleted\n", kind, keeps_vote ? "leg of" : "replica",
            at.replica->name, at.machine->address);
}

static void
confirm_prune (const struct inventory *all, const GArray *leftovers)
{
  g_autofree char *warning = g_strdup_printf ("%u %s would be deleted for good", leftovers->len,
                                              leftovers->len == 1 ? "replica" : "replicas");

  for (unsigned int i = 0; i < leftovers->len && !options.yes; i++) {
    const struct inventory_place at = PLACE (leftovers, i);
    const bool keeps_vote = leftover_is_beside_vote (all, at);
    g_autofree char *size =
      text_size (at.replica->leg.used + (keeps_vote ? 0 : at.replica->log.used));

    note ("%s on %s: %s%s, %s", at.replica->name, at.machine->address,
          leftover_kind_name (leftover_kind (all, at)), keeps_vote ? " leg of a witness" : "",
          size);
  }
  confirm_deletion (warning);
}

void
command_machine_prune (char **arguments)
{
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  g_auto (PrunePlan) plan = { .all = NULL };
  g_autofree char *error = NULL;

  if (!prune_prepare (this_host (), arguments[0], &plan, &error))
    die ("%s", error);
  if (plan.all->machines->len == 0)
    note ("this host knows no machine; 'dmioctl machine add nbds://HOST' adds one");
  if (plan.leftovers->len > 0)
    confirm_prune (plan.all, plan.leftovers);
  prune_run (this_host (), &plan, report_deleted, &list);
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
  else if (plan.unseen > 0)
    printf ("what was left out may have leftovers; 'dmioctl machine remove' gives a machine up\n");
  else if (plan.leftovers->len == 0 && plan.all->machines->len > 0)
    printf ("there are no leftovers%s\n", plan.kept > 0 ? " that can be deleted now" : "");
}
