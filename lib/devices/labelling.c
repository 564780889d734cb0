/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "devices/labelling.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"

#define MIB ((sector_t)2048)
/* Labelling overwrites so much at the start of a disk. */
#define HEAD_SECTORS (4 * MIB)

/* What a disk had at its ends. */
struct undo {
  struct spec *disk;
  struct disk_label label;
  char *ends[2];
};

static bool
is_whole (const struct spec *spec)
{
  return !spec->has_sector && !(spec->is_log && spec->has_count);
}

bool
labelling_is_whole_disk (const struct inspection *seen, const struct spec *spec)
{
  return is_whole (spec) && inspection_is (seen, LOCATION_DISK);
}

static bool
has_disk (const struct command_context *cmd)
{
  return cmd != NULL && cmd->label[0] != '\0';
}

struct permit
labelling_permit (const struct inspection *seen, const struct spec *spec, bool labels_disks,
                  const struct command_context *cmd)
{
  struct permit permit = permit_of_user (seen);

  permit.is_no_disk |= labels_disks && is_whole (spec);
  if (has_disk (cmd))
    permit.seen = identity_of_label (cmd->label);
  return permit;
}

bool
labelling_is_other_disk (const struct inspection *seen, const struct command_context *cmd)
{
  return has_disk (cmd) && strcmp (seen->medium->label.id, cmd->label) != 0;
}

/*----------------------------------------------------------------------
 * Writing
 */

/* The head for 0, the tail for 1. */
static struct io_region
end_of (struct block_device *bdev, unsigned int which)
{
  const sector_t size = contents_whole (bdev).count;
  const sector_t count = MIN (size, which == 0 ? HEAD_SECTORS : CONTENTS_END_SECTORS);

  return (struct io_region){ bdev, which == 0 ? 0 : size - count, count };
}

/* Returns 0 or an errno. */
static int
request (struct io_region where, enum dm_io_op op, void *data)
{
  struct dm_io_result result = { .error = EINVAL };
  const struct dm_io_request r = {
    .op = op,
    .mem = { .type = DM_IO_VM, .length = DM_IO_UNCHECKED, .ptr.vm = data },
    .results = &result,
  };

  return dm_io (&r, 1, &where, NULL) == 0 ? 0 : result.error;
}

static bool
transfer (struct io_region where, int rw, void *data)
{
  return request (where, rw == READ ? DM_IO_READ : DM_IO_WRITE, data) == 0;
}

static int
flush (struct block_device *bdev)
{
  return request (contents_whole (bdev), DM_IO_FLUSH, NULL);
}

bool
labelling_clear (struct block_device *bdev)
{
  char *zeroes = g_malloc0 (HEAD_SECTORS * DM_IO_SECTOR_SIZE);
  const bool ok =
    transfer (end_of (bdev, 1), WRITE, zeroes) && transfer (end_of (bdev, 0), WRITE, zeroes);

  g_free (zeroes);
  return ok && flush (bdev) == 0;
}

bool
labelling_write_text (struct block_device *bdev, const char *text)
{
  const sector_t most = DISK_LABEL_SECOND_SECTOR - DISK_LABEL_SCRUB_SECTOR;
  const sector_t count =
    (strlen (text) / DISK_LABEL_BYTES + 1) * (DISK_LABEL_BYTES / DM_IO_SECTOR_SIZE);
  char *blocks = g_malloc0 (count * DM_IO_SECTOR_SIZE);

  g_stpcpy (blocks, text);

  const bool ok =
    count <= most &&
    transfer ((struct io_region){ bdev, DISK_LABEL_SCRUB_SECTOR, count }, WRITE, blocks);

  g_free (blocks);
  return ok && flush (bdev) == 0;
}

bool
labelling_has_room (struct block_device *bdev, const struct disk_label *label, sector_t volume)
{
  return dm_bdev_sectors (bdev) >= label->data_sector +
                                     (label->flags & DISK_LABEL_NO_LEG ? 0 : volume) +
                                     disk_label_tail (label);
}

static int
repair_part (struct block_device *bdev, struct disk_label_part *part, const char **wrong)
{
  const struct io_region where = { bdev, part->sector, part->count };
  const size_t bytes = where.count * DM_IO_SECTOR_SIZE;
  char *found = g_malloc (bytes);

  /* The cache may still have a repair whose flush has failed. */
  bdev_uncache (bdev, where.sector * DM_IO_SECTOR_SIZE, bytes);

  int error = request (where, DM_IO_READ, found);
  const bool is_right = error == 0 && memcmp (found, part->data, bytes) == 0;

  g_free (found);
  if (is_right || error == ETIMEDOUT)
    return error;
  *wrong = part->name;
  error = request (where, DM_IO_WRITE, part->data);
  return error != 0 ? error : flush (bdev);
}

