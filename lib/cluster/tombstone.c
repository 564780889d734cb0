/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "cluster/tombstone.h"
#include "dm-log/log-rivals.h"

#define RETIRED "retired"
#define DESTROYED TOMBSTONE_DESTROYED
#define RESCUED "rescued"

/* Of all addresses together.  One is enough to find the others. */
#define MOST_BYTES 1500

static GKeyFile *
begin (const char *group, const char *uuid)
{
  GKeyFile *keys = g_key_file_new ();

  g_key_file_set_string (keys, group, "volume", uuid);
  return keys;
}

/* NULL unless TEXT has that GROUP for the volume UUID. */
static GKeyFile *
parse (const char *text, const char *group, const char *uuid)
{
  g_autoptr (GKeyFile) keys = g_key_file_new ();

  if (text == NULL || !g_key_file_load_from_data (keys, text, (gsize)-1, G_KEY_FILE_NONE, NULL))
    return NULL;

  g_autofree char *volume = g_key_file_get_string (keys, group, "volume", NULL);
  return g_strcmp0 (volume, uuid) == 0 ? g_steal_pointer (&keys) : NULL;
}

static char *
get_name (GKeyFile *keys, const char *group)
{
  g_autofree char *name = g_key_file_get_string (keys, group, "name", NULL);

  return name != NULL ? g_strndup (name, replica_name_length (name)) : NULL;
}

/*----------------------------------------------------------------------
 * Retired replicas
 */

char *
tombstone_of_retired (const char *uuid, const char *own, const char *const *places)
{
  g_autoptr (GKeyFile) keys = begin (RETIRED, uuid);
  g_autoptr (GPtrArray) addresses = g_ptr_array_new_null_terminated (1, g_free, TRUE);
  size_t bytes = own != NULL ? strlen (own) : 0;

  if (own != NULL)
    g_key_file_set_string (keys, RETIRED, "place", own);
  for (const char *const *place = places; *place != NULL; place++) {
    g_autofree char *address = machine_address_of (*place, REPLICA_LOG);

    if (address != NULL && (bytes += strlen (address) + 1) <= MOST_BYTES)
      g_ptr_array_add (addresses, g_steal_pointer (&address));
  }
  g_key_file_set_string_list (keys, RETIRED, "machines", (const char *const *)addresses->pdata,
                              addresses->len);
  return g_key_file_to_data (keys, NULL, NULL);
}

/* A voter that was retired in order has no superblock any more. */
char *
tombstone_last_address (const struct survey_replica *r)
{
  g_autoptr (GKeyFile) keys =
    parse (g_hash_table_lookup (r->notes, NOTE_VOTERS), RETIRED, survey_uuid (r));
  g_autofree char *noted =
    keys != NULL ? g_key_file_get_string (keys, RETIRED, "place", NULL) : NULL;
  const char *place = survey_own_place (r) ?: noted;

  return place != NULL ? machine_address_of (place, REPLICA_LOG) : NULL;
}

static char **
get_addresses (const char *text, const char *group, const char *uuid)
{
  g_autoptr (GKeyFile) keys = parse (text, group, uuid);
  g_auto (GStrv) listed =
    keys != NULL ? g_key_file_get_string_list (keys, group, "machines", NULL, NULL) : NULL;
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();

  for (char **address = listed; address != NULL && *address != NULL; address++) {
    AUTO_MACHINE m;

    if (machine_parse (&m, *address))
      g_strv_builder_add (addresses, m.address);
  }
  return g_strv_builder_end (addresses);
}

char **
tombstone_addresses (const char *text, const char *uuid)
{
  return get_addresses (text, RETIRED, uuid);
}

/*----------------------------------------------------------------------
 * Destroyed volumes
 */

static void
set_former (GKeyFile *keys, char *const *former)
{
  g_autofree char *history = g_key_file_get_value (keys, DESTROYED, "history", NULL);
  size_t n = 0, bytes = strlen (history ?: "");

  while (former[n] != NULL && (bytes += strlen (former[n]) + 1) <= MOST_BYTES)
    n++;
  g_key_file_set_string_list (keys, DESTROYED, "machines", (const char *const *)former, n);
}

/* While a vote moves, the numbers of the voters that take no part in that; else 0. */
static uint64_t
staying_of (const struct log_super *super)
{
  return super->move.to != 0 ? super->seats & ~(super->move.from | super->move.to) : 0;
}

/* It has as much of the last superblock as tells an older copy of the log from a split brain. */
char *
tombstone_of_voter (const char *name, const struct log_description *log, int number,
                    char *const *former)
{
  const struct log_super *last = &log->super;
  g_autoptr (GKeyFile) keys = begin (DESTROYED, log->uuid);
  g_autoptr (GString) history = g_string_new (NULL);

  for (unsigned int i = 0; i < last->num_history; i++)
    g_string_append_printf (history, "%" PRIu64 ";", last->history[i]);
  g_key_file_set_string (keys, DESTROYED, "name", name);
  g_key_file_set_uint64 (keys, DESTROYED, "vote", UINT64_C (1) << number);
  g_key_file_set_uint64 (keys, DESTROYED, "voters", last->seats);
  if (staying_of (last) != 0)
    g_key_file_set_uint64 (keys, DESTROYED, "staying", staying_of (last));
  g_key_file_set_uint64 (keys, DESTROYED, "copies", last->copies);
  g_key_file_set_uint64 (keys, DESTROYED, "term", last->term.number);
  g_key_file_set_uint64 (keys, DESTROYED, "era", last->era);
  g_key_file_set_uint64 (keys, DESTROYED, "epoch", last->epoch);
  g_key_file_set_value (keys, DESTROYED, "history", history->str);
  set_former (keys, former);
  return g_key_file_to_data (keys, NULL, NULL);
}

