/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which regions are legs that the log knows, wherever they are now: recognise.h, for the table. */

#include <config.h>

#include <string.h>

#include "base/same-identity.h"
#include "volume/legs-private.h"
#include "assemble/recognise.h"
#include "inspect/sidecar.h"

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
                                row->identity, .missing = row->dev.region.bdev == NULL };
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

/* A leg in sync that is vouched, or NULL. */
static const struct io_region *
find_source (struct legs *legs, const int *slots)
{
  FOR_EACH (row, legs) {
    const int slot = slots[row - legs->rows];
    struct dm_log_leg known;

    if (slot < 0 || row->dev.region.bdev == NULL || row->verdict.kind != DM_MIRROR_VOUCHED)
      continue;
    dm_log_get_leg (legs->log, slot, &known);
    if (known.state == DM_LOG_IN_SYNC)
      return &row->dev.region;
  }
  return NULL;
}

static bool
has_log_too (const struct legs *legs, const struct leg_row *row)
{
  for (unsigned int i = 0; i < legs->params->num_logs; i++)
    if (spec_is_same_path (legs->params->logs[i], row->dev.spec))
      return true;
  return false;
}

/* The mirror has a file in the place of a leg sampled before it writes there; a disk at once, as
 * somebody else may want it.  A leg that the log has failed as foreign stays so in any case.
 */
static void
judge_row (struct legs *legs, struct leg_row *row, int slot, const struct io_region *source,
           char **error)
{
  struct candidate c = legs_candidate (legs, row->dev.spec, row->dev.region.bdev, slot);
  const unsigned long bit = 1UL << (row - legs->rows);
  struct dm_log_leg known;

  if (slot < 0 ||
      (row->dev.region.bdev == NULL && (source != NULL || !(legs->found->foreign & bit))))
    return;
  if (sidecar_file_mode (row->dev.spec->absolute) == 0) {
    c.region = &row->dev.region;
    c.source = source;
  }
  c.is_upgrade = legs->found->has_log && !legs->found->has_record;
  c.is_at_old_place = legs->found->returned & bit;
  dm_log_get_leg (legs->log, slot, &known);
  AUTO_JUDGEMENT j = judge_region (legs->log, &c, "add");
  row->verdict = j.verdict;
  row->is_copy = j.is_copy;
  if (j.foreign != NULL && has_log_too (legs, row))
    refuse_also (legs->owner, error, "%s (start without it, and without the log= on it, first)",
                 j.foreign);
  else if (j.is_ahead) {
    dm_log_disown (legs->log, slot);
    if (row->dev.region.bdev == NULL)
      legs_report_foreign (legs, row->id, known.number, &j);
  }
  else if (j.foreign != NULL && !known.foreign) {
    legs_report_foreign (legs, row->id, known.number, &j);
    row->stranger = j.is_claimed ? NULL : g_strdup (row->identity);
    device_close (legs->devices, &row->dev);
  }
  else if (row->dev.region.bdev != NULL && bdev_has_shrunk (&row->dev.region, known.sectors) &&
           (legs->found->unnamed & bit || legs->params->degraded ||
            dm_log_is_vouched (legs->log))) {
    owner_error (legs->owner, "region '%s': is smaller than it was, and is not used",
                 row->dev.spec->text);
    device_close (legs->devices, &row->dev);
  }
}

static void
judge_rows (struct legs *legs, const int *slots, char **error)
{
  const struct io_region *source;

  FOR_EACH (row, legs)
    judge_row (legs, row, slots[row - legs->rows], NULL, error);
  source = find_source (legs, slots);
  FOR_EACH (row, legs)
    if (source != NULL && row->verdict.kind == DM_MIRROR_UNVERIFIED)
      judge_row (legs, row, slots[row - legs->rows], source, error);
}

/* Of spec_recorded_options; 0 if there is none. */
static uint64_t
count_in (const char *options)
{
  return g_str_has_prefix (options, ",count=") ?
           g_ascii_strtoull (options + strlen (",count="), NULL, 10) :
           0;
}

static bool
is_readdressed (const char *now, const char *known)
{
  return identity_replica (now) != NULL && same_identity (now, known) && strcmp (now, known) != 0;
}

