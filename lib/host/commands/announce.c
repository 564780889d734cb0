/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/refuse.h"
#include "host/commands/announce.h"
#include "host/machines.h"
#include "offline/offline.h"

static bool
has_members (const struct inventory *all, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < all->volumes->len; i++)
    if (inventory_has_member (all->volumes->pdata[i], m))
      return true;
  return false;
}

static const struct known_machine *
find_entry (const GPtrArray *list, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < list->len; i++)
    if (strcmp (((const struct known_machine *)list->pdata[i])->address, m->address) == 0)
      return list->pdata[i];
  return NULL;
}

/* False unless a machine other than ABOUT has them, since that one will be off. */
static bool
store_everywhere (const struct host *host, const struct inventory *all, const GArray *newest,
                  const struct inventory_machine *about)
{
  bool is_stored = false;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    g_autofree char *why = NULL;

    if (m->same != NULL || (m == about && m->survey == NULL))
      continue;
    if (away_store (newest, m, SHARED_TIMEOUT, &why))
      is_stored |= m != about;
    else
      host_note (host, "%s; so that machine has not stored the announcement", why);
  }
  return is_stored;
}

/* M is off, so nothing shows under which addresses the logs of stopped volumes have it. */
static void
note_unknown_addresses (const struct host *host, const struct inventory *all,
                        const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *other = all->machines->pdata[i];

    if (other->survey == NULL && !other->is_given && other != m && has_members (all, other) &&
        !inventory_is_away (all, other, NULL))
      host_note (
        host,
        "volumes also miss %s; if that is an earlier address of this machine, announce it too",
        other->address);
  }
}

/* A slip in the address must not pass for a machine that is off. */
static bool
announce (const struct host *host, const struct inventory *all, const struct inventory_machine *m,
          uint64_t seconds, char **error)
{
  g_autoptr (GPtrArray) list = known_machines_read (host->config, error);
  g_autoptr (GArray) newest = away_collect (all);

  if (list == NULL)
    return false;

  const struct known_machine *entry = m->survey == NULL ? find_entry (list, m) : NULL;
  if (m->survey == NULL && !has_members (all, m) && !inventory_is_away (all, m, NULL)) {
    if (entry == NULL)
      return refuse (error, "%s; 'dmioctl machine list' shows the machines that there are",
                     m->error.text);
    host_note (host, "no volume names %s; if they know it by another address, announce that too",
               m->address);
  }
  if (m->survey == NULL && seconds > 0)
    note_unknown_addresses (host, all, m);
  away_announce (newest, all, m, entry != NULL ? entry->id : NULL, seconds);
  return store_everywhere (host, all, newest, m) ||
         refuse (error, "no other machine has stored the announcement; bring one back, or name one "
                        "with 'dmioctl machine add ADDRESS', and run this command again");
}

char *
announce_away (const struct host *host, const char *machine, uint64_t seconds, char **error)
{
  AUTO_MACHINE named;
  const char *const more[] = { machine_parse (&named, machine) ? named.address : NULL, NULL };
  g_autoptr (Inventory) all = host_inventory (host, more, SHARED_TIMEOUT, error);
  const struct inventory_machine *m;

  if (all == NULL)
    return NULL;
  inventory_ask_recorded (all, SHARED_TIMEOUT);
  if (!host_find_machine (host, all, machine, &m, error))
    return NULL;
  if (m == NULL)
    refuse (error, "there is no machine '%s'; 'dmioctl machine list' shows those that there are",
            machine);
  return m != NULL && announce (host, all, m, seconds, error) ? g_strdup (m->address) : NULL;
}

void
announce_pass_on (const struct host *host, const struct inventory *all)
{
  g_autoptr (GArray) newest = away_collect (all);

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    g_autofree char *why = NULL;

    if (m->survey != NULL && m->survey->announcements != NULL && !m->survey->cannot_store &&
        !away_store (newest, m, SHARED_TIMEOUT, &why))
      host_note (host, "%s; so it does not know which machines are away", why);
  }
}