/* The first copy of the disk label is written last, since it makes the disk a labelled one. */
int
labelling_repair (struct block_device *bdev, const struct disk_label *label, bool is_complete,
                  const char **wrong)
{
  g_autofree struct disk_label_part *parts =
    disk_label_encode (label, is_complete, dm_bdev_sectors (bdev), dm_bdev_block_size (bdev));
  int last_error = 0;

  *wrong = NULL;
  for (unsigned int i = DISK_LABEL_PARTS; last_error != ETIMEDOUT && i-- > 0;) {
    const int error = parts[i].count != 0 ? repair_part (bdev, &parts[i], wrong) : 0;

    last_error = error != 0 ? error : last_error;
  }
  return last_error;
}

static void
free_undo (void *data)
{
  struct undo *u = data;

  spec_unref (u->disk);
  g_free (u->ends[0]);
  g_free (u->ends[1]);
  g_free (u);
}

static struct spec *
part_of (const struct spec *disk, const struct disk_label *label)
{
  return inspection_expand (&(struct inspection){ .medium = &(struct medium){ .label = *label } },
                            disk);
}

static bool
fits (const struct device *d, const struct disk_label *label, sector_t volume, char **error)
{
  const sector_t size = dm_bdev_sectors (d->region.bdev);
  const sector_t leg = disk_label_leg_sectors (label, size);

  if (d->spec->is_log)
    return label->data_sector >= 2 * HEAD_SECTORS ||
           spec_refuse (error, d->spec, "is too small for a label; name a larger disk, or a file");
  if (volume != 0)
    return leg >= volume ||
           spec_refuse (error, d->spec,
                        "has %" PRIu64 " bytes, and needs %" PRIu64 " for the volume with label, "
                        "log and checksums; name a larger disk",
                        size * DM_IO_SECTOR_SIZE,
                        (label->data_sector + volume) * DM_IO_SECTOR_SIZE);
  return disk_label_volume_sectors (leg) > 0 ||
         spec_refuse (error, d->spec,
                      "%s is too small: label, log and checksums take its first %" PRIu64
                      " MiB; name "
                      "a larger disk, or a file",
                      d->spec->absolute, label->data_sector / MIB);
}

static struct disk_label
choose_label (const struct device *d, sector_t volume, bool is_complete)
{
  return disk_label_new (dm_bdev_sectors (d->region.bdev), d->spec->is_log ? 0 : volume,
                         (is_complete ? DISK_LABEL_GPT : 0) |
                           (d->spec->is_log ? DISK_LABEL_NO_LEG : 0));
}

/* D is the whole disk.  Returns the leg or the copy of the log on it. */
static struct spec *
write_label (struct labelling *l, const struct device *d, const struct disk_label *label,
             bool is_complete, char **error)
{
  struct block_device *bdev = d->region.bdev;
  struct undo *u = g_new (struct undo, 1);
  const char *wrong;

  *u = (struct undo){ spec_of_path (d->spec->absolute, false), .label = *label };
  for (unsigned int i = 0; i < 2; i++) {
    u->ends[i] = g_malloc (end_of (bdev, i).count * DM_IO_SECTOR_SIZE);
    if (!transfer (end_of (bdev, i), READ, u->ends[i])) {
      free_undo (u);
      spec_refuse (error, d->spec, "%s cannot be read; name another disk", d->spec->absolute);
      return NULL;
    }
  }
  if (l->undo == NULL)
    l->undo = g_ptr_array_new_with_free_func (free_undo);
  g_ptr_array_add (l->undo, u);
  if (labelling_clear (bdev) &&
      (!l->is_unfinished || labelling_write_text (bdev, DISK_LABEL_UNFINISHED)) &&
      labelling_repair (bdev, label, is_complete, &wrong) == 0)
    return part_of (d->spec, label);
  spec_refuse (error, d->spec, "%s cannot be written; name another disk", d->spec->absolute);
  return NULL;
}

/* Restore both ends of the disk, but only if it has the new disk label. */
static bool
undo (const struct undo *u, char **error)
{
  const struct identity identity = identity_of_label (u->label.id);
  const struct permit permit = { .recorded = identity, .seen = identity };
  AUTO_SPEC *part = spec_log_on (u->disk, DISK_LABEL_LOG_SECTOR, MIB);
  struct block_device *bdev =
    write_gate_open (part, &permit, &(struct dm_bdev_options){ 0 }, error);
  const bool ok =
    bdev != NULL && ((transfer (end_of (bdev, 1), WRITE, u->ends[1]) &&
                      transfer (end_of (bdev, 0), WRITE, u->ends[0]) && flush (bdev) == 0) ||
                     refuse (error, "it cannot be written"));

  dm_bdev_close (bdev);
  return ok;
}

