/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/small-file.h"
#include "cluster/predecessor.h"
#include "cluster/rebuild/rebuild.h"
#include "config/config-file.h"
#include "config/rebuild-after.h"
#include "config/refuse.h"
#include "host/commands/rebuilds.h"
#include "host/commands/resync.h"
#include "host/files.h"
#include "host/follow.h"
#include "host/machines.h"
#include "offline/offline.h"
#include "volume/run.h"

#define MAX_FILE_BYTES (16 << 20)

/* A volume is given up after so many replaces that could not begin. */
#define MAX_REFUSALS 3
/* Each member may need a cancel and a replace. */
#define MAX_STEPS (2 * DM_IO_MAX_REGIONS)
#define MAX_POLL_SECONDS 60

struct rebuilds {
  const struct host *host;
  char *path, *boot;
  GKeyFile *saved;     /* as it was at first */
  const char *fault;   /* why it could not be read; or NULL */
  bool is_empty;       /* the file, which then need not exist */
  GHashTable *volumes; /* struct rebuild by UUID */
};

/* The rebuild-after= in nsec that a server of V would have on this host; 0 if it is off.  A start
 * reports a wrong value. */
static uint64_t
rebuilds_delay (const struct host *host, const struct inventory_volume *v)
{
  g_autoptr (Mirror) mirror = host_mirror (host, v->name);
  g_auto (GStrv) given = mirror != NULL && mirror_is_of (mirror, v->uuid) ?
                           config_file_values (mirror->config, REBUILD_AFTER) :
                           NULL;
  g_autofree char *why = NULL;
  uint64_t nsec;

  if (given == NULL || *given == NULL)
    return rebuild_after_recorded (v->log->record);
  return rebuild_after_parse (*given, &nsec, &why) ? nsec : 0;
}

/* A server for clients that has not stopped may only be cut off, with clients that wait.  So it
 * gets as long as a machine does, and at least until it counts as dead (Q12).
 */
bool
rebuilds_may_take (const struct host *host, const struct inventory_volume *v)
{
  const uint64_t delay = rebuilds_delay (host, v);
  const uint64_t msec =
    MAX (delay / (NSEC_PER_SEC / 1000), predecessor_dead_after_msec (v->log->record));
  g_autofree char *stopped = run_stopped_owner (v->log->record);

  return delay != 0 && v->server == NULL &&
         (g_strcmp0 (stopped, v->log->term.owner) == 0 || term_is_maintenance (&v->log->term) ||
          inventory_is_silent (v, msec));
}

/*----------------------------------------------------------------------
 * The file
 */

static void
load (struct rebuilds *r)
{
  g_autofree char *text = NULL;
  size_t length = 0;
  const int err = -small_file_read (r->path, MAX_FILE_BYTES, &text, &length);

  r->is_empty = err == ENOENT || (err == 0 && length == 0);
  if (!r->is_empty &&
      (err != 0 || !g_key_file_load_from_data (r->saved, text, length, G_KEY_FILE_NONE, NULL)))
    r->fault = err != 0 ? g_strerror (err) : "is damaged";
}

static void
save (struct rebuilds *r, GKeyFile *keys)
{
  g_autofree char *text = g_key_file_to_data (keys, NULL, NULL), *why = NULL;

  if (*text == '\0' && r->is_empty)
    return;
  r->is_empty = *text == '\0';
  if (!host_make_directory_of (r->path, &why) || !host_write_file (r->path, text, &why))
    host_fail (r->host, "%s; stopped volumes may not be rebuilt until it can", why);
}

static struct rebuild *
rebuild_of (struct rebuilds *r, const char *uuid)
{
  struct rebuild *rebuild = g_hash_table_lookup (r->volumes, uuid);

  if (rebuild == NULL) {
    rebuild = rebuild_new ();
    absences_load (rebuild_absences (rebuild), r->saved, uuid, r->boot);
    g_hash_table_insert (r->volumes, g_strdup (uuid), rebuild);
  }
  return rebuild;
}

/* Served volumes count, too, as they may be stopped before they are due. */
static void
observe (struct rebuilds *r, const struct inventory *all)
{
  g_autoptr (GKeyFile) keys = g_key_file_new ();

  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (rebuilds_delay (r->host, v) == 0)
      continue;

    struct rebuild *rebuild = rebuild_of (r, v->uuid);
    rebuild_observe (rebuild, v, NULL);
    absences_save (rebuild_absences (rebuild), keys, v->uuid, r->boot);
  }
  save (r, keys);
}

