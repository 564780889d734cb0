/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The life of a volume, its requests, and the commands of the scrub and of restore points. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/worker.h"
#include "dm-log/record.h"
#include "inspect/stack.h"
#include "volume/backup-targets.h"
#include "volume/members/cluster.h"
#include "volume/machines/rebuilder.h"
#include "volume/members/returns.h"
#include "volume/members/spares.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/snapshots/snapshots.h"
#include "volume/stats.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

struct volume *
volume_new (const struct volume_owner *owner)
{
  struct volume *v = g_new0 (struct volume, 1);

  v->source = params_source_new (&v->params);
  v->arguments = g_ptr_array_new_with_free_func (g_free);
  v->given_owner = *owner;
  v->scheduler = scheduler_new ();
  v->events = events_new (owner->notices);
  v->stats = stats_new (v->scheduler);
  v->trackers = trackers_new ();
  v->owner = *owner;
  v->owner.notices = events_sink (v->events);
  v->claim = claim_new (&v->owner);
  pthread_mutex_init (&v->removal_lock, NULL);
  return v;
}

bool
volume_configure (struct volume *v, const char *key, const char *value, char **error)
{
  g_ptr_array_add (v->arguments, g_strdup (key));
  g_ptr_array_add (v->arguments, g_strdup (value));
  return params_source_set (v->source, key, value, error);
}

bool
volume_configure_complete (struct volume *v, char **error)
{
  return params_source_complete (v->source, error);
}

/* Free *V, and put a volume with the same parameters in its place. */
static bool
renew (struct volume **v, char **error)
{
  g_autoptr (GPtrArray) arguments = g_ptr_array_ref ((*v)->arguments);
  g_autofree char *guest = g_strdup ((*v)->guest);
  const struct guest_device device = { guest, (*v)->is_guest_incoming };
  const struct volume_owner owner = (*v)->given_owner;

  volume_free (g_steal_pointer (v));
  *v = volume_new (&owner);
  for (guint i = 0; i < arguments->len; i += 2)
    if (!volume_configure (*v, arguments->pdata[i], arguments->pdata[i + 1], error))
      return false;
  if (!volume_configure_complete (*v, error))
    return false;
  if (guest != NULL)
    volume_fetch_for (*v, &device);
  return true;
}

bool
volume_assemble (struct volume **v, char **error)
{
  bool has_lost_copy = false;

  if (start_volume (*v, &has_lost_copy, error))
    return true;
  if (!has_lost_copy)
    return false;
  owner_message (&(*v)->owner, "a copy of the log has gone during the start, which is repeated");
  g_clear_pointer (error, g_free);
  return renew (v, error) && start_volume (*v, &has_lost_copy, error);
}

