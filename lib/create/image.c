/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of --from is written through the volume, so that it gets its checksums at once. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "backup/target/archive.h"
#include "base/memory.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "create/create-private.h"
#include "inspect/contents.h"
#include "inspect/mounted.h"

/* In bytes: the smallest hole, what is read at a time, and the most zeroes of one request. */
#define BLOCK ((uint64_t)4096)
#define READ_BYTES ((uint64_t)4 << 20)
#define MOST_ZEROES ((uint64_t)256 << 20)

/* A labelled disk stands for the volume on it, which is as large as its log says, if readable. */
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
    !found && (meta.is_sidecar ||
               backup_header_read (&image->region, false, &meta.header) == BACKUP_DAMAGED ||
               (machine_is_backup (image->spec) && !image->spec->has_count &&
                !backup_is_replica (&image->region))) ?
      "its label is damaged" :
      NULL;

  const bool is_interrupted =
    found && meta.header.flags & BACKUP_HAS_UNDO && meta.header.state != BACKUP_CHANGED;

  if (found && !backup_is_consistent (&meta, &image->region, true))
    flaw = backup_flaw (&meta.header);
  backup_close (&meta);
  if (task_is_ok (image->task) && (is_interrupted || (found && flaw == NULL)))
    return use_archive (image, image->spec->text);
  if (flaw != NULL && (!image->salvage || !task_is_ok (image->task)))
    return image_fail (
      image,
      "is a backup that is not whole: %s; use another backup, or say --salvage to copy it as it "
      "is; while its mirror runs, 'dmioctl backup --full --overwrite' mends it",
      flaw);
  if (flaw != NULL)
    image_report (image, "is a backup that is not whole: %s", flaw);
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
  image->spec = parse_image (text, &error);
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

struct copy {
  const struct source_image *image;
  struct volume *volume;
  bool is_zero;
  uint64_t end;        /* of the image, in whole blocks unless the volume ends before */
  uint64_t *label_end; /* of the last block that is not zero, if that is a backup header; else 0 */
  GArray *lost;        /* uint64_t: the offsets of the blocks that no leg of the source has right */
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
         task_fail (c->image->task, "the image cannot be written to all legs, at offset %" PRIu64,
                    offset);
}

/* What is behind the end of the image is zero. */
static bool
read_region (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  const struct io_region *region = &c->image->region;
  const uint64_t whole = MAX (MIN (region->count * DM_IO_SECTOR_SIZE, offset + length), offset);
  const uint64_t tail = MIN (c->image->size, offset + length) - whole;
  const enum contents_read read = contents_read (region, offset / DM_IO_SECTOR_SIZE,
                                                 (whole - offset) / DM_IO_SECTOR_SIZE, buffer);
  const uint64_t filled = read == CONTENTS_DATA ? whole - offset : 0;
  bool ok = read != CONTENTS_UNREADABLE;

  memset (buffer + filled, 0, length - filled);
  if (ok && tail > 0)
    ok = region->bdev->file != NULL && pread (region->bdev->file->fd, buffer + (whole - offset),
                                              tail, (off_t)whole) == (ssize_t)tail;
  return ok;
}

/* How many of these bytes come before the first that is in image->lost. */
static uint64_t
count_sound (const struct source_image *image, uint64_t offset, uint64_t length)
{
  struct damage_range d;

  return image->lost != NULL && damage_find (image->lost, offset / DM_IO_SECTOR_SIZE,
                                             length / DM_IO_SECTOR_SIZE, DAMAGE_ANY, &d) ?
           d.sector * DM_IO_SECTOR_SIZE - offset :
           length;
}

static bool
read_source (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  const uint64_t n = MIN (length, c->image->size - offset);
  struct volume_outcome outcome;

  if (c->image->source.volume == NULL)
    return count_sound (c->image, offset, length) == length &&
           read_region (c, buffer, offset, length);
  memset (buffer + n, 0, length - n);
  return volume_io_read (c->image->source.volume, buffer, offset / DM_IO_SECTOR_SIZE,
                         n / DM_IO_SECTOR_SIZE, &outcome);
}

static bool
is_listed_as_damaged (const struct source_image *image, uint64_t offset)
{
  if (image->source.volume == NULL)
    return count_sound (image, offset, BLOCK) < BLOCK;

  g_autofree struct damage_list *list = g_new (struct damage_list, 1);
  struct damage_range found;

  dm_mirror_get_damage (volume_mirror (image->source.volume), list);
  return damage_find (list, offset / DM_IO_SECTOR_SIZE, 1, DAMAGE_ANY, &found);
}

/* An unreadable block counts as lost if the source lists it as damaged, or with --salvage. */
static bool
get (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  if (read_source (c, buffer, offset, length))
    return true;
  for (uint64_t at = 0; at < length; at += BLOCK) {
    const uint64_t lost = offset + at, n = MIN (BLOCK, length - at);

    if (!task_may_continue (c->image->task))
      return false;
    if (read_source (c, buffer + at, lost, n))
      continue;
    if (!is_listed_as_damaged (c->image, lost) && !c->image->salvage)
      return image_fail (c->image,
                         "cannot be read at offset %" PRIu64
                         "; name another %s, or say --salvage to do without what cannot be read",
                         lost, c->image->is_raw ? "image" : "leg");
    memset (buffer + at, 0, n);
    g_array_append_val (c->lost, lost);
  }
  return true;
}