static struct rebuilds *
rebuilds_new (const struct host *host)
{
  struct rebuilds *r = g_new0 (struct rebuilds, 1);

  r->host = host;
  r->path = g_build_filename (host->state, "absences", NULL);
  r->saved = g_key_file_new ();
  r->volumes =
    g_hash_table_new_full (g_str_hash, g_str_equal, g_free, (GDestroyNotify)rebuild_free);
  /* Without an id, a reboot shows only if it has set the monotonic clock back. */
  if (!g_file_get_contents (BOOT_ID, &r->boot, NULL, NULL))
    r->boot = g_strdup ("");
  g_strchomp (r->boot);
  load (r);
  return r;
}

static void
rebuilds_free (struct rebuilds *r)
{
  g_hash_table_unref (r->volumes);
  g_key_file_unref (r->saved);
  g_free (r->boot);
  g_free (r->path);
  g_free (r);
}

struct rebuild *
rebuilds_load (const struct host *host, const char *uuid)
{
  struct rebuilds *r = rebuilds_new (host);
  struct rebuild *rebuild = rebuild_new ();

  absences_load (rebuild_absences (rebuild), r->saved, uuid, r->boot);
  rebuilds_free (r);
  return rebuild;
}

/*----------------------------------------------------------------------
 * Steps
 */

static bool
begin_step (struct callee *c, const struct inventory_volume *v, const struct rebuild_plan *plan,
            char **error)
{
  g_autofree char *what = spec_quote (plan->member->expected_at, "");
  g_autofree char *to = plan->state == REBUILD_REPLACE ? rebuild_target_spec (plan) : NULL;

  return (to == NULL || rebuild_prepare_target (v, plan->target, plan->member->slot >= 0,
                                                SHARED_TIMEOUT, error)) &&
         callee_change (c, plan->state == REBUILD_REMOVE ? "remove" : "replace", "leg", what, to,
                        error);
}

/* If another server has been quicker, the volume is left to that.  Sets *IS_REFUSED if the step
 * could not begin; another host may have just done it.
 */
static bool
do_step (const struct host *host, const struct inventory_volume *v, const struct rebuild_plan *plan,
         bool *is_refused, char **error)
{
  g_autoptr (Callee) c = callee_open (host, v, error);
  AUTO_REBUILD_STATUS status = rebuild_status_of (plan);
  g_autofree char *text = rebuild_status_text (&status), *warning = rebuild_zone_warning (v, plan);

  if (c == NULL || !callee_is_own (c))
    return c != NULL;
  *is_refused = rebuild_is_step (plan) && !begin_step (c, v, plan, error);
  if (*is_refused)
    return false;
  host_note (host, "volume '%s': %s", v->name, text);
  if (warning != NULL)
    host_note (host, "%s", warning);
  return plan->state == REBUILD_CANCEL || resync_await (c, resync_has_replaced, NULL, error);
}

static struct rebuild_plan
plan_stopped (struct rebuilds *r, const struct inventory *all, const struct inventory_volume *v)
{
  if (v == NULL || !rebuilds_may_take (r->host, v) || inventory_is_abandoned (v) ||
      v->rescued_as != NULL)
    return (struct rebuild_plan){ .state = REBUILD_NONE };
  return rebuild_plan (rebuild_of (r, v->uuid), all, v, rebuilds_delay (r->host, v));
}

static void
await_turn (const struct host *host, const struct inventory_volume *v,
            const struct rebuild_plan *plan, bool is_first)
{
  if (is_first)
    host_note (host, "volume '%s': its rebuild waits for %s", v->name, plan->reason);
  g_usleep ((gulong)MIN (plan->ahead + 2, MAX_POLL_SECONDS) * G_USEC_PER_SEC);
}

static bool
renew_inventory (struct rebuilds *r, struct inventory **all, char **error)
{
  struct inventory *now = host_inventory (r->host, NULL, SHARED_TIMEOUT, error);

  if (now == NULL)
    return false;
  inventory_free (*all);
  *all = now;
  observe (r, now);
  return true;
}

static void
note_rest (const struct rebuild_plan *plan, struct rebuilds_outcome *outcome)
{
  AUTO_REBUILD_STATUS status = rebuild_status_of (plan);

  outcome->rest = plan->state != REBUILD_NONE ? rebuild_status_text (&status) : NULL;
  outcome->is_overdue = plan->state == REBUILD_BLOCKED && plan->time_left == 0;
}

