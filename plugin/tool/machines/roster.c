/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine add', 'list' and 'remove' (Q8). */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/machines/zones.h"
#include "cluster/room.h"
#include "control/message.h"
#include "host/commands/announce.h"
#include "host/follow.h"
#include "host/former.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/keys.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/task.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

/* Returns the index of the entry for M, or -1. */
static int
find_entry (const struct inventory *all, const GPtrArray *list, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < list->len; i++)
    if (inventory_machine (all, ((const struct known_machine *)list->pdata[i])->address) == m)
      return (int)i;
  return -1;
}

/*----------------------------------------------------------------------
 * list
 */

static void
describe_absence (GVariantBuilder *object, const struct inventory *all,
                  const struct inventory_machine *m)
{
  uint64_t seconds;
  const bool is_away = inventory_is_away (all, m, &seconds);

  message_put (object, "away", g_variant_new_boolean (is_away));
  if (is_away && seconds != AWAY_FOREVER)
    message_put (object, "away_seconds", g_variant_new_uint64 (seconds));
}

static GVariant *
describe (const struct inventory *all, const GPtrArray *list, const struct inventory_machine *m)
{
  const int entry = find_entry (all, list, m);
  const struct known_machine *k = entry >= 0 ? list->pdata[entry] : NULL;
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "address", message_name (m->address));
  message_put (&object, "id",
               message_string (m->survey != NULL ? m->survey->id :
                               k != NULL         ? k->id :
                                                   NULL));
  message_put (&object, "added", g_variant_new_boolean (k != NULL));
  message_put (&object, "reachable", g_variant_new_boolean (m->survey != NULL));
  describe_absence (&object, all, m);
  if (m->survey == NULL) {
    message_put (&object, "error", message_string (m->error.text));
    return g_variant_builder_end (&object);
  }

  const struct room room = room_of (all, m);
  message_put (&object, "version", message_string (m->survey->version));
  message_put (&object, "zone", message_string (survey_zone (m->survey)));
  message_put (&object, "writable", g_variant_new_boolean (!m->survey->cannot_store));
  message_put (&object, "drained", g_variant_new_boolean (m->survey->is_drained));
  if (room.has_sizes) {
    message_put (&object, "capacity", g_variant_new_uint64 (room.capacity));
    message_put (&object, "used", g_variant_new_uint64 (room.used));
    message_put (&object, "promised", g_variant_new_uint64 (room.promised));
    message_put (&object, "free", g_variant_new_uint64 (room.free));
    message_put (&object, "points", g_variant_new_uint64 (room.points));
    message_put (&object, "reserved", g_variant_new_uint64 (room.reserved));
    message_put (&object, "overcommitted", g_variant_new_boolean (room_is_overcommitted (&room)));
  }
  message_put (&object, "replicas", g_variant_new_uint64 (room.replicas));
  message_put (&object, "hanging", g_variant_new_uint64 (room.hanging));
  message_put (&object, "leftovers", g_variant_new_uint64 (room.leftovers));
  return g_variant_builder_end (&object);
}

static void
print_size (const struct room *room, uint64_t bytes)
{
  g_autofree char *text = room->has_sizes ? text_size (bytes) : NULL;

  printf ("  %9s", text != NULL ? text : "-");
}

static void
print_row (const struct inventory *all, const struct inventory_machine *m, int width)
{
  const struct room room =
    m->survey != NULL ? room_of (all, m) : (struct room){ .has_sizes = false };

  printf ("%-*s  %-9s  %-7s", width, m->address, m->survey != NULL ? "yes" : "no",
          m->survey != NULL && m->survey->version != NULL ? m->survey->version : "-");
  print_size (&room, room.used);
  print_size (&room, room.promised);
  print_size (&room, room.free);
  if (m->survey != NULL)
    printf ("  %8" PRIu64 "  %9" PRIu64 "  %s\n", room.replicas, room.leftovers,
            survey_zone (m->survey) ?: "-");
  else
    printf ("  %8s  %9s  -\n", "-", "-");
}

static void
note_faults (const struct inventory_machine *m)
{
  if (m->survey == NULL) {
    note ("%s", m->error.text);
    return;
  }

  const struct room room = room_of_survey (m->survey);
  if (room_is_overcommitted (&room))
    note ("%s has promised %s is free; add room or move volumes before they fill it", m->address,
          room.promised > room.free ? "more than" : "nearly all that");
  if (m->survey->version == NULL)
    note ("%s has an earlier leg server, which does not tell its room; upgrade it", m->address);
  if (m->survey->cannot_store)
    note ("%s cannot store: %s; mend that, or use 'dmioctl machine drain'", m->address,
          m->survey->write_error);
  if (m->survey->is_drained)
    note ("%s is drained, so it is not chosen for new replicas until 'dmioctl machine add'",
          m->address);
  for (unsigned int i = 0; i < m->survey->replicas->len; i++) {
    const struct survey_replica *r = m->survey->replicas->pdata[i];

    if (r->hangs)
      note ("%s: the replica '%s' hangs; look at its disk", m->address, r->name);
    else if (r->cannot_store && !m->survey->cannot_store)
      note ("%s: the replica '%s' cannot be written; look at its disk", m->address, r->name);
  }
}