struct volume *
volume_from_args (const char *const *args, const struct volume_owner *owner, char **error)
{
  struct volume *v = volume_new (owner);
  bool ok = true;

  for (; ok && *args != NULL; args++) {
    const size_t n = strspn (*args, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-");
    const bool has_key = g_ascii_isalpha (**args) && (*args)[n] == '=';
    g_autofree char *key = has_key ? g_strndup (*args, n) : g_strdup ("region");

    ok = volume_configure (v, key, has_key ? *args + n + 1 : *args, error);
  }
  if (ok && volume_configure_complete (v, error) && volume_assemble (&v, error))
    return v;
  volume_free (v);
  return NULL;
}

void
volume_fetch_for (struct volume *v, const struct guest_device *device)
{
  struct params *p = &v->params;

  if (p->takeover || p->readonly || p->maintenance || p->log_quorum != LOG_QUORUM_MAJORITY)
    return;
  p->takeover = true;
  v->guest = g_strdup (device->id);
  v->is_guest_incoming = device->is_incoming;
}

void
volume_begin_run (struct volume *v, const char *location)
{
  if (v->run != NULL)
    run_begin (v->run, location, claim_term (v->claim));
}

void
volume_quiesce (struct volume *v)
{
  devices_quiesce (v->devices);
  workers_quiesce ();
}

bool
volume_start_jobs (struct volume *v, char **error)
{
  const unsigned int timeout = v->params.timeout != 0 ? v->params.timeout : DM_BDEV_TIMEOUT;
  int r;

  v->scrub = scrub_new (v->mirror, v->log, v->labels, v->registry, v->scheduler, &v->owner);
  v->reach = reach_new (v);
  if (v->log != NULL) {
    v->snapshots = snapshots_new (v);
    scrub_set_extra (v->scrub, snapshots_scrub, v->snapshots);
  }
  v->health = health_events_new (v, timeout);
  if (v->log != NULL)
    v->backups = backups_new (v);
  if (!v->params.readonly)
    claim_defend (v->claim, v->log, timeout, v->scheduler);
  if (!v->params.readonly && v->log != NULL && volume_name (v) != NULL)
    scrub_reserve (v->scrub);
  if (!v->params.readonly && v->log != NULL)
    closing_start (v->closing, v->scheduler);
  scheduler_set_up_threads (v->scheduler, volume_set_probe_timeout, v);
  r = scheduler_start (v->scheduler);
  if (r == 0)
    r = dm_mirror_start (v->mirror);
  if (r == 0 && v->params.control != NULL && !v->params.readonly) /* else nobody could stop it */
    scrub_continue (v->scrub);
  return r == 0 || refuse (error, "cannot start a thread: %s", strerror (-r));
}

/* The disks come first: 'dmioctl create' may reuse a disk that is marked as unfinished. */
bool
volume_filled (struct volume *v, bool is_thick, bool has_4k_sectors, const char *snapshot,
               char **error)
{
  if (!labels_write_scrub (v->labels, ""))
    return refuse (error, "the label of a disk cannot be written; name another disk");

  struct record *record = registry_begin (v->registry);

  if (record_has (record, RECORD_CREATE, NULL))
    record_set (record, RECORD_CREATE, RECORD_CREATE_DONE);
  if (is_thick)
    record_add (record, RECORD_THICK, "yes");
  if (has_4k_sectors)
    record_set (record, RECORD_SECTOR_SIZE, "4096");
  if (v->cluster != NULL)
    record_set_source (record, snapshot);
  return registry_end (v->registry, record, error);
}

/* The block gets a checksum that does not match its data.  If it cannot be listed as skipped, the
 * read lists it as lost. */
bool
volume_spoil (struct volume *v, sector_t sector)
{
  const sector_t count = MIN (DM_SUM_SECTORS, dm_mirror_sectors (v->mirror) - sector);
  const uint64_t other = ~dm_sum_of (NULL, count) | 1;
  const struct dm_sum_run run = { sector / DM_SUM_SECTORS, 1, &other, DM_SUM_SURE };
  char block[DM_SUM_BYTES] = "";
  struct volume_outcome outcome;

  return dm_sum_is_on (v->sums) &&
         volume_io_write (v, DM_IO_WRITE, DM_IO_FUA, block, sector, count, &outcome) &&
         dm_sum_learn (v->sums, dm_sum_ticket (v->sums), &run, true) &&
         (dm_mirror_give_up (v->mirror, sector, count) ||
          !volume_io_read (v, block, sector, count, &outcome));
}

/* A server for maintenance may be the last for a long time, and nothing outside it shows that a
 * voter which has just joined lacks its copy of the checksums.
 */
static void
finish_maintenance (struct volume *v)
{
  const bool has_run = v->health != NULL;

  if (v->params.maintenance && has_run && v->sums != NULL)
    while (!claim_is_lost (v->claim) && dm_sum_maintain (v->sums))
      continue;
}

void
volume_free (struct volume *v)
{
  if (v == NULL)
    return;
  rebuilder_stop (v->rebuilder);
  if (v->scrub != NULL)
    scrub_close (v->scrub);
  g_clear_pointer (&v->backups, backups_free);
  snapshots_stop (v->snapshots);
  trackers_free (v->trackers);
  spares_stop (v->spares);
  returns_stop (v->returns);
  finish_maintenance (v);
  cluster_stop (v->cluster);
  reach_stop (v->reach);
  closing_stop (v->closing);
  g_clear_pointer (&v->run, run_free);
  claim_stop (v->claim);
  registry_report_to (v->registry, NULL);
  dm_mirror_free (v->mirror);
  dm_sum_free (v->sums);
  registry_stop (v->registry);
  dm_log_free (v->log);
  g_clear_pointer (&v->snapshots, snapshots_free);
  g_clear_pointer (&v->reach, reach_free);
  g_clear_pointer (&v->closing, closing_free);
  g_clear_pointer (&v->spares, spares_free);
  g_clear_pointer (&v->rebuilder, rebuilder_free);
  g_clear_pointer (&v->returns, returns_free);
  g_clear_pointer (&v->cluster, cluster_free);
  g_clear_pointer (&v->registry, registry_free);
  g_clear_pointer (&v->devices, devices_free);
  g_clear_pointer (&v->files, log_files_free);
  g_clear_pointer (&v->legs, legs_free);
  g_clear_pointer (&v->labels, labels_free);
  g_clear_pointer (&v->health, health_events_free);
  g_clear_pointer (&v->scrub, scrub_free);
  stats_free (v->stats);
  g_free (v->reader);
  g_free (v->guest);
  claim_free (v->claim);
  scheduler_free (v->scheduler);
  events_free (v->events);
  params_source_free (v->source);
  g_ptr_array_unref (v->arguments);
  params_clear (&v->params);
  pthread_mutex_destroy (&v->removal_lock);
  g_free (v);
}

const char *
volume_control_path (const struct volume *v)
{
  return v->params.control;
}

bool
volume_takes_over (const struct volume *v)
{
  return v->params.takeover;
}

bool
volume_may_start_later (const struct volume *v)
{
  return v->may_start_later || (v->params.retry && claim_is_undecided (v->claim));
}

const char *
volume_name (const struct volume *v)
{
  return v->params.name;
}

struct run *
volume_run (const struct volume *v)
{
  return v->run;
}

char *
volume_socket_owner (const struct volume *v)
{
  g_autoptr (Record) record = v->log != NULL ? dm_log_record (v->log) : NULL;

  return g_strdup (record_get (v->params.settings, RECORD_OWNER) ?:
                                                                   record_get (record, RECORD_OWNER));
}

char *
volume_stack (const struct volume *v, unsigned int depth)
{
  const unsigned long used = dm_mirror_get_slots (v->mirror).used;
  GString *uuids = g_string_new (v->log != NULL ? dm_log_uuid (v->log) : "");

  for (unsigned int slot = 0; slot < DM_IO_MAX_REGIONS && depth > 0; slot++) {
    const char *id = used & 1UL << slot ? dm_mirror_leg_id (v->mirror, slot) : NULL;
    AUTO_HELD *d = id != NULL ? devices_hold_id (v->devices, DEVICE_LEG, id) : NULL;

    if (d != NULL)
      stack_append (uuids, d->spec, d->region.bdev, depth - 1);
  }
  /* A copy that is still being checked could close a circle.  A hold would not keep one open. */
  FOR_EACH_DEVICE (struct device, copy, v->devices, DEVICE_COPY)
    if (depth > 0 && device_is_in_use (v->devices, copy) && !copy->is_own)
      stack_append (uuids, __atomic_load_n (&copy->spec, __ATOMIC_ACQUIRE), NULL, depth - 1);
  return g_string_free (uuids, FALSE);
}

bool
volume_is_labelled (const struct volume *v, unsigned int slot)
{
  struct dm_log_leg leg;

  if (v->log == NULL)
    return false;
  dm_log_get_leg (v->log, slot, &leg);

  const struct identity identity = identity_parse (leg.identity);

  return leg.is_labelled || identity_is_replica (&identity) ||
         (v->in_sidecars && leg.state != DM_LOG_IN_SYNC && leg.stamp.valid);
}

struct dm_mirror *
volume_mirror (const struct volume *v)
{
  return v->mirror;
}

struct dm_log *
volume_log (const struct volume *v)
{
  return v->log;
}

uint64_t
volume_term (const struct volume *v)
{
  /* A read-only server never writes its term to a leg or to the log. */
  return claim_number (v->claim) - v->params.readonly;
}

struct events *
volume_events (const struct volume *v)
{
  return v->events;
}

struct stats *
volume_stats (const struct volume *v)
{
  return v->stats;
}

struct scrub *
volume_scrub (const struct volume *v)
{
  return v->scrub;
}

/*----------------------------------------------------------------------
 * Requests.  A request that was under way at a takeover fails, too: the mirror may have gone on
 * without the leg that refused it (T3).
 */

/* Legs may be added during the request, so they are counted before it. */
static bool
begin (struct volume *v, struct volume_outcome *outcome)
{
  const bool lost = claim_is_lost (v->claim);

  outcome->num_legs = lost ? 0 : dm_mirror_num_legs (v->mirror);
  return !lost;
}

static bool
end (struct volume *v, bool ok, enum dm_io_op op, sector_t count,
     const struct volume_outcome *outcome)
{
  stats_add (v->stats, op, count * DM_IO_SECTOR_SIZE, outcome->results, outcome->num_legs);
  if (!ok)
    claim_review (v->claim);
  return !claim_is_lost (v->claim) && ok;
}

/* Like the write itself, this waits for a majority (Q6). */
static bool
use_run (struct volume *v)
{
  for (bool had_majority = false; !run_use (v->run);) {
    const bool has_majority = dm_log_may_read (v->log, 0, 0);

    if ((had_majority && has_majority) || claim_is_lost (v->claim) || v->owner.pause == NULL ||
        (!has_majority && !v->owner.pause (v->owner.context)))
      return false;
    had_majority = has_majority;
  }
  return true;
}

bool
volume_io_read (struct volume *v, void *data, sector_t sector, sector_t count,
                struct volume_outcome *outcome)
{
  const bool ok =
    begin (v, outcome) && dm_mirror_read (v->mirror, data, sector, count, outcome->results);

  return end (v, reader_is_alone (v->reader) && ok, DM_IO_READ, count, outcome);
}

bool
volume_io_write (struct volume *v, enum dm_io_op op, unsigned int flags, const void *data,
                 sector_t sector, sector_t count, struct volume_outcome *outcome)
{
  outcome->num_legs = 0;

  const bool ok = use_run (v) && begin (v, outcome) &&
                  dm_mirror_write (v->mirror, op, flags, data, sector, count, outcome->results);

  return end (v, ok, op, count, outcome);
}

bool
volume_io_flush (struct volume *v, struct dm_mirror_client *client, struct volume_outcome *outcome)
{
  const bool ok = begin (v, outcome) && dm_mirror_flush (v->mirror, client, outcome->results);

  return end (v, ok, DM_IO_FLUSH, 0, outcome);
}

int
volume_io_extents (struct volume *v, sector_t sector, sector_t count, struct bdev_extent *extents,
                   int max)
{
  const int n = dm_mirror_extents (v->mirror, sector, count, extents, max);

  return !reader_is_alone (v->reader) || claim_is_lost (v->claim) ? -EIO : n;
}

int
volume_io_prefetch (struct volume *v, sector_t sector, sector_t count)
{
  return claim_is_lost (v->claim) ? -EIO : dm_mirror_prefetch (v->mirror, sector, count);
}

/* An idle server hears of a takeover only when it asks. */
bool
volume_confirm (struct volume *v, struct volume_change *change, char **error)
{
  if (v->log == NULL || v->params.readonly || dm_log_voters (v->log) == 0 ||
      dm_log_confirm (v->log) == 0)
    return true;
  claim_review (v->claim);
  return refuse (error, "it has no majority, and another host may have taken over");
}

/*----------------------------------------------------------------------
 * The scrub
 */

bool
volume_scrub_start (struct volume *v, struct volume_change *change, char **error)
{
  if (!volume_may_change (v, false, error))
    return false;
  const int from = change->from != NULL ? volume_find_leg (v, change->from, error) : -1;

  return *error == NULL &&
         scrub_start (v->scrub, change->rate, change->repair || from >= 0, from, error);
}

bool
volume_scrub_pause (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) && scrub_set_state (v->scrub, SCRUB_PAUSED, error);
}

