/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/placement.h"
#include "cluster/room.h"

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
  if (s->capacity != 0 && s->free < MAX (wish->needed, 1))
    return "has too little free space";
  return NULL;
}

static bool
is_candidate (const struct inventory_machine *m, const struct placement_wish *wish)
{
  return m->is_given && m->same == NULL &&
         (wish->without == NULL || !g_ptr_array_find ((GPtrArray *)wish->without, m, NULL));
}

static double
room_of (const struct survey *s)
{
  struct room room = { .promised = 0 };

  for (unsigned int i = 0; i < s->replicas->len; i++) {
    const struct survey_replica *r = s->replicas->pdata[i];

    room_add_replica (&room, &r->leg, &r->log, r->hangs);
  }
  return s->capacity != 0 ? (double)s->free - (double)room.promised : -G_MAXDOUBLE;
}

static int
by_room (const void *a, const void *b)
{
  const struct inventory_machine *m = *(struct inventory_machine *const *)a,
                                 *n = *(struct inventory_machine *const *)b;
  const double more = room_of (m->survey) - room_of (n->survey);

  if (more < 0 || more > 0)
    return more > 0 ? -1 : 1;
  return (int)m->survey->replicas->len - (int)n->survey->replicas->len ?:
           strcmp (m->address, n->address);
}

GPtrArray *
placement_choose (const struct inventory *all, const struct placement_wish *wish, unsigned int n)
{
  GPtrArray *chosen = g_ptr_array_new ();

  for (unsigned int i = 0; i < all->machines->len; i++)
    if (is_candidate (all->machines->pdata[i], wish) &&
        placement_obstacle (all->machines->pdata[i], wish) == NULL)
      g_ptr_array_add (chosen, all->machines->pdata[i]);
  g_ptr_array_sort (chosen, by_room);
  g_ptr_array_set_size (chosen, (int)MIN (n, chosen->len));
  return chosen;
}

char *
placement_explain (const struct inventory *all, const struct placement_wish *wish)
{
  GString *text = g_string_new (NULL);

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const char *why = is_candidate (m, wish) ? placement_obstacle (m, wish) : NULL;

    if (why != NULL)
      g_string_append_printf (text, "; %s: %s", m->address, why);
  }
  return g_string_free (text, FALSE);
}
