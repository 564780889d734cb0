/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/leftovers.h"
#include "cluster/machines/away.h"
#include "cluster/machines/zones.h"
#include "cluster/placement.h"
#include "cluster/room.h"
#include "dm-log/record.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

#define NO_ROOM "has too little free space"

static struct room_need
need_of (const struct placement_wish *wish)
{
  const uint64_t log = wish->log ?: room_for_log (wish->size, wish->needed);

  return (struct room_need){ wish->needed + log, wish->points, wish->cloned_points };
}

static bool
has_room (const struct survey *s, const struct placement_wish *wish, struct room_need need)
{
  return (wish->is_unasked ? room_fits_with_headroom : room_fits) (s, wish->name, need);
}

const char *
placement_obstacle (const struct inventory_machine *m, const struct placement_wish *wish)
{
  const struct survey *s = m->survey;

  if (s == NULL)
    return "does not answer";
  if (m->same != NULL)
    return "is a second address of another machine";
  if (s->is_read_only)
    return "is read-only";
  if (s->cannot_store)
    return "cannot write to its disk";
  if (s->is_drained)
    return "is drained, until 'dmioctl machine add'";
  if (survey_find (s, wish->name) != NULL)
    return "has a replica of that name";
  if (s->max_replicas != 0 && s->replicas->len >= s->max_replicas)
    return "has as many replicas as its max-replicas= allows";
  if (s->max_size != 0 && wish->size > s->max_size)
    return "has too small a max-size=";
  if (wish->is_thick && s->version == NULL)
    return "has a leg server that is too old for thick volumes, until dmio is upgraded there";
  if (!has_room (s, wish, (struct room_need){ .leg = need_of (wish).leg }))
    return NO_ROOM;
  if (!has_room (s, wish, need_of (wish)))
    return NO_ROOM " for the snapshots";
  return NULL;
}

static const char *
find_obstacle (const struct inventory *all, const struct inventory_machine *m,
               const struct placement_wish *wish)
{
  return inventory_is_away (all, m, NULL) ? "is away, until 'dmioctl machine back'" :
                                            placement_obstacle (m, wish);
}

static bool
is_candidate (const struct inventory_machine *m, const struct placement_wish *wish)
{
  return m->is_given && m->same == NULL &&
         (wish->without == NULL || !g_ptr_array_find ((GPtrArray *)wish->without, m, NULL));
}

static double
unpromised_room (const struct survey *s)
{
  const struct room room = room_of_survey (s);

  return room.has_sizes ? (double)room.free - (double)room.promised : -G_MAXDOUBLE;
}

static int
by_room (const void *a, const void *b)
{
  const struct inventory_machine *m = *(struct inventory_machine *const *)a,
                                 *n = *(struct inventory_machine *const *)b;
  const double more = unpromised_room (m->survey) - unpromised_room (n->survey);

  if (more < 0 || more > 0)
    return more > 0 ? -1 : 1;
  return (int)m->survey->replicas->len - (int)n->survey->replicas->len ?:
           strcmp (m->address, n->address);
}

/* MACHINES may be NULL. */
static uint32_t
count_near (const GPtrArray *machines, const struct inventory_machine *m,
            bool (*is_near) (const struct survey *a, const struct survey *b))
{
  uint32_t n = 0;

  for (unsigned int i = 0; machines != NULL && i < machines->len; i++) {
    const struct inventory_machine *other = machines->pdata[i];

    n += other != NULL && is_near (m->survey, other->survey);
  }
  return n;
}

/* What would fail together with M, as one number.  Legs in its zone weigh most, then votes there,
 * then votes on its computer.
 */
static uint64_t
shared_risk (const struct inventory_machine *m, const struct placement_wish *wish,
             const GPtrArray *chosen)
{
  const uint64_t added = count_near (chosen, m, zones_same_zone);
  const uint64_t legs = wish->size > 0 ? added + count_near (wish->legs, m, zones_same_zone) : 0;
  const uint64_t votes = added + count_near (wish->voters, m, zones_same_zone);

  return (legs << 32) + (votes << 16) + count_near (chosen, m, zones_same_computer) +
         count_near (wish->voters, m, zones_same_computer);
}

static bool
is_better (const struct inventory_machine *m, const struct inventory_machine *than,
           const struct placement_wish *wish, const GPtrArray *chosen)
{
  const struct room_need need = { .leg =
                                    wish->expected + room_for_log (wish->size, wish->expected) };
  const bool is_large_enough = wish->size <= room_largest_leg (m->survey);

  if (wish->expected > 0 && has_room (m->survey, wish, need) != has_room (than->survey, wish, need))
    return has_room (m->survey, wish, need);
  if (is_large_enough != (wish->size <= room_largest_leg (than->survey)))
    return is_large_enough;
  return shared_risk (m, wish, chosen) < shared_risk (than, wish, chosen);
}