/* ROW is the leg in SLOT: record what differs, but for options that are only for this run.  That of
 * another file is recorded only when samples have shown that it is not foreign.  A copy of a mirror
 * forgets those of the original.
 */
static bool
adopt (const struct legs *legs, const struct leg_row *row, unsigned int slot, char **error)
{
  const struct spec *spec = row->dev.spec;
  struct dm_log_leg known, names = { 0 };

  dm_log_get_leg (legs->log, slot, &known);
  const char *options = known.options != NULL ? known.options : "";
  if (strcmp (known.id, row->id) != 0)
    names.id = row->id;
  if (g_strcmp0 (known.name, spec->name) != 0)
    names.name = spec->name;
  if (strcmp (options, row->options) != 0 &&
      (!legs->found->has_record || count_in (options) != count_in (row->options)))
    names.options = row->options;
  if (legs->found->relocation.is_copy && row->dev.region.bdev == NULL)
    names.identity = (char *)"";
  else if (row->dev.region.bdev != NULL && (known.identity == NULL || row->is_copy ||
                                            identity_completes (row->identity, known.identity) ||
                                            is_readdressed (row->identity, known.identity)))
    names.identity = row->identity;
  return (names.id == NULL && names.name == NULL && names.identity == NULL &&
          names.options == NULL) ||
         rename_slot (legs->log, slot, &names, spec, error);
}

/* LEG, in SLOT, has not been found.  If its place is another's now, or the original's (M3), it is
 * called something else.
 */
static bool
set_aside (struct legs *legs, const struct known_leg *leg, struct dm_log *log, unsigned int slot,
           char **error)
{
  g_autofree char *id = g_strdup_printf ("%s (leg %u" WHEREABOUTS_NOWHERE, leg->place, leg->number);

  if (legs->found->relocation.is_copy && !g_str_has_suffix (leg->place, WHEREABOUTS_NOWHERE))
    return rename_slot (log, slot, &(struct dm_log_leg){ .id = id, .identity = (char *)"" },
                        legs->rows[0].dev.spec, error);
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

/* Has region I been taken for a leg by its address alone, where labels may know better? */
static bool
is_by_address (const struct legs *legs, unsigned int i)
{
  return legs->found->members & 1UL << i && legs->rows[i].dev.spec->is_uri;
}

bool
legs_match (struct legs *legs, struct dm_log *log, char **error)
{
  struct given_region given[DM_IO_MAX_REGIONS] = { 0 };
  struct recognised results[DM_IO_MAX_REGIONS];
  const unsigned int n = legs->n;
  /* A copy on an NBD server may know better than the labels. */
  const bool is_as_found = legs->found->epoch == dm_log_progress (log).epoch;
  struct known_legs known;
  int slots[DM_IO_MAX_REGIONS];
  unsigned long found = 0;

  legs->log = log;
  get_known (log, ~0UL, &known);
  for (unsigned int i = 0; i < n; i++) {
    given[i] = get_given (&known, &legs->rows[i]);
    given[i].is_told = is_as_found && legs->found->members & 1UL << i && !is_by_address (legs, i);
    given[i].told = legs->found->numbers[i];
  }
  recognise (known.n, known.legs, n, given, results);
  for (unsigned int i = 0; i < n; i++) {
    g_autofree char *message = results[i].message;

    slots[i] = slot_of (&known, results[i].leg);
    results[i].ignored |=
      slots[i] < 0 && (legs->found->unnamed & 1UL << i || is_by_address (legs, i));
    if (message != NULL && results[i].leg >= 0)
      notice (dm_log_sink (log), NOTICE_LEG_MOVED, results[i].leg, given[i].text, "%s", message);
    else if (message != NULL)
      refuse_also (legs->owner, error, "%s", message);
  }
  if (*error == NULL)
    judge_rows (legs, slots, error);
  /* The mirror refuses a region that is no leg, with the names of all legs. */
  for (unsigned int i = 0; i < n && *error == NULL; i++)
    if (slots[i] >= 0 && adopt (legs, &legs->rows[i], slots[i], error))
      found |= 1UL << slots[i];
  for (unsigned int i = 0; i < known.n && *error == NULL; i++)
    if (!(found & 1UL << known.slots[i]))
      set_aside (legs, &known.legs[i], log, known.slots[i], error);
  if (*error == NULL)
    leave_out (legs, results);
  return *error == NULL;
}
