/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl destroy --data' and 'machine prune' (Q13).  The first deletes the votes of a volume (see
 * tombstone.h), and so turns its replicas into leftovers.  Both then delete leftovers.
 */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "backup/replicas.h"
#include "base/path.h"
#include "cluster/leftovers.h"
#include "cluster/tombstone.h"
#include "config/config-file.h"
#include "config/record.h"
#include "tool/attach/attach.h"
#include "tool/confirm.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/delete.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/rpc-client.h"
#include "tool/service/delete-files.h"
#include "tool/service/register.h"
#include "tool/service/service.h"
#include "tool/status/clients.h"
#include "tool/task.h"
#include "tool/tool-private.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))
#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

static void
insist_on_yes (const char *warning)
{
  if (!options.yes && !confirm (warning, "Delete?"))
    die ("%s; say --yes to go ahead", warning);
}

static char *
spec_of_export (struct inventory_place at, bool is_log)
{
  const struct machine m = { at.machine->address, .options = (char *)"" };

  return machine_spec (&m, at.replica->name, is_log ? REPLICA_LOG : REPLICA_LEG);
}

/* A leg server deletes no export that has a connection.  Sets *SEEN for machine_delete. */
static bool
end_lingering (struct inventory_place at, bool is_log, struct term_report *seen, char **error)
{
  g_autofree char *spec = spec_of_export (at, is_log);

  *seen = is_log ? at.replica->log.report : at.replica->leg.report;
  return !seen->in_use || !leftover_may_be_fenced (at.replica) ||
         machine_fence (spec, seen, 0, error);
}

/* Its volume has no server, or it is a leftover.  False after a message. */
static bool
delete_export (struct inventory_place at, bool is_log, const char *tombstone)
{
  const struct survey_export *e = is_log ? &at.replica->log : &at.replica->leg;
  g_autofree char *spec = spec_of_export (at, is_log), *why = NULL;
  struct term_report seen;

  if (e->size == 0 ||
      (end_lingering (at, is_log, &seen, &why) && machine_delete (spec, &seen, tombstone, 0, &why)))
    return true;
  note ("%s", why);
  options.exit_status = EXIT_FAILURE;
  return false;
}

/* Its log goes last, as that shows what it is.  A retired one goes on saying where the voters are.
 */
static bool
delete_leftover (const struct inventory *all, struct inventory_place at)
{
  const struct inventory_volume *v = inventory_volume (all, survey_uuid (at.replica));
  const char *places[DM_IO_MAX_REGIONS + 1] = { NULL }, **next = places;

  for (unsigned int i = 0; v != NULL && i < v->voters->len; i++)
    next += (*next = MEMBER (v->voters, i)->spec) != NULL;

  g_autofree char *tombstone = leftover_kind (all, at) == LEFTOVER_RETIRED && v != NULL ?
                                 tombstone_of_retired (v->uuid, places) :
                                 g_strdup ("");
  if (leftover_has_blank_log (at.replica))
    return delete_export (at, false, tombstone);
  return delete_export (at, false, "") && delete_export (at, true, tombstone);
}

/*----------------------------------------------------------------------
 * machine prune
 */

/* OLD was a leftover before the logs in ALL were read, and nobody has used it since.  So it has not
 * become a member between the surveys of two machines.
 */
static struct inventory_place
find_unchanged (const struct inventory *all, struct inventory_place old)
{
  const struct inventory_machine *m = inventory_machine (all, old.machine->address);
  const struct survey_replica *r =
    m->survey != NULL ? survey_find (m->survey, old.replica->name) : NULL;

  if (r != NULL && replica_equal (&r->leg.report.replica, &old.replica->leg.report.replica) &&
      replica_equal (&r->log.report.replica, &old.replica->log.report.replica) &&
      leftover_kind (all, (struct inventory_place){ m, r }) != LEFTOVER_NONE)
    return (struct inventory_place){ m, r };
  return (struct inventory_place){ NULL, NULL };
}

static void
report_deleted (const struct inventory *all, struct inventory_place at, JsonArray *list)
{
  const char *kind = leftover_kind_name (leftover_kind (all, at));
  JsonObject *object = json_object_new ();

  value_put_name (object, "name", at.replica->name);
  value_put_name (object, "machine", at.machine->address);
  value_put_name (object, "kind", kind);
  json_array_add_object_element (list, object);
  if (!options.as_json)
    printf ("%s replica %s on %s is deleted\n", kind, at.replica->name, at.machine->address);
}