char *
tombstone_name (const char *text, const char *uuid)
{
  g_autoptr (GKeyFile) keys = parse (text, DESTROYED, uuid);

  return keys != NULL ? get_name (keys, DESTROYED) : NULL;
}

char **
tombstone_former (const char *text, const char *uuid)
{
  return get_addresses (text, DESTROYED, uuid);
}

static uint64_t
get_number (GKeyFile *keys, const char *key)
{
  return g_key_file_get_uint64 (keys, DESTROYED, key, NULL);
}

/* The tombstone of a voter in the survey with this INDEX, or NULL. */
static GKeyFile *
find (const GPtrArray *surveys, unsigned int index, const char *uuid)
{
  const struct survey *s = surveys->pdata[index];
  const char *text = g_hash_table_lookup (s->tombstones, uuid);

  return text != NULL ? parse (text, DESTROYED, uuid) : NULL;
}

/* The votes among SEATS that have left a tombstone, together with MORE; or 0 if a start could not
 * go on with these alone.  Any two sets that can start have a voter in common (Q4), so none is left
 * then.
 *
 * A half wins the tie only with tombstones that name the same STAYING voters.  One that does not is
 * from after that rule had ended, when other majorities may have arisen.
 */
static uint64_t
find_enough (const GPtrArray *surveys, const char *uuid, uint64_t seats, uint64_t staying,
             uint64_t more)
{
  uint64_t votes = more & seats, in_move = votes;

  for (unsigned int i = 0; i < surveys->len; i++) {
    g_autoptr (GKeyFile) keys = find (surveys, i, uuid);

    if (keys == NULL || get_number (keys, "voters") != seats)
      continue;

    const uint64_t vote = get_number (keys, "vote") & seats;
    votes |= vote;
    in_move |= get_number (keys, "staying") == staying ? vote : 0;
  }

  const struct log_voters voters = { __builtin_popcountll (seats), seats, staying & in_move };
  return log_voters_suffice (&voters, votes) ? votes : 0;
}

/* The same of the voters that the tombstone KEYS names. */
static uint64_t
find_enough_for (const GPtrArray *surveys, const char *uuid, GKeyFile *keys)
{
  return find_enough (surveys, uuid, get_number (keys, "voters"), get_number (keys, "staying"), 0);
}

bool
tombstone_would_destroy (const GPtrArray *surveys, const struct log_description *log,
                         uint64_t votes)
{
  return find_enough (surveys, log->uuid, log->super.seats, staying_of (&log->super), votes) != 0;
}

char *
tombstone_update (const GPtrArray *surveys, const char *text, const char *uuid, char *const *former)
{
  g_autoptr (GKeyFile) keys = parse (text, DESTROYED, uuid);

  if (keys == NULL)
    return NULL;

  const uint64_t votes = find_enough_for (surveys, uuid, keys);
  if (votes != 0)
    g_key_file_set_uint64 (keys, DESTROYED, "vote", votes);
  set_former (keys, former);
  return g_key_file_to_data (keys, NULL, NULL);
}

static bool
knows_no_more (const struct log_description *own, GKeyFile *keys)
{
  struct log_description d = { .record = NULL };
  g_auto (GStrv) history = g_key_file_get_string_list (keys, DESTROYED, "history", NULL, NULL);
  struct log_super *last = &d.super;

  memcpy (last->uuid, own->super.uuid, sizeof last->uuid);
  last->copies = get_number (keys, "copies");
  last->term.number = get_number (keys, "term");
  last->era = get_number (keys, "era");
  last->epoch = get_number (keys, "epoch");
  for (char **epoch = history; epoch != NULL && *epoch != NULL && last->num_history < LOG_HISTORY;
       epoch++)
    last->history[last->num_history++] = g_ascii_strtoull (*epoch, NULL, 10);
  return log_description_knows_no_more (own, &d);
}

char *
tombstone_destroyed (const GPtrArray *surveys, const char *uuid, const struct log_description *own)
{
  for (unsigned int i = 0; i < surveys->len; i++) {
    g_autoptr (GKeyFile) keys = find (surveys, i, uuid);

    if (keys != NULL && find_enough_for (surveys, uuid, keys) != 0 &&
        (own == NULL || knows_no_more (own, keys)))
      return get_name (keys, DESTROYED);
  }
  return NULL;
}

/*----------------------------------------------------------------------
 * Rescued volumes
 */

char *
rescue_note (const char *uuid, const char *name)
{
  g_autoptr (GKeyFile) keys = begin (RESCUED, uuid);

  g_key_file_set_string (keys, RESCUED, "name", name);
  return g_key_file_to_data (keys, NULL, NULL);
}

char *
rescue_name (const char *note, const char *uuid)
{
  g_autoptr (GKeyFile) keys = parse (note, RESCUED, uuid);

  return keys != NULL ? get_name (keys, RESCUED) : NULL;
}

char *
tombstone_rescued (const GPtrArray *surveys, const char *uuid)
{
  char *name = NULL;

  for (unsigned int i = 0; i < surveys->len && name == NULL; i++)
    name = rescue_name (
      g_hash_table_lookup (((const struct survey *)surveys->pdata[i])->tombstones, uuid), uuid);
  return name;
}

char *
tombstone_ended (const GPtrArray *surveys, const char *uuid)
{
  char *name = tombstone_destroyed (surveys, uuid, NULL);

  for (unsigned int i = 0; i < surveys->len && name == NULL; i++) {
    g_autoptr (GKeyFile) keys = find (surveys, i, uuid);

    if (keys != NULL && g_key_file_has_group (keys, RESCUED))
      name = get_name (keys, DESTROYED);
  }
  return name;
}
