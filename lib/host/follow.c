/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "config/config-file.h"
#include "dm-log/record.h"
#include "host/call.h"
#include "host/files.h"
#include "host/follow.h"
#include "host/machines.h"
#include "host/parameters.h"
#include "host/places.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

const char *
follow_obstacle (const struct inventory_volume *v)
{
  bool has_all = v->voters->len == v->log->voters;

  if (v->clones != NULL)
    return v->clones;
  for (unsigned int i = 0; i < v->voters->len; i++)
    has_all &= MEMBER (v->voters, i)->spec != NULL;
  return has_all ? NULL : "has voters whose addresses none of its machines knows";
}

/*----------------------------------------------------------------------
 * One configuration
 */

struct edit {
  const struct inventory *all;
  const struct inventory_volume *v;
  GPtrArray *entries; /* struct config_entry */
  GPtrArray *lines;   /* of the file; NULL for one that is taken out */
  bool has_changed;
};

static const struct inventory_machine *
machine_of (const struct edit *e, const struct config_entry *entry, const char *role)
{
  g_autofree char *address = machine_address_of (entry->value, role);

  return address != NULL ? inventory_machine (e->all, address) : NULL;
}

static bool
names_member (const struct edit *e, const struct config_entry *entry, const char *role,
              const struct inventory_member *m)
{
  g_autofree char *name = machine_volume_of (entry->value, role);

  if (m->address != NULL)
    return g_strcmp0 (name, e->v->name) == 0 && machine_of (e, entry, role) == m->place.machine;
  return g_str_has_prefix (entry->value, m->spec) &&
         strchr (",", entry->value[strlen (m->spec)]) != NULL;
}

/* The log has the address at which a member was last used.  A line may have a later one. */
static bool
may_name_member (const struct edit *e, const struct config_entry *entry, const char *role,
                 const struct inventory_member *m)
{
  const struct inventory_machine *there = machine_of (e, entry, role);

  return !m->is_found && there != NULL && there->survey == NULL;
}

/* Take each member out of MEMBERS that FITS one of ENTRIES, and that entry, too. */
static void
pair_off (const struct edit *e, GPtrArray *members, GPtrArray *entries, const char *role,
          typeof (names_member) *fits)
{
  for (unsigned int i = members->len; i-- > 0;)
    for (unsigned int k = 0; k < entries->len; k++)
      if (fits (e, entries->pdata[k], role, members->pdata[i])) {
        g_ptr_array_remove_index (members, i);
        g_ptr_array_remove_index (entries, k);
        break;
      }
}

/* Takes TEXT, which may be NULL.  Without ENTRY the line is added. */
static void
set_line (struct edit *e, const struct config_entry *entry, char *text)
{
  e->has_changed = true;
  if (entry == NULL) {
    g_ptr_array_add (e->lines, text);
    return;
  }
  g_free (e->lines->pdata[entry->line - 1]);
  e->lines->pdata[entry->line - 1] = text;
}

/* ENTRY may be NULL. */
static void
name_member (struct edit *e, const struct config_entry *entry, const char *key,
             const struct inventory_member *m)
{
  g_autofree char *spec = parameters_spec (e->all, e->v, m), *quoted = config_file_quote (spec);

  set_line (e, entry, g_strconcat (key, "=", quoted, NULL));
}

static void
follow_moves (struct edit *e, const GPtrArray *members, const GPtrArray *entries, const char *role)
{
  for (unsigned int k = 0; k < entries->len; k++) {
    const struct config_entry *entry = entries->pdata[k];
    g_autofree char *address = machine_address_of (entry->value, role);

    for (unsigned int i = 0; i < members->len; i++) {
      const struct inventory_member *m = members->pdata[i];

      if (m->is_found && address != NULL && g_strcmp0 (address, m->address) == 0)
        name_member (e, entry, entry->key, m);
    }
  }
}

/* The log of a minority may be older than the configuration, so it changes no members. */
static void
edit_lines (struct edit *e, const char *key, const char *role, const GArray *all_members)
{
  g_autoptr (GPtrArray) members = g_ptr_array_new (), entries = g_ptr_array_new ();

  for (unsigned int i = 0; i < all_members->len; i++)
    if (MEMBER (all_members, i)->spec != NULL)
      g_ptr_array_add (members, MEMBER (all_members, i));
  for (unsigned int i = 0; i < e->entries->len; i++)
    if (strcmp (((const struct config_entry *)e->entries->pdata[i])->key, key) == 0)
      g_ptr_array_add (entries, e->entries->pdata[i]);
  pair_off (e, members, entries, role, names_member);
  if (!inventory_is_certain (e->v)) {
    follow_moves (e, members, entries, role);
    return;
  }
  if (members->len == entries->len)
    pair_off (e, members, entries, role, may_name_member);
  for (unsigned int i = 0; i < members->len; i++)
    name_member (e, i < entries->len ? entries->pdata[i] : NULL, key, members->pdata[i]);
  for (unsigned int i = members->len; i < entries->len; i++)
    set_line (e, entries->pdata[i], NULL);
}