static void
confirm_prune (const struct inventory *all, const GArray *leftovers)
{
  g_autofree char *warning = g_strdup_printf ("%u %s would be deleted for good", leftovers->len,
                                              leftovers->len == 1 ? "replica" : "replicas");

  for (unsigned int i = 0; i < leftovers->len && !options.yes; i++) {
    const struct inventory_place at = PLACE (leftovers, i);
    g_autofree char *size = text_size (at.replica->leg.used + at.replica->log.used);

    note ("%s on %s: %s, %s", at.replica->name, at.machine->address,
          leftover_kind_name (leftover_kind (all, at)), size);
  }
  insist_on_yes (warning);
}

static void
note_obstacles (const struct inventory *all, const struct inventory_machine *only)
{
  for (unsigned int i = 0; i < all->strays->len; i++) {
    const struct inventory_place at = PLACE (all->strays, i);
    const char *why = only == NULL || at.machine == only ? leftover_obstacle (all, at) : NULL;

    if (why != NULL)
      note ("'%s' stays on %s: %s", at.replica->name, at.machine->address, why);
  }
}

/* B10. */
static bool
has_only_snapshot (const struct inventory *all, struct inventory_place at)
{
  const struct inventory_volume *v = leftover_kind (all, at) == LEFTOVER_RETIRED ?
                                       inventory_volume (all, survey_uuid (at.replica)) :
                                       NULL;
  g_autofree char *name = v != NULL ? replicas_find_only_copy (v, at) : NULL;
  g_autofree char *damaged = v != NULL && name == NULL ? replicas_find_damaged (v, at) : NULL;

  if (name != NULL)
    note (
      "%s on %s stays, as no leg has its snapshot '%s'; copy its directory leg.img" POINTS_FOLDER
      " to a leg, or delete that snapshot",
      at.replica->name, at.machine->address, name);
  if (damaged != NULL)
    note ("%s on %s stays, as it may have blocks that the damaged snapshot '%s' lacks; save the "
          "image in its directory leg.img" POINTS_FOLDER ", and then delete that snapshot",
          at.replica->name, at.machine->address, damaged);
  return name != NULL || damaged != NULL;
}

void
command_machine_prune (char **arguments)
{
  AUTO_MACHINE named = { .address = NULL };
  const bool is_address = arguments[0] != NULL && machine_parse (&named, arguments[0]);
  g_autoptr (Inventory) before = known_inventory (
    (const char *const[]){ is_address ? named.address : NULL, NULL }, SHARED_TIMEOUT);
  const struct inventory_machine *only =
    arguments[0] != NULL ? known_find (before, arguments[0]) : NULL;

  if (arguments[0] != NULL && only == NULL)
    die ("there is no machine '%s'; 'dmioctl machine list' shows them", arguments[0]);
  known_refuse_clones (before, NULL);
  if (only != NULL && only->survey == NULL)
    die ("%s", only->error.text);
  for (unsigned int i = 0; i < before->machines->len && only == NULL; i++)
    if (((const struct inventory_machine *)before->machines->pdata[i])->survey == NULL)
      note ("%s; it is left out",
            ((const struct inventory_machine *)before->machines->pdata[i])->error.text);
  note_obstacles (before, only);

  g_autoptr (GArray) leftovers = leftovers_find (before, only);
  g_autoptr (JsonArray) list = json_array_new ();
  g_autoptr (JsonNode) node = json_node_init_array (json_node_alloc (), list);
  if (leftovers->len > 0)
    confirm_prune (before, leftovers);

  g_autoptr (Inventory) all =
    leftovers->len > 0 ? inventory_take_again (before, SHARED_TIMEOUT) : NULL;
  for (unsigned int i = 0; i < leftovers->len; i++) {
    const struct inventory_place old = PLACE (leftovers, i), at = find_unchanged (all, old);

    if (at.replica == NULL)
      note ("%s on %s has changed meanwhile, and stays", old.replica->name, old.machine->address);
    else if (!has_only_snapshot (all, at) && delete_leftover (all, at))
      report_deleted (all, at, list);
  }
  if (options.as_json)
    value_print_node (node);
  else if (leftovers->len == 0)
    printf ("there are no leftovers\n");
}

/*----------------------------------------------------------------------
 * destroy --data
 */

static bool
is_known (const struct mirror *mirror)
{
  return g_file_test (mirror->config, G_FILE_TEST_EXISTS);
}

