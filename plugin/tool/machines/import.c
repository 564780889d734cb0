/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/tombstone.h"
#include "config/config-file.h"
#include "control/message.h"
#include "dm-log/record.h"
#include "host/commands/resync.h"
#include "host/files.h"
#include "host/follow.h"
#include "host/former.h"
#include "host/parameters.h"
#include "host/unseen.h"
#include "offline/offline.h"
#include "tool/die.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/import.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/rpc-client.h"
#include "tool/service/service.h"
#include "tool/terminal.h"

static bool
is_backup (const struct survey_replica *r)
{
  return !r->hangs && r->log.size == 0 && g_str_has_suffix (r->name, MACHINE_BACKUP);
}

/*----------------------------------------------------------------------
 * import
 */

/* The volume that the replica R of the machine M stands for.  NULL after a note. */
static const struct inventory_volume *
volume_of (const struct inventory *all, const struct machine *m, const struct survey_replica *r)
{
  const struct inventory_volume *v =
    r->description != NULL ? inventory_volume (all, r->description->uuid) : NULL;
  g_autofree char *destroyed =
    survey_uuid (r) != NULL ? tombstone_destroyed (all->surveys, survey_uuid (r), r->description) :
                              NULL;

  if (destroyed != NULL)
    note ("'%s' was destroyed, so it is left out; 'dmioctl machine prune' deletes it", r->name);
  else if (is_backup (r)) {
    g_autofree char *spec = machine_spec (m, r->name, REPLICA_LEG);

    note ("%s is a backup, so it is left out; 'dmioctl import %s' makes a mirror of it", r->name,
          spec);
  }
  else if (r->hangs) {
    note ("'%s' hangs on %s, so it is left out; name another of its machines", r->name, m->address);
    options.exit_status = EXIT_FAILURE;
  }
  else if (r->description == NULL)
    note ("%s has no valid log of '%s', so that is left out; if the volume still exists, name "
          "another of its machines",
          m->address, r->name);
  else if (inventory_is_remnant (all, r))
    note ("'%s' is left of a 'dmioctl create' that has failed, so it is left out; 'dmioctl machine "
          "prune' deletes it",
          r->name);
  else if (v == NULL || strcmp (v->name, r->name) != 0)
    note ("%s has '%s' as a copy of a replica with another name, so it is left out; 'dmioctl "
          "create NEW --from' with its file leg.img makes a volume of it",
          m->address, r->name);
  else if (record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    note ("'%s' is incomplete, as 'dmioctl create' has not finished, so it is left out; run that "
          "command again",
          r->name);
  else
    return v;
  return NULL;
}

/* The volume that has retired R, if the note on R has led to it (Q8); else NULL. */
static const struct inventory_volume *
moved_from (const struct inventory *all, const struct survey_replica *r)
{
  const struct inventory_volume *v = r->description == NULL && survey_uuid (r) != NULL &&
                                         g_hash_table_contains (r->notes, NOTE_VOTERS) ?
                                       inventory_volume (all, survey_uuid (r)) :
                                       NULL;

  return v != NULL && strcmp (v->name, r->name) == 0 ? v : NULL;
}

static const char *
leave_out (const struct inventory_volume *v, const char *why)
{
  note ("'%s' is left out: it %s", v->name, why);
  options.exit_status = EXIT_FAILURE;
  return NULL;
}

/* Returns the outcome, as a constant; NULL after a note. */
static const char *
import_volume (const struct inventory *all, const struct inventory_volume *v)
{
  if (mirror_check_name (v->name) != NULL)
    return leave_out (v, "has a name that dmioctl cannot use; start it with nbdkit");
  if (follow_obstacle (v) != NULL)
    return leave_out (v, follow_obstacle (v));

  g_autoptr (Mirror) mirror = mirror_new (v->name);
  g_auto (Registration) r = registration_new ();
  struct stat st;

  if (mirror_is_of (mirror, v->uuid) && !inventory_is_certain (v))
    return "was known, but most of its machines are not found";
  if (mirror_is_of (mirror, v->uuid))
    return options.dry_run ? "is known, and would get its present machines" :
                             "was known, and has its present machines now";
  if (lstat (mirror->config, &st) == 0)
    return leave_out (v, "has the name of another mirror of this host; 'dmioctl destroy' forgets "
                         "that one");
  register_check_free (mirror);
  if (options.dry_run)
    return "would be made known here";
  r.uuid = g_strdup (v->uuid);
  r.is_shared = true;
  parameters_add_specs (all, v, r.legs, r.logs);
  register_write (mirror, &r);
  return "is known here now";
}

void
machines_import_volume (const struct inventory *all, const struct inventory_volume *v)
{
  const int lock = known_lock ();

  if (record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    die ("'%s' is incomplete, as 'dmioctl create' has not finished; run that command again",
         v->name);
  if (import_volume (all, v) == NULL)
    exit (EXIT_FAILURE);
  close (lock);
}

/* Adds the names to LIST. */
static void
import_replicas (const struct inventory *all, const struct machine *m, const char *name,
                 GPtrArray *list)
{
  const struct inventory_machine *there = inventory_machine (all, m->address);
  g_autofree char *backup = machine_backup_name (name != NULL ? name : "");

  if (there->survey == NULL)
    die ("%s", there->error.text);
  for (unsigned int i = 0; i < there->survey->replicas->len; i++) {
    const struct survey_replica *r = there->survey->replicas->pdata[i];

    if (name != NULL && strcmp (r->name, name) != 0 &&
        !(is_backup (r) && strcmp (r->name, backup) == 0))
      continue;

    const struct inventory_volume *v =
      (name != NULL ? moved_from (all, r) : NULL) ?: volume_of (all, m, r);
    const char *outcome = v != NULL ? import_volume (all, v) : NULL;
    if (outcome == NULL)
      continue;
    g_ptr_array_add (list, v->name);
    if (!options.as_json)
      printf ("mirror %s %s; 'dmioctl start %s%s' serves it\n", v->name, outcome, v->name,
              v->server != NULL ? " --takeover" : "");
  }
}

bool
machines_import (const char *text, const char *name)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) exports =
    machine_parse (&m, text) ? machine_list (&m, SHARED_TIMEOUT, &why) : NULL;
  g_autoptr (GPtrArray) list = g_ptr_array_new ();

  if (why.code == MACHINE_SILENT)
    die ("%s", why.text);
  if (exports == NULL)
    return false;

  g_autoptr (Inventory) all =
    known_inventory ((const char *const[]){ m.address, NULL }, SHARED_TIMEOUT);
  inventory_ask_recorded (all, SHARED_TIMEOUT);
  if (!options.dry_run) {
    known_lock ();
    known_follow (all);
  }
  import_replicas (all, &m, name, list);
  if (list->len == 0)
    die ("%s has no volume%s%s to import; 'dmioctl list %s' shows what it has", m.address,
         name != NULL ? " " : "", name != NULL ? name : "", m.address);
  if (options.as_json)
    value_print (g_variant_new_strv ((const char *const *)list->pdata, list->len));
  return true;
}

