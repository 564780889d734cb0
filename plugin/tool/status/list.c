/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "control/message.h"
#include "tool/options.h"
#include "tool/die.h"
#include "tool/status/status-private.h"
#include "tool/tool-private.h"
#include "tool/machines/import.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* The default timeout, so that the list is printed within a second. */
#define LIST_SECONDS 0.7

static const char *
state_of (const struct answer *answer)
{
  if (answer->result != NULL)
    return "running";
  return answer->is_stopped ? "stopped" : "silent";
}

static unsigned int
count_legs (GVariant *status)
{
  g_autoptr (GPtrArray) legs = text_get_legs (status);

  return legs->len;
}

static void
print_row (const struct answer *answer, int width)
{
  GVariant *const status = answer->result;
  g_autofree char *uri = mirror_uri (answer->mirror), *size = NULL, *legs = NULL;

  if (status != NULL) {
    size = text_size (value_get_number (status, "size"));
    legs =
      g_strdup_printf ("%" PRIu64 "/%u", value_get_number (status, "in_sync"), count_legs (status));
  }
  printf ("%-*s  %-7s  %-8s  %8s  %7s  %s\n", width, answer->mirror->name, state_of (answer),
          status != NULL ? health_level_name (status_health_level (status)) : "-",
          status != NULL ? size : "-", status != NULL ? legs : "-", uri);
}

static void
print_table (GPtrArray *answers)
{
  size_t width = strlen ("NAME");

  for (unsigned int i = 0; i < answers->len; i++)
    width = MAX (width, strlen (((struct answer *)answers->pdata[i])->mirror->name));
  printf ("%-*s  STATE    HEALTH        SIZE  IN SYNC  URI\n", (int)width, "NAME");
  for (unsigned int i = 0; i < answers->len; i++)
    print_row (answers->pdata[i], (int)width);
}

static GVariant *
describe (const struct answer *answer)
{
  GVariant *const status = answer->result;
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "name", message_string (answer->mirror->name));
  message_put (&object, "state", message_string (state_of (answer)));
  message_put (&object, "uri", g_variant_new_take_string (mirror_uri (answer->mirror)));
  if (status != NULL) {
    message_put (&object, "uuid", message_string (value_get_string (status, "uuid")));
    message_put (&object, "health",
                 message_string (health_level_name (status_health_level (status))));
    message_put (&object, "size", g_variant_new_uint64 (value_get_number (status, "size")));
    message_put (&object, "in_sync", g_variant_new_uint64 (value_get_number (status, "in_sync")));
    message_put (&object, "legs", g_variant_new_uint32 (count_legs (status)));
  }
  return g_variant_builder_end (&object);
}

static void
print_array (GPtrArray *answers)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (unsigned int i = 0; i < answers->len; i++)
    g_variant_builder_add_value (&list, describe (answers->pdata[i]));
  value_print (g_variant_builder_end (&list));
}

static void
list_mirrors (void)
{
  g_autoptr (GPtrArray) mirrors = mirrors_list (), answers = NULL;
  g_autofree char *directory = mirrors_directory ();

  if (mirror_option != NULL) {
    g_ptr_array_set_size (mirrors, 0);
    g_ptr_array_add (mirrors, mirror_find (mirror_option));
  }
  answers = rpc_client_ask_all (mirrors, "status",
                                options.timeout != FOREVER ? options.timeout : LIST_SECONDS);
  if (options.as_json)
    print_array (answers);
  else if (answers->len > 0)
    print_table (answers);
  else
    note ("there is no mirror in %s; 'dmioctl create' makes one", directory);
}

void
command_list (char **arguments)
{
  mirrors_show_roots ();
  if (arguments[0] != NULL)
    machines_list (arguments[0]);
  else
    list_mirrors ();
}
