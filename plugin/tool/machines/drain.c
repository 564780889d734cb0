/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine drain'. */

#include <config.h>

#include <stdio.h>

#include "control/message.h"
#include "host/commands/drain.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/outcome.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

void
command_machine_drain (char **arguments)
{
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  bool is_silent = false;
  const struct drain_request request = { arguments[0], options.to, outcome_print, &list,
                                         &is_silent };
  g_autofree char *error = NULL;
  g_autofree char *address = drain_machine (this_host (), &request, &error);

  if (address == NULL)
    die ("%s", error);
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
  else if (options.exit_status == 0 && is_silent)
    terminal_printf (
      "machine %s is drained of the volumes that were found; if it has others, 'dmioctl "
      "machine add' their machines, and run this again\n",
      address);
  else if (options.exit_status == 0)
    terminal_printf ("machine %s is drained; 'dmioctl machine prune' deletes its leftovers\n",
                     address);
}
