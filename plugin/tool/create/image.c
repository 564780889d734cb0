/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See create/image.h.  The image goes through the volume, so that it gets its checksums at once.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "inspect/contents.h"
#include "inspect/inspect.h"
#include "inspect/mounted.h"
#include "tool/backup/verify.h"
#include "tool/die.h"
#include "tool/create/image.h"
#include "tool/disks/label.h"
#include "tool/progress.h"
#include "tool/create/source-leg.h"

/* In bytes: the smallest hole, what is read at a time, and the most zeroes of one request. */
#define BLOCK ((uint64_t)4096)
#define PIECE ((uint64_t)4 << 20)
#define MOST_ZEROES ((uint64_t)256 << 20)

/* Of a labelled disk it is the volume, as large as its log says if that can be read. */
static struct spec *
parse_image (const char *text, char **error)
{
  AUTO_SPEC *given = spec_parse_region (text, error);
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *leg = given != NULL ? member_expand (all, given) : NULL;
  const struct membership *log =
    leg != NULL && !leg->has_count ? inspect (all, inspect (all, leg)->own_log)->log : NULL;

  if (log != NULL) {
    g_autofree char *count = g_strdup_printf (",count=%" PRIu64, log->log.volume);

    spec_inherit (&leg, count, true);
  }
  return leg != NULL ? g_steal_pointer (&leg) : g_steal_pointer (&given);
}

/* If so, its label is left out. */
static bool
is_backup (struct image *image)
{
  struct backup_label label;
  const bool found = backup_label_find (&label, image->spec, &image->region);
  const char *flaw = !found && label.is_sidecar ? "its label is damaged" : NULL;

  if (found && !backup_is_whole (&label, &image->region, true))
    flaw = backup_label_flaw (&label.header);
  if (flaw != NULL && !image->salvage)
    die ("--from %s: is a backup that is not whole: %s; use another backup, or say --salvage to "
         "copy it as it is; while its mirror runs, 'dmioctl backup --full --overwrite' mends it",
         image->spec->text, flaw);
  if (flaw != NULL)
    note ("--from %s: is a backup that is not whole: %s", image->spec->text, flaw);
  if (found && !label.is_sidecar) {
    image->region.count = label.header.extents.volume;
    image->size = image->region.count * DM_IO_SECTOR_SIZE;
  }
  backup_label_close (&label);
  return found;
}

/* A backup or a leg holds whatever its volume does. */
static void
check_raw (const struct image *image)
{
  const char *format = contents_image_format (image->region.bdev, image->region.sector);

  if (format != NULL)
    die ("--from %s: is a %s image, not a raw one; make a raw copy with 'qemu-img convert -O raw', "
         "or serve it with 'qemu-nbd -r -f %s' and name that NBD URI",
         image->spec->text, format, format);

  g_autoptr (Inspections) all = inspections_new ();
  const char *overlay = inspect (all, image->spec)->medium->overlay;

  if (!image->spec->has_sector && overlay != NULL && contents_are_of_mirror (&image->region))
    die ("--from %s: was a leg, and has got %s since; to copy the whole disk as it is, add "
         ",sector=0; for the "
         "leg, first use 'dmioctl label repair --overwrite'",
         image->spec->text, overlay);
  if (!image->spec->has_sector && contents_are_of_mirror (&image->region))
    die ("--from %s: begins with the label or the log of a mirror, and not with its data; if it is "
         "the image of a disk, "
         "name the device that 'losetup --read-only --find --show' makes of it; to copy it as it "
         "is, add ,sector=0",
         image->spec->text);
}

/* Its own lock would keep the volume out. */
static void
use_volume (struct image *image, char *const *places)
{
  AUTO_SPEC *log = source_leg_find_log (image->spec, image->region.bdev, image->salvage);
  const struct dm_bdev_options options = { .flags = image->spec->is_uri ? 0 : DM_BDEV_BUFFERED };

  if (log == NULL) {
    check_raw (image);
    return;
  }
  dm_bdev_close (g_steal_pointer (&image->region.bdev));
  if (source_leg_open (&image->source, image->spec, log, places, image->salvage))
    image->size = dm_mirror_sectors (volume_mirror (image->source.volume)) * DM_IO_SECTOR_SIZE;
  else if ((image->region.bdev = inspect_open_with (image->spec->device, options, NULL)) == NULL)
    die ("--from %s: %m", image->spec->text);
}

