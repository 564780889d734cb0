/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/tombstone.h"
#include "config/refuse.h"
#include "config/retired.h"
#include "host/former.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

static bool
is_forgotten (const struct inventory_volume *v, const char *entry)
{
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);

    if (m->is_found &&
        retired_is_forgotten (entry, g_hash_table_lookup (m->place.replica->notes, NOTE_FORGOTTEN)))
      return true;
  }
  return false;
}

/* M may be NULL. */
static const struct survey_replica *
replica_of (const struct inventory_machine *m, const char *uuid)
{
  for (unsigned int i = 0; m != NULL && m->survey != NULL && i < m->survey->replicas->len; i++)
    if (g_strcmp0 (survey_uuid (m->survey->replicas->pdata[i]), uuid) == 0)
      return m->survey->replicas->pdata[i];
  return NULL;
}

static const char *
tombstone_on (const struct inventory_machine *m, const char *uuid)
{
  return m != NULL && m->survey != NULL ? g_hash_table_lookup (m->survey->tombstones, uuid) : NULL;
}

/* Where the replica is that the volume UUID has left at the address LISTED. */
static const char *
present_address (const struct inventory *all, const char *uuid, const char *listed)
{
  if (replica_of (inventory_machine (all, listed), uuid) != NULL)
    return listed;
  for (unsigned int i = 0; i < all->strays->len; i++) {
    const struct inventory_place at = g_array_index (all->strays, struct inventory_place, i);
    g_autofree char *last =
      g_strcmp0 (survey_uuid (at.replica), uuid) == 0 ? tombstone_last_address (at.replica) : NULL;

    if (last != NULL && machine_same_address (last, listed))
      return at.machine->address;
  }
  return listed;
}

static GPtrArray *
new_texts (void)
{
  return g_ptr_array_new_null_terminated (1, g_free, TRUE);
}

static void
add_once (GPtrArray *texts, const char *text)
{
  if (!g_ptr_array_find_with_equal_func (texts, text, g_str_equal, NULL))
    g_ptr_array_add (texts, g_strdup (text));
}

/* The volumes that may have former machines; or ONLY that one. */
static GPtrArray *
list_uuids (const struct inventory *all, const char *only)
{
  GPtrArray *uuids = new_texts ();

  if (only != NULL) {
    add_once (uuids, only);
    return uuids;
  }
  for (unsigned int i = 0; i < all->volumes->len; i++)
    add_once (uuids, ((const struct inventory_volume *)all->volumes->pdata[i])->uuid);
  for (unsigned int i = 0; i < all->surveys->len; i++) {
    GHashTableIter each;
    void *uuid, *text;

    g_hash_table_iter_init (&each, ((const struct survey *)all->surveys->pdata[i])->tombstones);
    while (g_hash_table_iter_next (&each, &uuid, &text)) {
      g_auto (GStrv) listed = tombstone_former (text, uuid);

      if (*listed != NULL)
        add_once (uuids, uuid);
    }
  }
  return uuids;
}

/* NULL if ALL does not show it. */
static char *
name_of (const struct inventory *all, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);
  char *name = v != NULL ? g_strdup (v->name) : NULL;

  for (unsigned int i = 0; i < all->machines->len && name == NULL; i++)
    name = tombstone_name (tombstone_on (all->machines->pdata[i], uuid), uuid);
  return name;
}

/* Tombstones stand for the record, unless the volume has outlived an attempt to destroy it. */
static void
add_former (GPtrArray *addresses, const struct inventory *all, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);
  g_auto (GStrv) entries = v != NULL ? retired_entries (v->log->record) : NULL;

  for (char **entry = entries; v != NULL && *entry != NULL; entry++) {
    AUTO_MACHINE m;

    if (machine_parse (&m, retired_address (*entry)) && !is_forgotten (v, *entry))
      add_once (addresses, present_address (all, uuid, m.address));
  }
  if (v != NULL && inventory_is_certain (v))
    return;
  for (unsigned int i = 0; i < all->machines->len; i++) {
    g_auto (GStrv) listed = tombstone_former (tombstone_on (all->machines->pdata[i], uuid), uuid);

    for (char **address = listed; *address != NULL; address++)
      add_once (addresses, present_address (all, uuid, *address));
  }
}

char **
former_addresses (const struct inventory *all, const char *uuid)
{
  g_autoptr (GPtrArray) uuids = list_uuids (all, uuid);
  GPtrArray *addresses = new_texts ();

  for (unsigned int i = 0; i < uuids->len; i++)
    add_former (addresses, all, uuids->pdata[i]);
  return (char **)g_ptr_array_free (addresses, FALSE);
}

/* A rescue has given up the members that do not answer. */
char **
former_and_members (const struct inventory *all, const struct inventory_volume *v)
{
  GPtrArray *addresses = new_texts ();

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (inventory_has_member (v, m) && (!v->is_given_up || m->survey != NULL))
      add_once (addresses, m->address);
  }
  add_former (addresses, all, v->uuid);
  return (char **)g_ptr_array_free (addresses, FALSE);
}

