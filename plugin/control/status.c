/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror for the control protocol; dmio-control(7) describes it. */

#include <config.h>

#include <math.h>

#include <glib.h>

#include "cluster/machine-keys.h"
#include "control/clients.h"
#include "control/control-private.h"
#include "control/device.h"
#include "control/message.h"
#include "dm-mirror/monitor/health.h"
#include "volume/backup-targets.h"
#include "config/params.h"
#include "dm-log/record.h"
#include "volume/machines/rebuilder.h"
#include "volume/run.h"
#include "volume/scrub/scrub.h"
#include "volume/snapshots/snapshots.h"
#include "volume/stats.h"

static double
progress (const struct dm_mirror_leg_status *leg)
{
  if (leg->state == DM_MIRROR_IN_SYNC)
    return 100;
  if (leg->state != DM_MIRROR_RECOVERING || leg->to_copy == 0 ||
      leg->out_of_sync > leg->to_copy)
    return 0;
  return floor (1000.0 * (leg->to_copy - leg->out_of_sync) / leg->to_copy) /
    10;
}

static GVariant *
number_or_null (int number)
{
  return number >= 0 ? g_variant_new_uint32 (number) : message_null ();
}

/* How the leg has done lately, and its errors since the start.  Times are in seconds. */
static GVariant *
work_as_variant (struct stats *stats, unsigned int slot, enum stats_op op)
{
  const struct stats_recent recent = stats_recent (stats, slot, op);
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "rate", g_variant_new_double (round (recent.bytes_per_second)));
  message_put (&object, "per_second", g_variant_new_double (round (10 * recent.per_second) / 10));
  message_put (&object, "mean", g_variant_new_double (recent.mean));
  message_put (&object, "most", g_variant_new_double (recent.percentile_99));
  message_put (&object, "errors", g_variant_new_uint64 (stats_total (stats, slot, op).errors));
  return g_variant_builder_end (&object);
}

/* Releases FIELDS. */
static void
put_fields (GVariantBuilder *object, GArray *fields)
{
  for (unsigned int i = 0; i < fields->len; i++) {
    const struct field *f = &g_array_index (fields, struct field, i);

    if (f->key != NULL)
      message_put (object, f->key,
                   f->type == FIELD_FLAG ? g_variant_new_boolean (f->value != 0) : g_variant_new_uint64 (f->value));
  }
  g_array_unref (fields);
}

static GVariant *
room_as_variant (const struct bdev_space *space, uint64_t size)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  if (space->size == 0)
    return message_null ();
  message_put (&object, "used", g_variant_new_uint64 (space->used ?: size - MIN (space->wanted, size)));
  message_put (&object, "free", g_variant_new_uint64 (space->free));
  return g_variant_builder_end (&object);
}

static GVariant *
leg_as_variant (struct volume *volume, const struct dm_mirror_leg_status *leg, uint64_t size)
{
  struct stats *stats = volume_stats (volume);
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "number", g_variant_new_uint32 (leg->number));
  message_put (&object, "name", message_string (leg->label));
  message_put (&object, "spec", message_name (leg->name));
  message_put (&object, "state",
       g_variant_new_string (dm_mirror_state_name (leg->state)));
  message_put (&object, "progress", g_variant_new_double (progress (leg)));
  message_put (&object, "since", message_time (leg->since));
  message_put (&object, "reason", message_string (leg->reason));
  message_put (&object, "labelled", g_variant_new_boolean (volume_is_labelled (volume, leg->slot)));
  put_fields (&object, fields_of_leg (leg));
  message_put (&object, "replaces", number_or_null (leg->replaces));
  message_put (&object, "reads", work_as_variant (stats, leg->slot, STATS_READS));
  message_put (&object, "writes", work_as_variant (stats, leg->slot, STATS_WRITES));
  message_put (&object, "flushes", work_as_variant (stats, leg->slot, STATS_FLUSHES));
  message_put (&object, "room", room_as_variant (&leg->space, size));
  return g_variant_builder_end (&object);
}

