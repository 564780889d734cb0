/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "control/message.h"
#include "host/commands/resync.h"
#include "host/unseen.h"
#include "tool/die.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/import.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/status/guests.h"
#include "tool/status/overview.h"
#include "tool/status/status-private.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

/* The default timeout, so that the mirrors of this host are listed within a second. */
#define LIST_SECONDS 0.7

static const char *
state_of (const struct answer *answer)
{
  if (answer == NULL)
    return "remote";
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

static char *
uri_of (const struct overview_row *row)
{
  return row->answer != NULL ? mirror_uri (row->answer->mirror) : g_strdup ("-");
}

static char *
guest_of (const struct overview_row *row)
{
  AUTO_GUEST_HOSTS hosts = guest_hosts_of_row (row);

  return guest_hosts_describe (&hosts);
}

/* What both tables say of a row.  The strings are owned. */
enum { STATE, HEALTH, SIZE, LEGS, SERVED, COPIES, TAKEOVER, COLUMNS };

static char **
cells_of (const struct overview_row *row)
{
  GVariant *const status = row->answer != NULL ? row->answer->result : NULL;
  const struct inventory_volume *v = row->volume;
  char **cells = g_new0 (char *, COLUMNS + 1);

  cells[STATE] = g_strdup (state_of (row->answer));
  if (status != NULL) {
    cells[HEALTH] = g_strdup (health_level_name (status_health_level (status)));
    cells[SIZE] = text_size (value_get_number (status, "size"));
    cells[LEGS] =
      g_strdup_printf ("%" PRIu64 "/%u", value_get_number (status, "in_sync"), count_legs (status));
  }
  else if (v != NULL) {
    cells[SIZE] = text_size (v->log->volume * DM_IO_SECTOR_SIZE);
    cells[LEGS] = g_strdup_printf ("%u/%u", inventory_count (v, v->legs, NULL), v->legs->len);
  }
  if (row->is_on_machines)
    cells[SERVED] = g_strdup (overview_served_name (row->served));
  if (v != NULL) {
    cells[COPIES] = g_strdup (!row->is_whole             ? "lacking" :
                              resync_has_lost_blocks (v) ? "damaged" :
                                                           "whole");
    cells[TAKEOVER] = g_strdup (row->can_take_over ? "yes" : "no");
  }
  for (unsigned int i = 0; i < COLUMNS; i++)
    cells[i] = cells[i] ?: g_strdup ("-");
  return cells;
}

static bool
has_guests (const struct overview *o)
{
  for (unsigned int i = 0; o->all != NULL && i < o->rows->len; i++) {
    g_autofree char *guest = guest_of (OVERVIEW_ROW (o, i));

    if (guest != NULL)
      return true;
  }
  return false;
}

/* Without machines, URI_WIDTH is 0. */
static void
print_row (const struct overview_row *row, int width, int uri_width)
{
  g_autofree char *uri = uri_of (row), *guest = uri_width > 0 ? guest_of (row) : NULL;
  g_auto (GStrv) cells = cells_of (row);

  printf ("%-*s  %-7s  %-8s  %8s  %7s  %-*s", width, row->name, cells[STATE], cells[HEALTH],
          cells[SIZE], cells[LEGS], uri_width, uri);
  if (uri_width > 0)
    printf ("  %-9s  %-7s  %-*s", cells[SERVED], cells[COPIES],
            guest != NULL ? (int)strlen ("TAKEOVER") : 0, cells[TAKEOVER]);
  printf ("%s%s\n", guest != NULL ? "  " : "", guest ?: "");
}

static void
print_table (const struct overview *o)
{
  size_t width = strlen ("NAME"), uri_width = o->all != NULL ? strlen ("URI") : 0;

  for (unsigned int i = 0; i < o->rows->len; i++) {
    g_autofree char *uri = uri_of (OVERVIEW_ROW (o, i));

    width = MAX (width, strlen (OVERVIEW_ROW (o, i)->name));
    uri_width = o->all != NULL ? MAX (uri_width, strlen (uri)) : 0;
  }
  printf ("%-*s  STATE    HEALTH        SIZE  IN SYNC  %-*s%s%s\n", (int)width, "NAME",
          (int)uri_width, "URI", o->all != NULL ? "  SERVED     COPIES   TAKEOVER" : "",
          has_guests (o) ? "  GUEST" : "");
  for (unsigned int i = 0; i < o->rows->len; i++)
    print_row (OVERVIEW_ROW (o, i), (int)width, (int)uri_width);
}

/* There is no room for the URI, which 'dmioctl uri' prints. */
static void
print_for_people (const struct overview *o)
{
  const bool shows_guests = has_guests (o);
  struct table *table = table_new (shows_guests   ? "lllrrllll" :
                                   o->all != NULL ? "lllrrlll" :
                                                    "lllrr",
                                   TABLE_RIGID);

  table_add_titles (table, "NAME,STATE,HEALTH,SIZE,IN SYNC");
  if (o->all != NULL)
    table_add_titles (table,
                      shows_guests ? "SERVED,COPIES,TAKEOVER,GUEST" : "SERVED,COPIES,TAKEOVER");
  for (unsigned int i = 0; i < o->rows->len; i++) {
    g_autofree char *guest = guest_of (OVERVIEW_ROW (o, i));
    g_auto (GStrv) cells = cells_of (OVERVIEW_ROW (o, i));

    table_add (table, COLOUR_NONE, "%s", OVERVIEW_ROW (o, i)->name);
    for (unsigned int column = 0; column < (o->all != NULL ? COLUMNS : SERVED); column++)
      table_add (table, COLOUR_NONE, "%s", cells[column]);
    if (shows_guests)
      table_add (table, COLOUR_NONE, "%s", guest ?: "-");
  }
  table_print (table, 0);
}

static void
describe_status (GVariantBuilder *object, GVariant *status)
{
  message_put (object, "uuid", message_string (value_get_string (status, "uuid")));
  message_put (object, "health", message_string (health_level_name (status_health_level (status))));
  message_put (object, "size", g_variant_new_uint64 (value_get_number (status, "size")));
  message_put (object, "in_sync", g_variant_new_uint64 (value_get_number (status, "in_sync")));
  message_put (object, "legs", g_variant_new_uint32 (count_legs (status)));
}

static void
describe_volume (GVariantBuilder *object, const struct inventory_volume *v)
{
  message_put (object, "uuid", message_string (v->uuid));
  message_put (object, "size", g_variant_new_uint64 (v->log->volume * DM_IO_SECTOR_SIZE));
  message_put (object, "in_sync", g_variant_new_uint64 (inventory_count (v, v->legs, NULL)));
  message_put (object, "legs", g_variant_new_uint32 (v->legs->len));
}

static GVariant *
describe (const struct overview_row *row)
{
  GVariantBuilder object = MESSAGE_OBJECT;
  AUTO_GUEST_HOSTS guest = guest_hosts_of_row (row);

  message_put (&object, "name", message_string (row->name));
  message_put (&object, "state", message_string (state_of (row->answer)));
  if (row->answer != NULL)
    message_put (&object, "uri", g_variant_new_take_string (uri_of (row)));
  if (row->answer != NULL && row->answer->result != NULL)
    describe_status (&object, row->answer->result);
  else if (row->volume != NULL)
    describe_volume (&object, row->volume);
  if (row->is_on_machines)
    message_put (&object, "served", message_string (overview_served_name (row->served)));
  if (row->volume != NULL) {
    if (row->volume->server != NULL)
      message_put (&object, "host", message_string (term_host (row->volume->server)));
    message_put (&object, "whole", g_variant_new_boolean (row->is_whole));
    if (resync_has_lost_blocks (row->volume))
      message_put (&object, "damaged", g_variant_new_boolean (true));
    message_put (&object, "takeover", g_variant_new_boolean (row->can_take_over));
  }
  if (guest.host != NULL)
    message_put (&object, "guest", message_string (guest.host));
  if (guest.incoming != NULL)
    message_put (&object, "incoming", message_string (guest.incoming));
  return g_variant_builder_end (&object);
}

static void
print_array (const struct overview *o)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (unsigned int i = 0; i < o->rows->len; i++)
    g_variant_builder_add_value (&list, describe (OVERVIEW_ROW (o, i)));
  value_print (g_variant_builder_end (&list));
}