/* True if M has a replica of the volume UUID under that NAME. */
static bool
has_replica (const struct inventory_machine *m, const char *name, const char *uuid)
{
  const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, name) : NULL;

  return r != NULL && g_strcmp0 (survey_uuid (r), uuid) == 0;
}

/* The machines that have such a replica, as the end of a sentence. */
static char *
list_machines (const struct inventory *all, const char *name, const char *uuid)
{
  GString *text = g_string_new (NULL);

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (has_replica (m, name, uuid))
      g_string_append_printf (text, "%s %s", text->len == 0 ? " on" : " and", m->address);
  }
  return g_string_free (text, FALSE);
}

static void
confirm_and_stop (const struct mirror *mirror, const char *where)
{
  g_autofree char *warning =
    g_strdup_printf ("all data of '%s' would be deleted for good%s", mirror->name, where);

  if (is_known (mirror))
    attach_refuse_if_in_use (mirror);
  insist_on_yes (warning);
  if (!is_known (mirror))
    return;
  clients_confirm_cut (mirror);
  attach_detach (mirror);
  service_stop (mirror);
}

/* The UUID of the volume with that name; or of a destroyed one that has leftovers. */
static char *
find_uuid (const struct inventory *all, const struct mirror *mirror)
{
  g_autoptr (GArray) leftovers = leftovers_find (all, NULL);
  const struct inventory_volume *v = known_volume (all, mirror);
  const char *name = mirror->name, *uuid = v != NULL ? v->uuid : NULL;

  for (unsigned int i = 0; i < leftovers->len && uuid == NULL; i++)
    if (strcmp (PLACE (leftovers, i).replica->name, name) == 0)
      uuid = survey_uuid (PLACE (leftovers, i).replica);
  if (uuid == NULL)
    die ("there is no mirror '%s', here or on the known machines; 'dmioctl list' shows them", name);
  return g_strdup (uuid);
}

static bool
can_delete_vote (const struct inventory_member *voter)
{
  return voter->is_found && voter->place.machine->survey->version != NULL &&
         !voter->place.machine->survey->is_read_only;
}

/* Voters at other addresses than the recorded ones may be clones of machines that are down.  What
 * only their log names would then be an original (L8).
 */
static void
refuse_unnamed (const struct inventory *all, const struct inventory_volume *v)
{
  bool has_moved = false;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const char *place = has_replica (m, v->name, v->uuid) ?
                          survey_own_place (survey_find (m->survey, v->name)) :
                          NULL;
    g_autofree char *address = place != NULL ? machine_address_of (place, REPLICA_LOG) : NULL;

    has_moved |= address != NULL && inventory_machine (all, address) != m;
  }
  for (unsigned int i = 0; i < all->machines->len && has_moved; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (!m->is_given && has_replica (m, v->name, v->uuid))
      die ("the known machines of '%s' have moved or are clones, and only its log names %s; if its "
           "data is to be deleted there, too, first use 'dmioctl machine add' for that",
           v->name, m->address);
  }
}

/* A tombstone with the note shows that an earlier command has found the rescue complete. */
static void
refuse_unfinished_rescue (const struct inventory *all, const struct inventory_volume *v)
{
  g_autofree char *done = tombstone_rescued (all->surveys, v->uuid);

  for (unsigned int i = 0; i < v->voters->len && done == NULL; i++)
    if (MEMBER (v->voters, i)->is_found)
      done = rescue_name (
        g_hash_table_lookup (MEMBER (v->voters, i)->place.replica->notes, NOTE_RESCUE_DONE),
        v->uuid);
  if (done == NULL)
    die ("the rescue of '%s' as '%s' has not finished; run that 'dmioctl create' again", v->name,
         v->rescued_as);
}

/* The volume UUID, if it can be destroyed; NULL if it is already.  With IS_HERE, this host may
 * still be serving it.
 */
