/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A destruction claims a volume and deletes its votes (see votes.h), and so turns its replicas into
 * leftovers.  Then it deletes those.
 */

#include <config.h>

#include <string.h>

#include "cluster/leftovers.h"
#include "cluster/predecessor.h"
#include "cluster/tombstone.h"
#include "config/config-file.h"
#include "config/refuse.h"
#include "dm-log/record.h"
#include "host/commands/delete.h"
#include "host/commands/destroy.h"
#include "host/commands/votes.h"
#include "host/former.h"
#include "host/machines.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))
#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

/* Between two inventories, while the last server may live; and how long after dead-after= that
 * ends. */
#define POLL_USEC G_USEC_PER_SEC
#define GRACE_USEC (5 * G_TIME_SPAN_SECOND)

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

/* The UUID of the volume with that name or UUID; or of a destroyed one that has leftovers. */
static char *
find_uuid (const struct inventory *all, const struct mirror *mirror, char **error)
{
  g_autoptr (GArray) leftovers = leftovers_find (all, NULL);
  const struct inventory_volume *v = inventory_volume (all, mirror->name);

  if (v == NULL && !host_find_volume (all, mirror, &v, error))
    return NULL;

  const char *name = mirror->name, *uuid = v != NULL ? v->uuid : NULL;
  for (unsigned int i = 0; i < leftovers->len && uuid == NULL; i++)
    if (strcmp (PLACE (leftovers, i).replica->name, name) == 0)
      uuid = survey_uuid (PLACE (leftovers, i).replica);
  if (uuid == NULL)
    refuse (error,
            "there is no mirror '%s', here or on the known machines; 'dmioctl list' shows them",
            name);
  return g_strdup (uuid);
}

/* Voters at other addresses than the recorded ones may be clones of machines that are down.  What
 * only their log names would then be an original (L8).
 */
static bool
check_named (const struct inventory *all, const struct inventory_volume *v, char **error)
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
      return refuse (
        error,
        "the known machines of '%s' have moved or are clones, and only its log names %s; if its "
        "data is to be deleted there, too, first use 'dmioctl machine add' for that",
        v->name, m->address);
  }
  return true;
}

static bool
has_remnant (const struct inventory *all, const char *uuid)
{
  for (guint i = 0; i < all->strays->len; i++) {
    const struct survey_replica *r = g_array_index (all->strays, struct inventory_place, i).replica;

    if (inventory_is_remnant (all, r) && strcmp (r->description->uuid, uuid) == 0)
      return true;
  }
  return false;
}

/* Check that the volume UUID can be destroyed, and set *LEFT to it; to NULL if it is destroyed
 * already.  With IS_HERE, this host may still be serving it.
 */
static bool
check_volume (const struct inventory *all, const char *name, const char *uuid, bool is_here,
              const struct inventory_volume **left, char **error)
{
  g_autofree char *destroyed = tombstone_destroyed (all->surveys, uuid, NULL);
  const struct inventory_volume *v = inventory_volume (all, uuid);

  *left = NULL;
  if (!host_check_clones (all, uuid, error) || (v != NULL && !check_named (all, v, error)))
    return false;

  g_autofree char *rescued = v == NULL ? tombstone_rescued (all->surveys, uuid) : NULL;
  const bool is_rescued = v != NULL && v->is_given_up;
  if ((destroyed != NULL && !is_rescued) || rescued != NULL)
    return true;
  *left = v;
  if (v != NULL && v->server != NULL &&
      !(is_here && term_is_of_host (v->server, g_get_host_name ())))
    return refuse (error, "host %s is serving '%s'; stop it there first%s", term_host (v->server),
                   name,
                   inventory_has_dead_server (v) ?
                     ", or use 'dmioctl start --takeover' here if that host is down" :
                     "");
  if (is_rescued)
    return v->is_rescue_done || refuse (error, "'%s' %s", name, v->rescue_advice);
  if (v == NULL && has_remnant (all, uuid))
    return refuse (
      error,
      "'%s' is left of a 'dmioctl create' that has failed; 'dmioctl machine prune' deletes it",
      name);
  if (v == NULL || !votes_can_delete (all, v))
    return refuse (
      error,
      "no majority of the machines of '%s' can record that it is destroyed; bring them back, "
      "and upgrade leg servers of 0.4.0 or earlier: see 'dmioctl machine list'",
      name);
  return true;
}

/* A rescued volume has no majority to wait for.  The log goes last, as it has the note; and that
 * stays in its tombstone, in case the other machines come back.
 */
static bool
delete_rescued (const struct host *host, const struct inventory *all,
                const struct inventory_volume *v, char **error)
{
  g_autofree char *rescue = rescue_note (v->uuid, v->rescued_as);

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *voter = MEMBER (v->voters, i);

    if (!voter->is_found)
      continue;

    const struct inventory_place at = voter->place;
    g_autofree char *vote = former_tombstone (all, v, at.machine, (int)at.replica->head.number);
    g_autofree char *tombstone = g_strconcat (vote, rescue, NULL);
    char use[REPLICA_USE];

    replica_set_use (use, false, v->uuid);
    if (!delete_is_possible (at.machine))
      return refuse (
        error,
        "%s is read-only, or has a leg server of 0.4.0 or earlier; mend that, and give this "
        "command again",
        at.machine->address);
    if ((strcmp (at.replica->leg.report.replica.use, use) == 0 &&
         !delete_export (host, at, false, "")) ||
        !delete_export (host, at, true, tombstone))
      return refuse (error, "'%s' stays on %s; give this command again", v->name,
                     at.machine->address);
  }
  return true;
}

