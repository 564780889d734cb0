/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that has dropped out does not know that itself.  So the states are those of the newest copy
 * of the log that is in a file or on a disk of this machine.  The findings are gathered as JSON,
 * from which the text is made.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "control/message.h"
#include "dm-log/record.h"
#include "tool/backup/backup.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/service/register.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

struct examination {
  struct member member;
  const struct membership *newest; /* the log of the member, or a newer copy of it */
  char *newest_location;
  uint64_t unread; /* the copies in use that could not be read: a bit for each */
};

/*----------------------------------------------------------------------
 * Finding out
 */

/* LOCATION is NULL if it is not known, or hangs. */
static void
read_copy (struct examination *e, unsigned int number, const char *location)
{
  const struct membership *own = e->member.membership;
  const struct membership *copy =
    location != NULL ? inspect (e->member.seen, own->copies[number])->log : NULL;
  const bool is_ours = copy != NULL && strcmp (copy->log.uuid, own->log.uuid) == 0;

  if (!is_ours && (int)number != own->log.copy)
    e->unread |= UINT64_C (1) << number;
  if (is_ours && log_description_rules (&copy->log, &e->newest->log)) {
    e->newest = copy;
    g_free (e->newest_location);
    e->newest_location = g_strdup (location);
  }
}

static void
read_copies (struct examination *e)
{
  const struct log_description *own = &e->member.membership->log;
  const char *locations[DM_IO_MAX_REGIONS];

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    locations[i] = own->copies >> i & 1 ? own->places[i] : NULL;
  probe_drop_silent (locations, DM_IO_MAX_REGIONS);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (own->copies >> i & 1)
      read_copy (e, i, locations[i]);
}

static bool
is_leg (const struct log_leg_description *leg)
{
  return leg->state != DM_LOG_VACANT && leg->names.id != NULL;
}

/* The slot of the leg with that IDENTITY, or else of a leg without one at the location ID; or -1.
 */
static int
find_leg (const struct membership *r, const struct identity *identity, const char *id)
{
  int found = -1, best = 0;

  FOR_EACH_SLOT (i, r) {
    const struct identity *its = &r->legs[i].identity;
    const bool is_there = g_strcmp0 (r->log.legs[i].names.id, id) == 0;
    const int score = is_leg (&r->log.legs[i]) && !identity_differs (its, identity) ?
                        2 * identity_is_same (its, identity) + is_there :
                        0;

    if (score > best) {
      found = (int)i;
      best = score;
    }
  }
  return found;
}

/* The slot of the leg in its own log copy.  A sidecar that is a link leads to another leg's copy.
 */
static int
own_leg (const struct member *m, const struct identity *identity, const char *id)
{
  int slot = member_slot (m);

  if (slot >= 0 && inspect (m->seen, m->leg)->link == NULL)
    return slot;
  slot = find_leg (m->membership, identity, id);
  return slot >= 0 ? slot : find_leg (m->membership, &(struct identity){ IDENTITY_NONE }, id);
}

/*----------------------------------------------------------------------
 * JSON
 */

static GVariant *
describe_time (uint64_t nsec)
{
  g_autoptr (GDateTime) time =
    nsec != 0 ? g_date_time_new_from_unix_utc ((int64_t)(nsec / NSEC_PER_SEC)) : NULL;
  g_autofree char *text = time != NULL ? g_date_time_format (time, "%FT%TZ") : NULL;

  return message_name (text);
}

static void
put_members (GVariantBuilder *object, const struct log_description *d)
{
  GVariantBuilder legs = MESSAGE_LIST, copies = MESSAGE_LIST;

  for (const struct log_leg_description *leg = d->legs; leg < d->legs + d->num_legs; leg++)
    if (is_leg (leg)) {
      GVariantBuilder each = MESSAGE_OBJECT;

      message_put (&each, "number", g_variant_new_int64 (leg->number));
      message_put (&each, "name", message_name (leg->names.name));
      message_put (&each, "spec", message_name (leg->names.id));
      message_put (&each, "state", message_name (log_state_name (leg->state)));
      g_variant_builder_add_value (&legs, g_variant_builder_end (&each));
    }
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (d->copies >> i & 1) {
      GVariantBuilder each = MESSAGE_OBJECT;

      message_put (&each, "number", g_variant_new_int64 (i));
      message_put (&each, "place", message_name (d->places[i]));
      g_variant_builder_add_value (&copies, g_variant_builder_end (&each));
    }
  message_put (object, "legs", g_variant_builder_end (&legs));
  message_put (object, "copies", g_variant_builder_end (&copies));
}

