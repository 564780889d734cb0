/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "backup/target/archive.h"
#include "tool/backup/backup.h"
#include "tool/backup/target-name.h"
#include "tool/create/create.h"
#include "tool/disks/member.h"
#include "tool/options.h"
#include "tool/task.h"

#define NOT_CONSISTENT                                                                             \
  "%s: is a backup that is not whole: %s; use another backup, or 'dmioctl create --salvage "       \
  "--from' to copy it as it is"

struct adoption {
  struct devices *devices;
  struct location *image;
  char *path;           /* of an image with a sidecar; its log becomes a sidecar, too */
  struct location *log; /* of any other image */
  struct backup_metadata meta;
};

/* Takes no lock. */
static bool
peek (const char *text, bool verified, struct backup_header *header)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);
  struct backup_metadata meta;

  if (spec == NULL)
    return false;

  const struct io_region image = member_open_region (spec);
  const bool is_backup = backup_find (&meta, &tool_task, spec, &image);
  if (is_backup && verified)
    backup_is_consistent (&meta, &image, false);
  /* It would pass for the disk of the mirror whose label it has saved. */
  if (!is_backup && meta.leg_end != 0 && archive_find_in_enlarged (&meta))
    die ("%s: is a backup on a disk that has been enlarged; make a backup to it first, or copy it "
         "with 'dmioctl create NEW --from'",
         text);
  must (task_is_ok (&tool_task) && backup_check_unambiguous (&meta));
  *header = meta.header;
  backup_close (&meta);
  dm_bdev_close (image.bdev);
  return is_backup;
}

bool
backup_examine (const char *given)
{
  g_autofree char *text = target_name_expand (given, 0);
  struct backup_header header;

  if (!peek (text, true, &header))
    return false;
  backup_show_header (text, &header);
  return true;
}

static void
open_image (struct adoption *a, const char *text)
{
  must ((a->image = location_new (&tool_task, text, false)) != NULL);

  const struct device *dev = &a->image->dev;

  register_check_path (dev->spec);
  must (location_lock (a->image, a->devices));
  must ((backup_find (&a->meta, &tool_task, dev->spec, &dev->region) && !a->image->is_missing) ||
        task_fail (&tool_task, "%s: is no backup any more", dev->spec->text));
  must (backup_is_consistent (&a->meta, &dev->region, true) ||
        task_fail (&tool_task, NOT_CONSISTENT, dev->spec->text, backup_flaw (&a->meta.header)));
  must (target_check_unread (a->image));
}

static void
name_members (struct adoption *a, const struct mirror *mirror, struct registration *r)
{
  const struct spec *spec = a->image->dev.spec;
  g_autofree char *id = spec_id (spec);

  if (a->meta.is_sidecar) {
    a->path = spec_canonical_path (spec);
    must (clone_tidy (&tool_task, a->path));
    g_ptr_array_add (r->legs, spec_absolute_text (spec));
    return;
  }
  g_ptr_array_add (r->legs, g_strdup_printf ("%s%s,count=%" PRIu64, id,
                                             a->meta.leg_end != 0 ? ",sector=0" : "",
                                             a->meta.header.extents.volume));
  g_ptr_array_add (r->logs, spec_quote (mirror->log, ""));
  must ((a->log = location_new (&tool_task, r->logs->pdata[0], true)) != NULL);
  if (!a->log->is_missing)
    die ("%s is left of another mirror; choose another name, or move it away", mirror->log);
  must (location_make (a->log, 0) && location_take (a->log, 0));
}

/* The image becomes a backup again. */
static void
undo (void *context)
{
  struct adoption *a = context;

  if (a->log != NULL)
    location_undo (a->log);
  else
    location_remove_sidecars (a->image);
  must (location_lock (a->image, a->devices) && location_claim (a->image) &&
        backup_attach (&a->meta, a->path, &a->image->dev.region) &&
        backup_rewrite (&a->meta, BACKUP_CONSISTENT));
}

/* The backup header is erased first, so that no later backup overwrites the new volume. */
static void
adopt (const char *text, struct mirror *mirror)
{
  g_auto (Registration) r = registration_new ();
  struct adoption a = { .devices = devices_new (0, false) };

  open_image (&a, text);

  const bool has_4k_sectors = a.meta.header.flags & BACKUP_HAS_4K_SECTORS;

  name_members (&a, mirror, &r);
  must (location_claim (a.image) && backup_attach (&a.meta, a.path, &a.image->dev.region) &&
        backup_erase (&a.meta));
  location_close (a.image, a.devices);
  tool_task_add_undo (undo, &a);
  create_as_it_is (mirror, &r, has_4k_sectors);
  note ("%s is no backup any more, but the only leg of a new mirror; 'dmioctl -m %s add SPEC' adds "
        "another",
        text, mirror->name);
  register_finish (mirror, "imported");
  backup_close (&a.meta);
  g_clear_pointer (&a.log, location_free);
  location_free (a.image);
  devices_free (a.devices);
  g_free (a.path);
}

static void
warn_of_larger_sectors (const char *text, const struct backup_header *h)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);
  const bool may_differ =
    !(h->flags & BACKUP_HAS_4K_SECTORS) && !g_file_test (spec->device, G_FILE_TEST_IS_REGULAR);
  const struct dm_bdev_options how = { .flags = spec->is_uri ? 0 : DM_BDEV_DIRECT };
  struct block_device *bdev = may_differ ? inspect_open_with (spec->device, how, NULL) : NULL;

  if (bdev != NULL && dm_bdev_block_size (bdev) > DM_IO_SECTOR_SIZE)
    note (
      "%s has larger sectors than the volume had, and so has the new volume; a partition table or "
      "an XFS in it will only work in a copy that 'dmioctl create --from' makes on other legs",
      text);
  dm_bdev_close (bdev);
}

/* B8, L9. */
static void
check_stands_alone (const char *text)
{
  g_autoptr (Archive) a = archive_open (&tool_task, text);

  must (a != NULL);

  const struct backup_header *h = archive_header (a);
  const char *why =
    h->flags & BACKUP_IS_SNAPSHOT ? "is a copy of a snapshot" :
    h->flags & BACKUP_HAS_UNDO    ? "is not whole without its last point" :
    archive_entries (a)->len > 1  ? "has older points, which writes to it would spoil" :
    h->damage.n > 0               ? "has blocks that were damaged in the volume" :
                                    NULL;
  if (why != NULL)
    die ("%s: %s; copy it with 'dmioctl create NEW --from' instead", text, why);
  if (archive_is_being_read (a))
    die ("%s: " HISTORY_BEING_READ, text);
}

bool
backup_import (const char *given, const char *name)
{
  g_autofree char *text = target_name_expand (given, 0);
  struct backup_header header;

  if (!peek (text, options.dry_run, &header))
    return false;
  check_stands_alone (text);
  warn_of_larger_sectors (text, &header);
  if (name == NULL && mirror_check_name (header.name) != NULL)
    die ("%s: is a backup of a mirror without a name that dmioctl can use; give one: dmioctl "
         "import FILE NAME",
         text);

  g_autoptr (Mirror) mirror = register_reserve (name != NULL ? name : header.name);
  if (!options.dry_run)
    adopt (text, mirror);
  else if (header.state != BACKUP_CONSISTENT)
    die (NOT_CONSISTENT, text, backup_flaw (&header));
  else {
    backup_show_header (text, &header);
    note (
      "%s would be no backup any more, but the only leg of a new mirror '%s'; nothing was changed",
      text, mirror->name);
  }
  return true;
}