bool
volume_scrub_resume (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) && scrub_set_state (v->scrub, SCRUB_RUNNING, error);
}

bool
volume_scrub_stop (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) && scrub_set_state (v->scrub, SCRUB_NONE, error);
}

/*----------------------------------------------------------------------
 * Backups
 */

struct backups *
volume_backups (const struct volume *v)
{
  return v->backups;
}

struct backup *
volume_backup_begin (struct volume *v, const char *target, char **error)
{
  if (v->log == NULL || v->params.readonly)
    refuse (error,
            "with %s no backup can be recorded; start the mirror without that, or copy the volume "
            "with nbdcopy",
            v->log == NULL ? "log=none" : "readonly=yes");
  else if (volume_may_change (v, true, error))
    return backup_begin (v->backups, target, error);
  return NULL;
}

bool
volume_backup_forget (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && backups_forget (v->backups, change->what, error);
}

bool
volume_backup_failed (struct volume *v, struct volume_change *change, char **error)
{
  if (!volume_may_change (v, false, error))
    return false;
  backups_report_failure (v->backups, *change->what != '\0' ? change->what : NULL);
  return true;
}

/*----------------------------------------------------------------------
 * Snapshots
 */

struct snapshots *
volume_snapshots (const struct volume *v)
{
  return v->snapshots;
}

bool
volume_snapshot_create (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && snapshots_create (v->snapshots, change, error);
}

bool
volume_snapshot_delete (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && snapshots_delete (v->snapshots, change, error);
}

bool
volume_snapshot_rollback (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) &&
         snapshots_roll_back (v->snapshots, change->what, error);
}

bool
volume_snapshot_cancel (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) &&
         snapshots_cancel (v->snapshots, change->what, error);
}

bool
volume_snapshot_use (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && snapshots_use (v->snapshots, change->what, error);
}

bool
volume_snapshot_forget (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && snapshots_forget (v->snapshots, change, error);
}

bool
volume_snapshot_repair (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) && snapshots_repair (v->snapshots, change->what, error);
}

bool
volume_snapshot_list (struct volume *v, struct volume_change *change, char **error)
{
  if (v->snapshots != NULL)
    snapshots_refresh (v->snapshots);
  return true;
}
