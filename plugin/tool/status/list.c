/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See status/list.h. */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tool/dmioctl-commands.h"
#include "tool/die.h"
#include "tool/status/health.h"
#include "tool/tool-private.h"
#include "tool/create/machines.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* Seconds, so that the list is there within one. */
#define PATIENCE 0.7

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

static void
add_object (JsonArray *list, const struct answer *answer)
{
  GVariant *const status = answer->result;
  JsonObject *const object = json_object_new ();
  g_autofree char *uri = mirror_uri (answer->mirror);

  json_object_set_string_member (object, "name", answer->mirror->name);
  json_object_set_string_member (object, "state", state_of (answer));
  json_object_set_string_member (object, "uri", uri);
  if (status != NULL) {
    json_object_set_string_member (object, "uuid", value_get_string (status, "uuid"));
    json_object_set_string_member (object, "health",
                                   health_level_name (status_health_level (status)));
    json_object_set_int_member (object, "size", (int64_t)value_get_number (status, "size"));
    json_object_set_int_member (object, "in_sync", (int64_t)value_get_number (status, "in_sync"));
    json_object_set_int_member (object, "legs", count_legs (status));
  }
  json_array_add_object_element (list, object);
}

static void
print_array (GPtrArray *answers)
{
  g_autoptr (JsonArray) list = json_array_new ();
  g_autoptr (JsonNode) node = json_node_init_array (json_node_alloc (), list);

  for (unsigned int i = 0; i < answers->len; i++)
    add_object (list, answers->pdata[i]);
  value_print_node (node);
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
  answers = rpc_client_ask_all (mirrors, "status", options.timeout != FOREVER ? options.timeout : PATIENCE);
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
