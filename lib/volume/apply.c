/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* All NBD servers are connected to at the same time, and their answers are then taken in the order
 * of the command line.
 */

#include <config.h>

#include <string.h>

#include "assemble/scan.h"
#include "block-device/file/timeout/probe.h"
#include "block-device/file/timeout/timeout.h"
#include "cluster/machine.h"
#include "volume/members/cluster.h"
#include "volume/volume-private.h"

/* A log that is still changing is another server's, and then the next steps refuse the start. */
#define MOST_RENEWALS 2

#define FOR_EACH_MEMBER(d, v)                                                                      \
  for (enum device_role role = DEVICE_LEG; role <= DEVICE_COPY; role++)                            \
    FOR_EACH_DEVICE (struct device, d, (v)->devices, role)

/*----------------------------------------------------------------------
 * What the open members report
 */

/* Does the log record the address of D for the export that OTHER has open? */
static bool
is_recorded_address (const struct application *a, const struct device *d,
                     const struct device *other)
{
  const struct inspection *seen = inspect (a->seen, other->spec);
  const struct membership *log = a->plan->log;

  if (log == NULL || d->role != other->role)
    return false;
  if (d->role == DEVICE_COPY)
    return seen->log != NULL && seen->log->log.copy >= 0 &&
           strcmp (seen->uuid, log->log.uuid) == 0 &&
           g_strcmp0 (log->log.places[seen->log->log.copy], d->id) == 0;
  FOR_EACH_SLOT (i, log)
    if (strcmp (log->log.legs[i].names.id, d->id) == 0 &&
        identity_is_same (&log->legs[i].identity, &seen->identity))
      return true;
  return false;
}

/* If two addresses lead to one export, the recorded one is used.  True if D was opened again. */
static bool
prefer_recorded_address (const struct application *a, struct volume *v, struct device *d)
{
  g_autofree char *why = NULL;
  struct device *other = devices_hold (v->devices, d->alias);

  device_let_go (other);
  if (other == NULL || !is_recorded_address (a, d, other))
    return false;
  device_close (v->devices, other);
  inspect_export (a->seen, other->spec, &other->region);
  device_begin (v->devices, d, 0);
  if (device_end (v->devices, d, 0, NULL, &why) != 0)
    owner_error (&v->owner, "%s", why);
  inspect_export (a->seen, d->spec, &d->region);
  return true;
}

static bool
ask_exports (const struct application *a, struct volume *v)
{
  struct open_export exports[2 * DM_IO_MAX_REGIONS];
  unsigned int n = 0;

  FOR_EACH_MEMBER (d, v)
    if (d->spec->is_uri && !inspect (a->seen, d->spec)->export.is_tried)
      exports[n++] = (struct open_export){ d->spec, d->region.bdev };
  inspect_exports (a->seen, n, exports);

  bool is_news = n > 0;

  FOR_EACH_MEMBER (d, v)
    is_news = is_news || (d->alias != NULL && prefer_recorded_address (a, v, d));
  return is_news;
}

/* True if a member is not what was inspected, if a copy of the log was written between its
 * inspection and its locking, or if the newest copy has gone.
 */
static bool
has_changed (const struct application *a, struct volume *v)
{
  bool has_newest = a->plan->log == NULL;

  FOR_EACH_MEMBER (d, v)
    if (d->has_changed)
      return true;
  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_COPY) {
    g_autoptr (Membership) now =
      d->region.bdev != NULL && !d->spec->is_uri ? membership_read (&d->region) : NULL;
    const struct membership *then = inspect (a->seen, d->spec)->log;

    if (now != NULL && (then == NULL || now->log.sequence != then->log.sequence ||
                        strcmp (now->log.uuid, then->log.uuid) != 0))
      return true;
    has_newest = has_newest || d->spec->is_uri ||
                 (now != NULL && now->log.sequence >= a->plan->log->log.sequence);
  }
  return !has_newest;
}

/*----------------------------------------------------------------------
 * Opening
 */

static void
plan (struct application *a, struct volume *v, bool is_first)
{
  plan_free (a->plan);
  a->plan = v->params.log_none ? plan_make (&a->given, a->seen) :
                                 scan_and_plan (&a->given, a->seen, is_first);
}

