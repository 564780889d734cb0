/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that start, stop, forget and import a named mirror. */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "control/attachment.h"
#include "dm-log/record.h"
#include "host/places.h"
#include "inspect/sidecar.h"
#include "inspect/stack.h"
#include "offline/offline.h"
#include "tool/attach/attach.h"
#include "tool/backup/backup.h"
#include "tool/create/rescue.h"
#include "tool/die.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/delete.h"
#include "tool/machines/import.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/rpc-client.h"
#include "tool/service/boot-mounts.h"
#include "tool/service/register.h"
#include "tool/service/service.h"
#include "tool/service/start-all.h"
#include "tool/status/clients.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

/* How long a restart waits for a server that may hang. */
#define ANNOUNCE_SECONDS 2

/* Another dmioctl may have destroyed the mirror while this one waited. */
static struct mirror *
choose_and_lock (const char *argument)
{
  g_autoptr (Mirror) mirror = mirror_choose (argument);

  mirror_lock (mirror);
  return mirror_find (mirror->name);
}

static void
print_outcome (const struct mirror *mirror, const char *outcome)
{
  if (options.as_json)
    printf ("{ \"name\" : \"%s\" }\n", mirror->name);
  else
    printf ("mirror %s %s\n", mirror->name, outcome);
}

static void
plan_start (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) parameters = g_ptr_array_new_with_free_func (g_free);

  if (options.takeover || options.takeover_if_dead)
    die ("--dry-run cannot foresee a takeover, as the other server still changes the log; leave "
         "out one of them");
  if (!rpc_client_is_stopped (mirror))
    die ("mirror '%s' is running already; 'dmioctl status' shows its legs", mirror->name);
  own_volume_add (parameters, "config", mirror->config);
  plan_print (mirror->name, parameters);
}

static enum takeover
wanted_takeover (void)
{
  return options.takeover_if_dead ? TAKEOVER_IF_DEAD :
         options.takeover         ? TAKEOVER_YES :
                                    TAKEOVER_NO;
}

/* False if it was running already. */
static bool
serve (const struct mirror *mirror, enum takeover takeover)
{
  attach_clean_up_all ();

  const bool has_started = service_start_or_follow (mirror, takeover, known_follow_machines);

  /* Its host is where it was started, or where its guest is. */
  if (mirror_is_shared (mirror) && mirrors_use_systemd () && !attach_is_for_guest (mirror))
    service_enable (mirror);

  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);

  if (status != NULL) {
    attach_follow_size (mirror->control, status);
    boot_mounts_record (mirror, status);
  }
  return has_started;
}

static void
start (const struct mirror *mirror)
{
  if (!serve (mirror, wanted_takeover ()))
    note ("mirror '%s' is running already", mirror->name);
  else
    terminal_outcome ("mirror %s is started", mirror->name);
  register_print_uri (mirror);
}

/* No other host can have a mirror that is not on machines. */
static bool
start_one_of_all (const char *name)
{
  g_autoptr (Mirror) mirror = choose_and_lock (name);

  return serve (mirror, mirror_is_shared (mirror) ? wanted_takeover () : TAKEOVER_NO);
}

void
command_start (char **arguments)
{
  if (options.takeover && options.takeover_if_dead)
    die ("say either --takeover or --takeover-if-dead");
  if (options.start_all && (arguments[0] != NULL || mirror_option != NULL || options.dry_run))
    die ("--all takes no mirror and no --dry-run; leave out one of them");
  if (options.import && !(options.start_all && options.takeover_if_dead))
    die ("--import needs --all and --takeover-if-dead; for one volume, use 'dmioctl import'");
  if (options.start_all) {
    if (options.ignore_rescue)
      note ("--ignore-rescue has no effect with --all; start a rescued volume by its name");
    start_all (start_one_of_all);
    return;
  }

  g_autoptr (Mirror) mirror = choose_and_lock (arguments[0]);

  if (options.ignore_rescue && !options.dry_run)
    rescue_withdraw (mirror);
  (options.dry_run ? plan_start : start) (mirror);
}