void
image_open (struct image *image, const char *text, char *const *places, bool salvage)
{
  const struct dm_bdev_options options = { .flags = nbdev_is_uri (text) ? 0 : DM_BDEV_BUFFERED };
  g_autofree char *error = NULL, *idle = NULL, *how = NULL;
  struct block_device *bdev;
  char *why = NULL;

  image->spec = parse_image (text, &error);
  if (image->spec == NULL)
    die ("--from: %s", error);
  bdev = inspect_open_with (image->spec->device, options, &why);
  if (bdev == NULL)
    die ("--from %s: %s", text,
         why != NULL ? machine_advise (text, errno) ?: why : strerror (errno));
  image->region = contents_whole (bdev);
  image->size = bdev_size (bdev);
  if (image->spec->has_sector || image->spec->has_count) {
    if (!spec_resolve (image->spec, bdev, &image->region, &error))
      die ("--from: %s", error);
    image->size = image->region.count * DM_IO_SECTOR_SIZE;
  }
  if (bdev->endless || image->size == 0)
    die ("--from %s: %s; name a raw image", text, bdev->endless ? "has no end" : "is empty");
  how = mounted_how (image->spec, image->region.count, &idle);
  if (how != NULL)
    die ("--from %s: %s, so it may change while it is copied; end that first", text, how);
  image->holds = contents_describe (&image->region);
  image->salvage = salvage;
  if (!is_backup (image))
    use_volume (image, places);
}

void
image_close (struct image *image)
{
  dm_bdev_close (image->region.bdev);
  own_volume_clear (&image->source);
  spec_unref (image->spec);
  g_free (image->holds);
  *image = (struct image){ .spec = NULL };
}

struct copy {
  const struct image *image;
  struct volume *volume;
  bool is_zero;
  uint64_t end; /* of the image, in whole blocks unless the volume ends before */
  GArray *lost; /* uint64_t: the offsets of the blocks that no leg of the source has right */
  char **error;
};

/* DATA NULL: zeroes. */
static bool
put (const struct copy *c, const char *data, uint64_t offset, uint64_t length)
{
  struct volume_outcome outcome;

  if (data == NULL && c->is_zero)
    return true;
  return volume_io_write (c->volume, data != NULL ? DM_IO_WRITE : DM_IO_WRITE_ZEROES, 0, data,
                          offset / DM_IO_SECTOR_SIZE, length / DM_IO_SECTOR_SIZE, &outcome) ||
         refuse (c->error, "the image cannot be written to all legs, at offset %" PRIu64, offset);
}

static bool
read_source (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  struct volume_outcome outcome;

  return volume_io_read (c->image->source.volume, buffer, offset / DM_IO_SECTOR_SIZE,
                         length / DM_IO_SECTOR_SIZE, &outcome);
}

/* A block is lost, unless the source cannot be read any more at all. */
static bool
get_of_source (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  const uint64_t n = MIN (length, c->image->size - offset);

  memset (buffer + n, 0, length - n);
  if (read_source (c, buffer, offset, n))
    return true;
  for (uint64_t at = 0; at < n; at += BLOCK) {
    const uint64_t lost = offset + at;

    if (read_source (c, buffer + at, lost, MIN (BLOCK, n - at)))
      continue;
    if (!source_leg_has_damage (c->image->source.volume, lost) && !c->image->salvage)
      return refuse (c->error,
                     "--from %s: cannot be read at offset %" PRIu64
                     "; name another leg, or say --salvage to "
                     "do without what cannot be read",
                     c->image->spec->text, lost);
    memset (buffer + at, 0, MIN (BLOCK, n - at));
    g_array_append_val (c->lost, lost);
  }
  return true;
}

/* What is behind the end of the image is zero. */
static bool
get (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  const struct io_region *region = &c->image->region;
  const uint64_t whole = MAX (MIN (region->count * DM_IO_SECTOR_SIZE, offset + length), offset);
  const uint64_t tail = MIN (c->image->size, offset + length) - whole;
  bool ok;

  memset (buffer + (whole - offset), 0, length - (whole - offset));
  ok = whole == offset ||
       contents_read (region, offset / DM_IO_SECTOR_SIZE, (whole - offset) / DM_IO_SECTOR_SIZE,
                      buffer) != CONTENTS_UNREADABLE;
  if (ok && tail > 0)
    ok = region->bdev->file != NULL && pread (region->bdev->file->fd, buffer + (whole - offset),
                                              tail, (off_t)whole) == (ssize_t)tail;
  return ok || refuse (c->error, "--from %s: cannot be read at offset %" PRIu64,
                       c->image->spec->text, offset);
}