static const struct inventory_volume *
check_volume (const struct inventory *all, const char *name, const char *uuid, bool is_here)
{
  g_autofree char *destroyed = tombstone_destroyed (all->surveys, uuid, NULL);
  const struct inventory_volume *v = inventory_volume (all, uuid);

  known_refuse_clones (all, uuid);
  if (v != NULL)
    refuse_unnamed (all, v);

  g_autofree char *rescued = v == NULL ? tombstone_rescued (all->surveys, uuid) : NULL;
  const bool is_rescued = v != NULL && v->rescued_as != NULL;
  if ((destroyed != NULL && !is_rescued) || rescued != NULL)
    return NULL;
  if (v != NULL && v->server != NULL &&
      !(is_here && term_is_of_host (v->server, g_get_host_name ())))
    die ("host %s is serving '%s'; stop it there first", term_host (v->server), name);
  if (is_rescued) {
    refuse_unfinished_rescue (all, v);
    return v;
  }

  uint64_t votes = v != NULL ? tombstone_votes (all->surveys, uuid, v->log->super.seats) : 0;
  for (unsigned int i = 0; v != NULL && i < v->voters->len; i++)
    if (can_delete_vote (MEMBER (v->voters, i)))
      votes |= v->log->super.seats & UINT64_C (1)
                                       << MEMBER (v->voters, i)->place.replica->description->copy;
  if (v == NULL || (unsigned int)__builtin_popcountll (votes) <= v->log->voters / 2)
    die ("no majority of the machines of '%s' can record that it is destroyed; bring them back, "
         "and upgrade leg servers of 0.4.0 or earlier: see 'dmioctl machine list'",
         name);
  return v;
}

/* Returns the vote as a set, or 0 after a message. */
static uint64_t
delete_vote (const struct inventory_volume *v, const struct inventory_member *voter)
{
  const int number = voter->place.replica->description->copy;
  g_autofree char *tombstone = tombstone_of_voter (v->name, v->log, number), *why = NULL;
  struct term_report seen;

  /* Only the log shows whose connection the leg has. */
  if (!end_lingering (voter->place, false, &seen, &why)) {
    note ("%s", why);
    options.exit_status = EXIT_FAILURE;
    return 0;
  }
  return delete_export (voter->place, true, tombstone) ? UINT64_C (1) << number : 0;
}

/* The newest copy goes last, and only to complete a majority, so that a command that is repeated
 * sees the same voters.
 */
static void
delete_votes (const struct inventory *all, const struct inventory_volume *v)
{
  uint64_t votes = tombstone_votes (all->surveys, v->uuid, v->log->super.seats);
  const struct inventory_member *newest = NULL;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);

    if (can_delete_vote (voter) && voter->place.replica->description == v->log)
      newest = voter;
    else if (can_delete_vote (voter))
      votes |= delete_vote (v, voter);
  }
  if (newest != NULL && (unsigned int)__builtin_popcountll (votes) >= v->log->voters / 2)
    delete_vote (v, newest);
}

/* A rescued volume has no majority to wait for.  The log goes last, as it has the note; and that
 * stays in its tombstone, in case the other machines come back.
 */
static void
delete_rescued (const struct inventory_volume *v)
{
  g_autofree char *rescue = rescue_note (v->uuid, v->rescued_as);

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);

    if (!voter->is_found)
      continue;

    const struct inventory_place at = voter->place;
    g_autofree char *vote = tombstone_of_voter (v->name, v->log, at.replica->description->copy);
    g_autofree char *tombstone = g_strconcat (vote, rescue, NULL);
    char use[REPLICA_USE];

    replica_set_use (use, false, v->uuid);
    if (!can_delete_vote (voter))
      die ("%s is read-only, or has a leg server of 0.4.0 or earlier; mend that, and give this "
           "command again",
           at.machine->address);
    if ((strcmp (at.replica->leg.report.replica.use, use) == 0 && !delete_export (at, false, "")) ||
        !delete_export (at, true, tombstone))
      die ("'%s' stays on %s; give this command again", v->name, at.machine->address);
  }
}

/* The configuration may have been all that named the machines, and a prune will need them. */
static void
remember_machines (const struct inventory_volume *v)
{
  known_lock ();

  g_autoptr (GPtrArray) list = known_read ();
  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_machine *m = MEMBER (v->voters, i)->place.machine;
    bool is_listed = m == NULL;

    for (unsigned int k = 0; k < list->len && !is_listed; k++) {
      const struct known_machine *known = list->pdata[k];

      is_listed =
        strcmp (known->address, m->address) == 0 ||
        (m->survey != NULL && known->id != NULL && g_strcmp0 (known->id, m->survey->id) == 0);
    }
    if (!is_listed)
      known_append (list, m->address, m->survey != NULL ? m->survey->id : NULL);
  }
  known_write (list);
}

