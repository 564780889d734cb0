/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the legs by one rule after another, from the surest on.  A rule finds a leg only if that is
 * the only one left for the region, and the region the only one left for it.  So two disks with the
 * same serial number are distinguished by name or location, or not at all; and the order in which
 * regions are named makes no difference.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "assemble/plan-private.h"
#include "dm-io.h"

struct search {
  unsigned int num_legs;
  struct known_leg legs[DM_IO_MAX_REGIONS];
  const char *found_at[DM_IO_MAX_REGIONS]; /* for each leg that its replica label has shown */
  const struct given_region *regions;
  struct recognised *results;
  unsigned long legs_left, regions_left; /* sets of indexes */
};

typedef bool rule (const struct known_leg *leg, const struct given_region *region);

static bool
same_as_claimed (const struct known_leg *leg, const struct given_region *region)
{
  return region->is_told && region->told == leg->number;
}

static bool
same_identity (const struct known_leg *leg, const struct given_region *region)
{
  return identity_is_same (leg->identity, region->identity);
}

static bool
same_name (const struct known_leg *leg, const struct given_region *region)
{
  return region->name != NULL && strcmp (leg->name, region->name) == 0;
}

static bool
same_location (const struct known_leg *leg, const struct given_region *region)
{
  return strcmp (leg->place, region->place) == 0;
}

static bool
same_identity_and_name (const struct known_leg *leg, const struct given_region *region)
{
  return same_identity (leg, region) && same_name (leg, region);
}

static bool
same_identity_and_location (const struct known_leg *leg, const struct given_region *region)
{
  return same_identity (leg, region) && same_location (leg, region);
}

static rule *const rules[] = {
  same_as_claimed, same_identity_and_name, same_identity_and_location, same_identity,
  same_name,       same_location,
};

static unsigned long
first_members (unsigned int n)
{
  return n == 0 ? 0 : -1UL >> (8 * sizeof (unsigned long) - n);
}

/* Returns the only member of SET, or -1. */
static int
only_member (unsigned long set)
{
  return g_bit_nth_lsf (set, -1) == g_bit_nth_msf (set, -1) ? g_bit_nth_lsf (set, -1) : -1;
}

/* The members of LEGS that the rule finds for the region. */
static unsigned long
legs_for (const struct search *s, unsigned long legs, rule *fits, unsigned int region)
{
  unsigned long set = 0;

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (legs & 1UL << i && fits (&s->legs[i], &s->regions[region]))
      set |= 1UL << i;
  return set;
}

static unsigned long
regions_for (const struct search *s, rule *fits, unsigned int leg)
{
  unsigned long set = 0;

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (s->regions_left & 1UL << i && fits (&s->legs[leg], &s->regions[i]))
      set |= 1UL << i;
  return set;
}

/*----------------------------------------------------------------------*/

/* True for the same export, even if its URI is written in two ways. */
static bool
is_same_export (const struct identity *a, const struct identity *b)
{
  return a->kind == IDENTITY_EXPORT &&
         (strcmp (a->text, b->text) == 0 || identity_completes (a, b) || identity_completes (b, a));
}

/* Of a missing region it is not known whether the leg is there. */
static bool
has_moved (const struct known_leg *leg, const struct given_region *region)
{
  return !region->missing && !same_location (leg, region) &&
         !is_same_export (leg->identity, region->identity);
}

static void
settle (const struct known_leg *leg, const struct given_region *region, struct recognised *result)
{
  result->leg = leg->number;
  result->moved = has_moved (leg, region);
  if (result->moved)
    result->message = g_strdup_printf ("region '%s': is leg %u of the mirror, which has moved "
                                       "from %s",
                                       region->text, leg->number, leg->place);
}

static void
apply (struct search *s, rule *fits, unsigned int region)
{
  int leg = only_member (legs_for (s, s->legs_left, fits, region));

  if (leg == -1 || only_member (regions_for (s, fits, leg)) == -1)
    return;
  settle (&s->legs[leg], &s->regions[region], &s->results[region]);
  if (identity_is_replica (s->legs[leg].identity) &&
      same_identity (&s->legs[leg], &s->regions[region]))
    s->found_at[leg] = s->regions[region].place;
  s->regions_left &= ~(1UL << region);
  s->legs_left &= ~(1UL << leg);
}

/* LEG has not been found.  It trades locations with each replica that has come to its own (Q8). */
static void
trade_locations (const struct search *s, struct known_leg *leg)
{
  for (unsigned int trades = 0; trades < s->num_legs; trades++)
    for (unsigned int i = 0; i < s->num_legs; i++)
      if (g_strcmp0 (s->found_at[i], leg->place) == 0)
        leg->place = s->legs[i].place;
}

/* No rule has found a leg for this region.  If it has the identity of one, that is ambiguous. */
static void
give_up (const struct search *s, unsigned int region)
{
  unsigned long found = ~s->legs_left & first_members (s->num_legs);
  int first = g_bit_nth_lsf (legs_for (s, s->legs_left, same_identity, region), -1);

  s->results[region].ignored =
    s->regions[region].missing && (legs_for (s, found, same_name, region) != 0 ||
                                   legs_for (s, found, same_location, region) != 0);
  if (first != -1)
    s->results[region].message =
      g_strdup_printf ("region '%s': may be leg %u (%s) of the mirror, but "
                       "another leg or region has the same serial number or "
                       "inode; say which leg it is with name=",
                       s->regions[region].text, s->legs[first].number, s->legs[first].name);
}

void
recognise (unsigned int num_legs, const struct known_leg *legs, unsigned int num_regions,
           const struct given_region *regions, struct recognised *results)
{
  struct search s = {
    .num_legs = num_legs,
    .regions = regions,
    .results = results,
    .legs_left = first_members (num_legs),
    .regions_left = first_members (num_regions),
  };

  for (unsigned int i = 0; i < num_legs; i++)
    s.legs[i] = legs[i];
  for (unsigned int i = 0; i < num_regions; i++)
    results[i] = (struct recognised){ .leg = -1 };
  for (size_t k = 0; k < G_N_ELEMENTS (rules); k++)
    for (unsigned int i = 0; i < num_regions; i++)
      if (s.regions_left & 1UL << i)
        apply (&s, rules[k], i);
  for (unsigned int i = 0; i < num_legs; i++)
    if (s.legs_left & 1UL << i)
      trade_locations (&s, &s.legs[i]);
  for (unsigned int i = 0; i < num_regions; i++)
    if (s.regions_left & 1UL << i)
      apply (&s, same_location, i);
  for (unsigned int i = 0; i < num_regions; i++)
    if (s.regions_left & 1UL << i)
      give_up (&s, i);
}
