/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of 'dmioctl create --from' can be a leg.  Then it is read as a read-only volume, with
 * its states and checksums (L9).  The data is that of this leg: other legs only stand in for its
 * bad blocks, and only while it is in sync with them.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/machine.h"
#include "create/create-private.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"

#define READ_SECTORS UINT64_C (2048)
#define NEVER_IN_SYNC "the log beside it does not know it as a leg that has been in sync"
#define SALVAGE "say --salvage to copy it as it is"

static struct spec *
find_log_on_machine (const struct source_image *image, const struct term_report *server)
{
  const char *volume = spec_has_role (image->spec, REPLICA_LEG) ? image->spec->volume : NULL;
  g_autofree char *log = machine_log_of (image->spec->text);
  g_autofree char *what = replica_describe (&server->replica);

  if (server->replica.id == 0 && (volume == NULL || g_str_has_suffix (volume, MACHINE_BACKUP)))
    return NULL;
  if (g_str_has_prefix (server->replica.use, "log="))
    image_fail (image, "is a copy of the log of a mirror; name a leg, as in NAME" REPLICA_LEG);
  else if (server->in_use)
    image_fail (
      image,
      "a server on host %s is using it, so it may change while it is copied; stop that first",
      term_host (&server->term));
  else if (log != NULL && server->replica.id != 0)
    return spec_parse_log (log, NULL);
  else if (log != NULL && !image->salvage)
    image_fail (
      image, NEVER_IN_SYNC
      ", so any part of the volume may be old or missing; name another machine, or " SALVAGE);
  else
    image_report (
      image, "is %s; all that was written without it is given up, and nothing is verified", what);
  return NULL;
}

/* The image is read without its volume, in which it begins at the sector FIRST.  Where LOG lists a
 * block as lost, the leg has wrong data, or some that the volume never had (S7).
 */
static void
heed_damage (struct source_image *image, const struct membership *log, sector_t first)
{
  struct damage_list listed = { .n = 0 };
  const unsigned int kinds = 1U << DAMAGE_LOST | 1U << DAMAGE_SKIPPED;
  const sector_t end = first + image->region.count;
  struct damage_range d;

  if (log == NULL)
    return;
  damage_add_summary (&listed, &log->log.super.damage, log->log.volume);
  if (!damage_find (&listed, first, end - first, kinds, &d))
    return;
  if (image->salvage) {
    image_report (image,
                  "its log lists lost blocks, the first at offset %" PRIu64
                  "; the copy may have wrong data there",
                  (d.sector - first) * DM_IO_SECTOR_SIZE);
    return;
  }
  image->lost = image->lost ?: g_new0 (struct damage_list, 1);
  for (sector_t at = first; at < end && damage_find (&listed, at, end - at, kinds, &d);
       at = d.sector + d.count) {
    if (!d.exact) {
      image_fail (image, "has lost blocks, and its log does not list them exactly; name a leg "
                         "that is in sync, or " SALVAGE);
      return;
    }
    damage_add (image->lost, (struct damage_range){ d.sector - first, d.count, d.kind, true });
  }
}

/* A leg server with dir= keeps the log in the directory of the leg. */
static void
use_file_of_leg_server (struct source_image *image)
{
  g_autofree char *path = spec_canonical_path (image->spec);

  image_report (image,
                "is the file of a leg server, and is copied as it is, unverified; it may be "
                "damaged or outdated.  Its NBD URI would be read with its log and checksums");
  if (!g_str_has_suffix (path, REPLICA_LEG ".img"))
    return;

  g_autofree char *directory = g_path_get_dirname (path);
  g_autofree char *file = g_strconcat (directory, REPLICA_LOG ".img", NULL);
  g_autofree char *text = spec_quote (file, "");
  AUTO_SPEC *log = spec_parse_log (text, NULL);
  g_autoptr (Inspections) all = inspections_new ();

  heed_damage (image, inspect (all, log)->log, image->region.sector);
}

struct spec *
source_leg_find_log (struct source_image *image)
{
  const struct term_report *server = image->region.bdev->leg_server;
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree char *label = sidecar_name (image->spec, SIDECAR_REPLICA);

  if (label != NULL && sidecar_file_mode (label) != 0)
    use_file_of_leg_server (image);
  return server != NULL ? find_log_on_machine (image, server) :
                          member_find_log (all, image->spec, NULL);
}

