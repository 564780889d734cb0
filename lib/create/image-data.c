/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the image of --from: a region, the volume of a leg, or a restore point. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "create/create-private.h"
#include "inspect/contents.h"

static int
fail_read (const struct data_source *s, void *data, uint64_t length, uint64_t offset)
{
  memset (data, 0, length);
  return s->has_damage (s, length, offset) ? ENODATA : EBADMSG;
}

static uint64_t
whole_blocks (uint64_t length)
{
  return length / DM_SUM_BYTES * DM_SUM_BYTES;
}

/* How many of these bytes come before the first that is in LIST, which may be NULL. */
static uint64_t
count_sound (const struct damage_list *list, uint64_t length, uint64_t offset)
{
  struct damage_range d;

  return list != NULL && damage_find (list, offset / DM_IO_SECTOR_SIZE, length / DM_IO_SECTOR_SIZE,
                                      DAMAGE_ANY, &d) ?
           d.sector * DM_IO_SECTOR_SIZE - offset :
           length;
}

/*----------------------------------------------------------------------
 * A region
 */

static bool
region_has_damage (const struct data_source *s, uint64_t length, uint64_t offset)
{
  const struct source_image *image = s->context;

  return count_sound (image->lost, length, offset) < length;
}

/* A file can end within a sector, behind the region. */
static int
read_region (const struct data_source *s, void *data, uint64_t length, uint64_t offset)
{
  const struct io_region *region = &((const struct source_image *)s->context)->region;
  const uint64_t whole =
    CLAMP (region->count * DM_IO_SECTOR_SIZE, offset, offset + length) - offset;
  const uint64_t tail = data_source_clip (s, length, offset) - whole;
  const enum contents_read read =
    region_has_damage (s, length, offset) ?
      CONTENTS_UNREADABLE :
      contents_read (region, offset / DM_IO_SECTOR_SIZE, whole / DM_IO_SECTOR_SIZE, data);
  const uint64_t filled = read == CONTENTS_DATA ? whole : 0;
  bool ok = read != CONTENTS_UNREADABLE;

  memset ((char *)data + filled, 0, length - filled);
  if (ok && tail > 0)
    ok = region->bdev->file != NULL && pread (region->bdev->file->fd, (char *)data + whole, tail,
                                              (off_t)(offset + whole)) == (ssize_t)tail;
  return ok ? 0 : fail_read (s, data, length, offset);
}

static uint64_t
hole_in_region (const struct data_source *s, uint64_t length, uint64_t offset)
{
  const struct source_image *image = s->context;
  const uint64_t n = whole_blocks (data_source_clip (s, length, offset));
  struct bdev_extent run;

  if (n == 0 ||
      bdev_extents (image->region.bdev, image->region.sector * DM_IO_SECTOR_SIZE + offset, n, &run,
                    1) < 1 ||
      !run.zero)
    return 0;
  return whole_blocks (count_sound (image->lost, MIN (run.length, n), offset));
}

/*----------------------------------------------------------------------
 * A volume
 */

static struct volume *
volume_of (const struct data_source *s)
{
  return ((const struct source_image *)s->context)->source.volume;
}

static bool
volume_has_damage (const struct data_source *s, uint64_t length, uint64_t offset)
{
  g_autofree struct damage_list *list = g_new (struct damage_list, 1);

  dm_mirror_get_damage (volume_mirror (volume_of (s)), list);
  return count_sound (list, length, offset) < length;
}

static int
read_volume (const struct data_source *s, void *data, uint64_t length, uint64_t offset)
{
  const uint64_t n = data_source_clip (s, length, offset);
  struct volume_outcome outcome;

  memset ((char *)data + n, 0, length - n);
  if (n == 0 || volume_io_read (volume_of (s), data, offset / DM_IO_SECTOR_SIZE,
                                n / DM_IO_SECTOR_SIZE, &outcome))
    return 0;
  return fail_read (s, data, length, offset);
}

static uint64_t
hole_in_volume (const struct data_source *s, uint64_t length, uint64_t offset)
{
  const struct source_image *image = s->context;
  const uint64_t n = data_source_clip (s, length, offset);
  struct bdev_extent run;

  if (n == 0 ||
      volume_io_extents (volume_of (s), offset / DM_IO_SECTOR_SIZE, n / DM_IO_SECTOR_SIZE, &run,
                         1) < 1 ||
      !run.zero)
    return 0;
  return whole_blocks (count_sound (image->lost, MIN (run.length, n), offset));
}

struct data_source
source_image_data (const struct source_image *image)
{
  static const struct data_source region = { read_region, hole_in_region, region_has_damage,
                                             .unit = DM_SUM_BYTES };
  static const struct data_source volume = { read_volume, hole_in_volume, volume_has_damage,
                                             .unit = DM_SUM_BYTES };

  if (image->point != NULL)
    return data_source_of_point (image->point);

  struct data_source s = image->source.volume != NULL ? volume : region;
  s.context = (void *)image;
  s.size = image->size;
  return s;
}