static bool
is_unseen (const struct inventory_machine *m, const char *name)
{
  const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, name) : NULL;

  return m->survey == NULL || (r != NULL && r->hangs);
}

/* The configuration may have been all that named the members, and a prune will need them.  Their
 * tombstones lead to the former machines.
 */
static bool
remember_machines (const struct host *host, const struct inventory *all,
                   const struct inventory_volume *v, char **error)
{
  g_auto (GStrv) addresses = former_and_members (all, v);
  g_autoptr (GPtrArray) members = g_ptr_array_new ();
  bool is_needed = false;

  for (char **address = addresses; *address != NULL; address++) {
    const struct inventory_machine *m = inventory_machine (all, *address);

    is_needed |= m == NULL || !has_replica (m, v->name, v->uuid);
    if (inventory_has_member (v, m))
      g_ptr_array_add (members, (void *)m);
  }
  return !is_needed || host_remember_machines (host, members, error);
}

/* Known machines go last, as a command that is repeated finds the others through them. */
static void
delete_replicas (const struct host *host, const struct inventory *all,
                 const struct destroy_plan *plan)
{
  g_autoptr (GArray) leftovers = leftovers_find (all, NULL);

  for (unsigned int i = leftovers->len; i-- > 0;) {
    const struct inventory_place at = PLACE (leftovers, i);

    if (strcmp (survey_uuid (at.replica), plan->uuid) == 0 &&
        leftover_kind (all, at) == LEFTOVER_DESTROYED)
      delete_leftover (host, all, at);
  }
}

/* A member that was found elsewhere has left nothing at its recorded address. */
static bool
is_old_address (const struct destroy_plan *plan, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < plan->all->volumes->len && !m->is_given; i++) {
    const struct inventory_volume *v = plan->all->volumes->pdata[i];

    for (unsigned int k = 0; k < v->voters->len; k++) {
      const struct inventory_member *voter = MEMBER (v->voters, k);

      if (voter->is_found && g_strcmp0 (voter->address, m->address) == 0 &&
          strcmp (voter->place.machine->address, m->address) != 0)
        return true;
    }
  }
  return false;
}

/* True if M has nothing of the volume any more.  Else false, after a note. */
static bool
check_gone (const struct host *host, const struct inventory *all, const struct destroy_plan *plan,
            const struct inventory_machine *m)
{
  const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, plan->name) : NULL;

  if (is_unseen (m, plan->name) && !is_old_address (plan, m))
    host_note (
      host, "%s does not answer; 'dmioctl machine prune' deletes any replica there when it is back",
      m->address);
  else if (r == NULL || (survey_uuid (r) != NULL && strcmp (survey_uuid (r), plan->uuid) != 0))
    return true;
  else if (leftover_kind (all, (struct inventory_place){ m, r }) != LEFTOVER_NONE)
    host_note (host, "'%s' stays on %s; use 'dmioctl machine prune' with that address", plan->name,
               m->address);
  else
    host_note (host, "'%s' stays on %s, as it is in use, has no label, or has changes of its own",
               plan->name, m->address);
  return false;
}

/* Such a leg may be a file of another host, or a disk. */
static bool
check_other_legs (const struct host *host, const struct destroy_plan *plan)
{
  const struct inventory_volume *v = inventory_volume (plan->all, plan->uuid);
  bool is_all = true;

  for (unsigned int i = 0; v != NULL && i < v->legs->len; i++) {
    const struct inventory_member *leg = MEMBER (v->legs, i);

    if (leg->spec == NULL || leg->address != NULL)
      continue;
    host_note (host, "the leg %s stays, as it is on no machine; delete or erase it yourself",
               leg->spec);
    is_all = false;
  }
  return is_all;
}

static bool
check_all_gone (const struct host *host, const struct inventory *before,
                const struct destroy_plan *plan)
{
  g_autoptr (Inventory) all = inventory_take_again (before, SHARED_TIMEOUT);
  bool is_all = former_report_blank (host, all, plan->uuid, NULL) == 0;

  is_all &= check_other_legs (host, plan);
  for (unsigned int i = 0; i < all->machines->len; i++)
    is_all &= check_gone (host, all, plan, all->machines->pdata[i]);
  former_forget_deleted (host, before, all);
  return is_all;
}

/* The configuration of a host can be older than the volume that has its name now. */
static void
note_namesakes (const struct host *host, const struct destroy_plan *plan)
{
  for (unsigned int i = 0; i < plan->all->volumes->len; i++) {
    const struct inventory_volume *v = plan->all->volumes->pdata[i];

    if (strcmp (v->name, plan->name) != 0 || strcmp (v->uuid, plan->uuid) == 0)
      continue;

    g_autofree char *where = list_machines (plan->all, v->name, v->uuid);
    host_note (host, "another volume '%s' stays%s; see 'dmioctl list'", v->name, where);
  }
}

