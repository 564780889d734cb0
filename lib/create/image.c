/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out what the image of --from is, and opens it. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/target/archive.h"
#include "cluster/machine.h"
#include "create/create-private.h"
#include "inspect/contents.h"
#include "inspect/mounted.h"

/* A labelled disk stands for the volume on it, which is as large as its log says, if readable. */
static struct spec *
parse_image (const struct task *task, const char *text, char **error)
{
  AUTO_SPEC *given = spec_parse_region (text, error);
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *leg = given != NULL ? member_expand (all, given) : NULL;
  struct backup_header header;

  /* The backup of a volume that holds such a disk. */
  if (leg != NULL && archive_peek (task, text, &header, error))
    return g_steal_pointer (&given);
  if (*error != NULL)
    return NULL;

  const struct membership *log =
    leg != NULL && !leg->has_count ? inspect (all, inspect (all, leg)->own_log)->log : NULL;

  if (log != NULL) {
    g_autofree char *count = g_strdup_printf (",count=%" PRIu64, log->log.volume);

    spec_inherit (&leg, count, true);
  }
  return leg != NULL ? g_steal_pointer (&leg) : g_steal_pointer (&given);
}

static bool
use_point (struct source_image *image, struct point *point)
{
  image->point = point;
  image->size = point != NULL ? point_size (point) : 0;
  image->has_4k_sectors = point != NULL && point->label.header.flags & BACKUP_HAS_4K_SECTORS;
  return point != NULL;
}

/* The spec is that of the backup, so that it cannot become a leg of its own copy. */
bool
source_image_of_point (struct source_image *image, const char *text, struct point *point)
{
  return use_point (image, point) &&
         (image->spec = spec_parse_region (text, &image->task->error)) != NULL;
}

/* A process opens each export only once. */
static bool
use_archive (struct source_image *image, const char *text)
{
  dm_bdev_close (g_steal_pointer (&image->region.bdev));
  if (!use_point (image, archive_open_point (image->task, text)))
    return false;
  image->region = archive_target (image->point);
  return true;
}

/* True if the image is a backup that may be copied.  Its metadata is left out. */
static bool
use_backup (struct source_image *image)
{
  struct backup_metadata meta;
  const bool found = backup_find (&meta, image->task, image->spec, &image->region);
  const char *flaw =
    !found && history_has_lost_label (&meta) ? "its label is damaged or missing" : NULL;
  const bool is_interrupted =
    found && meta.header.flags & BACKUP_HAS_UNDO && meta.header.state != BACKUP_CHANGED;

  if (found && !backup_is_consistent (&meta, &image->region, true))
    flaw = backup_flaw (&meta.header);

  bool is_enlarged = !found && archive_find_in_enlarged (&meta);

  if (is_enlarged && image->salvage && meta.leg_end == 0) {
    image_report (image, "is a backup on a disk that has been enlarged, and is copied as it is");
    is_enlarged = false;
  }
  backup_close (&meta);
  if (task_is_ok (image->task) && (is_interrupted || is_enlarged || (found && flaw == NULL)))
    return use_archive (image, image->spec->text);
  if (flaw != NULL && (!image->salvage || !task_is_ok (image->task)))
    return image_fail (image,
                       "is a backup that is not whole: %s; name a point of 'dmioctl backup list' "
                       "as TARGET@POINT, or say --salvage to copy it as it is; while its mirror "
                       "runs, 'dmioctl backup --full --overwrite' mends it",
                       flaw);
  if (flaw != NULL)
    image_report (image, "is a backup that is not whole: %s", flaw);
  image->has_4k_sectors = found && meta.header.flags & BACKUP_HAS_4K_SECTORS;
  if (found && !meta.is_sidecar) {
    image->region.count = meta.header.extents.volume;
    image->size = image->region.count * DM_IO_SECTOR_SIZE;
  }
  return found;
}