GPtrArray *
placement_choose (const struct inventory *all, const struct placement_wish *wish, unsigned int n)
{
  g_autoptr (GPtrArray) able = g_ptr_array_new ();
  GPtrArray *chosen = g_ptr_array_new ();

  for (unsigned int i = 0; i < all->machines->len; i++)
    if (is_candidate (all->machines->pdata[i], wish) &&
        find_obstacle (all, all->machines->pdata[i], wish) == NULL)
      g_ptr_array_add (able, all->machines->pdata[i]);
  g_ptr_array_sort (able, by_room);
  while (chosen->len < n && able->len > 0) {
    unsigned int best = 0;

    for (unsigned int i = 1; i < able->len; i++)
      if (is_better (able->pdata[i], able->pdata[best], wish, chosen))
        best = i;
    g_ptr_array_add (chosen, g_ptr_array_steal_index (able, best));
  }
  return chosen;
}

char *
placement_explain (const struct inventory *all, const struct placement_wish *wish)
{
  GString *text = g_string_new (NULL);

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const char *why = is_candidate (m, wish) ? find_obstacle (all, m, wish) : NULL;

    if (why != NULL)
      g_string_append_printf (text, "; %s: %s", m->address, why);
  }
  return g_string_free (text, FALSE);
}

/*----------------------------------------------------------------------
 * A new member of a volume
 */

const struct inventory_member *
placement_member_on (const GArray *members, const struct inventory_machine *m)
{
  for (unsigned int i = 0; m != NULL && i < members->len; i++)
    if (MEMBER (members, i)->place.machine == m)
      return MEMBER (members, i);
  return NULL;
}

static bool
takes_members (const struct inventory *all, const struct inventory_machine *m)
{
  return !m->survey->is_drained && !m->survey->cannot_store && !inventory_is_away (all, m, NULL);
}

/* True if M has only empty files of the volume NAME, as an interrupted replace leaves them. */
static bool
has_begun (const struct inventory_machine *m, const char *name)
{
  const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, name) : NULL;

  return r != NULL && m->survey->version != NULL && !r->hangs && survey_uuid (r) == NULL &&
         r->leg.used == 0 && r->log.used == 0;
}

/* A machine with a retired replica of V that fits; or NULL.  No prune frees that machine while V is
 * not whole.
 */
static const struct inventory_machine *
find_retired (const struct inventory *all, const struct inventory_volume *v,
              const struct placement_wish *wish)
{
  for (unsigned int i = 0; i < all->strays->len; i++) {
    const struct inventory_place at = g_array_index (all->strays, struct inventory_place, i);

    if (at.machine->is_given && !g_ptr_array_find ((GPtrArray *)wish->without, at.machine, NULL) &&
        takes_members (all, at.machine) && leftover_may_rejoin (all, v, at) &&
        has_room (at.machine->survey, wish, need_of (wish)))
      return at.machine;
  }
  return NULL;
}

static struct placement_wish
wish_for_member (const struct inventory_volume *v, bool is_leg, const GPtrArray *without)
{
  const struct room_need need = room_need_of (v);
  const uint64_t log = room_for_log_of (v);

  if (!is_leg)
    return (struct placement_wish){ v->name, .without = without, .log = log };
  return (struct placement_wish){ v->name,
                                  v->log->volume * DM_IO_SECTOR_SIZE,
                                  need.leg - log,
                                  without,
                                  record_has (v->log->record, RECORD_THICK, NULL),
                                  .points = need.points,
                                  .cloned_points = need.cloned_points,
                                  .log = log };
}

static GPtrArray *
machines_that_stay (const GArray *members, const struct inventory_machine *leaving)
{
  GPtrArray *machines = g_ptr_array_new ();

  for (unsigned int i = 0; i < members->len; i++)
    if (MEMBER (members, i)->place.machine != leaving)
      g_ptr_array_add (machines, (void *)MEMBER (members, i)->place.machine);
  return machines;
}

/* The search for a new member. */
struct search {
  const struct inventory *all;
  const struct inventory_volume *v;
  bool is_leg;
  const struct inventory_machine *leaving;
  const GPtrArray *excluded;
  bool is_asked; /* by a command, for which the room is reserved at once */
  unsigned int timeout;
};

static bool
is_excluded (const struct search *s, const struct inventory_machine *m)
{
  return s->excluded != NULL && g_ptr_array_find ((GPtrArray *)s->excluded, m, NULL);
}

/* A machine that has a leg but no vote, as an interrupted 'add' can leave it; or NULL.  The two
 * legs of a replace share one vote.  The machine may be drained: the vote leaves it with the leg.
 */