static GVariant *
legs_as_variant (struct volume *volume, const struct dm_mirror_status *status)
{
  GVariantBuilder array = MESSAGE_LIST;
  unsigned int i;

  for (i = 0; i < status->num_legs; i++)
    g_variant_builder_add_value (&array, leg_as_variant (volume, &status->legs[i], status->size));
  return g_variant_builder_end (&array);
}

static GVariant *
copy_as_variant (const struct dm_log_copy_status *copy)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "number", g_variant_new_uint32 (copy->number));
  message_put (&object, "place", message_name (copy->place));
  message_put (&object, "leg", number_or_null (copy->leg_number));
  message_put (&object, "in_use", g_variant_new_boolean (copy->in_use));
  message_put (&object, "reachable", g_variant_new_boolean (copy->in_use && copy->reachable));
  return g_variant_builder_end (&object);
}

/* The places of the voters that are not among the copies of STATUS. */
static GVariant *
unopened_as_variant (struct dm_log *log, const struct dm_mirror_status *status)
{
  g_auto (GStrv) voters = dm_log_voter_places (log);
  GVariantBuilder list = MESSAGE_LIST;

  for (char **voter = voters; *voter != NULL; voter++) {
    GVariantBuilder object = MESSAGE_OBJECT;
    bool is_open = false;

    for (unsigned int i = 0; i < status->log_copies_all; i++)
      is_open |= g_strcmp0 (status->copies[i].place, *voter) == 0;
    if (is_open)
      continue;
    message_put (&object, "place", message_name (*voter));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&list);
}

static GVariant *
log_as_variant (struct dm_log *log, const struct dm_mirror_status *status)
{
  GVariantBuilder object = MESSAGE_OBJECT, places = MESSAGE_LIST;
  unsigned int i;

  for (i = 0; i < status->log_copies_all; i++)
    g_variant_builder_add_value (&places,
                                 copy_as_variant (&status->copies[i]));
  put_fields (&object, fields_of_log (status));
  message_put (&object, "places", g_variant_builder_end (&places));
  if (status->log_voters != 0 && status->log_copies_unopened > 0)
    message_put (&object, "unopened", unopened_as_variant (log, status));
  return g_variant_builder_end (&object);
}

static GVariant *
integrity_as_variant (const struct dm_mirror_status *status)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  if (!status->integrity)
    return message_null ();
  put_fields (&object, fields_of_checksums (status));
  return g_variant_builder_end (&object);
}

static GVariant *
problem_as_variant (const struct health_problem *problem)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "cause", g_variant_new_string (health_cause_name (problem->cause)));
  message_put (&object, "level", g_variant_new_string (health_level_name (health_cause_level (problem->cause))));
  message_put (&object, "leg", number_or_null (problem->leg));
  message_put (&object, "copy", number_or_null (problem->copy));
  message_put (&object, "text", message_string (problem->text));
  message_put (&object, "holds_wait", g_variant_new_boolean (health_cause_holds_wait (problem->cause)));
  return g_variant_builder_end (&object);
}

static GVariant *
health_as_variant (const struct dm_mirror_status *status)
{
  GVariantBuilder object = MESSAGE_OBJECT, problems = MESSAGE_LIST;
  struct health health;

  health_assess (status, &health);
  for (unsigned int i = 0; i < health.problems->len; i++)
    g_variant_builder_add_value (&problems, problem_as_variant (health_problem (&health, i)));
  message_put (&object, "level", g_variant_new_string (health_level_name (health.level)));
  message_put (&object, "complete", g_variant_new_boolean (health.complete));
  message_put (&object, "problems", g_variant_builder_end (&problems));
  health_clear (&health);
  return g_variant_builder_end (&object);
}