/* Not for a backup or a leg, which holds whatever its volume does. */
static bool
check_raw (const struct source_image *image)
{
  const char *format = contents_image_format (image->region.bdev, image->region.sector);

  if (format != NULL)
    return image_fail (image,
                       "is a %s image, not a raw one; make a raw copy with 'qemu-img convert -O "
                       "raw', or serve it with 'qemu-nbd -r -f %s' and name that NBD URI",
                       format, format);
  if (image->spec->has_sector || !contents_are_of_mirror (&image->region))
    return true;

  g_autoptr (Inspections) all = inspections_new ();
  const char *overlay = inspect (all, image->spec)->medium->overlay;

  if (overlay != NULL)
    return image_fail (image,
                       "was a leg, and has got %s since; to copy the whole disk as it is, add "
                       ",sector=0; for the leg, first use 'dmioctl label repair --overwrite'",
                       overlay);
  return image_fail (image,
                     "begins with the label or the log of a mirror, and not with its data; if it "
                     "is the image of a disk, name the device that 'losetup --read-only --find "
                     "--show' makes of it; to copy it as it is, add ,sector=0");
}

static bool
open_locked (struct source_image *image, char **why)
{
  const struct dm_bdev_options options = { .flags = image->spec->is_uri ? 0 : DM_BDEV_BUFFERED };

  image->region.bdev = inspect_open_with (image->spec->device, options, why);
  return image->region.bdev != NULL;
}

/* A leg is closed first, since our own lock would keep its volume out. */
static bool
use_leg_or_raw (struct source_image *image, char *const *targets)
{
  AUTO_SPEC *log = source_leg_find_log (image);

  image->is_raw = log == NULL;
  if (log == NULL)
    return task_is_ok (image->task) && check_raw (image);

  const struct term_report *server = image->region.bdev->leg_server;
  const uint64_t replica = server != NULL ? server->replica.id : 0;
  dm_bdev_close (g_steal_pointer (&image->region.bdev));
  if (!source_leg_open (image, replica, log, targets))
    return task_is_ok (image->task) && (open_locked (image, NULL) || image_fail (image, "%m"));
  image->size = dm_mirror_sectors (volume_mirror (image->source.volume)) * DM_IO_SECTOR_SIZE;
  image->has_4k_sectors =
    dm_mirror_block_size (volume_mirror (image->source.volume)) == DM_IO_PAGE_SIZE;
  return true;
}

bool
source_image_open (struct source_image *image, const char *text, char *const *targets)
{
  struct task *task = image->task;
  g_autofree char *error = NULL, *idle = NULL, *how = NULL;

  if (archive_find_at (text) != NULL) {
    g_autofree char *target = g_strndup (text, archive_find_at (text) - text);

    return use_archive (image, text) && source_image_of_point (image, target, image->point);
  }
  image->spec = parse_image (task, text, &error);
  if (image->spec == NULL)
    return task_fail (task, "--from: %s", error);
  if (!open_locked (image, &error)) {
    how = error != NULL ? machine_advise (text, errno) : NULL;
    return task_fail (task, "--from %s: %s", text, how ?: error ?: strerror (errno));
  }

  struct block_device *bdev = image->region.bdev;

  image->region = contents_whole (bdev);
  image->size = bdev_size (bdev);
  if (image->spec->has_sector || image->spec->has_count) {
    if (!spec_resolve (image->spec, bdev, &image->region, &error))
      return task_fail (task, "--from: %s", error);
    image->size = image->region.count * DM_IO_SECTOR_SIZE;
  }
  if (bdev->endless || image->size == 0)
    return task_fail (task, "--from %s: %s; name a raw image", text,
                      bdev->endless ? "has no end" : "is empty");
  how = mounted_how (image->spec, image->region.count, &idle);
  if (how != NULL)
    return task_fail (task, "--from %s: %s, so it may change while it is copied; end that first",
                      text, how);
  image->holds = contents_describe (&image->region);
  return use_backup (image) || (task_is_ok (task) && use_leg_or_raw (image, targets));
}

void
source_image_close (struct source_image *image)
{
  if (image->point == NULL)
    dm_bdev_close (image->region.bdev);
  own_volume_clear (&image->source);
  g_clear_pointer (&image->point, point_free);
  spec_unref (image->spec);
  g_free (image->holds);
  g_free (image->lost);
}
