/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Recognises legs: see legs-known.h. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "volume/remarks.h"
#include "volume/beside.h"
#include "volume/legs-known.h"
#include "volume/recognise.h"

/* The legs of the log in SLOTS; known[i] is in slots[i]. */
struct known_legs {
  unsigned int n;
  struct known_leg known[DM_IO_MAX_REGIONS];
  unsigned int slots[DM_IO_MAX_REGIONS];
};

static void
get_known (struct dm_log *log, unsigned long slots, struct known_legs *legs)
{
  struct dm_log_leg leg;
  unsigned int i;

  legs->n = 0;
  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state == DM_LOG_VACANT || !(slots & 1UL << i))
      continue;
    legs->known[legs->n] = (struct known_leg){
      .number = leg.number,
      .name = leg.name != NULL ? leg.name : leg.id,
      .place = leg.id,
      .identity = leg.identity,
    };
    legs->slots[legs->n++] = i;
  }
}

/* The place of a region as the log writes it, which may be another path to the same file. */
static const char *
known_place (const struct known_legs *legs, const struct open_leg *leg)
{
  g_autofree char *former = spec_former_id (leg->spec);
  const char *id = leg->id;
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (strcmp (legs->known[i].place, id) == 0)
      return id;
  for (i = 0; i < legs->n; i++)
    if (spec_ids_meet (legs->known[i].place, id))
      return legs->known[i].place;
  /* A leg with an identity really was at its recorded place; another file is not that leg. */
  for (i = 0; i < legs->n; i++)
    if (g_strcmp0 (legs->known[i].place, former) == 0 &&
        (legs->known[i].identity == NULL || leg->region.bdev == NULL))
      return legs->known[i].place;
  return id;
}

static struct given_region
get_given (const struct known_legs *known, const struct open_leg *leg)
{
  return (struct given_region){
    .text = leg->spec->text,
    .name = leg->spec->name,
    .place = known_place (known, leg),
    .identity = leg->identity,
    .missing = leg->region.bdev == NULL,
  };
}

/* The slot of the leg with this number. */
static int
slot_of (const struct known_legs *legs, int number)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->known[i].number == (unsigned int)number)
      return legs->slots[i];
  return -1;
}

/*----------------------------------------------------------------------
 * At a start
 */

/* Another file in the place of a leg is overwritten, but not if it is a leg of another mirror. */
static bool
may_take_place (const struct open_leg *leg, struct dm_log *log)
{
  g_autofree char *error = NULL;

  if (leg->region.bdev == NULL || beside_allows_return (leg->spec, log, &error))
    return true;
  report_error ("%s (start without this region first)", error);
  return false;
}

/* Record what differs.  False after report_error if that is not possible. */
static bool
record (const struct open_leg *leg, struct dm_log *log, unsigned int slot)
{
  struct dm_log_leg known, names = { 0 };
  int r = 0;

  dm_log_get_leg (log, slot, &known);
  if (strcmp (known.id, leg->id) != 0)
    names.id = leg->id;
  if (leg->spec->name != NULL && g_strcmp0 (known.name, leg->spec->name) != 0)
    names.name = leg->spec->name;
  if (leg->identity != NULL && g_strcmp0 (known.identity, leg->identity) != 0)
    names.identity = leg->identity;
  if (names.id != NULL || names.name != NULL || names.identity != NULL)
    r = dm_log_rename (log, slot, &names);
  if (r < 0)
    report_error ("region '%s': its place and name cannot be recorded in the log: %s",
                  leg->spec->text, g_strerror (-r));
  return r == 0;
}

/* The place of this leg, which has not been found, is now that of another: call it something else.
 */
static bool
displace (struct dm_log *log, unsigned int slot)
{
  struct dm_log_leg known, names = { 0 };
  g_autofree char *id = NULL;

  dm_log_get_leg (log, slot, &known);
  id = names.id = g_strdup_printf ("%s (leg %u, not found)", known.id, known.number);
  return dm_log_rename (log, slot, &names) == 0;
}

/* FOUND: the slots of legs that have been found. */
static bool
settle_others (struct legs *legs, const struct known_legs *known, struct dm_log *log,
               unsigned long found)
{
  const struct spec *spec;
  unsigned int i, k;

  for (i = 0; i < known->n; i++)
    for (k = 0; k < legs->n && !(found & 1UL << known->slots[i]); k++) {
      spec = legs->legs[k].spec;
      if (spec->name != NULL && strcmp (spec->name, known->known[i].name) == 0) {
        report_error ("region '%s': leg %u (%s), which is missing, has the name '%s' already; give "
                      "another name=",
                      spec->text, known->known[i].number, known->known[i].place, spec->name);
        return false;
      }
      if (strcmp (legs->legs[k].id, known->known[i].place) == 0 && !displace (log, known->slots[i]))
        return false;
    }
  return true;
}

/* Take rows out that are marked so: before the mirror starts there must be none that is free. */
static void
leave_out (struct legs *legs, const struct recognised *results)
{
  unsigned int n = 0, i;

  for (i = 0; i < legs->n; i++)
    if (results[i].ignored)
      legs_forget (&legs->legs[i]);
    else
      legs->legs[n++] = legs->legs[i];
  legs->n = n;
}

bool
legs_recognise (struct legs *legs, struct dm_log *log)
{
  struct given_region given[DM_IO_MAX_REGIONS];
  struct recognised results[DM_IO_MAX_REGIONS];
  struct known_legs known;
  unsigned long found = 0;
  unsigned int i;
  bool ok = true;
  int slot;

  get_known (log, ~0UL, &known);
  for (i = 0; i < legs->n; i++)
    given[i] = get_given (&known, &legs->legs[i]);
  recognise (known.n, known.known, legs->n, given, results);
  for (i = 0; i < legs->n; i++) {
    if (results[i].message != NULL && results[i].leg >= 0)
      notice (dm_log_sink (log), NOTICE_LEG_MOVED, results[i].leg, given[i].text, "%s",
              results[i].message);
    else if (results[i].message != NULL)
      report_error ("%s", results[i].message);
    ok = ok && (results[i].message == NULL || results[i].leg >= 0);
    g_free (results[i].message);
  }
  for (i = 0; i < legs->n && ok; i++) {
    slot = slot_of (&known, results[i].leg);
    if (slot < 0)
      continue; /* the mirror refuses it, with the names of all legs */
    found |= 1UL << slot;
    ok = may_take_place (&legs->legs[i], log) && record (&legs->legs[i], log, slot);
  }
  ok = ok && settle_others (legs, &known, log, found);
  if (ok)
    leave_out (legs, results);
  return ok;
}

/*----------------------------------------------------------------------
 * While the mirror runs
 */

int
legs_find_moved (const struct open_leg *leg, struct dm_log *log, unsigned long slots)
{
  struct given_region given;
  struct recognised result;
  struct known_legs known;

  get_known (log, slots, &known);
  given = get_given (&known, leg);
  recognise (known.n, known.known, 1, &given, &result);
  g_free (result.message);
  return slot_of (&known, result.leg);
}

void
legs_record_identity (const struct open_leg *leg, struct dm_log *log, unsigned int slot)
{
  const struct dm_log_leg names = { .identity = leg->identity };
  struct dm_log_leg known;
  int r = 0;

  dm_log_get_leg (log, slot, &known);
  if (leg->identity != NULL && g_strcmp0 (known.identity, leg->identity) != 0)
    r = dm_log_rename (log, slot, &names);
  if (r < 0)
    report_error ("region '%s': the log cannot record what it is (%s): if its device gets another "
                  "name, it is not recognised there",
                  leg->spec->text, g_strerror (-r));
}
