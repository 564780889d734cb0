/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A host uses a key only when all machines have it, and a machine drops one only when the hosts of
 * all machines use the newest.  The keys of the machines are the only state, so each command can be
 * killed and repeated, on any host.
 */

#include <config.h>

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine-keys.h"
#include "cluster/tombstone.h"
#include "config/config-file.h"
#include "control/message.h"
#include "dm-log/record.h"
#include "host/call.h"
#include "host/former.h"
#include "offline/offline.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/keys.h"
#include "tool/machines/known.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/rpc-client.h"

#define TIMEOUT 10 /* seconds */

#define NEEDS_ALL "; this needs all machines, so that none is locked out"

/* Such a server has the user KEY_USER, which gets the new secret only from key_file_keep_only. */
#define OLD_MIRROR                                                                                 \
  "mirror %s runs an earlier release, which 'dmioctl key retire' on another host would lock out; " \
  "'dmioctl restart' it before that"

/* A key file of this host, and the machines that it is for. */
struct ring {
  char *path;
  GPtrArray *addresses;
  GPtrArray *keys; /* of each of these, an array */
  GArray *tokens;  /* of each, a uint32_t: see KEYS_TOKEN */
  char *newest;
  struct inventory *all;
  GPtrArray *former; /* the addresses of the machines that no volume needs */
  char *old_mirror; /* one of this host that needs the file, and runs an earlier release; or NULL */
};

#define TOKEN(r, i) g_array_index ((r)->tokens, uint32_t, i)

static void
ring_clear (struct ring *r)
{
  g_free (r->path);
  g_ptr_array_unref (r->addresses);
  g_ptr_array_unref (r->keys);
  g_ptr_array_unref (r->former);
  g_array_unref (r->tokens);
  g_free (r->newest);
  inventory_free (r->all);
  g_free (r->old_mirror);
}

#define AUTO_RING __attribute__ ((cleanup (ring_clear))) struct ring

static GPtrArray *
ask (const char *address, const char *order, const char *key, uint32_t *token)
{
  g_autofree char *why = NULL;
  GPtrArray *keys = machine_keys (address, order, key, TIMEOUT, token, &why);

  if (keys == NULL)
    die ("%s" NEEDS_ALL, why);
  return keys;
}

/* Two hosts may have begun a rotation at the same time, so the text decides a tie. */
static bool
is_newer (const char *key, const char *than)
{
  if (than == NULL || key_generation (key) == key_generation (than))
    return g_strcmp0 (key, than) > 0;
  return key_generation (key) > key_generation (than);
}

static void
add_machine (struct ring *r, const struct inventory_machine *m)
{
  g_autofree char *file = nbdev_key_file (m->address);

  if (g_strcmp0 (file, r->path) != 0) {
    note ("%s is left out, as its address does not use %s", m->address, r->path);
    return;
  }
  if (m->survey == NULL && m->same == NULL)
    die ("%s" NEEDS_ALL ": bring it back, or remove it as a member, spare or backup; if it is none "
         "of these, use 'dmioctl machine remove'",
         m->error.text);

  uint32_t token;
  GPtrArray *keys = ask (m->address, NULL, NULL, &token);

  g_array_append_val (r->tokens, token);
  g_ptr_array_add (r->addresses, g_strdup (m->address));
  g_ptr_array_add (r->keys, keys);
  for (unsigned int i = 0; i < keys->len; i++)
    if (is_newer (keys->pdata[i], r->newest)) {
      g_free (r->newest);
      r->newest = g_strdup (keys->pdata[i]);
    }
}

/* The machines that use the key file at PATH, apart from those that the host knows. */
struct users {
  const char *path;
  GPtrArray *addresses;
  bool is_needed; /* set by each address that uses PATH */
};

/* TEXT is a machine or a SPEC.  NULL if it is on no machine. */
static char *
address_of (const char *text)
{
  AUTO_MACHINE m;

  if (machine_parse (&m, text))
    return g_strdup (m.address);
  return machine_address_of (text, REPLICA_LEG) ?: machine_address_of (text, REPLICA_LOG);
}