/* A leg server that is too old for announcements cannot change a tombstone either.  So it gets only
 * the machines whose replicas are not about to be deleted. */
char *
former_tombstone (const struct inventory *all, const struct inventory_volume *v,
                  const struct inventory_machine *on, int number)
{
  g_auto (GStrv) addresses = former_and_members (all, v);
  g_autoptr (GPtrArray) listed = new_texts ();

  for (char **address = addresses; *address != NULL; address++) {
    const struct inventory_machine *m = inventory_machine (all, *address);

    if (on->survey->announcements != NULL ||
        (replica_of (m, v->uuid) == NULL && tombstone_on (m, v->uuid) == NULL))
      add_once (listed, *address);
  }
  return tombstone_of_voter (v->name, v->log, number, (char **)listed->pdata);
}

/* If the known machines are clones, their record leads to originals; the recorded addresses of the
 * members then show that.
 */
void
former_ask (struct inventory *all, const char *uuid)
{
  const unsigned int before = all->machines->len;
  g_auto (GStrv) addresses = former_addresses (all, uuid);

  inventory_ask_more (all, (const char *const *)addresses, SHARED_TIMEOUT);
  if (all->machines->len > before)
    inventory_ask_recorded (all, SHARED_TIMEOUT);
}

void
former_ask_called (struct inventory *all, const char *name)
{
  g_autoptr (GPtrArray) uuids = list_uuids (all, NULL);

  for (unsigned int i = 0; i < uuids->len; i++) {
    g_autofree char *called = name_of (all, uuids->pdata[i]);

    if (g_strcmp0 (called, name) == 0)
      former_ask (all, uuids->pdata[i]);
  }
}

/* True if M answers, is no member of the volume UUID, and has nothing that may be of that. */
static bool
shows_nothing (const struct inventory *all, const char *uuid, const struct inventory_machine *m)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);
  g_autofree char *name = name_of (all, uuid);

  if (m == NULL || m->survey == NULL || name == NULL || (v != NULL && inventory_has_member (v, m)))
    return false;

  const struct survey_replica *r = survey_find (m->survey, name);
  return r == NULL || (survey_uuid (r) != NULL && strcmp (survey_uuid (r), uuid) != 0);
}

/* Without a tombstone, the disk of the machine may just not be mounted. */
static bool
is_deleted (const struct inventory *all, const char *uuid, const struct inventory_machine *m)
{
  return shows_nothing (all, uuid, m) && tombstone_on (m, uuid) != NULL;
}

unsigned int
former_report_blank (const struct host *host, const struct inventory *all, const char *uuid,
                     const struct inventory_machine *only)
{
  g_autoptr (GPtrArray) uuids = list_uuids (all, uuid);
  unsigned int n = 0;

  for (char **each = (char **)uuids->pdata; *each != NULL; each++) {
    g_auto (GStrv) addresses = former_addresses (all, *each);
    g_autofree char *name = name_of (all, *each);

    for (char **address = addresses; *address != NULL; address++) {
      const struct inventory_machine *m = inventory_machine (all, *address);

      if ((only != NULL && m != only) || !shows_nothing (all, *each, m) ||
          is_deleted (all, *each, m))
        continue;
      host_note (host,
                 "%s shows neither '%s' nor its deletion; mount its disk and use 'dmioctl machine "
                 "prune', or give that replica up with 'dmioctl machine remove --force'",
                 *address, name);
      n++;
    }
  }
  return n;
}

/*----------------------------------------------------------------------
 * Forgetting them
 */

/* One voter is enough, as readers take the notes of all. */
static void
store_note (const struct host *host, const struct inventory_volume *v, const char *note)
{
  g_autofree char *why = NULL;
  bool is_stored = false;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);

    if (!voter->is_found)
      continue;

    const struct machine m = { voter->place.machine->address, .options = (char *)"" };
    g_autofree char *spec = machine_spec (&m, v->name, REPLICA_LOG);
    is_stored |= machine_note (spec, NOTE_FORGOTTEN, note, SHARED_TIMEOUT, &why);
  }
  if (!is_stored)
    host_note (host, "volume '%s' goes on listing a retired replica: %s; give this command again",
               v->name, why ?: "none of its voters is found");
}

/* ADDED has the parts of the note that are new. */
static void
forget (const struct host *host, const struct inventory_volume *v, const char *added)
{
  g_auto (GStrv) entries = retired_entries (v->log->record);
  g_autoptr (GString) note = g_string_new (NULL);
  bool is_new = false;

  for (char **entry = entries; *entry != NULL; entry++) {
    g_autofree char *part = retired_note (*entry);
    const bool was = is_forgotten (v, *entry);

    if (was || retired_is_forgotten (*entry, added)) {
      g_string_append (note, part);
      is_new |= !was;
    }
  }
  if (is_new)
    store_note (host, v, note->str);
}

/* Have the tombstones of the volume UUID list only ADDRESSES.  One beside a log stays, since the
 * deletion of that may replace it at any time.
 */
