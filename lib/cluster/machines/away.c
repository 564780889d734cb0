/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/clock.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machines/away.h"
#include "config/refuse.h"

#define AT(array, i) (&g_array_index (array, struct announcement, i))

static void
add_key (GPtrArray *keys, const char *name)
{
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_SHA256, name, -1);

  g_ptr_array_add (keys, g_strndup (digest, AWAY_KEY_LENGTH));
}

/* Each host may name another key file in an address. */
static void
add_address (GPtrArray *keys, const char *address)
{
  g_autofree char *user = NULL, *keyless = nbdev_uri_without_key (address, &user);
  g_autofree char *canonical = machine_canonical (keyless);

  add_key (keys, canonical);
}

static GPtrArray *
keys_of (const struct inventory *all, const struct inventory_machine *m)
{
  GPtrArray *keys = g_ptr_array_new_with_free_func (g_free);

  if (m->survey != NULL && m->survey->id != NULL)
    add_key (keys, m->survey->id);
  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *other = all->machines->pdata[i];

    if (other == m || other->same == m)
      add_address (keys, other->address);
  }
  return keys;
}

static struct announcement *
find (const GArray *list, const char *key)
{
  for (unsigned int i = 0; i < list->len; i++)
    if (strcmp (AT (list, i)->key, key) == 0)
      return AT (list, i);
  return NULL;
}

/* Of two copies of one announcement, one may have been on a machine whose time stood still. */
static bool
outranks (const struct announcement *a, const struct announcement *b)
{
  if (a->sequence != b->sequence)
    return a->sequence > b->sequence;
  return a->is_estimate != b->is_estimate ? b->is_estimate : a->seconds < b->seconds;
}

static void
merge (GArray *list, const struct announcement *a)
{
  struct announcement *there = find (list, a->key);

  if (there == NULL)
    g_array_append_vals (list, a, 1);
  else if (outranks (a, there))
    *there = *a;
}

static void
merge_survey (GArray *list, const struct survey *s)
{
  struct announcement a;

  for (char **text = s->announcements; text != NULL && *text != NULL; text++)
    if (announcement_parse (*text, &a))
      merge (list, &a);
}

GArray *
away_collect (const struct inventory *all)
{
  GArray *newest = g_array_new (FALSE, FALSE, sizeof (struct announcement));

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (m->survey != NULL)
      merge_survey (newest, m->survey);
  }
  return newest;
}

/* Of the machine with these KEYS; 0 if it is not announced. */
static uint64_t
seconds_away (const GArray *newest, const GPtrArray *keys)
{
  struct announcement best = { .sequence = 0 };

  for (unsigned int i = 0; i < keys->len; i++) {
    const struct announcement *a = find (newest, keys->pdata[i]);

    if (a != NULL && outranks (a, &best))
      best = *a;
  }
  return best.seconds;
}

bool
inventory_is_away (const struct inventory *all, const struct inventory_machine *m,
                   uint64_t *seconds_left)
{
  g_autoptr (GArray) newest = away_collect (all);

  if (newest->len == 0)
    return false;

  g_autoptr (GPtrArray) keys = keys_of (all, m);
  const uint64_t seconds = seconds_away (newest, keys);
  if (seconds_left != NULL)
    *seconds_left = seconds;
  return seconds > 0;
}

bool
away_is_announced (const GPtrArray *surveys, const char *address)
{
  g_autoptr (GArray) newest = g_array_new (FALSE, FALSE, sizeof (struct announcement));
  g_autoptr (GPtrArray) keys = g_ptr_array_new_with_free_func (g_free);

  for (unsigned int i = 0; i < surveys->len; i++)
    merge_survey (newest, surveys->pdata[i]);
  add_address (keys, address);
  return seconds_away (newest, keys) > 0;
}

/* The host that made an announcement may have known more addresses of the machine. */
static void
add_announced_keys (GPtrArray *keys, const GArray *newest)
{
  for (unsigned int i = keys->len; i-- > 0;) {
    const struct announcement *a = find (newest, keys->pdata[i]);

    for (unsigned int k = 0; a != NULL && a->seconds > 0 && k < newest->len; k++)
      if (AT (newest, k)->sequence == a->sequence)
        g_ptr_array_add (keys, g_strdup (AT (newest, k)->key));
  }
}

/* The log of a stopped volume keeps the address that M had when that was last served. */
static void
add_former_addresses (GPtrArray *keys, const struct inventory *all, const GArray *members,
                      const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *member = &g_array_index (members, struct inventory_member, i);

    if (!member->is_found || member->place.machine != m || member->address == NULL)
      continue;

    const struct inventory_machine *there = inventory_machine (all, member->address);
    if (there == NULL || there->survey == NULL)
      add_address (keys, member->address);
  }
}

/* The date orders only announcements that have no machine in common.  Two hosts that act at once
 * must not choose the same number.
 */
static uint64_t
next_sequence (const GArray *newest)
{
  uint64_t last = clock_date () / (NSEC_PER_SEC / G_USEC_PER_SEC);

  for (unsigned int i = 0; i < newest->len; i++)
    last = MAX (last, AT (newest, i)->sequence);
  return last + 1 + g_random_int () % UINT16_MAX;
}

void
away_announce (GArray *newest, const struct inventory *all, const struct inventory_machine *m,
               const char *last_id, uint64_t seconds)
{
  struct announcement a = { .sequence = next_sequence (newest), .seconds = seconds };
  g_autoptr (GPtrArray) keys = keys_of (all, m);

  if (last_id != NULL)
    add_key (keys, last_id);
  add_announced_keys (keys, newest);
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    add_former_addresses (keys, all, v->legs, m);
    add_former_addresses (keys, all, v->voters, m);
  }
  for (unsigned int i = 0; i < keys->len; i++) {
    g_strlcpy (a.key, keys->pdata[i], sizeof a.key);
    merge (newest, &a);
  }
}

static bool
store_one (const struct announcement *a, const char *address, unsigned int timeout, char **error)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *text = announcement_format (a);
  g_autofree char *question = g_strconcat (AWAY_QUESTION, text, NULL);
  g_autofree char *answer = machine_ask_uri (address, question, timeout, &why);

  return answer != NULL || refuse (error, "%s", why.text);
}

bool
away_store (const GArray *newest, const struct inventory_machine *to, unsigned int timeout,
            char **error)
{
  g_autoptr (GArray) has = g_array_new (FALSE, FALSE, sizeof (struct announcement));

  if (to->survey == NULL)
    return refuse (error, "%s", to->error.text);
  if (to->survey->announcements == NULL)
    return refuse (error, "%s: its leg server is too old, until dmio is upgraded there",
                   to->address);
  merge_survey (has, to->survey);
  for (unsigned int i = 0; i < newest->len; i++) {
    const struct announcement *a = AT (newest, i), *there = find (has, a->key);

    if ((there == NULL || there->sequence < a->sequence) &&
        !store_one (a, to->address, timeout, error))
      return false;
  }
  return true;
}