/* Any other NBD server with this key would be locked out. */
static void
add_address (struct users *u, const char *text)
{
  g_autofree char *address = address_of (text);
  AUTO_SPEC *spec = address == NULL && nbdev_is_uri (text) ? spec_parse_region (text, NULL) : NULL;
  g_autofree char *file = spec != NULL ? nbdev_key_file (spec->absolute) : NULL;

  if (address != NULL) {
    file = nbdev_key_file (address);
    u->is_needed |= g_strcmp0 (file, u->path) == 0;
    if (!g_ptr_array_find_with_equal_func (u->addresses, address, g_str_equal, NULL))
      g_ptr_array_add (u->addresses, g_steal_pointer (&address));
  }
  else if (g_strcmp0 (file, u->path) == 0)
    die ("%s uses %s, but is no machine and cannot get a new key; give it a key file of its own "
         "with ?tls-psk-file=FILE",
         text, u->path);
}

static void
add_addresses_in (struct users *u, GVariant *status, const char *list, const char *key)
{
  g_autoptr (GPtrArray) items = value_get_list (status, list);

  for (unsigned int i = 0; i < items->len; i++)
    add_address (u, value_get_string (items->pdata[i], key));
}

static void
add_configured (struct users *u, const struct mirror *mirror, const char *key)
{
  g_auto (GStrv) values = config_file_values (mirror->config, key);

  for (char **value = values; *value != NULL; value++)
    add_address (u, *value);
}

static void
add_spares_and_backups (struct users *u, const struct inventory *all)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct record *record =
      ((const struct inventory_volume *)all->volumes->pdata[i])->log->record;
    g_auto (GStrv) spares = record_values (record, RECORD_SPARE),
                   backups = record_values (record, RECORD_BACKUP);

    for (char **spare = spares; *spare != NULL; spare++)
      add_address (u, *spare);
    for (char **backup = backups; *backup != NULL; backup++) {
      g_auto (GStrv) words = g_strsplit (*backup, " ", 3); /* see backup-targets.c */

      if (g_strv_length (words) == 3)
        add_address (u, words[2]);
    }
  }
}

static void
note_left_out (const char *why, const char *path)
{
  note ("%s; it is left out, and may keep leftovers under an older key: copy %s there, and use "
        "'dmioctl machine prune'",
        why, path);
}

/* No volume needs a former machine, so one that cannot take a key is only named.  True if ALL has
 * got more machines.
 */
static bool
add_former (struct users *u, struct inventory *all, GPtrArray *added)
{
  const unsigned int known = all->machines->len;
  g_auto (GStrv) former = former_addresses (all, NULL);

  inventory_ask_more (all, (const char *const *)former, SHARED_TIMEOUT);
  for (unsigned int i = known; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    g_autofree char *why = NULL;
    uint32_t token;
    g_autoptr (GPtrArray) keys =
      m->survey != NULL ? machine_keys (m->address, NULL, NULL, TIMEOUT, &token, &why) : NULL;

    if (keys == NULL) {
      note_left_out (why ?: m->error.text, u->path);
      continue;
    }
    add_address (u, m->address);
    g_ptr_array_add (added, g_strdup (m->address));
  }
  return all->machines->len > known;
}

/* A mirror of this host may have a leg on a machine.  Spares and backups are no members, and their
 * machines may have further volumes, with spares and backups of their own.  Former machines count
 * unless FORMER is NULL, and are added to it.
 */