static GVariant *
describe_leg (const struct examination *e)
{
  const struct spec *region = e->member.leg;
  const struct membership *membership = e->member.membership;
  const struct identity *identity = &inspect (e->member.seen, region)->identity;
  g_autofree char *id = spec_id (region);
  const int slot = own_leg (&e->member, identity, id);
  const struct log_leg_description *own = slot >= 0 ? &membership->log.legs[slot] : NULL;
  const int slot_now =
    slot >= 0 ? find_leg (e->newest, &membership->legs[slot].identity, own->names.id) : -1;
  const struct log_leg_description *now = slot_now >= 0 ? &e->newest->log.legs[slot_now] : NULL;
  const bool is_copy = slot >= 0 && identity_differs (identity, &membership->legs[slot].identity);
  GVariantBuilder object = MESSAGE_OBJECT;

  if (own != NULL)
    message_put (&object, "number", g_variant_new_int64 ((now != NULL ? now : own)->number));
  else
    message_put (&object, "number", message_null ());
  message_put (&object, "state",
               message_name (now != NULL ? log_state_name (now->state) : "removed"));
  message_put (&object, "is_copy", g_variant_new_boolean (is_copy));
  message_put (&object, "changed",
               g_variant_new_boolean (now != NULL && member_was_changed (region, now)));
  message_put (&object, "data_offset",
               g_variant_new_int64 ((int64_t)(region->sector * DM_IO_SECTOR_SIZE)));
  return g_variant_builder_end (&object);
}

static GVariant *
describe (const struct examination *e)
{
  const struct member *m = &e->member;
  const char *name = record_get (e->newest->log.record, RECORD_NAME);
  g_autofree char *log = spec_absolute_text (m->log), *path = spec_quote (m->given->absolute, "");
  g_autoptr (Mirror) known =
    register_find (m->membership->log.uuid, path, inspect (m->seen, m->leg));
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "name", message_name (name));
  message_put (&object, "uuid", message_name (m->membership->log.uuid));
  message_put (&object, "known_as", message_name (known != NULL ? known->name : NULL));
  message_put (&object, "size",
               g_variant_new_int64 ((int64_t)(e->newest->log.volume * DM_IO_SECTOR_SIZE)));
  if (m->leg != NULL)
    message_put (&object, "leg", describe_leg (e));
  else
    message_put (&object, "leg", message_null ());
  message_put (&object, "rollback",
               message_name (record_get (e->newest->log.record, RECORD_ROLLBACK)));
  message_put (&object, "log", message_name (log));
  message_put (&object, "written", describe_time (m->membership->log.date));
  message_put (&object, "newer_log", message_name (e->newest_location));
  message_put (&object, "newer_written",
               describe_time (e->newest_location != NULL ? e->newest->log.date : 0));
  message_put (&object, "unread_copies",
               g_variant_new_int64 (__builtin_popcountll (e->unread & e->newest->log.copies)));
  put_members (&object, &e->newest->log);
  return g_variant_builder_end (&object);
}

/*----------------------------------------------------------------------
 * Text
 */

static char *
line_of (GVariant *object, const char *key)
{
  const char *text = value_get_string (object, key);

  return text != NULL ? escape_line (text) : NULL;
}

/* Such as "2026-03-01 09:14:02 (3 days ago)". */
static char *
text_of_date (uint64_t nsec)
{
  static const struct {
    int64_t seconds;
    const char *name;
  } units[] = { { 86400, "days" }, { 3600, "hours" }, { 60, "minutes" }, { 1, "seconds" } };
  const int64_t then = (int64_t)(nsec / NSEC_PER_SEC);
  const int64_t age = g_get_real_time () / G_USEC_PER_SEC - then;
  g_autoptr (GDateTime) time = nsec != 0 ? g_date_time_new_from_unix_local (then) : NULL;
  g_autofree char *date = time != NULL ? g_date_time_format (time, "%F %T") : NULL;

  if (date == NULL)
    return g_strdup ("at a time that is not recorded");
  for (size_t i = 0; i < G_N_ELEMENTS (units); i++)
    if (age >= 2 * units[i].seconds)
      return g_strdup_printf ("%s (%" PRId64 " %s ago)", date, age / units[i].seconds,
                              units[i].name);
  return g_strdup_printf ("%s (%s)", date, age >= 0 ? "just now" : "in the future");
}