static bool
is_zero_block (const char *buffer, uint64_t at, uint64_t length)
{
  return memory_is_zero (buffer + at, MIN (BLOCK, length - at));
}

/* One request for each run of data, and of zeroes. */
static bool
copy_piece (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  if (!(c->image->source.volume != NULL ? get_of_source : get) (c, buffer, offset, length))
    return false;
  for (uint64_t begin = 0, end; begin < length; begin = end) {
    const bool zero = is_zero_block (buffer, begin, length);

    for (end = begin + BLOCK; end < length && is_zero_block (buffer, end, length) == zero;)
      end += BLOCK;
    end = MIN (end, length);
    if (!put (c, zero ? NULL : buffer + begin, offset + begin, end - begin))
      return false;
  }
  return true;
}

/* How many bytes, in whole blocks, the image says are zero from OFFSET on. */
static uint64_t
hole_at (const struct copy *c, uint64_t offset)
{
  const struct io_region *region = &c->image->region;
  struct volume *source = c->image->source.volume;
  const uint64_t size = source != NULL ? c->image->size : region->count * DM_IO_SECTOR_SIZE;
  const uint64_t most = offset < size ? MIN (size - offset, MOST_ZEROES) : 0;
  struct bdev_extent extent = { .zero = false };

  if (most == 0 ||
      (source != NULL ? volume_io_extents (source, offset / DM_IO_SECTOR_SIZE,
                                           most / DM_IO_SECTOR_SIZE, &extent, 1) :
                        bdev_extents (region->bdev, region->sector * DM_IO_SECTOR_SIZE + offset,
                                      most, &extent, 1)) < 1 ||
      !extent.zero)
    return 0;
  return MIN (extent.length, most) / BLOCK * BLOCK;
}

/* Without checksums the copy cannot remember what is lost. */
static bool
pass_on_damage (const struct copy *c)
{
  const char *const from = c->image->spec->text;
  bool are_marked = true;

  if (c->lost->len == 0)
    return true;
  for (guint i = 0; i < c->lost->len && are_marked; i++)
    are_marked = volume_spoil (c->volume, g_array_index (c->lost, uint64_t, i) / DM_IO_SECTOR_SIZE);

  g_autofree char *which =
    g_strdup_printf ("%u blocks of 4 KiB are damaged, the first at offset %" PRIu64, c->lost->len,
                     g_array_index (c->lost, uint64_t, 0));

  if (!are_marked && !c->image->salvage)
    return refuse (c->error,
                   "--from %s: %s, and only checksums can mark them in the copy; leave out "
                   "--no-integrity, or say "
                   "--salvage to get zeroes there",
                   from, which);
  note ("--from %s: %s; %s", from, which,
        are_marked ? "in the copy they cannot be read until they are written, and 'dmioctl scrub "
                     "status' lists them" :
                     "the copy has zeroes there");
  return true;
}

bool
image_copy (const struct image *image, struct volume *volume, bool is_zero, char **error)
{
  const uint64_t size = dm_mirror_sectors (volume_mirror (volume)) * DM_IO_SECTOR_SIZE;
  g_autoptr (GArray) lost = g_array_new (FALSE, FALSE, sizeof (uint64_t));
  const struct copy c = {
    image, volume, is_zero, MIN ((image->size + BLOCK - 1) / BLOCK * BLOCK, size), lost, error,
  };
  char *buffer = g_aligned_alloc (1, PIECE, BLOCK);
  bool ok = size >= image->size ||
            refuse (error, "--from %s: has %" PRIu64 " bytes, and the volume only %" PRIu64,
                    image->spec->text, image->size, size);
  struct progress bar = { stderr, .what = "copy" };

  for (uint64_t offset = 0, length; ok && offset < c.end; offset += length) {
    const uint64_t hole = hole_at (&c, offset);

    length = hole > 0 ? hole : MIN (PIECE, c.end - offset);
    if (die_is_interrupted ())
      ok = refuse (error, "interrupted");
    else
      ok = hole > 0 ? put (&c, NULL, offset, length) : copy_piece (&c, buffer, offset, length);
    progress_show (&bar, offset + length, c.end, 0);
  }
  progress_clear (&bar);
  g_aligned_free (buffer);
  if (ok && image->source.volume != NULL)
    source_leg_report (&image->source, image->spec);
  return ok && pass_on_damage (&c);
}