static struct inventory *
find_machines (const char *path, GPtrArray *former, char **old_mirror)
{
  g_autoptr (GPtrArray) more = g_ptr_array_new_null_terminated (1, g_free, TRUE);
  g_autoptr (GPtrArray) mirrors = mirrors_list ();
  g_autoptr (GPtrArray) answers = rpc_client_ask_all (mirrors, "status", TIMEOUT);
  struct users u = { path, .addresses = more };

  for (unsigned int i = 0; i < answers->len; i++) {
    const struct answer *a = answers->pdata[i];

    if (a->result != NULL) {
      g_autoptr (GVariant) log = value_get_object (a->result, "log");

      u.is_needed = false;
      add_addresses_in (&u, a->result, "legs", "spec");
      add_addresses_in (&u, a->result, "backups", "target");
      if (log != NULL)
        add_addresses_in (&u, log, "places", "place");
      if (u.is_needed && *old_mirror == NULL && value_get_string (a->result, "version") == NULL)
        *old_mirror = g_strdup (a->mirror->name);
    }
    else if (!mirror_is_shared (a->mirror)) {
      add_configured (&u, a->mirror, "region");
      add_configured (&u, a->mirror, "log");
      note ("mirror %s %s; if it has a later leg or a backup on another machine, 'dmioctl machine "
            "add' that",
            a->mirror->name, a->error);
    }
  }
  for (;;) {
    g_autoptr (Inventory) all = known_inventory ((const char *const *)more->pdata, TIMEOUT);
    const unsigned int asked = more->len;

    add_spares_and_backups (&u, all);
    if (more->len > asked)
      continue;
    if (former == NULL || !add_former (&u, all, former))
      return g_steal_pointer (&all);
    former = NULL;
  }
}

static struct ring
ring_read (const char *file, bool wants_former)
{
  struct ring r = { file != NULL ? path_absolute (file, NULL) : nbdev_default_key (),
                    g_ptr_array_new_with_free_func (g_free),
                    .keys = g_ptr_array_new_with_free_func ((GDestroyNotify)g_ptr_array_unref) };

  r.tokens = g_array_new (FALSE, FALSE, sizeof (uint32_t));
  r.former = g_ptr_array_new_with_free_func (g_free);
  r.all = find_machines (r.path, wants_former ? r.former : NULL, &r.old_mirror);
  for (unsigned int i = 0; i < r.all->machines->len; i++)
    add_machine (&r, r.all->machines->pdata[i]);
  if (r.addresses->len == 0)
    die ("this host knows no machine that uses %s; use 'dmioctl import ADDRESS' first", r.path);
  if (r.newest == NULL)
    die ("the machines have no key of 'dmioctl keygen'; change theirs by hand");
  return r;
}

/*----------------------------------------------------------------------
 * Hosts that are machines, and have one key file for both
 */

/* True if the leg server here uses the file, and is not among the machines.  Hosts that this one
 * does not know may need it.
 */
static bool
is_unknown_machine (const struct ring *r)
{
  g_autofree char *directory = g_path_get_dirname (r->path);
  const int64_t first = keys_lock_offset (r->path, 0);
  const int fd = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  struct flock lock = { F_WRLCK, SEEK_SET, first, .l_len = (int64_t)UINT32_MAX + 1 };

  if (fd == -1 || fcntl (fd, F_OFD_GETLK, &lock) == -1)
    die ("%s: %m", directory);
  close (fd);
  for (unsigned int i = 0; i < r->tokens->len; i++)
    if (lock.l_start == first + TOKEN (r, i))
      return false;
  return lock.l_type != F_UNLCK;
}

/* The volume is seen with all its present members, or has been destroyed. */
static bool
is_accounted_for (const struct inventory *all, const char *uuid)
{
  g_autofree char *ended = tombstone_ended (all->surveys, uuid);

  return ended != NULL || inventory_volume (all, uuid) != NULL;
}

/* An address outside ALL to which a tombstone says that the volume UUID has gone; or NULL. */
static char *
find_new_address (const struct inventory *all, const char *uuid)
{
  for (unsigned int i = 0; i < all->surveys->len; i++) {
    const struct survey *s = all->surveys->pdata[i];
    g_auto (GStrv) addresses =
      tombstone_addresses (g_hash_table_lookup (s->tombstones, uuid), uuid);

    for (char **address = addresses; *address != NULL; address++)
      if (inventory_machine (all, *address) == NULL)
        return g_strdup (*address);
  }
  return NULL;
}

