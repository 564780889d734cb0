/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which region is which leg of a log: calls recognise for specs and their inspections. */

#include <config.h>

#include <string.h>

#include "assemble/plan-private.h"

/* The arguments and results of recognise. */
struct matching {
  inspector *look;
  struct inspections *seen;
  const struct membership *log;
  unsigned int num_legs, num_regions;
  struct known_leg legs[DM_IO_MAX_REGIONS];
  struct given_region regions[DM_IO_MAX_REGIONS];
  struct recognised results[DM_IO_MAX_REGIONS];
  char *ids[DM_IO_MAX_REGIONS];
};

static struct matching *
matching_new (inspector *look, struct inspections *seen, const struct membership *log,
              unsigned long slots)
{
  struct matching *m = g_new0 (struct matching, 1);

  m->look = look;
  m->seen = seen;
  m->log = log;
  FOR_EACH_SLOT (i, log) {
    const struct log_names *names = &log->log.legs[i].names;

    if (slots & 1UL << i)
      m->legs[m->num_legs++] =
        (struct known_leg){ log->log.legs[i].number, names->name != NULL ? names->name : names->id,
                            names->id, &log->legs[i].identity };
  }
  return m;
}

static void
matching_free (struct matching *m)
{
  for (unsigned int i = 0; i < m->num_regions; i++) {
    g_free (m->results[i].message);
    g_free (m->ids[i]);
  }
  g_free (m);
}

/* The slot whose recorded location is REGION, perhaps by another path; or -1. */
static int
slot_at (const struct matching *m, const struct spec *region, const char *id)
{
  FOR_EACH_SLOT (i, m->log)
    if (strcmp (m->log->log.legs[i].names.id, id) == 0)
      return (int)i;
  FOR_EACH_SLOT (i, m->log)
    if (m->log->legs[i].place != NULL &&
        inspections_meet (m->look (m->seen, m->log->legs[i].place), m->look (m->seen, region)))
      return (int)i;
  return -1;
}

/* CLAIM is a slot, or -1. Unless LOOSELY, the region's location counts only if its identity
 * matches, too.
 */
static struct given_region *
matching_add (struct matching *m, const struct spec *region, int claim, bool loosely)
{
  const struct identity *identity = &m->look (m->seen, region)->identity;
  const char *id = m->ids[m->num_regions] = spec_id (region);
  const int at = slot_at (m, region, id);
  const bool counts =
    at >= 0 && (loosely || identity_is_same (identity, &m->log->legs[at].identity));
  struct given_region *given = &m->regions[m->num_regions++];

  *given = (struct given_region){
    region->text, region->name,          counts ? m->log->log.legs[at].names.id : at >= 0 ? "" : id,
    identity,     .is_told = claim >= 0, .told = claim >= 0 ? m->log->log.legs[claim].number : 0,
  };
  return given;
}

static int
slot_of (const struct matching *m, unsigned int region)
{
  FOR_EACH_SLOT (i, m->log)
    if ((int)m->log->log.legs[i].number == m->results[region].leg)
      return (int)i;
  return -1;
}

void
match_legs (struct planner *p, bool loosely)
{
  struct matching *m = matching_new (inspected, p->seen, p->plan->log, ~0UL);
  const unsigned int n = MIN (p->plan->legs->len, DM_IO_MAX_REGIONS);

  for (unsigned int i = 0; i < n; i++)
    matching_add (m, PLANNED_LEG (p->plan, i)->spec, PLANNED_LEG (p->plan, i)->slot, loosely);
  recognise (m->num_legs, m->legs, m->num_regions, m->regions, m->results);
  for (unsigned int i = 0; i < n; i++)
    PLANNED_LEG (p->plan, i)->slot = slot_of (m, i);
  matching_free (m);
}

/* Releases up to 0.2.0 wrote some locations in another way.  A leg with an identity really was at
 * its recorded location; another file is not that leg.
 */
static void
try_former_id (const struct matching *m, const struct spec *region, struct given_region *given)
{
  g_autofree char *former = spec_former_id (region);

  FOR_EACH_SLOT (i, m->log)
    if (g_strcmp0 (m->log->log.legs[i].names.id, former) == 0 &&
        (m->log->legs[i].identity.kind == IDENTITY_NONE || given->missing))
      given->place = m->log->log.legs[i].names.id;
}

bool
plan_is_silent_machine (const struct plan *plan, const struct membership *log,
                        unsigned long missing, unsigned int index)
{
  const struct planned_leg *leg = PLANNED_LEG (plan, index);
  unsigned long absent = 0;

  FOR_EACH_SLOT (i, log)
    absent |= 1UL << i;
  for (guint i = 0; i < plan->legs->len; i++)
    if (PLANNED_LEG (plan, i)->slot >= 0 && !(missing & 1UL << i))
      absent &= ~(1UL << PLANNED_LEG (plan, i)->slot);
  return absent != 0 && log->log.voters != 0 && leg->slot < 0 && leg->spec->is_uri &&
         missing & 1UL << index;
}

/* A copy on an NBD server, or a replica label, may reveal more than the plan knew. */
GPtrArray *
plan_match (struct plan *plan, struct inspections *seen, const struct membership *log,
            unsigned long missing)
{
  static const struct identity none = { .kind = IDENTITY_NONE };
  const bool is_as_planned = plan->log != NULL && plan->log->log.epoch == log->log.epoch;
  struct matching *m = matching_new (inspect, seen, log, ~0UL);
  GPtrArray *refusals = g_ptr_array_new_with_free_func (g_free);

  for (guint i = 0; i < plan->legs->len; i++) {
    const struct planned_leg *leg = PLANNED_LEG (plan, i);
    const bool is_claim = is_as_planned && leg->slot >= 0 && !leg->spec->is_uri &&
                          log->log.legs[leg->slot].names.id != NULL;
    struct given_region *given = matching_add (m, leg->spec, is_claim ? leg->slot : -1, true);

    given->missing = missing & 1UL << i;
    given->identity = given->missing ? &none : given->identity;
    if (given->place == m->ids[i])
      try_former_id (m, leg->spec, given);
  }
  recognise (m->num_legs, m->legs, m->num_regions, m->regions, m->results);
  for (guint i = 0; i < plan->legs->len; i++) {
    struct planned_leg *leg = PLANNED_LEG (plan, i);
    const bool was_guess = !leg->is_named || (leg->slot >= 0 && leg->spec->is_uri);
    char *message = g_steal_pointer (&m->results[i].message);

    leg->slot = slot_of (m, i);
    leg->is_ignored = m->results[i].ignored || (leg->slot < 0 && was_guess);
    if (leg->slot >= 0)
      leg->moved = message;
    else if (message != NULL)
      g_ptr_array_add (refusals, message);
  }
  for (guint i = 0; i < plan->legs->len; i++)
    PLANNED_LEG (plan, i)->is_ignored |= plan_is_silent_machine (plan, log, missing, i);
  matching_free (m);
  return refusals;
}

int
plan_recognise (struct inspections *seen, const struct membership *log, unsigned long slots,
                const struct spec *spec)
{
  struct matching *m = matching_new (inspect, seen, log, slots);

  matching_add (m, spec, -1, true);
  recognise (m->num_legs, m->legs, m->num_regions, m->regions, m->results);

  const int slot = slot_of (m, 0);

  matching_free (m);
  return slot;
}
