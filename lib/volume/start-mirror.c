/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "backup/tracker.h"
#include "base/clock.h"
#include "devices/overwrite.h"
#include "dm-log/log-unread.h"
#include "inspect/mounted.h"
#include "volume/members/cluster.h"
#include "volume/machines/rebuilder.h"
#include "volume/members/returns.h"
#include "volume/members/spares.h"
#include "volume/registry.h"
#include "volume/start-mirror.h"
#include "volume/volume.h"

/*----------------------------------------------------------------------
 * The mirror, and its callbacks: see struct dm_mirror_options
 */

static void
track_write (void *context, sector_t sector, sector_t count, bool begins)
{
  (begins ? trackers_begin_write : trackers_end_write) (((struct volume *)context)->trackers,
                                                        sector, count);
}

static bool
is_superseded (void *context)
{
  return claim_is_lost (((struct volume *)context)->claim);
}

static bool
pause_request (void *context)
{
  const struct volume_owner *owner = &((struct volume *)context)->owner;

  return owner->pause (owner->context);
}

static void
admit (void *context, const char *id, const struct io_region *region,
       const struct io_region *source, struct dm_mirror_admission *admission)
{
  struct volume *v = context;
  AUTO_SPEC *spec = legs_find_spec (v->legs, id);
  g_autofree char *idle = NULL;

  admission->in_use = spec != NULL ? mounted_how (spec, region->count, &idle) : NULL;
  if (admission->in_use != NULL)
    return;
  admission->copies = volume_open_copies (v, id, &admission->no_copy);
  if (admission->no_copy != NULL)
    return;
  if (admission->copies == -ESTALE) /* unlike a copy that is away, it is waited for without end */
    *admission = (struct dm_mirror_admission){
      .verdict.kind = DM_MIRROR_FOREIGN,
      .reason = "a log that has not been read is in the place of a log= file, and may show it to "
                "be newer; if this lasts, restart the server",
    };
  else if (!legs_catch_up (v->legs, id, &admission->reason, &admission->foreign))
    admission->verdict.kind = DM_MIRROR_FOREIGN;
  else
    legs_admit (v->legs, id, region, source, admission);
}

/* The leg has passed its checks, so a sidecar that is missing or cut short can be made. */
static void
before_recovery (void *context, const char *id, const struct io_region *region,
                 const struct io_region *source)
{
  struct volume *v = context;

  if (legs_is_announced (v->legs, id))
    log_erase_unreadable (v->log, id);
  legs_before_recovery (v->legs, id, region, source);
  log_files_heal_sidecar (v->files, id);
  registry_update (v->registry);
}

static unsigned long
find_labelled (const struct volume *v)
{
  struct dm_log_leg leg;
  unsigned long slots = 0;

  for (unsigned int i = 0; dm_log_next_leg (v->log, &i, &leg); i++)
    slots |= identity_parse (leg.identity).kind == IDENTITY_LABEL ? 1UL << i : 0;
  return v->in_sidecars || v->params.label_disks ? slots : 0;
}

bool
start_make_mirror (struct volume *v, const struct findings *found, char **error)
{
  const struct params *p = &v->params;
  struct dm_mirror_leg legs[DM_IO_MAX_REGIONS];
  struct dm_mirror_options options = {
    .policy = p->read,
    .slow = v->owner.fills ? DM_MIRROR_SLOW_KEEP : p->slow, /* a create needs all its legs */
    .track_write = track_write,
    .log = v->log,
    .degraded = p->degraded || p->degraded_auto,
    .log_is_last =
      v->log != NULL && dm_log_progress (v->log).epoch == found->members.given.state.progress.epoch,
    .has_state_file = found->members.given.state.uuid != NULL,
    .larger = p->grow,
    .read_only = p->readonly,
    .has_no_clients = p->maintenance,
    .quorum = p->quorum,
    .resync_rate = p->resync_rate,
    .reconnect_window =
      p->has_reconnect_window ? p->reconnect_window : VOLUME_RECONNECT_WINDOW_NSEC,
    .new_clients_after = p->has_reconnect_window ? 0 : v->claimed_at,
    .pause = v->owner.pause != NULL && !p->readonly ? pause_request : NULL,
    .admit = admit,
    .before_recovery = before_recovery,
    .keeps_legs = p->keep_legs,
    .keeps_replaced = true,
    .is_superseded = is_superseded,
    .context = v,
    .sink = v->reader != NULL ? reader_sink (v->reader) : v->owner.notices,
    .scheduler = v->scheduler,
  };

  if (v->log != NULL) {
    v->sums = options.sums = log_files_attach (
      v->files, v->log, p->integrity_cache ? p->integrity_cache : dm_sum_default_cache ());
    quorum_follow_record (v);
    if (p->state != NULL && !options.has_state_file && !p->readonly)
      dm_log_want_epoch (v->log);
    options.labelled = find_labelled (v);
    options.is_thick = legs_are_thick (v->log);
    options.block_size = registry_note_members (v->registry);
    options.integrity = (p->integrity == INTEGRITY_ON && !p->readonly) ||
                        (p->integrity != INTEGRITY_OFF && dm_log_sums (v->log) != 0);
  }
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    legs[i] = legs_get (v->legs, i);
    legs[i].is_new = is_copied_to (v, i);
  }
  v->mirror = dm_mirror_new (legs_count (v->legs), legs, &options, error);
  if (v->mirror != NULL && v->log != NULL)
    v->closing = closing_new (v->mirror, v->log, v->sums, &v->owner);
  legs_attach (v->legs, v->log, v->mirror, v->closing);
  return v->mirror != NULL;
}

/*----------------------------------------------------------------------
 * The mirror has started, and has reported the states of its legs
 */