/* URI names no key file. */
static struct survey *
survey_with_key (const struct ring *r, const char *uri)
{
  g_autofree char *path = g_uri_escape_string (r->path, "/", FALSE);
  g_autofree char *address =
    g_strconcat (uri, strchr (uri, '?') != NULL ? "&" : "?", "tls-psk-file=", path, NULL);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  return survey_take (address, TIMEOUT, &why);
}

/* LINE is of the answer of MACHINE to KEYS_USES.  The list of a host may be out of date, so a
 * machine that is only there counts unless it is gone or drained.  HARMLESS has what was tried.
 */
static void
check_use (const struct ring *r, const char *machine, const char *line, GHashTable *harmless)
{
  enum { DONE, MIRROR, UUID, URI, WORDS };
  g_auto (GStrv) words = g_strsplit (line, " ", WORDS);

  if (g_strv_length (words) != WORDS)
    return;

  const bool is_listed = strcmp (words[MIRROR], KEYS_NONE) == 0;
  g_autofree char *named = address_of (words[URI]), *moved = find_new_address (r->all, words[UUID]);
  const char *address = moved ?: named;
  if (named == NULL)
    die ("%s is also a host, whose mirror '%s' uses this key for %s, which is no machine and "
         "cannot get a new one; give it a key file of its own there with ?tls-psk-file=FILE",
         machine, words[MIRROR], words[URI]);
  if (is_accounted_for (r->all, words[UUID]) || inventory_machine (r->all, address) != NULL ||
      (is_listed && !g_hash_table_add (harmless, g_strdup (address))))
    return;

  g_autoptr (Survey) s = survey_with_key (r, address);
  if (s != NULL && s->id != NULL && inventory_machine (r->all, s->id) != NULL)
    return;
  if (!is_listed || (s != NULL && !s->is_drained))
    die ("%s is also a host, and uses %s, which is not known here" NEEDS_ALL
         ": 'dmioctl machine add' that here; or, if it is gone for good, 'dmioctl %s %s' there",
         machine, address, is_listed ? "machine remove" : "destroy",
         is_listed ? address : words[MIRROR]);
  note ("%s, which the host of %s lists, is left out, as it %s", address, machine,
        s == NULL ? "does not answer" : "is drained");
}

/* The key of such a host changes with that of its machine. */
static void
check_hosts (const struct ring *r)
{
  g_autoptr (GHashTable) harmless = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);

  if (is_unknown_machine (r))
    die ("the leg server of this host uses %s too, but is not among the known machines" NEEDS_ALL
         ": 'dmioctl machine add' its address, or stop it",
         r->path);
  for (unsigned int i = 0; i < r->addresses->len; i++) {
    const char *machine = r->addresses->pdata[i];
    AUTO_MACHINE_ERROR why = { MACHINE_OK };

    if (TOKEN (r, i) == 0) {
      note ("the leg server of %s is too old to speak for its host; run 'dmioctl key rotate' "
            "there too before 'dmioctl key retire', or upgrade and restart it",
            machine);
      continue;
    }

    g_autofree char *answer = machine_ask_uri (machine, KEYS_USES, TIMEOUT, &why);
    if (answer == NULL)
      die ("%s" NEEDS_ALL, why.text);

    g_auto (GStrv) lines = g_strsplit (answer, "\n", -1);
    for (char **line = lines; *line != NULL; line++)
      if (g_str_has_prefix (*line, REPLICA_DONE))
        check_use (r, machine, *line, harmless);
  }
}

/*----------------------------------------------------------------------
 * Other hosts that serve volumes
 */

