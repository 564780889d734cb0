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
/* A device that works announces itself every second, or every few while a machine is away. */
#define HEARD_NSEC (5 * NSEC_PER_SEC)

/* What is known of a device.  The greater rules, as an announcement can arrive late, and a server
 * announces the device of its own host without knowing whether that is open.
 */
enum news { RECORDED, ANNOUNCED, OPEN, ENDED };

struct device {
  enum news news;
  uint64_t at; /* clock_now */
};

struct incoming {
  pthread_mutex_t lock; /* owns the rest */
  GHashTable *devices;  /* by their ids */
};

static void
learn (struct incoming *incoming, const char *id, enum news news)
{
  const struct device device = { news, clock_now () };

  pthread_mutex_lock (&incoming->lock);

  const struct device *known = g_hash_table_lookup (incoming->devices, id);

  if (known == NULL || known->news <= news ||
      (known->news == OPEN && device.at - known->at >= HEARD_NSEC))
    g_hash_table_replace (incoming->devices, g_strdup (id), g_memdup2 (&device, sizeof device));
  pthread_mutex_unlock (&incoming->lock);
}

struct incoming *
incoming_new (const struct record *record)
{
  struct incoming *incoming = g_new (struct incoming, 1);
  g_auto (GStrv) ids = record_values (record, RECORD_INCOMING);

  pthread_mutex_init (&incoming->lock, NULL);
  incoming->devices = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  for (char **id = ids; *id != NULL; id++)
    if (guest_is_id (*id))
      learn (incoming, *id, RECORDED);
  return incoming;
}

void
incoming_free (struct incoming *incoming)
{
  g_hash_table_unref (incoming->devices);
  pthread_mutex_destroy (&incoming->lock);
  g_free (incoming);
}

void
incoming_announce (struct incoming *incoming, const char *id, bool is_open)
{
  learn (incoming, id, is_open ? OPEN : ANNOUNCED);
}

void
incoming_forget (struct incoming *incoming, const char *id)
{
  learn (incoming, id, ENDED);
}

enum choice { OLDEST, YOUNGEST };

/* One of the devices that are younger than OWNER, and have at LEAST that news; or NULL. */
static char *
find (struct incoming *incoming, const char *owner, enum news least, enum choice choice)
{
  const char *best = NULL;
  GHashTableIter iter;
  void *id, *value;

  pthread_mutex_lock (&incoming->lock);
  g_hash_table_iter_init (&iter, incoming->devices);
  while (owner != NULL && g_hash_table_iter_next (&iter, &id, &value)) {
    const struct device *device = value;
    const uint64_t age = clock_now () - device->at;
    const bool counts =
      device->news >= least && device->news != ENDED && (least == RECORDED || age < HEARD_NSEC);

    if (age >= LIFE_NSEC)
      g_hash_table_iter_remove (&iter);
    else if (counts && strcmp (owner, id) < 0 &&
             (best == NULL || (strcmp (best, id) < 0) == (choice == YOUNGEST)))
      best = id;
  }

  char *found = g_strdup (best);

  pthread_mutex_unlock (&incoming->lock);
  return found;
}

char *
incoming_heard (struct incoming *incoming, const char *owner)
{
  return find (incoming, owner, ANNOUNCED, YOUNGEST);
}

char *
incoming_next (struct incoming *incoming, const char *owner)
{
  return find (incoming, owner, OPEN, OLDEST) ?: find (incoming, owner, RECORDED, YOUNGEST);
}

bool
incoming_record (struct incoming *incoming, const char *owner, struct record *record)
{
  g_autofree char *oldest = find (incoming, owner, RECORDED, OLDEST);
  g_autofree char *youngest = find (incoming, owner, RECORDED, YOUNGEST);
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
