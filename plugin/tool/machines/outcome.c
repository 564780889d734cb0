/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>
#include <stdlib.h>

#include "control/message.h"
#include "tool/die.h"
#include "tool/machines/outcome.h"
#include "tool/options.h"
#include "tool/terminal.h"

static const char *const phrases[] = {
  [OUTCOME_MOVED] = "has moved",
  [OUTCOME_LEFT] = "has left",
  [OUTCOME_WHOLE] = "is whole",
  [OUTCOME_ALL_COPIES] = "has all its copies",
};

void
outcome_print (void *list, const struct resync_outcome *outcome)
{
  const struct inventory_volume *v = outcome->volume;
  const char *done = phrases[outcome->kind], *to = outcome->to, *error = outcome->error;
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "name", message_string (v->name));
  message_put (&object, "uuid", message_string (v->uuid));
  if (to != NULL)
    message_put (&object, "to", message_name (to));
  message_put (&object, "error", message_string (error));
  g_variant_builder_add_value (list, g_variant_builder_end (&object));
  if (error != NULL) {
    note ("volume '%s': %s", v->name, error);
    options.exit_status = EXIT_FAILURE;
  }
  else if (!options.as_json) {
    terminal_printf ("volume %s %s%s%s\n", v->name, done, to != NULL ? " to " : "",
                     to != NULL ? to : "");
    fflush (stdout);
  }
}