static bool
label_disks (struct application *a, struct volume *v, char **error)
{
  const GPtrArray *regions = a->given.regions, *logs = a->given.logs;

  a->labels.is_unfinished = v->owner.fills;
  if (!labelling_first (&a->labels, v->devices, (struct spec **)regions->pdata, regions->len,
                        v->params.size / DM_IO_SECTOR_SIZE, error) ||
      !labelling_first (&a->labels, v->devices, (struct spec **)logs->pdata, logs->len,
                        v->params.size / DM_IO_SECTOR_SIZE, error))
    return false;
  inspections_renew (a->seen);
  plan (a, v, false);
  return true;
}

static bool
open_planned (struct application *a, struct volume *v, char **error)
{
  legs_begin (v->legs, a->plan, a->seen);
  if (v->files != NULL)
    log_files_begin (v->files, a->plan, a->seen);
  /* Other starts may be refused for the first server that fails, and then wait for no other. */
  if (v->params.log_quorum == LOG_QUORUM_MAJORITY && v->params.init == INIT_NOT_SAID)
    devices_await_servers (v->devices);
  return legs_open (v->legs, a->plan, error) &&
         (v->files == NULL || log_files_open (v->files, a->plan, error));
}

static bool
open_all (struct application *a, struct volume *v, char **error)
{
  bool has_followed = false;

  for (unsigned int renewals = 0;; plan (a, v, false)) {
    if (a->plan->refusal != NULL)
      return refuse (error, "%s", a->plan->refusal);
    if (a->plan->legs->len == 0 && a->plan->copies->len == 0)
      return params_check_members (&v->params, 0, error);
    if (!open_planned (a, v, error))
      return false;
    if (ask_exports (a, v))
      continue;
    if (!has_followed && (has_followed = cluster_follow (v, &a->given, a->seen, error)))
      continue;
    if (*error != NULL)
      return false;
    if (renewals++ == MOST_RENEWALS || !has_changed (a, v))
      return true;
    /* How a copy was opened depends on its leg, so the next plan keeps only the connections. */
    FOR_EACH_MEMBER (d, v)
      d->has_changed = d->has_changed || !d->spec->is_uri;
    inspections_renew (a->seen);
  }
}

/* A leg that has missed a growth is missing at first, and is enlarged when it returns. */
static void
close_short_legs (const struct log_description *log, struct volume *v)
{
  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_LEG)
    if (d->region.bdev != NULL && legs_is_short (d, log->record, log->volume))
      device_close (v->devices, d);
}

static bool
is_on_machine (const struct spec *spec)
{
  g_autofree char *text = spec_quote (spec->absolute, "");
  g_autofree char *name = machine_volume_of (text, spec->is_log ? REPLICA_LOG : REPLICA_LEG);

  return name != NULL;
}

/* Maintenance runs on any host, where the other locations in the log mean something else. */
bool
apply_open (struct application *a, struct volume *v, char **error)
{
  struct params *p = &v->params;
  const bool has_named = scan_read_named (&a->given, p, error);

  if (p->maintenance)
    probe_shun_paths ();
  a->seen = inspections_new ();
  if (has_named)
    plan (a, v, true);
  if (has_named && a->plan->log != NULL) /* for timeout= */
    params_inherit (p, a->plan->log->log.record, NULL);
  a->start_watchdog = timeout_watchdog_begin (p->timeout != 0 ? p->timeout : DM_BDEV_TIMEOUT);
  v->devices = devices_new (p->timeout, p->readonly);
  devices_configure (v->devices, !p->log_none, v->owner.is_dry_run);
  if (p->maintenance)
    devices_restrict (v->devices, is_on_machine);
  v->legs = legs_new (p, &v->owner, v->devices, v->claim);
  if (!p->log_none)
    v->files = log_files_new (p, &v->owner, v->devices, v->claim, v->legs);
  if (!has_named || (p->label_disks && p->init != INIT_NOT_SAID && !label_disks (a, v, error)))
    return false;

  const bool ok = open_all (a, v, error);

  for (guint i = 0; i < a->plan->remarks->len; i++)
    owner_message (&v->owner, "%s", (const char *)a->plan->remarks->pdata[i]);
  if (!ok)
    return false;
  if (a->plan->log != NULL) {
    params_inherit (p, a->plan->log->log.record, &v->owner);
    close_short_legs (&a->plan->log->log, v);
  }
  v->in_sidecars = a->plan->in_sidecars;
  legs_identify_all (v->legs, a->seen);
  return v->files == NULL || (log_files_suffice (v->files, a->plan, error) &&
                              params_check_members (p, a->plan->legs->len, error));
}