/* Otherwise other hosts would take the server for dead as soon as it has ended (Q12). */
static void
announce_restart (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) one = g_ptr_array_new (), answers = NULL;

  g_ptr_array_add (one, (void *)mirror);
  answers = rpc_client_ask_all (one, "expect_restart", ANNOUNCE_SECONDS);

  const struct answer *answer = answers->pdata[0];

  if (answer->result == NULL && !answer->is_stopped)
    note ("the server of mirror '%s' hangs or is of an earlier release, so a host that waits with "
          "--takeover-if-dead may take the volume during this restart",
          mirror->name);
}

/* PATH need not exist there. */
static bool
lies_on_itself (const struct mirror *mirror, const char *path)
{
  g_autofree char *existing = g_strdup (path);

  while (strcmp (existing, "/") != 0 && access (existing, F_OK) == -1) {
    g_autofree char *child = existing;

    existing = g_path_get_dirname (child);
  }
  return stack_lies_on (existing, mirror->socket, NULL);
}

/* A path is looked up only below a mount of the volume, since its own file system may hang. */
static void
check_legs_are_visible (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);
  AUTO_ATTACHMENT a;

  attachment_read (mirror->control, &a);

  g_autoptr (GPtrArray) mounts =
    a.device != NULL ? attachment_list_mounts (a.device) : g_ptr_array_new ();

  places_add_legs (mirror, legs);
  for (guint n = 0; n < legs->len; n++) {
    AUTO_SPEC *spec = spec_parse_region (legs->pdata[n], NULL);

    for (guint i = 0; spec != NULL && !spec->is_uri && i < mounts->len; i++)
      if (g_str_has_prefix (spec->absolute, mounts->pdata[i]) &&
          lies_on_itself (mirror, spec->absolute))
        die ("the volume is mounted on %s, which hides its leg %s from a new server; unmount it "
             "first",
             (const char *)mounts->pdata[i], spec->absolute);
  }
}

void
command_restart (char **arguments)
{
  /* A command that has the lock may be waiting for the unit that announces. */
  g_autoptr (Mirror) mirror = (options.announce ? mirror_choose : choose_and_lock) (arguments[0]);
  g_autofree char *owner = mirrors_use_systemd () ? NULL : owner_of_socket (mirror);

  if (!options.announce)
    check_legs_are_visible (mirror);
  if (mirror_is_shared (mirror))
    announce_restart (mirror);
  if (options.announce)
    return;
  service_stop (mirror);
  start (mirror);
  owner_keep (mirror, owner); /* a server of an earlier release could not */
}

/* A guest's device goes before the lock is taken, since its last writes may need a start. */
static struct mirror *
choose_and_lock_to_end (const char *argument)
{
  g_autoptr (Mirror) mirror = mirror_choose (argument);
  const bool is_for_guest = attach_is_for_guest (mirror);

  if (is_for_guest) {
    attach_refuse_if_in_use (mirror);
    clients_confirm_cut (mirror);
    attach_suspend (mirror);
  }

  struct mirror *locked = choose_and_lock (argument);

  attach_refuse_if_in_use (locked);
  if (!is_for_guest)
    clients_confirm_cut (locked);
  return locked;
}

void
command_stop (char **arguments)
{
  g_autoptr (Mirror) mirror = choose_and_lock_to_end (arguments[0]);

  attach_suspend (mirror);
  if (mirror_is_shared (mirror))
    service_disable (mirror);
  print_outcome (mirror, service_stop (mirror) ? "is stopped" : "was not running");
}

