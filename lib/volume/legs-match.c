/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which regions are legs that the log knows, wherever they are now: recognise.h, for the table. */

#include <config.h>

#include <string.h>

#include "volume/legs-private.h"
#include "volume/recognise.h"
#include "volume/sidecar.h"

/* Legs of the log; legs[i] is in slots[i]. */
struct known_legs {
  unsigned int n;
  struct known_leg legs[DM_IO_MAX_REGIONS];
  unsigned int slots[DM_IO_MAX_REGIONS];
};

static void
get_known (struct dm_log *log, unsigned long slots, struct known_legs *known)
{
  struct dm_log_leg leg;

  known->n = 0;
  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++)
    if (slots & 1UL << i) {
      known->legs[known->n] = (struct known_leg){ leg.number, leg.name != NULL ? leg.name : leg.id,
                                                  leg.id, leg.identity };
      known->slots[known->n++] = i;
    }
}

/* The place of a region as the log writes it, which may be another path to the same file. */
static const char *
known_place (const struct known_legs *known, const struct leg_row *row)
{
  const struct known_leg *leg, *end = known->legs + known->n;
  g_autofree char *former = spec_former_id (row->dev.spec);

  for (leg = known->legs; leg < end; leg++)
    if (strcmp (leg->place, row->id) == 0)
      return row->id;
  for (leg = known->legs; leg < end; leg++)
    if (spec_ids_meet (leg->place, row->id))
      return leg->place;
  /* A leg with an identity really was at its recorded place; another file is not that leg. */
  for (leg = known->legs; leg < end; leg++)
    if (g_strcmp0 (leg->place, former) == 0 &&
        (leg->identity == NULL || row->dev.region.bdev == NULL))
      return leg->place;
  return row->id;
}

static struct given_region
get_given (const struct known_legs *known, const struct leg_row *row)
{
  return (struct given_region){ row->dev.spec->text, row->dev.spec->name, known_place (known, row),
                                row->identity, row->dev.region.bdev == NULL };
}

/* The slot of the leg with this number, or -1. */
static int
slot_of (const struct known_legs *known, int number)
{
  for (unsigned int i = 0; i < known->n; i++)
    if (known->legs[i].number == (unsigned int)number)
      return known->slots[i];
  return -1;
}

int
legs_match_moved (struct legs *legs, const struct leg_row *row, unsigned long slots)
{
  struct given_region given;
  struct recognised result;
  struct known_legs known;

  get_known (legs->log, slots, &known);
  given = get_given (&known, row);
  recognise (known.n, known.legs, 1, &given, &result);
  g_free (result.message);
  return slot_of (&known, result.leg);
}

/*----------------------------------------------------------------------
 * At a start
 */

static bool
rename_slot (struct dm_log *log, unsigned int slot, const struct dm_log_leg *names,
             const struct spec *spec, char **error)
{
  const int r = dm_log_rename (log, slot, names);

  return r == 0 || spec_refuse (error, spec, "its place and name cannot be recorded in the log: %s",
                                g_strerror (-r));
}

/* ROW is the leg in SLOT: record what differs.  Another file in the place of a leg is overwritten,
 * but not if it is a leg of another mirror.
 */
static bool
adopt (const struct leg_row *row, struct dm_log *log, unsigned int slot, char **error)
{
  const struct spec *spec = row->dev.spec;
  struct dm_log_leg known, names = { 0 };

  if (row->dev.region.bdev != NULL && !sidecar_allows_return (spec, log, error))
    return refuse (error, "%s (start without this region first)", *error);
  dm_log_get_leg (log, slot, &known);
  if (strcmp (known.id, row->id) != 0)
    names.id = row->id;
  if (g_strcmp0 (known.name, spec->name) != 0)
    names.name = spec->name;
  if (g_strcmp0 (known.identity, row->identity) != 0)
    names.identity = row->identity;
  return (names.id == NULL && names.name == NULL && names.identity == NULL) ||
         rename_slot (log, slot, &names, spec, error);
}

/* LEG, in SLOT, has not been found.  If its place is another's now, it is called something else. */
static bool
set_aside (struct legs *legs, const struct known_leg *leg, struct dm_log *log, unsigned int slot,
           char **error)
{
  g_autofree char *id = g_strdup_printf ("%s (leg %u, not found)", leg->place, leg->number);

  FOR_EACH (row, legs) {
    const struct spec *spec = row->dev.spec;

    if (g_strcmp0 (spec->name, leg->name) == 0)
      return spec_refuse (
        error, spec,
        "leg %u (%s), which is missing, has the name '%s' already; give another name=", leg->number,
        leg->place, spec->name);
    if (strcmp (row->id, leg->place) == 0 &&
        !rename_slot (log, slot, &(struct dm_log_leg){ .id = id }, spec, error))
      return false;
  }
  return true;
}

/* Take out the rows that are to be ignored: before the mirror starts, none may be free. */
static void
leave_out (struct legs *legs, const struct recognised *results)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < legs->n; i++)
    if (results[i].ignored)
      legs_forget (legs, &legs->rows[i]);
    else
      legs->rows[n++] = legs->rows[i];
  legs->n = n;
}

bool
legs_match (struct legs *legs, struct dm_log *log, char **error)
{
  struct given_region given[DM_IO_MAX_REGIONS] = { 0 };
  struct recognised results[DM_IO_MAX_REGIONS];
  const unsigned int n = legs->n;
  struct known_legs known;
  unsigned long found = 0;

  get_known (log, ~0UL, &known);
  for (unsigned int i = 0; i < n; i++)
    given[i] = get_given (&known, &legs->rows[i]);
  recognise (known.n, known.legs, n, given, results);
  for (unsigned int i = 0; i < n; i++) {
    g_autofree char *message = results[i].message;

    if (message != NULL && results[i].leg >= 0)
      notice (dm_log_sink (log), NOTICE_LEG_MOVED, results[i].leg, given[i].text, "%s", message);
    else if (message != NULL)
      refuse_also (legs->owner, error, "%s", message);
  }
  /* The mirror refuses a region that is no leg, with the names of all legs. */
  for (unsigned int i = 0; i < n && *error == NULL; i++) {
    const int slot = slot_of (&known, results[i].leg);

    if (slot >= 0 && adopt (&legs->rows[i], log, slot, error))
      found |= 1UL << slot;
  }
  for (unsigned int i = 0; i < known.n && *error == NULL; i++)
    if (!(found & 1UL << known.slots[i]))
      set_aside (legs, &known.legs[i], log, known.slots[i], error);
  if (*error == NULL)
    leave_out (legs, results);
  return *error == NULL;
}
