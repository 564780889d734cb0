/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/machines/zones.h"

/* Host names such as "localhost" repeat, and containers that stand for computers share a kernel. */
bool
zones_same_computer (const struct survey *a, const struct survey *b)
{
  return a != NULL && b != NULL && a->boot != NULL && a->host != NULL &&
         g_strcmp0 (a->boot, b->boot) == 0 && g_strcmp0 (a->host, b->host) == 0;
}

bool
zones_same_zone (const struct survey *a, const struct survey *b)
{
  if (a != NULL && b != NULL && a->zone != NULL && b->zone != NULL)
    return strcmp (a->zone, b->zone) == 0;
  return zones_same_computer (a, b);
}

/* A user who runs all leg servers on this computer, without zones, knows that they fail together.
 */
static bool
are_all_here (const GPtrArray *surveys)
{
  for (unsigned int i = 0; i < surveys->len; i++) {
    const struct survey *s = surveys->pdata[i];

    if (s->host != NULL && (s->zone != NULL || strcmp (s->host, g_get_host_name ()) != 0))
      return false;
  }
  return true;
}

char *
zones_warning (const char *name, const GPtrArray *surveys)
{
  const struct survey *worst = NULL;
  unsigned int most = 1;

  for (unsigned int i = 0; i < surveys->len; i++) {
    unsigned int n = 0;

    for (unsigned int k = 0; k < surveys->len; k++)
      n += zones_same_zone (surveys->pdata[i], surveys->pdata[k]);
    if (n > most) {
      most = n;
      worst = surveys->pdata[i];
    }
  }
  if (worst == NULL || are_all_here (surveys))
    return NULL;
  return g_strdup_printf ("volume '%s' has %u replicas %s %s, which can fail together; 'dmioctl "
                          "replace' moves one to a machine in another zone",
                          name, most, worst->zone != NULL ? "in zone" : "on computer",
                          survey_zone (worst));
}

char *
zones_volume_warning (const struct inventory_volume *v)
{
  g_autoptr (GPtrArray) surveys = g_ptr_array_new ();

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    if (m->is_found)
      g_ptr_array_add (surveys, m->place.machine->survey);
  }
  return zones_warning (v->name, surveys);
}