/* False only if no inventory can be taken. */
static bool
rebuild_volume (struct rebuilds *r, struct inventory **all, const char *uuid,
                struct rebuilds_outcome *outcome, char **error)
{
  for (unsigned int steps = 0, refusals = 0, polls = 0; outcome->error == NULL;) {
    const struct inventory_volume *v = inventory_volume (*all, uuid);
    AUTO_REBUILD_PLAN plan = plan_stopped (r, *all, v);
    bool is_refused = false;

    if (plan.state < REBUILD_QUEUED) {
      note_rest (&plan, outcome);
      break;
    }
    if (plan.state == REBUILD_QUEUED)
      await_turn (r->host, v, &plan, polls++ == 0);
    else if (++steps > MAX_STEPS)
      refuse (&outcome->error, "its rebuild does not end; start it, and see its status");
    else
      outcome->has_acted |= do_step (r->host, v, &plan, &is_refused, &outcome->error);
    if (is_refused && plan.state == REBUILD_REPLACE)
      rebuild_avoid_target (rebuild_of (r, uuid), &plan);
    if (is_refused && ++refusals < MAX_REFUSALS)
      g_clear_pointer (&outcome->error, g_free);
    if (!renew_inventory (r, all, error))
      return false;
  }
  return true;
}

/* Rebuilds may replace all machines that a configuration names, and a dead machine cannot say where
 * its volumes have gone (Q8).
 */
static bool
update_configurations (const struct host *host, const struct inventory *last, char **error)
{
  g_autoptr (Inventory) all = inventory_take_again (last, SHARED_TIMEOUT);
  bool ok = true;

  inventory_ask_recorded (all, SHARED_TIMEOUT);
  for (unsigned int i = 0; i < all->volumes->len && ok; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (rebuilds_delay (host, v) == 0 || !inventory_is_whole (v))
      continue;

    const int lock = host_lock_machines (host, error);
    if (lock == -1)
      return false;
    ok = follow_one (host, all, v, error);
    close (lock);
  }
  return ok;
}

static void
free_outcome (void *data)
{
  struct rebuilds_outcome *outcome = data;

  g_free (outcome->rest);
  g_free (outcome->error);
  g_free (outcome);
}

GHashTable *
rebuilds_run (const struct host *host, struct inventory **all, const char *name, char **error)
{
  g_autoptr (GHashTable) outcomes =
    g_hash_table_new_full (g_str_hash, g_str_equal, g_free, free_outcome);
  g_autoptr (GPtrArray) uuids = g_ptr_array_new_with_free_func (g_free);
  struct rebuilds *r = rebuilds_new (host);
  bool ok = true;

  if (r->fault != NULL)
    host_fail (host, "%s: %s; so rebuild-after= counts from now", r->path, r->fault);
  observe (r, *all);
  for (unsigned int i = 0; i < (*all)->volumes->len; i++) {
    const struct inventory_volume *v = (*all)->volumes->pdata[i];

    if (name == NULL || strcmp (v->name, name) == 0)
      g_ptr_array_add (uuids, g_strdup (v->uuid));
  }
  for (unsigned int i = 0; i < uuids->len && ok; i++) {
    struct rebuilds_outcome *outcome = g_new0 (struct rebuilds_outcome, 1);

    g_hash_table_insert (outcomes, g_strdup (uuids->pdata[i]), outcome);
    ok = rebuild_volume (r, all, uuids->pdata[i], outcome, error);
  }
  if (ok && g_hash_table_size (r->volumes) > 0)
    ok = update_configurations (host, *all, error);
  rebuilds_free (r);
  return ok ? g_steal_pointer (&outcomes) : NULL;
}

/*----------------------------------------------------------------------
 * The status
 */

static char *
describe (struct rebuilds *r, const struct inventory *all, const char *uuid)
{
  const struct inventory_volume *v = inventory_volume (all, uuid);

  if (v == NULL)
    return NULL;
  rebuild_observe (rebuild_of (r, uuid), v, NULL);

  AUTO_REBUILD_PLAN plan = plan_stopped (r, all, v);
  AUTO_REBUILD_STATUS status = rebuild_status_of (&plan);
  if (plan.state > REBUILD_QUEUED)
    return g_strdup_printf ("%s is due, and waits for 'dmioctl heal' or its timer", status.machine);
  return plan.state != REBUILD_NONE ? rebuild_status_text (&status) : NULL;
}

char *
rebuilds_describe (const struct host *host, const struct mirror *mirror, struct inventory **all,
                   unsigned int timeout)
{
  struct rebuilds *r = rebuilds_new (host);
  g_auto (GStrv) uuids = g_key_file_get_groups (r->saved, NULL);
  char *text = NULL;

  for (char **uuid = uuids; *uuid != NULL && text == NULL; uuid++)
    if (mirror_is_of (mirror, *uuid) &&
        (*all != NULL || (*all = host_inventory (host, NULL, timeout, &text)) != NULL))
      text = describe (r, *all, *uuid);
  rebuilds_free (r);
  return text;
}