/* Warn if a part of region I is not used, or if it is read-only. */
static void
report_region (const struct volume *v, unsigned int i)
{
  const struct dm_mirror_leg leg = legs_get (v->legs, i);
  const sector_t size = dm_mirror_sectors (v->mirror);
  const unsigned int number =
    v->log == NULL ? i : dm_mirror_leg_number (v->mirror, dm_mirror_find_leg (v->mirror, leg.id));

  if (leg.region.count > size && !leg.region.bdev->endless &&
      legs_usable_sectors (legs_device (v->legs, i)) == leg.region.count)
    owner_message (&v->owner,
                   "region %u (%s) is larger than the volume, which has %" PRIu64 " bytes in whole "
                   "blocks of %u; the rest of the region is not used",
                   number, leg.name, size * DM_IO_SECTOR_SIZE, dm_mirror_block_size (v->mirror));
  if (leg.region.bdev->read_only && !dm_mirror_read_only (v->mirror))
    owner_error (&v->owner, "region %u (%s) is read-only: every write to the volume will fail",
                 number, leg.name);
}

static void
report_loaded_log (const struct volume *v)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct dm_mirror_status status;

  for (unsigned int i = 0, n = log_files_get (v->files, true, copies); i < n; i++)
    owner_message (
      &v->owner,
      "log copy '%s': did not exist or was cut short, and was made from the other copies",
      copies[i].name);
  dm_mirror_get_status (v->mirror, &status);
  if (status.to_reconcile > 0)
    owner_message (&v->owner,
                   "%s%" PRIu64 " of %" PRIu64 " bytes may differ between the legs and are %s",
                   dm_log_ended_in_order (v->log) ? "" : "the last server did not end in order: ",
                   status.to_reconcile, status.size,
                   v->params.readonly ? "compared when they are read" : "made equal now");
  dm_mirror_status_clear (&status);
}

static void
log_has_changed (void *context)
{
  struct volume *v = context;

  registry_wake (v->registry);
  spares_wake (v->spares);
  rebuilder_wake (v->rebuilder);
  returns_wake (v->returns);
  closing_wake (v->closing);
}

/* An idle log does not change when it loses a witness. */
static void
misses_voter (struct volume *v)
{
  spares_wake (v->spares);
  rebuilder_wake (v->rebuilder);
}

/* A leg's number is no consent to overwrite another device at its location (L8). */
static bool
take_back (struct volume *v, unsigned int slot, char **error)
{
  g_autofree char *number = g_strdup_printf ("%u", dm_mirror_leg_number (v->mirror, slot));

  return volume_leg_add (v, &(struct volume_change){ .what = number }, error);
}

static void
follow_log (struct volume *v)
{
  v->spares = spares_new (v, volume_use_spare);
  v->returns = returns_new (v, volume_remove_replaced, take_back);
  v->cluster = cluster_new (v, misses_voter);
  v->rebuilder = rebuilder_new (v, volume_rebuild, volume_follow_member);
  dm_log_listen (v->log, log_has_changed, v);
  registry_report_to (v->registry, v->mirror);
  registry_update (v->registry);
}

/* A disk that has grown has an outdated partition table. */
static bool
has_larger_disk (const struct volume *v, const struct plan *plan)
{
  FOR_EACH_PLANNED (leg, plan->legs) {
    g_autofree char *id = spec_id (leg->spec);
    AUTO_HELD *d =
      plan->log != NULL && leg->slot >= 0 ? devices_hold_id (v->devices, DEVICE_LEG, id) : NULL;

    if (d != NULL && d->region.count > plan->log->log.legs[leg->slot].sectors)
      return true;
  }
  return false;
}

/* If the volume cannot grow it is served as it is. */
static void
change_files (struct volume *v, const struct findings *found)
{
  g_autofree char *why = NULL;

  if (v->files != NULL) {
    log_files_remove_orphans (v->files, NULL);
    follow_log (v);
  }
  if (v->params.integrity == INTEGRITY_OFF)
    log_files_remove_sums (v->files);
  if (dm_sum_is_on (v->sums))
    log_files_report_no_sums (v->files, NULL);
  if (v->params.grow && found->loaded &&
      !legs_grow (v->legs, 0, log_files_make_room, v->files, NULL, &why))
    owner_error (&v->owner, "grow=yes: %s", why);
  if (has_larger_disk (v, found->members.plan))
    labels_verify (v->labels, true);
}

void
start_finish (struct volume *v, const struct findings *found)
{
  if (v->log != NULL) {
    v->labels = labels_new (v->mirror, v->log, v->devices, &v->owner);
    if (!v->params.readonly)
      log_files_close_read_only (v->files);
    log_files_follow_voters (v->files);
    log_files_unopened (v->files, v->mirror, false);
  }
  if (!v->params.readonly)
    change_files (v, found);
  else if (v->log != NULL && !v->owner.is_reader)
    owner_message (&v->owner,
                   "readonly=yes: nothing is written; upgrades and repairs are made only "
                   "in memory, and no region is recovered");
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    overwrite_report (&v->owner, NULL, legs_device (v->legs, i)->spec, found->lost[i]);
    if (legs_device (v->legs, i)->region.bdev != NULL)
      report_region (v, i);
  }
  if (found->loaded)
    report_loaded_log (v);
  if (v->log != NULL && dm_log_voters (v->log) != 0 && dm_log_quorum (v->log) == 1 &&
      !v->params.readonly)
    owner_message (&v->owner, VOLUME_QUORUM_OF_ONE);
  for (unsigned int i = 0;
       v->log != NULL && !v->params.readonly && i < dm_mirror_num_legs (v->mirror); i++)
    quorum_remark_on_leg (v, i, NULL);
}