/* Q12.  Returns an inventory from after the claim, or NULL.  *LEFT is as in check_volume. */
static struct inventory *
claim_volume (const struct host *host, const struct destroy_plan *plan,
              const struct inventory_volume **left, char **error)
{
  bool is_claimed = false;

  for (int64_t end = 0;;) {
    g_autoptr (Inventory) all = inventory_take_again (plan->all, SHARED_TIMEOUT);

    former_ask (all, plan->uuid);
    if (!check_volume (all, plan->name, plan->uuid, false, left, error))
      return NULL;

    const struct inventory_volume *v = *left;
    if (v == NULL || v->is_given_up || (is_claimed && votes_say_dead (all, v)))
      return g_steal_pointer (&all);
    is_claimed = votes_say_dead (all, v) && votes_claim (all, v);
    if (is_claimed)
      continue;
    if (end == 0) {
      const uint64_t msec = predecessor_dead_after_msec (v->log->record);

      end = g_get_monotonic_time () + (int64_t)msec * G_TIME_SPAN_MILLISECOND + GRACE_USEC;
      host_note (host,
                 "the server of '%s' on host %s " PREDECESSOR_LIVES
                 "; waiting for up to %g s (dead-after=)",
                 v->name, term_host (&v->log->term), (double)msec / 1000);
    }
    if (g_get_monotonic_time () > end) {
      refuse (error,
              "no majority of the machines of '%s' says that its server is dead; stop it on the "
              "host that keeps starting it, or see 'dmioctl machine list'",
              v->name);
      return NULL;
    }
    votes_open (v);
    g_usleep (POLL_USEC);
  }
}

/* The name of the replicas of the volume UUID.  A configuration may have another. */
static char *
name_on_machines (const struct inventory *all, const struct mirror *mirror, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);
  g_auto (GStrv) logs =
    mirror_is_known (mirror) ? config_file_values (mirror->config, "log") : NULL;
  char *name = v != NULL ? g_strdup (v->name) : NULL;

  for (char **log = logs; name == NULL && log != NULL && *log != NULL; log++)
    name = machine_volume_of (*log, REPLICA_LOG);
  return name != NULL ? name : g_strdup (mirror->name);
}

void
destroy_plan_clear (struct destroy_plan *plan)
{
  g_clear_pointer (&plan->all, inventory_free);
  g_clear_pointer (&plan->uuid, g_free);
  g_clear_pointer (&plan->name, g_free);
  g_clear_pointer (&plan->where, g_free);
}

bool
destroy_prepare (const struct host *host, const struct mirror *mirror, const char *configured,
                 struct destroy_plan *plan, char **error)
{
  const struct inventory_volume *v;

  *plan = (struct destroy_plan){ .all = host_inventory (host, NULL, SHARED_TIMEOUT, error) };
  if (plan->all == NULL)
    return false;
  if (configured == NULL && inventory_volume_called (plan->all, mirror->name) == NULL)
    former_ask_called (plan->all, mirror->name);
  plan->uuid = configured != NULL ? g_strdup (configured) : find_uuid (plan->all, mirror, error);
  if (plan->uuid == NULL)
    return false;
  plan->name = name_on_machines (plan->all, mirror, plan->uuid);
  inventory_ask_recorded (plan->all, SHARED_TIMEOUT);
  former_ask (plan->all, plan->uuid);
  note_namesakes (host, plan);
  plan->where = list_machines (plan->all, plan->name, plan->uuid);
  return check_volume (plan->all, plan->name, plan->uuid,
                       configured != NULL && !host->ops->is_stopped (mirror), &v, error);
}

bool
destroy_run (const struct host *host, const struct destroy_plan *plan, bool *is_complete,
             char **error)
{
  const char *name = plan->name, *uuid = plan->uuid;
  const struct inventory_volume *v;
  g_autoptr (Inventory) stopped = claim_volume (host, plan, &v, error);

  if (stopped == NULL)
    return false;

  const bool is_rescued = v != NULL && v->is_given_up;
  if (v != NULL && !is_rescued && !remember_machines (host, stopped, v, error))
    return false;
  if (is_rescued && !delete_rescued (host, stopped, v, error))
    return false;
  if (!is_rescued && v != NULL)
    votes_delete (host, stopped, v);

  g_autoptr (Inventory) last = inventory_take_again (stopped, SHARED_TIMEOUT);
  g_autofree char *destroyed = tombstone_destroyed (last->surveys, uuid, NULL);
  g_autofree char *rescued =
    v == NULL || is_rescued ? tombstone_rescued (last->surveys, uuid) : NULL;
  if (!host_check_clones (last, uuid, error))
    return false;
  if (destroyed == NULL && rescued == NULL)
    return refuse (
      error,
      "no majority has recorded that '%s' is destroyed, so its legs stay; give this command again",
      name);
  delete_replicas (host, last, plan);
  *is_complete = check_all_gone (host, last, plan) && destroyed != NULL;
  return true;
}