/* If the leg IS_ALONE, no other member is opened. */
static bool
assemble (struct source_image *image, const struct spec *log, const struct membership *membership,
          bool is_alone)
{
  const struct spec *leg = image->spec;
  g_autoptr (GPtrArray) parameters = g_ptr_array_new_with_free_func (g_free);
  g_autofree char *region = spec_absolute_text (leg), *copy = spec_absolute_text (log);

  own_volume_clear (&image->source);
  image->source = (struct own_volume){ image->task, .least = G_LOG_LEVEL_MESSAGE };
  own_volume_add (parameters, "region", region);
  own_volume_add (parameters, "readonly", "yes");
  own_volume_add (parameters, "read", "first");
  if (is_alone) {
    own_volume_add (parameters, "log", copy);
    own_volume_add (parameters, "degraded", "yes");
  }
  if (membership->log.voters != 0)
    own_volume_add (parameters, "log-quorum", is_alone ? "any" : "majority");
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS && leg->is_uri && !is_alone; i++)
    if (membership->log.copies >> i & 1 && membership->log.places[i] != NULL)
      own_volume_add (parameters, "log", membership->log.places[i]);
  if (leg->is_uri)
    own_volume_add (parameters, "timeout", G_STRINGIFY (SHARED_TIMEOUT));
  return own_volume_open (&image->source, parameters);
}

/* True if the start has found that LEG has missed no write.  It may still have taken the leg out of
 * sync, as for bit rot in a sample.  A clone or an old image does not pass.
 */
static bool
is_current (struct volume *volume, const struct spec *leg)
{
  g_autofree char *id = spec_id (leg);
  const int slot = dm_mirror_find_leg (volume_mirror (volume), id);

  return slot >= 0 && dm_mirror_get_slots (volume_mirror (volume)).current_at_start & 1UL << slot;
}

/* The slot of LEG in its own LOG, or -1.  The id of its REPLICA label holds at any address (Q1). */
static int
find_slot (const struct membership *log, const struct spec *leg, uint64_t replica)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree char *id = spec_id (leg);

  if (!leg->is_uri)
    return inspection_own_slot (inspect, all, log);

  const struct identity there = identity_of_export (id, leg->sector, replica);
  FOR_EACH_SLOT (i, log)
    if (identity_is_replica (&there) && identity_is_same (&log->legs[i].identity, &there))
      return (int)i;
  FOR_EACH_SLOT (i, log)
    if (strcmp (log->log.legs[i].names.id, id) == 0)
      return (int)i;
  return -1;
}

static char *
text_of_date (uint64_t nsec)
{
  g_autoptr (GDateTime) date =
    nsec != 0 ? g_date_time_new_from_unix_local ((int64_t)(nsec / NSEC_PER_SEC)) : NULL;

  return date != NULL ? g_date_time_format (date, "%F %T") :
                        g_strdup ("a time that is not recorded");
}

/* True if a leg of LOG is among the TARGETS, and so will be overwritten. */
static bool
loses_leg (const struct source_image *image, const struct membership *log, char *const *targets)
{
  g_autoptr (Inspections) all = inspections_new ();
  bool any = false;

  for (; *targets != NULL; targets++) {
    AUTO_SPEC *target = spec_parse_region (*targets, NULL);
    AUTO_SPEC *leg = target != NULL ? inspection_expand (inspect (all, target), target) : NULL;
    const struct inspection *seen = inspect (all, leg != NULL ? leg : target);
    const struct membership *own = inspect (all, seen->own_log)->log;

    if (membership_slots_of (log, &seen->identity) == 0)
      continue;
    if (own != NULL && !image->salvage && strcmp (own->log.uuid, log->log.uuid) == 0 &&
        !log_description_knows_no_more (&own->log, &log->log))
      return image_fail (
        image, "%s may have later writes, and would be overwritten; copy from that, or " SALVAGE,
        *targets);
    any = true;
  }
  return any;
}

/* The leg that is about to be overwritten may have the only right copy of a block. */
static bool
check_undamaged (const struct source_image *image)
{
  struct volume *volume = image->source.volume;
  const sector_t size = dm_mirror_sectors (volume_mirror (volume));
  char *buffer = g_malloc (READ_SECTORS * DM_IO_SECTOR_SIZE);
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  struct volume_outcome outcome;
  bool ok = true;

  for (sector_t at = 0; ok && at < size; at += READ_SECTORS)
    ok = volume_io_read (volume, buffer, at, MIN (READ_SECTORS, size - at), &outcome);
  g_free (buffer);
  dm_mirror_get_status (volume_mirror (volume), status);
  ok = ok && status->unverified == 0;
  dm_mirror_status_clear (status);
  return ok || image_fail (image, "is damaged, and the leg that could stand in would be "
                                  "overwritten; name other places, or " SALVAGE);
}

