/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine away' and 'machine back': see host/commands/announce.h. */

#include <config.h>

#include <stdio.h>

#include "base/value.h"
#include "control/message.h"
#include "host/commands/announce.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/tool-private.h"

static void
print_json (const char *address, uint64_t seconds)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "address", message_name (address));
  message_put (&object, "away", g_variant_new_boolean (seconds > 0));
  if (seconds > 0 && seconds != AWAY_FOREVER)
    message_put (&object, "away_seconds", g_variant_new_uint64 (seconds));
  value_print (g_variant_builder_end (&object));
}

static void
announce (const char *machine, uint64_t seconds)
{
  g_autofree char *error = NULL, *address = announce_away (this_host (), machine, seconds, &error);

  if (address == NULL)
    die ("%s", error);
  if (options.as_json)
    print_json (address, seconds);
  else if (seconds == 0)
    printf ("machine %s is no longer announced as away\n", address);
  else if (seconds == AWAY_FOREVER)
    printf ("machine %s is away until 'dmioctl machine back'\n", address);
  else
    printf ("machine %s is away for %s\n", address, options.away_for);
}

static uint64_t
parse_seconds (const char *text)
{
  uint64_t usec = 0;
  const char *why = value_parse_duration (text, &usec);

  if (why != NULL || usec < G_USEC_PER_SEC)
    die ("--for %s: %s; give a time such as 30m or 2h", text, why ?: "is less than a second");
  return usec / G_USEC_PER_SEC;
}

void
command_machine_away (char **arguments)
{
  announce (arguments[0],
            options.away_for != NULL ? parse_seconds (options.away_for) : AWAY_FOREVER);
}

void
command_machine_back (char **arguments)
{
  announce (arguments[0], 0);
}