void
apply_close_unclaimed (const struct application *a, struct volume *v)
{
  FOR_EACH_MEMBER (d, v)
    if (d->region.bdev != NULL && bdev_is_unclaimed (d->region.bdev))
      device_close (v->devices, d);
  legs_identify_all (v->legs, a->seen);
}

void
apply_end (struct application *a, struct volume *v, bool has_started)
{
  if (!has_started && v->files != NULL)
    log_files_remove_created (v->files);
  if (!has_started && a->labels.undo != NULL) {
    g_clear_pointer (&v->sums, dm_sum_free);
    g_clear_pointer (&v->log, dm_log_free);
    g_clear_pointer (&v->devices, devices_free);
  }
  labelling_end (&a->labels, has_started, &v->owner);
  timeout_watchdog_end (a->start_watchdog);
  plan_free (a->plan);
  inspections_free (a->seen);
  scan_clear_named (&a->given);
}

/*----------------------------------------------------------------------
 * Before the claim
 */

static bool
check_members (const struct plan *plan, struct volume *v, char **error)
{
  g_autoptr (GString) names = g_string_new (NULL);
  unsigned long missing = 0;

  FOR_EACH_SLOT (i, plan->log)
    g_string_append_printf (names, "%s%s", names->len > 0 ? ", " : "",
                            plan->log->log.legs[i].names.id);
  for (guint i = 0; i < plan->legs->len; i++)
    missing |= legs_get (v->legs, i).region.bdev == NULL ? 1UL << i : 0;
  for (guint i = 0; i < plan->legs->len; i++) {
    const struct dm_mirror_leg leg = legs_get (v->legs, i);
    const struct identity identity = identity_parse (leg.identity);

    if (PLANNED_LEG (plan, i)->spec->is_uri &&
        !plan_is_silent_machine (plan, plan->log, missing, i) && PLANNED_LEG (plan, i)->slot < 0 &&
        membership_slots_of (plan->log, &identity) == 0) {
      *error = dm_mirror_no_leg (&leg, names->str);
      return false;
    }
  }
  return true;
}

/* Is there a leg in sync, going by names, replica labels and sizes? */
static bool
has_source (const struct application *a, struct volume *v)
{
  const struct membership *log = a->plan->log;

  for (guint i = 0; i < a->plan->legs->len; i++) {
    const struct planned_leg *leg = PLANNED_LEG (a->plan, i);
    const struct identity *is = &inspect (a->seen, leg->spec)->identity;
    const struct identity *was = leg->slot >= 0 ? &log->legs[leg->slot].identity : NULL;

    if (was != NULL && log->log.legs[leg->slot].state == DM_LOG_IN_SYNC &&
        legs_device (v->legs, i)->region.count >= log->log.volume &&
        (!identity_is_replica (was) || (identity_is_replica (is) && identity_is_same (was, is))))
      return true;
  }
  return false;
}

/* If no other server is running, the mirror's own checks suffice, and have better messages. */
bool
apply_precheck (const struct application *a, struct volume *v, char **error)
{
  const struct term_report *in_use = NULL;

  if (a->plan->log == NULL)
    return true;
  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_COPY)
    if (d->region.bdev != NULL && d->region.bdev->leg_server != NULL &&
        d->region.bdev->leg_server->in_use)
      in_use = d->region.bdev->leg_server;
  return check_members (a->plan, v, error) &&
         (in_use == NULL || has_source (a, v) ||
          refuse (
            error,
            "no region that is in sync is there, so the server on host %s is left alone; make one "
            "reachable ('dmioctl log' shows which are in sync)",
            term_host (&in_use->term)));
}