static bool
store_list (const struct inventory *all, const char *uuid, char *const *addresses, char **error)
{
  bool ok = true;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const struct survey_replica *r = replica_of (m, uuid);
    g_auto (GStrv) listed = tombstone_former (tombstone_on (m, uuid), uuid);
    AUTO_MACHINE_ERROR why = { MACHINE_OK };

    if (*listed == NULL || m->same != NULL || (r != NULL && r->log.size > 0))
      continue;

    g_autofree char *text =
      tombstone_update (all->surveys, tombstone_on (m, uuid), uuid, addresses);
    if (g_strcmp0 (text, tombstone_on (m, uuid)) != 0 &&
        !machine_set_tombstone (m->address, uuid, text, SHARED_TIMEOUT, &why))
      ok = refuse (error, "%s", why.text);
  }
  return ok;
}

/* All machines stay listed until the last replica is deleted, since that may need the tombstones of
 * a majority.  After a failure they are only asked once more.
 */
static void
update_tombstones (const struct inventory *before, const struct inventory *now, const char *uuid)
{
  g_auto (GStrv) addresses = former_addresses (before, uuid);
  g_autofree char *why = NULL;
  bool is_all = true;

  for (char **address = addresses; *address != NULL; address++)
    is_all &= is_deleted (now, uuid, inventory_machine (now, *address));
  store_list (now, uuid, is_all ? (char *[]){ NULL } : addresses, &why);
}

void
former_forget_deleted (const struct host *host, const struct inventory *before,
                       const struct inventory *now)
{
  g_autoptr (GPtrArray) uuids = list_uuids (before, NULL);

  for (unsigned int i = 0; i < uuids->len; i++)
    if (inventory_volume (before, uuids->pdata[i]) == NULL)
      update_tombstones (before, now, uuids->pdata[i]);
  for (unsigned int i = 0; i < before->volumes->len; i++) {
    const struct inventory_volume *was = before->volumes->pdata[i],
                                  *v = inventory_volume (now, was->uuid);
    g_auto (GStrv) entries = retired_entries (was->log->record);
    g_autoptr (GString) added = g_string_new (NULL);

    for (char **entry = entries; v != NULL && *entry != NULL; entry++) {
      g_autofree char *part = retired_note (*entry);
      const char *address = present_address (before, v->uuid, retired_address (*entry));

      if (is_deleted (now, v->uuid, inventory_machine (now, address)))
        g_string_append (added, part);
    }
    if (v != NULL)
      forget (host, v, added->str);
  }
}

static bool
is_same_machine (const struct inventory *all, const char *a, const char *b)
{
  const struct inventory_machine *m = inventory_machine (all, a);

  return m != NULL ? inventory_machine (all, b) == m : machine_same_address (a, b);
}

/* This and the next are true if they have taken ADDRESS off the list. */
static bool
give_up_in_record (const struct host *host, const struct inventory *all,
                   const struct inventory_volume *v, const char *address)
{
  g_auto (GStrv) entries = retired_entries (v->log->record);
  g_autoptr (GString) added = g_string_new (NULL);

  if (inventory_has_member (v, inventory_machine (all, address)))
    return false;
  for (char **entry = entries; *entry != NULL; entry++) {
    g_autofree char *part = retired_note (*entry);

    if (!is_forgotten (v, *entry) &&
        is_same_machine (all, address, present_address (all, v->uuid, retired_address (*entry))))
      g_string_append (added, part);
  }
  forget (host, v, added->str);
  return added->len > 0;
}

static bool
give_up_in_tombstones (const struct host *host, const struct inventory *all, const char *uuid,
                       const char *address)
{
  g_auto (GStrv) listed = former_addresses (all, uuid);
  g_autoptr (GPtrArray) rest = new_texts ();
  g_autofree char *why = NULL;

  for (char **each = listed; *each != NULL; each++)
    if (!is_same_machine (all, address, *each))
      add_once (rest, *each);
  if (rest->len == g_strv_length (listed))
    return false;
  if (store_list (all, uuid, (char **)rest->pdata, &why))
    return true;
  host_note (host,
             "a tombstone goes on listing %s: %s; mend or upgrade that leg server, and give this "
             "command again",
             address, why);
  return false;
}

void
former_give_up (const struct host *host, const struct inventory *all, const char *address)
{
  g_autoptr (GPtrArray) uuids = list_uuids (all, NULL);

  for (char **uuid = (char **)uuids->pdata; *uuid != NULL; uuid++) {
    const struct inventory_volume *v = inventory_volume (all, *uuid);
    g_autofree char *name = name_of (all, *uuid);
    bool was_listed = v != NULL && give_up_in_record (host, all, v, address);

    if (v == NULL || !inventory_is_certain (v))
      was_listed |= give_up_in_tombstones (host, all, *uuid, address);
    if (was_listed && !is_deleted (all, *uuid, inventory_machine (all, address)))
      host_note (host,
                 "the replica of '%s' on %s is given up; 'dmioctl machine prune' with that "
                 "address still deletes it",
                 name ?: *uuid, address);
  }
}