void
labelling_end (struct labelling *l, bool kept, const struct volume_owner *owner)
{
  for (unsigned int i = 0; !kept && l->undo != NULL && i < l->undo->len; i++) {
    const struct undo *u = l->undo->pdata[i];
    g_autofree char *why = NULL;

    if (!undo (u, &why))
      owner_error (owner, "%s keeps the label that it has just got: %s", u->disk->absolute, why);
  }
  g_clear_pointer (&l->undo, g_ptr_array_unref);
  g_clear_pointer (&l->lost, g_free);
}

/*----------------------------------------------------------------------
 * New members
 */

/* The leg will begin after the disk label, so the disk's contents cannot become the volume. */
static bool
is_empty (const struct device *d, char **error)
{
  const struct io_region head = end_of (d->region.bdev, 0);
  g_autofree char *holds = contents_describe (&d->region);

  return overwrite_is_unused (d, NULL, error) &&
         ((holds == NULL && contents_are_blank (&head)) ||
          spec_refuse (error, d->spec,
                       "holds %s, which a label would overwrite; if that may be lost, use 'dmioctl "
                       "create --overwrite'",
                       holds != NULL ? holds : "data"));
}

/* All are checked, and stay locked, before the first is written. */
bool
labelling_first (struct labelling *l, struct devices *devices, struct spec **specs, unsigned int n,
                 sector_t volume, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  struct device *disks[DM_IO_MAX_REGIONS] = { NULL };
  struct disk_label labels[DM_IO_MAX_REGIONS];

  for (unsigned int i = 0; i < n && *error == NULL; i++) {
    const struct inspection *seen = inspect (all, specs[i]);

    if (labelling_is_whole_disk (seen, specs[i]) && seen->medium->label.id[0] == '\0' &&
        (disks[i] = devices_try (devices, specs[i], permit_of_user (seen), error)) != NULL) {
      labels[i] = choose_label (disks[i], volume, true);
      if (is_empty (disks[i], error))
        fits (disks[i], &labels[i], volume, error);
    }
  }
  for (unsigned int i = 0; i < n; i++) {
    struct spec *part = disks[i] != NULL && *error == NULL ?
                          write_label (l, disks[i], &labels[i], true, error) :
                          NULL;

    if (disks[i] != NULL)
      devices_drop (devices, disks[i]);
    if (part != NULL) {
      spec_unref (specs[i]);
      specs[i] = part;
    }
  }
  return *error == NULL;
}

/* What the log knows of a labelled disk. */
struct known_disk {
  int slot;                     /* of the leg that has its label, or -1 */
  const struct inspection *leg; /* what is at the location of that leg */
  bool is_at_leg;
  enum record_hardware hardware;
};

static struct known_disk
look_up (struct inspections *all, const struct membership *log, const struct inspection *seen)
{
  const int slot = g_bit_nth_lsf (membership_slots_of (log, &seen->identity), -1);
  const struct inspection *leg = inspect (all, slot >= 0 ? log->legs[slot].place : NULL);

  return (struct known_disk){ slot, leg, inspections_share_medium (leg, seen),
                              record_hardware (log->log.record, seen->identity.text,
                                               identity_text (&seen->medium->hardware)) };
}

/* With a current log, a disk passes for the member whose label it has.  So it must be that member,
 * or else have a label that no leg can have.
 */
static bool
may_hold_log (const struct known_disk *k, const struct inspection *seen)
{
  if (k->hardware == HARDWARE_OTHER)
    return false;
  return k->slot >= 0 ? k->is_at_leg || k->hardware == HARDWARE_SAME :
                        (seen->medium->label.flags & DISK_LABEL_NO_LEG) != 0;
}

static bool
is_image_of_disk (const struct inspection *seen)
{
  struct block_device *bdev =
    inspection_is (seen, LOCATION_FILE) ? inspect_open (seen->medium->path, NULL).bdev : NULL;
  struct disk_label label;
  const bool is = bdev != NULL && inspect_label (bdev, &label);

  dm_bdev_close (bdev);
  return is;
}