/* Without checksums the other legs would be read instead of a leg that is write-mostly. */
static bool
may_use_others (const struct membership *log, int slot)
{
  return slot < 0 || log->log.super.sums != 0 || log->log.legs[slot].names.options == NULL ||
         strstr (log->log.legs[slot].names.options, "write-mostly") == NULL;
}

bool
source_leg_open (struct source_image *image, uint64_t replica, const struct spec *log,
                 char *const *targets)
{
  struct own_volume *own = &image->source;
  const struct spec *leg = image->spec;
  g_autoptr (Membership) membership = member_read_membership (log);
  const int slot = membership != NULL ? find_slot (membership, leg, replica) : -1;
  g_autofree char *date = text_of_date (membership != NULL ? membership->log.date : 0);
  const char *flaw = NULL;

  if (membership != NULL && record_has (membership->log.record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    flaw = "'dmioctl create' has not finished it";
  else if (membership != NULL && record_has (membership->log.record, RECORD_ROLLBACK, NULL))
    flaw = "its rollback to a snapshot has not ended";
  else if (slot >= 0 ? membership->log.super.legs[slot].is_new : leg->is_uri)
    flaw = NEVER_IN_SYNC;
  if (flaw != NULL && !image->salvage)
    return image_fail (
      image, "%s, so any part of the volume may be old or missing; name another leg, or " SALVAGE,
      flaw);
  if (membership != NULL && record_has (membership->log.record, RECORD_SNAPSHOT, NULL))
    image_report (
      image,
      "its snapshots are not copied; to keep one, name its image in the directory " POINTS_FOLDER
      " beside the leg");
  if (flaw == NULL && slot >= 0 && member_was_changed (leg, &membership->log.legs[slot]))
    flaw = "its size or time has changed since a server had it";

  const bool is_last = membership != NULL && loses_leg (image, membership, targets);

  if (!task_is_ok (image->task))
    return false;
  if (flaw == NULL && membership != NULL && !is_last && may_use_others (membership, slot) &&
      assemble (image, log, membership, false) && is_current (own->volume, leg) &&
      volume_start_jobs (own->volume, &own->error))
    return true;
  if (flaw == NULL && membership != NULL && assemble (image, log, membership, true) &&
      volume_start_jobs (own->volume, &own->error)) {
    if (is_last && !image->salvage && !check_undamaged (image))
      return false;
    image_report (image,
                  "it last took part in its mirror at %s, and it was in sync then: all that was "
                  "written later is given up",
                  date);
    return true;
  }
  if (flaw == NULL && slot >= 0 && membership->log.legs[slot].state != DM_LOG_IN_SYNC)
    image_report (
      image,
      "it last took part in its mirror at %s, and it was out of sync then: it lacks older writes, "
      "too, and may be a mixture of several times; it is copied as it is, unverified",
      date);
  else
    image_report (image, "is copied as it is, unverified, and may be damaged or outdated: %s",
                  flaw         ?:
                    own->error ?:
                                 "its copy of the log cannot be read");
  own_volume_clear (own);
  heed_damage (image, membership, 0);
  return false;
}

void
source_leg_report (const struct source_image *image)
{
  const struct own_volume *own = &image->source;
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);

  dm_mirror_get_status (volume_mirror (own->volume), status);
  for (guint i = 0;
       i < own->messages->len && (status->in_sync < status->num_legs || status->unverified > 0);
       i++)
    image_report (image, "%s", (const char *)own->messages->pdata[i]);
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (status->legs[i].wrong > 0)
      image_report (image,
                    "%" PRIu64
                    " bytes of %s do not match their checksums, and were taken from another leg; "
                    "if they were changed on purpose, copy that leg with dd instead",
                    status->legs[i].wrong, status->legs[i].name);
  if (status->unverified > 0)
    image_report (image,
                  "%" PRIu64 " bytes do not match their checksums, which may be outdated; they are "
                  "copied as they are, and may be damaged",
                  status->unverified);
  dm_mirror_status_clear (status);
}
