/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine prune'. */

#include <config.h>

#include <stdio.h>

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
report_deleted (void *list, struct inventory_place at, enum leftover_kind was)
{
  const char *kind = leftover_kind_name (was);
  JsonObject *object = json_object_new ();

  value_put_name (object, "name", at.replica->name);
  value_put_name (object, "machine", at.machine->address);
  value_put_name (object, "kind", kind);
  json_array_add_object_element (list, object);
  if (!options.as_json)
    printf ("%s replica %s on %s is deleted\n", kind, at.replica->name, at.machine->address);
}

static void
confirm_prune (const struct inventory *all, const GArray *leftovers)
{
  g_autofree char *warning = g_strdup_printf ("%u %s would be deleted for good", leftovers->len,
                                              leftovers->len == 1 ? "replica" : "replicas");

  for (unsigned int i = 0; i < leftovers->len && !options.yes; i++) {
    const struct inventory_place at = PLACE (leftovers, i);
    g_autofree char *size = text_size (at.replica->leg.used + at.replica->log.used);

    note ("%s on %s: %s, %s", at.replica->name, at.machine->address,
          leftover_kind_name (leftover_kind (all, at)), size);
  }
  confirm_deletion (warning);
}

void
command_machine_prune (char **arguments)
{
  g_autoptr (JsonArray) list = json_array_new ();
  g_autoptr (JsonNode) node = json_node_init_array (json_node_alloc (), list);
  g_auto (PrunePlan) plan = { .all = NULL };
  g_autofree char *error = NULL;

  if (!prune_prepare (this_host (), arguments[0], &plan, &error))
    die ("%s", error);
  if (plan.leftovers->len > 0)
    confirm_prune (plan.all, plan.leftovers);
  prune_run (this_host (), &plan, report_deleted, list);
  if (options.as_json)
    value_print_node (node);
  else if (plan.leftovers->len == 0)
    printf ("there are no leftovers\n");
}