/*----------------------------------------------------------------------
 * start --all
 */

/* Its configuration may be all that names the machines of the volume UUID. */
static void
set_aside (const struct inventory *all, const struct mirror *mirror, const char *uuid)
{
  g_autoptr (GPtrArray) machines = g_ptr_array_new ();
  g_autofree char *kept = g_strconcat (mirror->config, ".destroyed", NULL), *error = NULL;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    struct inventory_machine *m = all->machines->pdata[i];
    g_autofree char *name =
      m->survey != NULL ? tombstone_name (g_hash_table_lookup (m->survey->tombstones, uuid), uuid) :
                          NULL;

    if (name != NULL)
      g_ptr_array_add (machines, m);
  }
  if (!host_remember_machines (this_host (), machines, &error))
    die ("%s", error);
  if (!host_rename_file (mirror->config, kept, &error))
    die ("%s; use 'dmioctl destroy %s'", error, mirror->name);
  register_forget (mirror);
  note ("the volume of mirror %s was destroyed, so its configuration is set aside as %s",
        mirror->name, kept);
}

static void
set_aside_destroyed (const struct inventory *all)
{
  g_autoptr (GPtrArray) mirrors = mirrors_list ();

  for (unsigned int i = 0; i < mirrors->len; i++) {
    const struct mirror *mirror = mirrors->pdata[i];
    g_auto (GStrv) uuids = config_file_values (mirror->config, "volume");
    g_autofree char *ended = *uuids != NULL ? tombstone_ended (all->surveys, *uuids) : NULL;
    const struct inventory_volume *v = ended != NULL ? inventory_volume (all, *uuids) : NULL;

    if (ended != NULL && (v == NULL || inventory_is_superseded (all, v)) &&
        mirror_is_shared (mirror) && rpc_client_is_stopped (mirror) &&
        !g_file_test (mirror->device, G_FILE_TEST_IS_SYMLINK))
      set_aside (all, mirror, *uuids);
  }
}

/* Nothing shows what a silent machine is for if no known volume has a member on it. */
static void
check_unknown_volumes (const struct inventory *all, const struct inventory_machine *m)
{
  if (m->survey != NULL || !m->is_given)
    return;
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    g_auto (GStrv) former = former_addresses (all, v->uuid);

    if (inventory_has_member (v, m) || g_strv_contains ((const char *const *)former, m->address))
      return;
  }
  note ("any volumes of %s are left alone; use 'dmioctl machine add' for their other machines, or "
        "'dmioctl machine remove' for this one",
        m->address);
  options.exit_status = options.exit_status ?: SERVICE_EXIT_NOT_DEAD;
}