/* The volumes of a machine that does not answer may be missing from the list. */
static void
note_silent_machines (const struct overview *o)
{
  g_autoptr (GPtrArray) machines = overview_machines (o);

  fflush (stdout);
  for (unsigned int i = 0; i < machines->len; i++)
    unseen_report (this_host (), o->all, machines->pdata[i]);
}

static void
list_mirrors (void)
{
  const struct overview_wish wish = {
    .method = "status",
    .seconds = options.timeout != FOREVER ? options.timeout : LIST_SECONDS,
    .machine_seconds = options.timeout > 0 ? known_timeout () : 0,
    .only_mirrors = mirror_option != NULL,
  };
  g_autoptr (GPtrArray) mirrors = mirrors_list ();
  g_autofree char *directory = mirrors_directory (), *error = NULL;

  if (mirror_option != NULL) {
    g_ptr_array_set_size (mirrors, 0);
    g_ptr_array_add (mirrors, mirror_find (mirror_option));
  }

  g_autoptr (Overview) o = overview_take (mirrors, &wish, &error);
  if (o == NULL)
    die ("%s", error);
  if (options.as_json)
    print_array (o);
  else if (o->rows->len > 0)
    (terminal_is_there () ? print_for_people : print_table) (o);
  else
    note ("there is no mirror in %s; 'dmioctl create' makes one", directory);
  note_silent_machines (o);
  for (unsigned int i = 0; i < o->rows->len; i++)
    resync_note_lost_blocks (this_host (), OVERVIEW_ROW (o, i)->volume);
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