static bool
is_served_elsewhere (const struct ring *r, const struct inventory_volume *v)
{
  g_autoptr (Mirror) mirror = mirror_check_name (v->name) == NULL ? mirror_new (v->name) : NULL;

  if (v->server == NULL ||
      (mirror != NULL && mirror_is_of (mirror, v->uuid) && !rpc_client_is_stopped (mirror)))
    return false;
  for (unsigned int i = 0; i < r->addresses->len; i++)
    if (inventory_has_member (v, inventory_machine (r->all, r->addresses->pdata[i])))
      return true;
  return false;
}

static void
name_if_locked_out (const struct ring *r, const struct inventory_volume *v)
{
  g_autofree char *why = NULL, *newest = key_user (r->newest);
  g_autoptr (GVariant) status = callee_remote_status (v, &why);
  const char *key = status != NULL ? value_get_string (status, "key") : NULL;

  if (key == NULL)
    note ("host %s serves volume '%s', and may be locked out unless it has the newest key: %s",
          term_host (v->server), v->name, why ?: "its server does not tell which it uses");
  else if (strcmp (key, newest) != 0)
    note ("host %s serves volume '%s' with an older key, so this locks it out; run 'dmioctl key "
          "fetch' there first, or copy %s there afterwards",
          term_host (v->server), v->name, r->path);
}

/*----------------------------------------------------------------------
 * The commands
 */

static bool
has_newest (const struct ring *r, unsigned int machine)
{
  return g_ptr_array_find_with_equal_func (r->keys->pdata[machine], r->newest, g_str_equal, NULL);
}

static bool
has_older (const struct ring *r)
{
  for (unsigned int i = 0; i < r->keys->len; i++) {
    const GPtrArray *keys = r->keys->pdata[i];

    for (unsigned int k = 0; k < keys->len; k++)
      if (!key_has_same_secret (keys->pdata[k], r->newest))
        return true;
  }
  return false;
}

static void
check_all_have_newest (const struct ring *r)
{
  for (unsigned int i = 0; i < r->keys->len; i++)
    if (!has_newest (r, i))
      die ("%s lacks the newest key; run 'dmioctl key rotate' first",
           (const char *)r->addresses->pdata[i]);
}

static void
order_one (struct ring *r, unsigned int machine, const char *order)
{
  g_ptr_array_unref (r->keys->pdata[machine]);
  r->keys->pdata[machine] =
    ask (r->addresses->pdata[machine], order, r->newest, &TOKEN (r, machine));
}

static void
order_all (struct ring *r, const char *order)
{
  for (unsigned int i = 0; i < r->addresses->len; i++)
    order_one (r, i, order);
}

/* Give the newest key to the former machines, and leave out those that cannot store it. */
static void
offer_to_former (struct ring *r)
{
  for (unsigned int i = r->addresses->len; i-- > 0;) {
    const char *address = r->addresses->pdata[i];
    g_autofree char *why = NULL;

    if (has_newest (r, i) ||
        !g_ptr_array_find_with_equal_func (r->former, address, g_str_equal, NULL))
      continue;

    GPtrArray *keys = machine_keys (address, KEYS_ADD, r->newest, TIMEOUT, &TOKEN (r, i), &why);
    g_ptr_array_remove_index (r->keys, i);
    if (keys != NULL) {
      g_ptr_array_insert (r->keys, (int)i, keys);
      continue;
    }
    note_left_out (why, r->path);
    g_ptr_array_remove_index (r->addresses, i);
    g_array_remove_index (r->tokens, i);
  }
}

static void
change_here (const struct ring *r, key_file_edit *edit)
{
  g_autofree char *why = NULL;

  if (!key_file_change (r->path, edit, r->newest, &why))
    die ("%s", why);
}

/* This host, and those of the machines, use the newest key from now on. */
static void
prefer_newest (struct ring *r)
{
  check_all_have_newest (r);
  change_here (r, key_file_prefer);
  for (unsigned int i = 0; i < r->addresses->len; i++) {
    const GPtrArray *keys = r->keys->pdata[i];

    if (TOKEN (r, i) != 0 && strcmp (keys->pdata[0], r->newest) != 0)
      order_one (r, i, KEYS_PREFER);
  }
}