/* True if all machines of V answer. */
static bool
report_absent (const struct inventory_volume *v)
{
  bool is_all = true;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_place at = MEMBER (v->voters, i)->place;

    if (at.machine != NULL && (at.machine->survey == NULL || (at.replica && at.replica->hangs))) {
      note ("%s does not answer; 'dmioctl machine prune' deletes its replica when it is back",
            at.machine->address);
      is_all = false;
    }
  }
  return is_all;
}

/* False if any stays. */
static bool
delete_replicas (const struct inventory *all, const char *name, const char *uuid)
{
  bool is_all = true;

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, name) : NULL;
    const struct inventory_place at = { m, r };

    if (r == NULL || r->hangs || (survey_uuid (r) != NULL && strcmp (survey_uuid (r), uuid) != 0))
      continue;
    if (leftover_kind (all, at) != LEFTOVER_DESTROYED)
      note ("'%s' stays on %s, as it is in use, has no label, or has changes of its own", name,
            m->address);
    else if (delete_leftover (all, at))
      continue;
    is_all = false;
  }
  return is_all;
}

/* The name of the replicas of the volume UUID.  A configuration may have another. */
static char *
name_on_machines (const struct inventory *all, const struct mirror *mirror, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);
  g_auto (GStrv) logs = is_known (mirror) ? config_file_values (mirror->config, "log") : NULL;
  char *name = v != NULL ? g_strdup (v->name) : NULL;

  for (char **log = logs; name == NULL && log != NULL && *log != NULL; log++)
    name = machine_volume_of (*log, REPLICA_LOG);
  return name != NULL ? name : g_strdup (mirror->name);
}

static bool
delete_on_machines (const struct mirror *mirror, const char *configured)
{
  g_auto (GStrv) addresses = known_addresses ();
  g_autoptr (Inventory) first =
    inventory_seek ((const char *const *)addresses, configured, SHARED_TIMEOUT);
  g_autofree char *uuid = configured != NULL ? g_strdup (configured) : find_uuid (first, mirror);
  g_autofree char *name = name_on_machines (first, mirror, uuid);

  inventory_ask_recorded (first, SHARED_TIMEOUT);
  check_volume (first, name, uuid, configured != NULL && !rpc_client_is_stopped (mirror));

  g_autofree char *where = list_machines (first, name, uuid);
  confirm_and_stop (mirror, where);

  g_autoptr (Inventory) stopped = inventory_take_again (first, SHARED_TIMEOUT);
  const struct inventory_volume *v = check_volume (stopped, name, uuid, false);
  const bool is_rescued = v != NULL && v->rescued_as != NULL;
  const bool answer = v == NULL || is_rescued || report_absent (v);
  if (!answer)
    remember_machines (v);
  if (is_rescued)
    delete_rescued (v);
  else if (v != NULL)
    delete_votes (stopped, v);

  g_autoptr (Inventory) last = inventory_take_again (stopped, SHARED_TIMEOUT);
  g_autofree char *destroyed = tombstone_destroyed (last->surveys, uuid, NULL);
  g_autofree char *rescued =
    v == NULL || is_rescued ? tombstone_rescued (last->surveys, uuid) : NULL;
  known_refuse_clones (last, uuid);
  if (destroyed == NULL && rescued == NULL)
    die (
      "no majority has recorded that '%s' is destroyed, so its legs stay; give this command again",
      name);
  return delete_replicas (last, name, uuid) && answer && destroyed != NULL;
}

void
delete_volume (const struct mirror *mirror)
{
  g_auto (GStrv) uuids = is_known (mirror) ? config_file_values (mirror->config, "volume") : NULL;
  bool is_all;

  if (uuids != NULL && *uuids == NULL)
    die ("%s has no volume=, so nothing shows which data is that of '%s'; add that line, or leave "
         "out --data",
         mirror->config, mirror->name);
  if (uuids == NULL || mirror_is_shared (mirror))
    is_all = delete_on_machines (mirror, uuids != NULL ? *uuids : NULL);
  else {
    delete_files_check (mirror);
    confirm_and_stop (mirror, "");
    is_all = delete_files (mirror, *uuids);
  }
  if (uuids != NULL)
    register_forget (mirror);
  if (options.as_json)
    printf ("{ \"name\" : \"%s\", \"complete\" : %s }\n", mirror->name, is_all ? "true" : "false");
  else
    printf ("mirror %s is destroyed, %s\n", mirror->name,
            is_all ? "and its data is deleted" : "but some of its data may be left");
}