static GVariant *
damage_as_variant (struct dm_mirror *mirror)
{
  g_autofree struct damage_list *list = g_new (struct damage_list, 1);
  GVariantBuilder places = MESSAGE_LIST;

  dm_mirror_get_damage (mirror, list);
  for (unsigned int i = 0; i < list->n; i++) {
    const struct damage_range *range = &list->ranges[i];
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "offset", g_variant_new_uint64 (range->sector * DM_IO_SECTOR_SIZE));
    message_put (&object, "length", g_variant_new_uint64 (range->count * DM_IO_SECTOR_SIZE));
    message_put (&object, "kind", g_variant_new_string (damage_kind_name (damage_shown (range->kind))));
    message_put (&object, "exact", g_variant_new_boolean (range->exact));
    g_variant_builder_add_value (&places, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&places);
}

/* SIZE is that of the volume now. */
static GVariant *
scrub_result_as_variant (const struct scrub_result *r, uint64_t size)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  if (r->began == 0)
    return message_null ();
  if (r->ended != 0)
    size = r->size;
  message_put (&object, "began", message_time (r->began));
  message_put (&object, "ended", r->ended != 0 ? message_time (r->ended) : message_null ());
  message_put (&object, "progress",
               g_variant_new_double (floor (1000.0 * MIN (r->done, size) / size) / 10));
  message_put (&object, "differences", g_variant_new_uint64 (r->differences));
  message_put (&object, "different", g_variant_new_uint64 (r->different));
  message_put (&object, "repaired", g_variant_new_uint64 (r->repaired));
  message_put (&object, "unread", g_variant_new_uint64 (r->unread));
  return g_variant_builder_end (&object);
}

static GVariant *
numbers_as_variant (uint64_t numbers)
{
  GVariantBuilder list = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("au"));

  for (; numbers != 0; numbers &= numbers - 1)
    g_variant_builder_add (&list, "u", __builtin_ctzll (numbers));
  return g_variant_builder_end (&list);
}

static GVariant *
differences_as_variant (const struct scrub_record *record)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (const struct scrub_difference *d = record->list; d < record->list + record->n; d++) {
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "offset", g_variant_new_uint64 (d->offset));
    message_put (&object, "length", g_variant_new_uint64 (d->length));
    message_put (&object, "legs", numbers_as_variant (d->legs));
    message_put (&object, "wrong", numbers_as_variant (d->wrong));
    message_put (&object, "by_checksum", g_variant_new_boolean (d->by_sum));
    message_put (&object, "repaired", g_variant_new_boolean (d->repaired));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&list);
}

GVariant *
status_scrub_as_variant (struct volume *volume, bool findings)
{
  bool waiting;
  g_autofree struct scrub_record *r = scrub_get_record (volume_scrub (volume), &waiting);
  const uint64_t size = dm_mirror_sectors (volume_mirror (volume)) * DM_IO_SECTOR_SIZE;
  const char *state = r->state == SCRUB_PAUSED ? "paused" :
    r->state == SCRUB_NONE ? "none" : waiting ? "waiting" : "running";
  GVariantBuilder object = MESSAGE_OBJECT;

  if (!findings && !scrub_record_has_scrub (r))
    return message_null ();
  message_put (&object, "state", g_variant_new_string (state));
  message_put (&object, "rate_limit", g_variant_new_uint64 (r->rate));
  message_put (&object, "rate", g_variant_new_uint64 (scrub_rate (volume_scrub (volume))));
  message_put (&object, "repair", g_variant_new_boolean (r->repair));
  message_put (&object, "repair_from", number_or_null (r->from));
  message_put (&object, "now", scrub_result_as_variant (&r->now, size));
  message_put (&object, "last", scrub_result_as_variant (&r->last, size));
  if (findings)
    message_put (&object, "list", differences_as_variant (r));
  return g_variant_builder_end (&object);
}