/* NEXT is what the user has to do while the machines have an older key. */
static void
report (const struct ring *r, const char *next)
{
  g_autofree char *user = key_user (r->newest);
  g_auto (GVariantBuilder) object = MESSAGE_OBJECT;
  GVariantBuilder machines = MESSAGE_TEXTS;

  for (unsigned int i = 0; i < r->addresses->len; i++)
    g_variant_builder_add_value (&machines, message_text (r->addresses->pdata[i]));
  message_put (&object, "file", message_text (r->path));
  message_put (&object, "key", message_text (user));
  message_put (&object, "machines", g_variant_builder_end (&machines));
  message_put (&object, "older_keys", g_variant_new_boolean (has_older (r)));
  if (options.as_json)
    value_print (g_variant_builder_end (&object));
  else
    printf ("this host and %u machines have the key '%s'; %s\n", r->addresses->len, user,
            has_older (r) ? next : "the machines accept no older one");
}

/* The file of this host gets the key first, which shows that it can be written. */
void
command_key_rotate (char **arguments)
{
  AUTO_RING r = ring_read (arguments[0], true);

  check_hosts (&r);
  if (has_older (&r))
    note ("the machines still have an older key, so this continues that change, and makes no new "
          "key; for another one, run this again after 'dmioctl key retire'");
  else {
    g_autofree char *old = r.newest;

    r.newest = key_new (key_generation (old) + 1);
    if (r.newest == NULL)
      die ("there are no random numbers: %m");
  }
  change_here (&r, key_file_append);
  offer_to_former (&r);
  order_all (&r, KEYS_ADD);
  prefer_newest (&r);
  if (r.old_mirror != NULL)
    note (OLD_MIRROR, r.old_mirror);
  report (&r, "now run 'dmioctl key fetch' on each host that is not among these, and then 'dmioctl "
              "key retire'");
}

/* A retired key must not stay in the file, which may be copied to a new machine. */
void
command_key_fetch (char **arguments)
{
  AUTO_RING r = ring_read (arguments[0], false);

  check_all_have_newest (&r);
  change_here (&r, key_file_prefer);
  if (has_older (&r) && r.old_mirror != NULL)
    die (OLD_MIRROR ", and run this again", r.old_mirror);
  if (!has_older (&r) && !is_unknown_machine (&r))
    change_here (&r, key_file_keep_only);
  report (&r, "when all hosts have it, run 'dmioctl key retire'");
}

void
command_key_retire (char **arguments)
{
  static const char warning[] =
    "a host that is none of the machines is locked out unless it has run 'dmioctl key fetch'";
  AUTO_RING r = ring_read (arguments[0], true);

  check_hosts (&r);
  offer_to_former (&r);
  check_all_have_newest (&r);
  for (unsigned int i = 0; has_older (&r) && i < r.all->volumes->len; i++)
    if (is_served_elsewhere (&r, r.all->volumes->pdata[i]))
      name_if_locked_out (&r, r.all->volumes->pdata[i]);
  if (has_older (&r) && !options.yes && !confirm (warning, "Retire the older keys?"))
    die ("%s; say --yes if all have", warning);
  prefer_newest (&r);
  order_all (&r, KEYS_KEEP);
  change_here (&r, key_file_keep_only);
  report (&r, "a machine has got another key meanwhile; run 'dmioctl key rotate'");
}

void
keys_note_older (const char *address)
{
  g_autofree char *why = NULL;
  uint32_t token;
  g_autoptr (GPtrArray) keys = machine_keys (address, NULL, NULL, TIMEOUT, &token, &why);

  for (unsigned int i = 1; keys != NULL && i < keys->len; i++)
    if (!key_has_same_secret (keys->pdata[i], keys->pdata[0])) {
      note ("%s also accepts an older key; 'dmioctl key retire' removes that", address);
      return;
    }
}
