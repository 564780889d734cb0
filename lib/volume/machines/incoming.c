/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "volume/machines/guest.h"
#include "volume/machines/incoming.h"

/* A device is forgotten unless it is announced again within this time. */
#define LIFE_NSEC (15 * NSEC_PER_SEC)

struct incoming {
  pthread_mutex_t lock; /* owns the rest */
  GHashTable *expiries; /* from the id of a device to a time of clock_now */
};

struct incoming *
incoming_new (const struct record *record)
{
  struct incoming *incoming = g_new (struct incoming, 1);
  g_auto (GStrv) ids = record_values (record, RECORD_INCOMING);

  pthread_mutex_init (&incoming->lock, NULL);
  incoming->expiries = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  for (char **id = ids; *id != NULL; id++)
    if (guest_is_id (*id))
      incoming_announce (incoming, *id);
  return incoming;
}

void
incoming_free (struct incoming *incoming)
{
  g_hash_table_unref (incoming->expiries);
  pthread_mutex_destroy (&incoming->lock);
  g_free (incoming);
}

void
incoming_announce (struct incoming *incoming, const char *id)
{
  const uint64_t expiry = clock_now () + LIFE_NSEC;

  pthread_mutex_lock (&incoming->lock);
  g_hash_table_replace (incoming->expiries, g_strdup (id), g_memdup2 (&expiry, sizeof expiry));
  pthread_mutex_unlock (&incoming->lock);
}

void
incoming_forget (struct incoming *incoming, const char *id)
{
  pthread_mutex_lock (&incoming->lock);
  g_hash_table_remove (incoming->expiries, id);
  pthread_mutex_unlock (&incoming->lock);
}

/* The oldest of the devices that are younger than OWNER, or else the YOUNGEST; or NULL. */
static char *
find (struct incoming *incoming, const char *owner, bool youngest)
{
  const uint64_t now = clock_now ();
  const char *best = NULL;
  GHashTableIter iter;
  void *id, *expiry;

  pthread_mutex_lock (&incoming->lock);
  g_hash_table_iter_init (&iter, incoming->expiries);
  while (owner != NULL && g_hash_table_iter_next (&iter, &id, &expiry))
    if (now >= *(const uint64_t *)expiry)
      g_hash_table_iter_remove (&iter);
    else if (strcmp (owner, id) < 0 && (best == NULL || (strcmp (best, id) < 0) == youngest))
      best = id;

  char *found = g_strdup (best);

  pthread_mutex_unlock (&incoming->lock);
  return found;
}

char *
incoming_next (struct incoming *incoming, const char *owner)
{
  return find (incoming, owner, false);
}

bool
incoming_record (struct incoming *incoming, const char *owner, struct record *record)
{
  g_autofree char *oldest = find (incoming, owner, false), *youngest = find (incoming, owner, true);
  const char *const ids[] = { oldest, g_strcmp0 (oldest, youngest) != 0 ? youngest : NULL, NULL };
  g_auto (GStrv) old = record_values (record, RECORD_INCOMING);

  if (g_strv_equal (ids, (const char *const *)old))
    return false;
  record_remove (record, RECORD_INCOMING, NULL);
  for (const char *const *id = ids; *id != NULL; id++)
    record_add (record, RECORD_INCOMING, *id);
  return true;
}

char *
incoming_read_next (const struct record *record, const char *owner)
{
  g_auto (GStrv) ids = record_values (record, RECORD_INCOMING);

  for (char **id = ids; *id != NULL; id++)
    if (guest_is_id (*id) && strcmp (owner, *id) < 0)
      return g_strdup (*id);
  return NULL;
}