static GVariant *
backups_as_variant (struct volume *volume)
{
  g_autoptr (GArray) all = backups_list (volume_backups (volume));
  GVariantBuilder list = MESSAGE_LIST;

  for (unsigned int i = 0; i < all->len; i++) {
    const struct backup_status *b = &g_array_index (all, struct backup_status, i);
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "target", message_name (b->target));
    message_put (&object, "whole", g_variant_new_boolean (b->is_whole));
    message_put (&object, "instant", b->instant != 0 ? message_time (b->instant) : message_null ());
    message_put (&object, "age", b->instant != 0 ? g_variant_new_uint64 (b->age) : message_null ());
    message_put (&object, "running", g_variant_new_boolean (b->is_running));
    message_put (&object, "failure", message_string (b->failure));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&list);
}

static GVariant *
snapshots_as_variant (struct volume *volume)
{
  AUTO_SNAPSHOTS_STATUS status = snapshots_get_status (volume_snapshots (volume));
  GVariantBuilder all = MESSAGE_OBJECT, list = MESSAGE_LIST, places = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("av"));

  for (guint i = 0; i < status.list->len; i++) {
    const struct snapshot_status *s = &g_array_index (status.list, struct snapshot_status, i);
    g_autofree char *export = g_strconcat (CATALOG_EXPORT, catalog_files (&s->entry).stem, NULL);
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "name", message_string (s->entry.name));
    message_put (&object, "id", g_variant_new_uint64 (s->entry.id));
    message_put (&object, "instant", message_time (s->entry.id * (NSEC_PER_SEC / 1000)));
    message_put (&object, "state", message_string (s->state));
    message_put (&object, "size", g_variant_new_uint64 (s->entry.sectors * DM_IO_SECTOR_SIZE));
    message_put (&object, "damaged", g_variant_new_boolean (s->entry.state == CATALOG_DAMAGED));
    message_put (&object, "copies", g_variant_new_uint64 (s->copies));
    message_put (&object, "room", s->room >= 0 ? g_variant_new_uint64 (s->room) : message_null ());
    message_put (&object, "export", message_string (export));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  for (char **location = status.locations; *location != NULL && status.list->len > 0; location++)
    g_variant_builder_add (&places, "v", message_name (*location));
  message_put (&all, "list", g_variant_builder_end (&list));
  message_put (&all, "places", g_variant_builder_end (&places));
  message_put (&all, "rollback", message_string (status.rollback));
  message_put (&all, "left", g_variant_new_uint64 (status.left));
  message_put (&all, "failure", message_string (status.failure));
  message_put (&all, "to_copy", g_variant_new_uint64 (status.to_copy));
  message_put (&all, "to_verify", g_variant_new_uint64 (status.to_verify));
  message_put (&all, "verified", g_variant_new_uint64 (status.verified));
  message_put (&all, "full", g_variant_new_boolean (status.is_full));
  message_put (&all, "revision", g_variant_new_uint64 (1));
  return g_variant_builder_end (&all);
}

static GVariant *
rebuild_as_variant (const struct volume *volume)
{
  AUTO_REBUILD_STATUS status = rebuilder_get_status (volume);
  GVariantBuilder object = MESSAGE_OBJECT;

  if (status.state == REBUILD_NONE)
    return message_null ();

  g_autofree char *text = rebuild_status_text (&status);
  message_put (&object, "state", message_string (rebuild_status_name (&status)));
  message_put (&object, "machine", message_name (status.machine));
  message_put (&object, "to", status.target != NULL ? message_name (status.target) : message_null ());
  message_put (&object, "due_in",
               status.due_at == REBUILD_NEVER ? message_null () : g_variant_new_uint64 (rebuild_status_seconds (&status)));
  message_put (&object, "text", message_string (text));
  return g_variant_builder_end (&object);
}