/* What the label lists was damaged in the volume (L9).  --salvage takes all as it is. */
static bool
get_from_point (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  struct point *p = c->image->point;
  const struct extents extents = p->label.header.extents;
  const uint64_t end = MIN (offset + length, c->image->size), unit = extents_offset (extents, 1);

  memset (buffer, 0, length);
  for (uint64_t first = offset; first < end; first += unit) {
    const int err = point_get (p, first / unit, buffer + (first - offset));

    const bool is_damaged = err == EBADMSG || err == EHOSTDOWN;
    if (err != 0 && (!is_damaged || !c->image->salvage))
      return image_fail (c->image, "cannot be read at offset %" PRIu64 ": %s; name another point%s",
                         first, folder_strerror (err),
                         is_damaged ? ", or say --salvage to copy it as it is" : "");
    for (uint64_t at = first; at < MIN (first + unit, end); at += BLOCK)
      if (err != 0 || backup_damage_count (&p->label.header.damage, at / DM_IO_SECTOR_SIZE, 1) > 0)
        g_array_append_val (c->lost, at);
  }
  return true;
}

static bool
is_zero_block (const char *buffer, uint64_t at, uint64_t length)
{
  return memory_is_zero (buffer + at, MIN (BLOCK, length - at));
}

static bool
ends_backup (const char *block, uint64_t end)
{
  struct backup_header h;

  return backup_header_decode (block, &h) == BACKUP_FOUND && h.mtime == 0 &&
         !(h.flags & BACKUP_IS_SNAPSHOT) && backup_least_bytes (h.extents) <= end;
}

/* One request for each run of data, and of zeroes. */
static bool
copy_range (const struct copy *c, char *buffer, uint64_t offset, uint64_t length)
{
  if (!(c->image->point != NULL ? get_from_point : get) (c, buffer, offset, length))
    return false;
  for (uint64_t begin = 0, end; begin < length; begin = end) {
    const bool zero = is_zero_block (buffer, begin, length);

    for (end = begin + BLOCK; end < length && is_zero_block (buffer, end, length) == zero;)
      end += BLOCK;
    end = MIN (end, length);
    if (!zero)
      *c->label_end =
        end % BLOCK == 0 && ends_backup (buffer + end - BLOCK, offset + end) ? offset + end : 0;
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

  if (c->image->point != NULL) {
    extent = point_extent (c->image->point, MIN (c->end - offset, MOST_ZEROES), offset);
    return extent.zero ? extent.length : 0;
  }
  if (most == 0 ||
      (source != NULL ? volume_io_extents (source, offset / DM_IO_SECTOR_SIZE,
                                           most / DM_IO_SECTOR_SIZE, &extent, 1) :
                        bdev_extents (region->bdev, region->sector * DM_IO_SECTOR_SIZE + offset,
                                      most, &extent, 1)) < 1 ||
      !extent.zero)
    return 0;
  return count_sound (c->image, offset, MIN (extent.length, most)) / BLOCK * BLOCK;
}

/* Without checksums the copy cannot remember what is lost. */
static bool
pass_on_damage (const struct copy *c)
{
  const bool is_as_it_is = c->image->point != NULL && c->image->salvage;
  bool are_marked = !is_as_it_is;

  if (c->lost->len == 0)
    return true;
  for (guint i = 0; i < c->lost->len && are_marked; i++)
    are_marked = volume_spoil (c->volume, g_array_index (c->lost, uint64_t, i) / DM_IO_SECTOR_SIZE);

  g_autofree char *which =
    g_strdup_printf ("%u blocks of 4 KiB are damaged, the first at offset %" PRIu64, c->lost->len,
                     g_array_index (c->lost, uint64_t, 0));

  if (!are_marked && !c->image->salvage)
    return image_fail (c->image,
                       "%s, and only checksums can mark them in the copy; leave out "
                       "--no-integrity, or say --salvage to do without them",
                       which);
  image_report (c->image, "%s; %s", which,
                are_marked ? "in the copy they cannot be read until they are written, and 'dmioctl "
                             "scrub status' lists them" :
                is_as_it_is ? "the copy has old or wrong data there" :
                              "the copy has zeroes there");
  if (are_marked && (c->image->point != NULL || c->image->lost != NULL))
    image_report (c->image,
                  "--salvage copies what it has in those blocks, which may be old or wrong");
  return true;
}

bool
source_image_copy (const struct source_image *image, struct volume *volume, bool is_zero)
{
  const uint64_t size = dm_mirror_sectors (volume_mirror (volume)) * DM_IO_SECTOR_SIZE;
  g_autoptr (GArray) lost = g_array_new (FALSE, FALSE, sizeof (uint64_t));
  uint64_t label_end = 0;
  const struct copy c = {
    image, volume, is_zero, MIN ((image->size + BLOCK - 1) / BLOCK * BLOCK, size), &label_end, lost,
  };
  char *buffer = g_aligned_alloc (1, READ_BYTES, BLOCK);
  bool ok =
    size >= image->size ||
    image_fail (image, "has %" PRIu64 " bytes, and the volume only %" PRIu64, image->size, size);

  for (uint64_t offset = 0, length; ok && offset < c.end; offset += length) {
    const uint64_t hole = hole_at (&c, offset);

    length = hole > 0 ? hole : MIN (READ_BYTES, c.end - offset);
    ok = task_may_continue (image->task) &&
         (hole > 0 ? put (&c, NULL, offset, length) : copy_range (&c, buffer, offset, length));
    image->task->progress (offset + length, c.end);
  }
  image->task->progress (0, 0);
  g_aligned_free (buffer);
  if (ok && label_end != 0 && image->is_raw && !image->salvage)
    return image_fail (
      image,
      "seems to be a backup that was enlarged, which hides its label; add ,count=%" PRIu64
      " to restore that, or say --salvage to copy all as it is",
      label_end / DM_IO_SECTOR_SIZE);
  if (ok && image->source.volume != NULL)
    source_leg_report (image);
  return ok && pass_on_damage (&c);
}