static void
print_leg (GVariant *leg)
{
  const int64_t offset = (int64_t)value_get_number (leg, "data_offset");

  if (!g_variant_lookup (leg, "number", "x", NULL))
    terminal_row ("leg:     none that the log knows");
  else
    terminal_row ("leg:     %" PRId64 ", %s", (int64_t)value_get_number (leg, "number"),
                  value_get_string (leg, "state"));
  if (value_get_bool (leg, "is_copy"))
    terminal_row (
      "         but this is a copy of it, or was restored: the state is the original's");
  else if (value_get_bool (leg, "changed"))
    terminal_row ("         but its size or time has changed since a server had it");
  terminal_row ("data:    begins at byte %" PRId64 " (sector %" PRId64 ")", offset,
                offset / DM_IO_SECTOR_SIZE);
}

static void
print_members (GVariant *all)
{
  g_autoptr (GPtrArray) legs = value_get_list (all, "legs");
  g_autoptr (GPtrArray) copies = value_get_list (all, "copies");

  for (unsigned int i = 0; i < legs->len; i++) {
    GVariant *leg = legs->pdata[i];
    g_autofree char *spec = line_of (leg, "spec");

    terminal_row ("region %-2" PRId64 "  %s  %s", (int64_t)value_get_number (leg, "number"), spec,
                  value_get_string (leg, "state"));
  }
  for (unsigned int i = 0; i < copies->len; i++) {
    GVariant *copy = copies->pdata[i];
    g_autofree char *place = line_of (copy, "place");

    terminal_row ("copy %-4" PRId64 "  %s", (int64_t)value_get_number (copy, "number"),
                  place != NULL ? place : TEXT_NO_PLACE);
  }
}

static void
print_text (const struct examination *e, GVariant *all)
{
  g_autofree char *name = line_of (all, "name"), *known = line_of (all, "known_as");
  g_autofree char *log = line_of (all, "log"), *newer = line_of (all, "newer_log");
  g_autofree char *size = text_size ((int64_t)value_get_number (all, "size"));
  g_autofree char *written = text_of_date (e->member.membership->log.date);
  g_autofree char *newer_written = text_of_date (e->newest->log.date);
  g_autofree char *rollback = line_of (all, "rollback");
  g_autoptr (GVariant) leg = value_get_object (all, "leg");
  const int64_t unread = (int64_t)value_get_number (all, "unread_copies");

  terminal_row ("mirror:  %s, %s, %s", name != NULL ? name : "(no name)",
                e->member.membership->log.uuid, size);
  if (known != NULL)
    terminal_row ("         known here as '%s'", known);
  if (record_has (e->newest->log.record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    terminal_row ("         INCOMPLETE: 'dmioctl create' was interrupted; run that command again");
  if (rollback != NULL)
    terminal_row (
      "         HALF ROLLED BACK to snapshot '%s': start the mirror before you use its data",
      rollback);
  if (leg != NULL)
    print_leg (leg);
  terminal_row ("%-8s %s, written %s", e->member.leg != NULL ? "label:" : "log:", log, written);
  if (newer != NULL)
    terminal_row ("newer:   %s, written %s; the states are from there", newer, newer_written);
  if (unread > 0)
    terminal_row ("unread:  %" PRId64 " of the other copies of the log, which may know better",
                  unread);
  print_members (all);
}

void
command_examine (char **arguments)
{
  probe_or_die (arguments[0], 0);
  if (backup_examine (arguments[0]))
    return;

  struct examination e = { .member = member_read (arguments[0]) };

  e.newest = e.member.membership;
  read_copies (&e);

  g_autoptr (GVariant) all = g_variant_ref_sink (describe (&e));

  if (options.as_json)
    value_print (all);
  else
    print_text (&e, all);
  member_clear (&e.member);
  g_free (e.newest_location);
}