static const struct inventory_machine *
find_leg_without_vote (const struct search *s)
{
  const struct log_super *super = &s->v->log->super;
  uint64_t in_replace = 0;

  for (unsigned int i = 0; i < s->v->legs->len; i++) {
    const int slot = MEMBER (s->v->legs, i)->slot, replaces = super->legs[slot].replaces;

    if (replaces >= 0)
      in_replace |= UINT64_C (1) << slot | UINT64_C (1) << replaces;
  }
  for (unsigned int i = 0; i < s->v->legs->len; i++) {
    const struct inventory_member *leg = MEMBER (s->v->legs, i);
    const struct inventory_machine *m = leg->place.machine;

    if (leg->is_found && !(in_replace >> leg->slot & 1) && m != s->leaving && !is_excluded (s, m) &&
        !m->survey->cannot_store && !inventory_is_away (s->all, m, NULL) &&
        placement_member_on (s->v->voters, m) == NULL)
      return m;
  }
  return NULL;
}

static GPtrArray *
machines_left_out (const struct search *s)
{
  GPtrArray *without = g_ptr_array_new ();

  for (unsigned int i = 0; i < s->all->machines->len; i++) {
    struct inventory_machine *m = s->all->machines->pdata[i];

    if (is_excluded (s, m) || placement_member_on (s->v->legs, m) != NULL ||
        placement_member_on (s->v->voters, m) != NULL)
      g_ptr_array_add (without, m);
  }
  return without;
}

static const struct inventory_machine *
find_best (const struct search *s, const struct placement_wish *wish)
{
  for (unsigned int i = 0; i < s->all->machines->len; i++) {
    const struct inventory_machine *m = s->all->machines->pdata[i];

    if (!g_ptr_array_find ((GPtrArray *)wish->without, m, NULL) && has_begun (m, wish->name) &&
        takes_members (s->all, m) && has_room (m->survey, wish, need_of (wish)))
      return m;
  }

  g_autoptr (GPtrArray) chosen = placement_choose (s->all, wish, 1);
  return chosen->len > 0 ? chosen->pdata[0] : find_retired (s->all, s->v, wish);
}

/* Another command may have reserved the room since the survey. */
static const struct inventory_machine *
find_willing (const struct search *s, bool with_snapshots, char **obstacles)
{
  g_autoptr (GPtrArray) without = machines_left_out (s);
  g_autoptr (GPtrArray) legs = machines_that_stay (s->v->legs, s->leaving);
  g_autoptr (GPtrArray) voters = machines_that_stay (s->v->voters, s->leaving);
  g_autoptr (GString) refusals = g_string_new (NULL);
  struct placement_wish wish = wish_for_member (s->v, s->is_leg, without);

  wish.is_unasked = !s->is_asked;
  wish.legs = legs;
  wish.voters = voters;
  if (!with_snapshots)
    wish.points = wish.cloned_points = 0;
  for (const struct inventory_machine *m; (m = find_best (s, &wish)) != NULL;) {
    if (!s->is_asked || room_reserve (m->address, wish.name, need_of (&wish), false, s->timeout))
      return m;
    g_ptr_array_add (without, (void *)m);
    g_string_append_printf (refusals, "; %s: " NO_ROOM, m->address);
  }

  g_autofree char *others = placement_explain (s->all, &wish);
  *obstacles = g_strconcat (refusals->str, others, NULL);
  return NULL;
}

/* Legs come first: the replace of one that is lost does not wait for snapshots. */
static const struct inventory_machine *
find_member (const struct search *s, char **obstacles)
{
  const struct inventory_member *old = placement_member_on (s->v->legs, s->leaving);
  const struct inventory_machine *m = s->is_leg ? NULL : find_leg_without_vote (s);

  if (m == NULL)
    m = find_willing (s, true, obstacles);
  if (m != NULL || !s->is_leg ||
      (old != NULL && old->is_found && !old->place.replica->cannot_store))
    return m;
  g_clear_pointer (obstacles, g_free);
  return find_willing (s, false, obstacles);
}

const struct inventory_machine *
placement_choose_member (const struct inventory *all, const struct inventory_volume *v, bool is_leg,
                         const struct inventory_machine *leaving, const GPtrArray *excluded,
                         char **obstacles)
{
  return find_member (&(struct search){ all, v, is_leg, leaving, excluded, .is_asked = false },
                      obstacles);
}

const struct inventory_machine *
placement_reserve_member (const struct inventory *all, const struct inventory_volume *v,
                          bool is_leg, const struct inventory_machine *leaving,
                          const GPtrArray *excluded, unsigned int timeout, char **obstacles)
{
  return find_member (
    &(struct search){ all, v, is_leg, leaving, excluded, .is_asked = true, timeout }, obstacles);
}