/* What the log records besides the members. */
static void
put_record (GVariantBuilder *object, struct volume *volume)
{
  g_autoptr (Record) record = volume_log (volume) != NULL ? dm_log_record (volume_log (volume)) : NULL;
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);
  const char *history = record_get (record, RECORD_BACKUP_HISTORY);
  GVariantBuilder list = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("av")), settings = MESSAGE_OBJECT;

  for (char **spare = spares; *spare != NULL; spare++)
    g_variant_builder_add (&list, "v", message_name (*spare));
  for (unsigned int i = 0; params_setting (i) != NULL; i++) {
    const char *value = record_get (record, record_key_of (params_setting (i)));

    if (value != NULL)
      message_put (&settings, params_setting (i), message_string (value));
  }
  message_put (object, "name", message_string (volume_name (volume)));
  message_put (object, "spares", g_variant_builder_end (&list));
  message_put (object, "settings", g_variant_builder_end (&settings));
  message_put (object, "sector_size", g_variant_new_uint64 (dm_mirror_block_size (volume_mirror (volume))));
  message_put (object, "backup_history", message_string (history != NULL ? history : ""));
}

static GVariant *
missing_features_as_variant (struct dm_log *log)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (uint32_t left = log != NULL ? DM_LOG_FEATURES & ~dm_log_features (log) : 0; left != 0; left &= left - 1) {
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "feature", g_variant_new_string (dm_log_feature_name (left & -left)));
    message_put (&object, "brings", g_variant_new_string (dm_log_feature_text (left & -left)));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&list);
}

/* LOG may be NULL. */
static GVariant *
key_as_variant (struct dm_log *log)
{
  g_auto (GStrv) voters = log != NULL ? dm_log_voter_places (log) : NULL;
  g_autofree char *user = voters != NULL && *voters != NULL ? machine_key_user (*voters) : NULL;

  return message_string (user);
}

GVariant *
status_as_variant (struct volume *volume)
{
  struct dm_mirror *mirror = volume_mirror (volume);
  struct dm_mirror_status status;
  GVariantBuilder object = MESSAGE_OBJECT;
  /* These come first, so that the health has the result of one that has just ended. */
  GVariant *scrub = status_scrub_as_variant (volume, false), *snapshots = snapshots_as_variant (volume);
  pid_t relay;

  dm_mirror_get_status (mirror, &status);
  message_put (&object, "uuid", message_string (status.uuid));
  message_put (&object, "term", g_variant_new_uint64 (volume_term (volume)));
  put_fields (&object, fields_of_volume (&status));
  message_put (&object, "missing_features", missing_features_as_variant (volume_log (volume)));
  message_put (&object, "legs", legs_as_variant (volume, &status));
  message_put (&object, "mirrored",
       g_variant_new_boolean (dm_mirror_is_in_sync (mirror)));
  message_put (&object, "writes_refused", message_string (status.refusing));
  message_put (&object, "paused", g_variant_new_boolean (dm_mirror_is_paused (mirror)));
  message_put (&object, "log", log_as_variant (volume_log (volume), &status));
  message_put (&object, "integrity", integrity_as_variant (&status));
  message_put (&object, "scrub", scrub);
  message_put (&object, "health", health_as_variant (&status));
  message_put (&object, "damage", damage_as_variant (mirror));
  put_record (&object, volume);
  message_put (&object, "rebuild", rebuild_as_variant (volume));
  message_put (&object, "backups", backups_as_variant (volume));
  message_put (&object, "snapshots", snapshots);
  message_put (&object, "version", message_string (PACKAGE_VERSION));
  message_put (&object, "key", key_as_variant (volume_log (volume)));
  message_put (&object, "run_id", message_string (run_id (volume_run (volume))));
  message_put (&object, "run_term", g_variant_new_uint64 (run_first_term (volume_run (volume))));
  message_put (&object, "device", device_as_variant (volume, &relay));
  message_put (&object, "guest", device_guest_as_variant (volume));
  message_put (&object, "clients", clients_as_variant (relay));
  dm_mirror_status_clear (&status);
  return g_variant_builder_end (&object);
}