/* A host that has just lost power still has its connections.  The start decides if it is dead. */
static void
take_or_name (const struct inventory *all, const struct inventory_volume *v)
{
  g_autoptr (Mirror) mirror = host_mirror_of (this_host (), v->uuid);

  if (mirror != NULL)
    return;
  if (record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    note ("volume '%s' is left alone, as 'dmioctl create' has not finished", v->name);
  else if (v->rescued_as != NULL) {
    note ("volume '%s' is left alone, as it %s", v->name, v->rescue_advice);
    if (options.import && !inventory_is_superseded (all, v))
      options.exit_status = options.exit_status ?: SERVICE_EXIT_NOT_DEAD;
  }
  else if (options.import)
    import_volume (all, v);
  else
    note ("volume '%s' %s, and is left alone, as this host has not imported it; "
          "--import starts it too",
          v->name, inventory_has_living_server (v) ? "may still have a server" : "has no server");
}

void
machines_find_unserved (void)
{
  g_autofree char *error = NULL;
  g_autoptr (Inventory) all = host_inventory (this_host (), NULL, SHARED_TIMEOUT, &error);

  if (all == NULL) {
    host_tell (this_host (), options.import, "%s; so the volumes of the machines are not known",
               error);
    return;
  }
  if (!options.import)
    unseen_report (this_host (), all, NULL);
  else if (all->machines->len == 0)
    note ("this host knows no machine; 'dmioctl machine add nbds://HOST' adds one");
  else {
    inventory_ask_recorded (all, SHARED_TIMEOUT);
    resync_check_silent (this_host (), all);
    for (unsigned int i = 0; i < all->machines->len; i++)
      check_unknown_volumes (all, all->machines->pdata[i]);
    set_aside_destroyed (all);
    known_lock ();
  }
  for (unsigned int i = 0; i < all->volumes->len; i++)
    take_or_name (all, all->volumes->pdata[i]);
}

/*----------------------------------------------------------------------
 * list
 */

/* The host whose server is using R; or NULL. */
static const char *
host_of (const struct survey_replica *r)
{
  const struct term_report *report = r->leg.report.in_use ? &r->leg.report : &r->log.report;

  return report->in_use ? term_host (&report->term) : NULL;
}

static void
print_rows (const GPtrArray *replicas)
{
  size_t width = strlen ("NAME");

  for (unsigned int i = 0; i < replicas->len; i++)
    width = MAX (width, strlen (((const struct survey_replica *)replicas->pdata[i])->name));
  terminal_row ("%-*s  HOLDS        SIZE  SERVED ON", (int)width, "NAME");
  for (unsigned int i = 0; i < replicas->len; i++) {
    const struct survey_replica *r = replicas->pdata[i];
    g_autofree char *size = r->leg.size != 0 ? text_size (r->leg.size) : g_strdup ("-");

    terminal_row ("%-*s  %-7s  %8s  %s", (int)width, r->name,
                  r->hangs         ? "hangs" :
                  r->leg.size == 0 ? "witness" :
                  is_backup (r)    ? "backup" :
                                     "leg",
                  size, host_of (r) ?: "-");
  }
}

static void
print_rows_as_json (const GPtrArray *replicas)
{
  g_auto (GVariantBuilder) list = MESSAGE_LIST;

  for (unsigned int i = 0; i < replicas->len; i++) {
    const struct survey_replica *r = replicas->pdata[i];
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "name", message_text (r->name));
    message_put (&object, "witness", g_variant_new_boolean (!r->hangs && r->leg.size == 0));
    if (r->hangs)
      message_put (&object, "hangs", g_variant_new_boolean (true));
    if (r->leg.size != 0)
      message_put (&object, "size", g_variant_new_int64 ((int64_t)r->leg.size));
    if (host_of (r) != NULL)
      message_put (&object, "host", message_text (host_of (r)));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  value_print (g_variant_builder_end (&list));
}

void
machines_list (const char *text)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (!machine_parse (&m, text))
    die ("list: '%s' is no address of a leg server, such as nbds://HOST; -m NAME names a mirror",
         text);

  g_autoptr (Survey) s = survey_take (m.address, SHARED_TIMEOUT, &why);
  if (s == NULL)
    die ("%s", why.text);
  if (options.as_json)
    print_rows_as_json (s->replicas);
  else if (s->replicas->len > 0)
    print_rows (s->replicas);
  else
    note ("%s has no volume; 'dmioctl create' makes one", m.address);
}
