/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl heal'. */

#include <config.h>

#include <stdio.h>

#include "control/message.h"
#include "host/commands/heal.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/outcome.h"
#include "tool/machines/this-host.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

void
command_heal (char **arguments)
{
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  const struct heal_request request = { arguments[0] ?: mirror_option, outcome_print, &list };
  g_autofree char *error = NULL;
  struct heal_result result;

  if (!(options.scheduled ? heal_scheduled : heal_volumes) (this_host (), &request, &result,
                                                            &error))
    die ("%s", error);
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
  else if (result.volumes == 0 && options.exit_status == 0 && !options.scheduled)
    terminal_printf ("%s %s\n", result.has_seen_all ? "all volumes" : "the volumes that were found",
                     result.others_have_lost ? "have all their copies" : "are whole");
}