static bool
write_lines (const struct mirror *mirror, const GPtrArray *lines, char **error)
{
  g_autoptr (GString) text = g_string_new (NULL);

  for (unsigned int i = 0; i < lines->len; i++)
    if (lines->pdata[i] != NULL)
      g_string_append_printf (text, "%s\n", (const char *)lines->pdata[i]);
  return host_edit_file (mirror->config, text->str, error);
}

static void
follow_places (const struct host *host, const struct inventory *all,
               const struct inventory_volume *v, const struct mirror *mirror)
{
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) logs = g_ptr_array_new_with_free_func (g_free);
  g_autofree char *why = NULL;

  parameters_add_specs (all, v, legs, logs);
  if (!places_follow (mirror, legs, logs, &why))
    host_note (host, "%s", why);
}

static bool
follow_volume (const struct host *host, const struct inventory *all,
               const struct inventory_volume *v, const struct mirror *mirror, char **error)
{
  g_autofree char *why = NULL;
  g_autoptr (GPtrArray) entries = config_file_read (mirror->config, &why);
  g_auto (GStrv) old = entries != NULL ? config_file_lines (mirror->config, &why) : NULL;
  g_autoptr (GPtrArray) lines = g_ptr_array_new_with_free_func (g_free);
  struct edit e = { .all = all, .v = v, .entries = entries, .lines = lines };

  if (old == NULL) {
    host_note (host, "%s; so it stays as it is: correct it, and run this again", why);
    return true;
  }
  for (char **line = old; *line != NULL; line++)
    if (**line != '\0' || line[1] != NULL)
      g_ptr_array_add (lines, g_strdup (*line));
  edit_lines (&e, "region", REPLICA_LEG, v->legs);
  edit_lines (&e, "log", REPLICA_LOG, v->voters);
  if (inventory_is_certain (v))
    follow_places (host, all, v, mirror);
  if (!e.has_changed)
    return true;
  if (!write_lines (mirror, lines, error))
    return false;
  host_note (host, "%s names the present machines now%s", mirror->config,
             host->ops->is_stopped (mirror) ? "" :
                                              "; if its server misses one, use 'dmioctl restart'");
  return true;
}

bool
follow_one (const struct host *host, const struct inventory *all, const struct inventory_volume *v,
            char **error)
{
  g_autoptr (Mirror) mirror = host_mirror (host, v->name);

  return mirror == NULL || !mirror_is_of (mirror, v->uuid) || follow_obstacle (v) != NULL ||
         v->log->lacks_names || follow_volume (host, all, v, mirror, error);
}

/*----------------------------------------------------------------------
 * All files
 */

/* An id that has not turned up elsewhere has gone with a disk, if another answers in its place. */
static bool
follow_list (const struct host *host, const struct inventory *all, char **error)
{
  g_autoptr (GPtrArray) old = known_machines_read (host->config, error);
  g_autoptr (GPtrArray) list = known_machines_new ();
  g_autoptr (GHashTable) seen = g_hash_table_new (NULL, NULL);
  bool has_changed = false;

  if (old == NULL)
    return false;
  for (unsigned int i = 0; i < old->len; i++) {
    const struct known_machine *k = old->pdata[i];
    const struct inventory_machine *there = inventory_machine (all, k->address);
    const struct inventory_machine *same = k->id != NULL ? inventory_machine (all, k->id) : NULL;
    const struct inventory_machine *m = same != NULL ? same : there;
    const char *address = m != there ? m->address : k->address;
    const char *id = m != NULL && m->survey != NULL ? m->survey->id : k->id;

    if (m == NULL || g_hash_table_add (seen, (void *)m))
      known_machines_append (list, address, id);
    has_changed |= m != there || g_strcmp0 (id, k->id) != 0;
  }
  return (!has_changed && list->len == old->len) || host_write_machines (host, list, error);
}

bool
follow_all (const struct host *host, const struct inventory *all, char **error)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (v->clones != NULL)
      host_note (host, "'%s' %s", v->name, v->clones);
    if (!follow_one (host, all, v, error))
      return false;
  }
  /* The id of a clone that is down would lead to its original. */
  return g_hash_table_size (all->clones) > 0 || follow_list (host, all, error);
}