static void
note_absence (const struct inventory *all, const struct inventory_machine *m)
{
  uint64_t seconds;

  if (!inventory_is_away (all, m, &seconds))
    return;

  g_autofree char *left = seconds != AWAY_FOREVER ? text_age (seconds) : NULL;
  if (left != NULL)
    note ("%s is announced as away for another %s", m->address, left);
  else
    note ("%s is announced as away until 'dmioctl machine back'", m->address);
}

static void
note_shared_zones (const struct inventory *all)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    g_autofree char *warning = zones_volume_warning (all->volumes->pdata[i]);

    if (warning != NULL)
      note ("%s", warning);
  }
}

/* The address is never shortened, since other commands take it. */
static void
print_for_people (const struct inventory *all, const GPtrArray *machines)
{
  struct table *table = table_new ("llrrrrrl", TABLE_RIGID);

  table_add_titles (table, "ADDRESS,VERSION,USED,PROMISED,FREE,REPLICAS,LEFTOVERS,ZONE");
  for (unsigned int i = 0; i < machines->len; i++) {
    const struct inventory_machine *m = machines->pdata[i];
    const struct room room =
      m->survey != NULL ? room_of (all, m) : (struct room){ .has_sizes = false };
    const uint64_t sizes[] = { room.used, room.promised, room.free };
    const uint64_t counts[] = { room.replicas, room.leftovers };

    table_add (table, COLOUR_NONE, "%s", m->address);
    table_add (table, m->survey != NULL ? COLOUR_NONE : COLOUR_BAD, "%s",
               m->survey != NULL ? m->survey->version ?: "-" : "no answer");
    for (size_t k = 0; k < G_N_ELEMENTS (sizes); k++) {
      g_autofree char *size = room.has_sizes ? text_size (sizes[k]) : NULL;

      table_add (table, COLOUR_NONE, "%s", size ?: "-");
    }
    for (size_t k = 0; k < G_N_ELEMENTS (counts); k++)
      if (m->survey != NULL)
        table_add (table, COLOUR_NONE, "%" PRIu64, counts[k]);
      else
        table_add (table, COLOUR_NONE, "-");
    table_add (table, COLOUR_NONE, "%s",
               (m->survey != NULL ? survey_zone (m->survey) : NULL) ?: "-");
  }
  table_print (table, 0);
}

static void
print_rows (const struct inventory *all, const GPtrArray *machines)
{
  size_t width = strlen ("ADDRESS");

  for (unsigned int i = 0; i < machines->len; i++)
    width = MAX (width, strlen (((const struct inventory_machine *)machines->pdata[i])->address));
  printf ("%-*s  REACHABLE  VERSION       USED   PROMISED       FREE  REPLICAS  LEFTOVERS  ZONE\n",
          (int)width, "ADDRESS");
  for (unsigned int i = 0; i < machines->len; i++)
    print_row (all, machines->pdata[i], (int)width);
}

static void
print_table (const struct inventory *all, const GPtrArray *machines)
{
  (terminal_is_there () ? print_for_people : print_rows) (all, machines);
  fflush (stdout);
  for (unsigned int i = 0; i < machines->len; i++)
    note_absence (all, machines->pdata[i]);
  note_shared_zones (all);
  for (unsigned int i = 0; i < machines->len; i++)
    note_faults (machines->pdata[i]);
}

static void
print_array (const struct inventory *all, const GPtrArray *machines)
{
  g_autoptr (GPtrArray) list = known_read ();
  GVariantBuilder array = MESSAGE_LIST;

  for (unsigned int i = 0; i < machines->len; i++)
    g_variant_builder_add_value (&array, describe (all, list, machines->pdata[i]));
  value_print (g_variant_builder_end (&array));
}

/* A former machine that does not answer gets no row, as nothing is wrong without it. */
void
command_machine_list (char **unused)
{
  g_autoptr (Inventory) all = known_inventory (NULL, known_timeout ());
  g_autoptr (GPtrArray) machines = g_ptr_array_new ();
  g_auto (GStrv) former = former_addresses (all, NULL);
  const unsigned int known = all->machines->len;

  inventory_ask_more (all, (const char *const *)former, known_timeout ());
  for (unsigned int i = 0; i < all->machines->len; i++) {
    struct inventory_machine *m = all->machines->pdata[i];

    if (i >= known && m->survey == NULL)
      note ("%s; it may have leftovers, which 'dmioctl machine remove' gives up", m->error.text);
    else if (m->same == NULL)
      g_ptr_array_add (machines, m);
  }
  if (options.as_json)
    print_array (all, machines);
  else if (machines->len > 0)
    print_table (all, machines);
  else
    note ("this host knows no machine; 'dmioctl machine add nbds://HOST' adds one");
}