bool
labelling_allows_log (struct dm_log *log, const struct spec *spec, char **error)
{
  if (spec == NULL || spec->is_uri || spec->sector != DISK_LABEL_LOG_SECTOR)
    return true;

  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (Membership) membership = membership_of_log (log);
  const struct inspection *seen = inspect (all, spec);
  const struct known_disk k = look_up (all, membership, seen);

  return (seen->identity.kind == IDENTITY_LABEL ? may_hold_log (&k, seen) :
                                                  !is_image_of_disk (seen)) ||
         spec_refuse (
           error, spec,
           "would pass for the disk whose label it has; name the whole disk, or a new file");
}

/* True if the disk that SEEN is a clone of is there, too. */
static bool
has_original (struct inspections *all, const struct membership *log, const struct inspection *seen)
{
  const GPtrArray *disks = inspect_disks (all);

  for (guint i = 0; i < disks->len; i++) {
    const struct medium *m = inspect (all, disks->pdata[i])->medium;

    if (strcmp (m->label.id, seen->medium->label.id) == 0 &&
        record_hardware (log->log.record, seen->identity.text, identity_text (&m->hardware)) ==
          HARDWARE_SAME)
      return true;
  }
  return false;
}

/* True if the disk of PART can keep its disk label: PART is a leg of LOG, or it is large enough and
 * has no log that could belong to another mirror.
 */
static bool
keeps_label (struct inspections *all, struct dm_log *log, const struct spec *part)
{
  const struct inspection *seen = inspect (all, part);
  const struct membership *own = (part->is_log ? seen : inspect (all, seen->own_log))->log;
  g_autoptr (Membership) membership = membership_of_log (log);
  const struct known_disk k = look_up (all, membership, seen);

  if (part->is_log)
    return seen->medium->overlay == NULL && may_hold_log (&k, seen) &&
           (seen->medium->label.flags & DISK_LABEL_NO_LEG || own != NULL);
  if (k.slot >= 0) /* unless it is a clone of a leg that is there */
    return membership->log.legs[k.slot].state != DM_LOG_IN_SYNC || k.is_at_leg ||
           k.hardware == HARDWARE_SAME || !identity_is_same (&k.leg->identity, &seen->identity);
  if (k.hardware == HARDWARE_OTHER && has_original (all, membership, seen))
    return false;
  return (own == NULL && seen->medium->overlay == NULL &&
          disk_label_leg_sectors (&seen->medium->label, seen->medium->sectors) >=
            membership->log.volume &&
          seen->medium->label.data_sector >=
            DISK_LABEL_LOG_SECTOR + sidecar_area_sectors (membership->log.volume));
}

struct spec *
labelling_add (struct labelling *l, struct devices *devices, struct dm_log *log, struct spec *spec,
               struct command_context *cmd, char **error)
{
  const bool is_complete = dm_log_features (log) & DM_LOG_DISK_LABELS;
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, spec);
  AUTO_SPEC *part = inspection_expand (seen, spec);

  if (part != NULL && (seen->medium->overlay == NULL || !cmd->overwrite) &&
      keeps_label (all, log, part)) {
    g_strlcpy (cmd->label, seen->medium->label.id, sizeof cmd->label);
    return g_steal_pointer (&part);
  }

  g_autoptr (Membership) membership = membership_of_log (log);
  const struct inspection *leg = inspect (all, part);

  if (!cmd->overwrite &&
      inspection_is_of_copy (leg, inspect (all, leg->own_log)->log, membership)) {
    spec_refuse (error, spec,
                 OF_COPY "; name another disk, or say --overwrite if what it holds may be lost");
    return NULL;
  }

  struct device *d = devices_try (devices, spec, permit_of_user (seen), error);

  if (d == NULL)
    return NULL;

  const struct disk_label label = choose_label (d, dm_log_volume (log), is_complete);
  /* On a former member, the log that is there decides whether the user is asked. */
  const bool has_old_log = part != NULL && leg->log != NULL && seen->medium->overlay == NULL &&
                           membership_slots_of (membership, &leg->identity) == 0;
  const struct device old_log = {
    .spec = part, .region = { d->region.bdev, DISK_LABEL_LOG_SECTOR, has_old_log ? part->count : 0 }
  };
  g_autofree char *lost = NULL;
  const bool ok =
    fits (d, &label, dm_log_volume (log), error) &&
    (spec->is_log ? overwrite_may_add_copy (has_old_log ? &old_log : d, log, cmd, &lost, error) :
                    overwrite_may_add_leg (d, NULL, log, cmd, &lost, error));
  struct spec *made = ok ? write_label (l, d, &label, is_complete, error) : NULL;

  devices_drop (devices, d);
  g_strlcpy (cmd->label, label.id, sizeof cmd->label);
  if (ok)
    l->lost = g_steal_pointer (&lost);
  return made;
}