/*----------------------------------------------------------------------
 * Spares
 */

/* The id of the machine that answers at ADDRESS, or NULL.  IDS has those that were asked. */
static const char *
id_at (const struct inventory *all, GHashTable *ids, const char *address)
{
  const struct inventory_machine *m = inventory_machine (all, address);

  if (m != NULL)
    return m->survey != NULL ? m->survey->id : NULL;
  if (!g_hash_table_contains (ids, address)) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autoptr (Survey) s = survey_take (address, SHARED_TIMEOUT, &why);

    g_hash_table_insert (ids, g_strdup (address), s != NULL ? g_strdup (s->id) : NULL);
  }
  return g_hash_table_lookup (ids, address);
}

/* The address that the machine of SPARE has moved to, a part of ALL; or NULL. */
static const char *
new_address (const struct inventory *all, GHashTable *ids, const struct record *record,
             const char *spare)
{
  const char *id = record_identity (record, RECORD_MACHINE, spare);
  const struct inventory_machine *now = id != NULL ? inventory_machine (all, id) : NULL;
  AUTO_MACHINE was = { .address = NULL };

  if (now == NULL || !machine_parse (&was, spare) ||
      g_strcmp0 (id_at (all, ids, was.address), id) == 0)
    return NULL;
  return now->address;
}

/* True if the machine of SPARE has an entry at ADDRESS as well. */
static bool
has_arrived (const struct record *record, const char *spare, const char *address)
{
  const char *id = record_identity (record, RECORD_MACHINE, spare);
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  for (char **other = spares; *other != NULL; other++) {
    const char *there = record_identity (record, RECORD_MACHINE, *other);
    AUTO_MACHINE m;

    if (machine_parse (&m, *other) && strcmp (m.address, address) == 0)
      return g_strcmp0 (there, id) == 0;
  }
  return false;
}

/* Add the new entry; or if there is one, remove the old one. */
static bool
follow_spare (const struct host *host, const struct inventory_volume *v, const char *spare,
              const char *address)
{
  const bool is_there = has_arrived (v->log->record, spare, address);
  g_autofree char *why = NULL;
  AUTO_MACHINE was;

  machine_parse (&was, spare);

  g_autofree char *spec = spec_quote (address, was.options);
  g_autoptr (Callee) c = callee_open (host, v, &why);
  if (c == NULL || !callee_change (c, is_there ? "spare_remove" : "spare_add", "spec",
                                   is_there ? spare : spec, NULL, &why))
    host_note (host, "the spare of volume '%s' has not moved from %s to %s: %s", v->name,
               was.address, address, why);
  else if (!is_there)
    host_note (host, "the spare of volume '%s' is at %s now", v->name, address);
  return why == NULL;
}

/* A spare that loses its address to another gets the old entry of that.  So each call is chosen
 * from the log as it is then, and no spare is without an entry when the command is killed.
 */
static bool
follow_spares_of (const struct host *host, const struct inventory *all, GHashTable *ids,
                  const struct inventory_volume *first)
{
  g_auto (GStrv) at_first = record_values (first->log->record, RECORD_SPARE);
  g_autoptr (Inventory) now = NULL;
  const struct inventory_volume *v = first;

  for (unsigned int calls = 0; v != NULL && inventory_is_certain (v); calls++) {
    g_auto (GStrv) spares = record_values (v->log->record, RECORD_SPARE);
    const char *address = NULL;
    char **spare = spares;

    while (*spare != NULL && (address = new_address (all, ids, v->log->record, *spare)) == NULL)
      spare++;
    if (address == NULL)
      return true;
    if (calls == 2 * g_strv_length (at_first))
      break;
    if (!follow_spare (host, v, *spare, address))
      return false;
    g_clear_pointer (&now, inventory_free);
    now = inventory_take_again (all, SHARED_TIMEOUT);
    v = inventory_volume (now, first->uuid);
  }
  host_note (host, "the spares of volume '%s' may not all have moved; run this command again",
             first->name);
  return false;
}

bool
follow_spares (const struct host *host, const struct inventory *all)
{
  g_autoptr (GHashTable) ids = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  bool ok = true;

  for (unsigned int i = 0; i < all->volumes->len; i++)
    if (inventory_is_certain (all->volumes->pdata[i]))
      ok &= follow_spares_of (host, all, ids, all->volumes->pdata[i]);
  return ok;
}