/*----------------------------------------------------------------------
 * add and remove
 */

static char **
parse_addresses (char **arguments)
{
  char **addresses = g_new0 (char *, g_strv_length (arguments) + 1);

  for (unsigned int i = 0; arguments[i] != NULL; i++) {
    AUTO_MACHINE m;

    if (!machine_parse (&m, arguments[i]) || m.is_witness || *m.options != '\0' ||
        strpbrk (m.address, " \t\r\n") != NULL)
      die ("'%s' is no address of a leg server; give one such as nbds://HOST, without an export, "
           "options or blanks",
           arguments[i]);
    addresses[i] = g_steal_pointer (&m.address);
  }
  return addresses;
}

/* False after a note. */
static bool
add_one (const struct inventory *all, const char *address, GPtrArray *list)
{
  const struct inventory_machine *m = inventory_machine (all, address);
  const int entry = find_entry (all, list, m);

  if (m->survey == NULL) {
    note ("%s; so it is not added", m->error.text);
    return false;
  }

  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  if (m->survey->is_drained && !survey_set_drained (m->address, false, SHARED_TIMEOUT, &why)) {
    note ("%s; so it stays drained", why.text);
    return false;
  }
  if (!machine_same_address (m->address, address))
    note ("%s leads to the same machine as %s, which stays in use while it answers; if one is a "
          "clone of the other, remove the file .machine from its directory",
          address, m->address);
  if (entry < 0)
    known_machines_append (list, m->address, m->survey->id);
  return true;
}

void
command_machine_add (char **arguments)
{
  g_auto (GStrv) addresses = parse_addresses (arguments);
  g_autoptr (Inventory) all = known_inventory ((const char *const *)addresses, SHARED_TIMEOUT);
  g_autoptr (GPtrArray) added = g_ptr_array_new ();

  inventory_ask_recorded (all, SHARED_TIMEOUT);

  const int lock = known_lock ();
  known_follow (all);

  g_autoptr (GPtrArray) list = known_read ();
  for (char **address = addresses; *address != NULL; address++)
    if (add_one (all, *address, list))
      g_ptr_array_add (added, (void *)inventory_machine (all, *address));
    else
      options.exit_status = EXIT_FAILURE;
  if (added->len > 0)
    known_write (list);
  close (lock);
  for (unsigned int i = 0; i < added->len; i++)
    keys_note_older (((const struct inventory_machine *)added->pdata[i])->address);
  announce_pass_on (this_host (), all);
  if (!follow_spares (this_host (), all))
    options.exit_status = EXIT_FAILURE;
  if (options.as_json)
    print_array (all, added);
  for (unsigned int i = 0; !options.as_json && i < added->len; i++)
    printf ("machine %s is known here\n",
            ((const struct inventory_machine *)added->pdata[i])->address);
}

static void
refuse_if_needed (const struct inventory *all, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (inventory_has_member (v, m))
      die ("volume '%s' has a member on %s; first use 'dmioctl machine drain', or say --force to "
           "only take the machine off this host's list",
           v->name, m->address);
  }
}

/* Tombstones that list ADDRESS can be on machines that only other tombstones name. */
static void
give_up (const struct inventory *known, const char *address)
{
  g_autoptr (Inventory) all = inventory_take_again (known, SHARED_TIMEOUT);

  former_ask (all, NULL);
  former_give_up (this_host (), all, address);
}

void
command_machine_remove (char **arguments)
{
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  const struct inventory_machine *m = known_find (all, arguments[0]);
  GVariantBuilder object = MESSAGE_OBJECT;

  if (m != NULL && !options.force)
    refuse_if_needed (all, m);

  AUTO_MACHINE named = { .address = NULL };
  if (m != NULL || machine_parse (&named, arguments[0]))
    give_up (all, m != NULL ? m->address : named.address);
  inventory_ask_recorded (all, SHARED_TIMEOUT);
  known_lock ();
  known_follow (all);

  g_autoptr (GPtrArray) list = known_read ();
  const int entry = m != NULL ? find_entry (all, list, m) : -1;
  if (entry >= 0) {
    g_ptr_array_remove_index (list, entry);
    known_write (list);
  }
  if (!options.as_json) {
    printf ("machine %s %s this host's list\n", arguments[0], entry >= 0 ? "is off" : "was not on");
    return;
  }
  message_put (&object, "removed", g_variant_new_boolean (entry >= 0));
  value_print (g_variant_builder_end (&object));
}