void
command_destroy (char **arguments)
{
  g_autoptr (Mirror) mirror = NULL;

  if (arguments[0] == NULL && mirror_option == NULL)
    die ("destroy: say which mirror is to be forgotten, also if there is only one");
  if (options.data) {
    mirror = arguments[0] != NULL && mirror_option != NULL ?
               mirror_choose (arguments[0]) :
               mirror_new (arguments[0] != NULL ? arguments[0] : mirror_option);
    delete_volume (mirror);
    return;
  }
  mirror = choose_and_lock_to_end (arguments[0]);
  const bool is_shared = mirror_is_shared (mirror);
  attach_detach (mirror);
  register_forget (mirror);
  if (g_file_test (mirror->log, G_FILE_TEST_EXISTS))
    note ("%s stays, too: it is the log, which 'dmioctl import' needs", mirror->log);
  print_outcome (
    mirror, is_shared ?
              "is forgotten here; its data stays on the machines, and 'dmioctl import ADDRESS' "
              "takes it again" :
              "is forgotten; its data stays on the legs, and 'dmioctl import LEG' takes it again");
}

void
command_uri (char **arguments)
{
  if (arguments[0] != NULL && strchr (arguments[0], '@') != NULL) {
    snapshot_print_uri (arguments[0]);
    return;
  }

  g_autoptr (Mirror) mirror = mirror_choose (arguments[0]);

  register_print_uri (mirror);
}

/*----------------------------------------------------------------------
 * import
 */

/* A sidecar stands for its file, which may have been moved with it. */
static struct member
read_named (const char *text)
{
  struct member named = member_read (text);
  const char *path = named.given->absolute;

  if (named.leg != NULL || !g_str_has_suffix (path, SIDECAR_LOG) || member_slot (&named) < 0)
    return named;

  g_autofree char *file = g_strndup (path, strlen (path) - strlen (SIDECAR_LOG));
  g_autofree char *leg = spec_quote (file, "");

  member_clear (&named);
  return member_read (leg);
}

static char *
choose_name (const struct member *named, const char *given)
{
  char *recorded =
    given == NULL ? g_strdup (record_get (named->membership->log.record, RECORD_NAME)) : NULL;
  const char *why = recorded != NULL ? mirror_check_name (recorded) : NULL;

  if (given != NULL)
    return g_strdup (given);
  if (recorded == NULL || why != NULL)
    die ("%s: its mirror has no name%s%s; give one: dmioctl import LEG NAME", named->given->text,
         why != NULL ? " that dmioctl can use: " : "", why != NULL ? why : "");
  return recorded;
}

/* True if NAMED is a copy or a clone of a log that is still at its recorded location. */
static bool
is_copied_log (const struct member *named)
{
  const struct membership *log = named->membership;
  const struct inspection *seen = inspect (named->seen, named->log);
  const struct inspection *first =
    inspect (named->seen, log->log.copy >= 0 ? log->copies[log->log.copy] : NULL);
  bool has_labels = false;

  FOR_EACH_SLOT (i, log)
    has_labels |= log->legs[i].identity.kind == IDENTITY_LABEL;
  if (has_labels && seen->identity.kind == IDENTITY_LABEL &&
      record_hardware (log->log.record, seen->identity.text,
                       identity_text (&seen->medium->hardware)) == HARDWARE_OTHER)
    die ("%s: is on other hardware, so it may be a clone, and the legs that it names another's; "
         "name one of its legs",
         named->given->text);
  if (strcmp (first->uuid, log->log.uuid) != 0 || !inspection_exists (seen) ||
      inspections_share_medium (first, seen))
    return false;
  note ("%s is a copy of the log at %s, so only legs beside it are used; to use those of the "
        "original, move that log away",
        named->given->text, first->medium->path);
  return true;
}

/* One leg is enough, and in a copy of a mirror the recorded locations may be those of the original
 * (M3).  But legs without their own log copies are known only by those locations.
 */
static void
add_named (struct registration *r, const struct member *named)
{
  register_check_path (named->given);
  g_ptr_array_add (named->leg != NULL ? r->legs : r->logs, spec_absolute_text (named->given));
  if (named->leg == NULL && !is_copied_log (named))
    register_add_legs (r, &named->membership->log);
}

/* Then the next start does not depend on one leg, even without the file of state=. */
static void
name_all_legs (const struct mirror *mirror, struct registration *r)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);
  g_autoptr (GPtrArray) legs = status != NULL ? text_get_legs (status) : NULL;

  if (legs == NULL)
    die ("mirror '%s' does not answer after its start", mirror->name);
  g_ptr_array_set_size (r->legs, 0);
  for (unsigned int i = 0; i < legs->len; i++) {
    const char *const spec = value_get_string (legs->pdata[i], "spec");

    if (spec != NULL && g_strcmp0 (value_get_string (legs->pdata[i], "state"), "missing") != 0)
      g_ptr_array_add (r->legs, escape_undo (spec));
  }
  register_write (mirror, r);
}

/* An import would remove a leftover state file, so state= names a file that does not exist. */
static GPtrArray *
parameters_of (const struct mirror *mirror, const struct registration *r)
{
  GPtrArray *parameters = own_volume_parameters (r->legs, r->logs);
  g_autofree char *state = g_strconcat (mirror->state, "@none", NULL);

  own_volume_add (parameters, "volume", r->uuid);
  own_volume_add (parameters, "degraded", "auto");
  own_volume_add (parameters, "state", state);
  return parameters;
}

/* NAMED is MEMBER, or leads to it.  LEG is the region of MEMBER, or NULL. */
static void
check_not_known (const struct member *named, const struct spec *member, const struct spec *leg)
{
  const struct inspection *seen = inspect (named->seen, leg);
  const char *const paths[] = { member->absolute, inspect (named->seen, member)->medium->path };

  for (size_t i = 0; i < G_N_ELEMENTS (paths); i++) {
    g_autofree char *path = spec_quote (paths[i], "");
    g_autoptr (Mirror) known = register_find (named->membership->log.uuid, path, seen);

    if (known != NULL && member->sector == DISK_LABEL_LOG_SECTOR && named->leg != NULL)
      die ("%s: would use the log of mirror '%s' at %s; for a copy, take that away; if the legs "
           "have moved, first use 'dmioctl destroy %s'",
           named->given->text, known->name, member->absolute, known->name);
    if (known != NULL)
      die ("%s: belongs to mirror '%s', which is known here already; 'dmioctl start %s' starts it",
           named->given->text, known->name, known->name);
  }
}

/* Only a copy of a known mirror can get another name, and a copy opens no leg of the original. */
static void
check_is_copy (const struct member *named, const struct mirror *mirror,
               const struct registration *r)
{
  g_autoptr (GPtrArray) parameters = parameters_of (mirror, r);
  g_autoptr (Mirror) original = register_find (r->uuid, NULL, NULL);
  g_autoptr (GPtrArray) legs = original != NULL ? plan_list_members (parameters) : NULL;

  for (guint i = 0; legs != NULL && i < legs->len; i++) {
    AUTO_SPEC *leg = spec_parse_region (legs->pdata[i], NULL);

    if (leg != NULL)
      check_not_known (named, leg, leg);
  }
}

static void
import_member (const char *text, const char *given_name)
{
  g_auto (Member) named = read_named (text);
  g_auto (Registration) r = registration_new ();

  r.uuid = g_strdup (named.membership->log.uuid);
  r.lacks_record = named.membership->log.lacks_names && named.membership->log.record == NULL;
  check_not_known (&named, named.given, named.leg);

  g_autofree char *name = choose_name (&named, given_name);
  g_autoptr (Mirror) mirror = register_reserve (name);

  add_named (&r, &named);
  check_is_copy (&named, mirror, &r);
  if (options.dry_run) {
    g_autoptr (GPtrArray) parameters = parameters_of (mirror, &r);

    plan_print (mirror->name, parameters);
    return;
  }
  register_start (mirror, &r);
  if (named.leg != NULL)
    name_all_legs (mirror, &r);
  register_finish (mirror, "imported");
}

void
command_import (char **arguments)
{
  const char *const name = arguments[1] != NULL ? arguments[1] : mirror_option;

  probe_or_die (arguments[0], 0);
  if (!machines_import (arguments[0], name) && !backup_import (arguments[0], name))
    import_member (arguments[0], name);
}
