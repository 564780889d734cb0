/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of --from is written through the volume, so that it gets its checksums at once. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "backup/target/metadata.h"
#include "base/memory.h"
#include "create/create-private.h"

/* In bytes: the smallest hole, what is read at a time, and the most zeroes of one request. */
#define BLOCK ((uint64_t)4096)
#define READ_BYTES ((uint64_t)4 << 20)
#define MOST_ZEROES ((uint64_t)256 << 20)

struct image_copier {
  const struct source_image *image;
  struct data_source source;
  struct volume *volume;
  bool is_zero;
  uint64_t end;        /* of the image, in whole blocks unless the volume ends before */
  uint64_t *label_end; /* of the last block that is not zero, if that is a backup header; else 0 */
  GArray *lost;        /* uint64_t: the offsets of the blocks that no leg of the source has right */
};

/* DATA NULL: zeroes. */
static bool
put (const struct image_copier *c, const char *data, uint64_t offset, uint64_t length)
{
  struct volume_outcome outcome;

  if (data == NULL && c->is_zero)
    return true;
  return volume_io_write (c->volume, data != NULL ? DM_IO_WRITE : DM_IO_WRITE_ZEROES, 0, data,
                          offset / DM_IO_SECTOR_SIZE, length / DM_IO_SECTOR_SIZE, &outcome) ||
         task_fail (c->image->task, "the image cannot be written to all legs, at offset %" PRIu64,
                    offset);
}

static bool
is_salvageable (int err)
{
  return err == EBADMSG || err == EHOSTDOWN;
}

static bool
fail_to_read (const struct source_image *image, uint64_t offset, int err)
{
  if (image->point != NULL)
    return image_fail (image, "cannot be read at offset %" PRIu64 ": %s; name another point%s",
                       offset, folder_strerror (err),
                       is_salvageable (err) ? ", or say --salvage to copy it as it is" : "");
  return image_fail (image,
                     "cannot be read at offset %" PRIu64
                     "; name another %s, or say --salvage to do without what cannot be read",
                     offset, image->is_raw ? "image" : "leg");
}

/* An unreadable block counts as lost if the source lists it as damaged, or with --salvage. */
static bool
get_unit (const struct image_copier *c, char *buffer, uint64_t offset, uint64_t length)
{
  const struct data_source *s = &c->source;
  const int err = s->read (s, buffer, length, offset);

  if (err != 0 && err != ENODATA && !(is_salvageable (err) && c->image->salvage))
    return fail_to_read (c->image, offset, err);
  for (uint64_t at = offset; err != 0 && at < offset + length; at += BLOCK)
    if (err != ENODATA || s->has_damage (s, BLOCK, at))
      g_array_append_val (c->lost, at);
  return true;
}

static bool
get (const struct image_copier *c, char *buffer, uint64_t offset, uint64_t length)
{
  const struct data_source *s = &c->source;

  if (s->read (s, buffer, length, offset) == 0)
    return true;
  for (uint64_t at = 0; at < length; at += s->unit)
    if (!task_may_continue (c->image->task) ||
        !get_unit (c, buffer + at, offset + at, MIN (s->unit, length - at)))
      return false;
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
copy_range (const struct image_copier *c, char *buffer, uint64_t offset, uint64_t length)
{
  if (!get (c, buffer, offset, length))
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

/* Without checksums the copy cannot remember what is lost. */
static bool
pass_on_damage (const struct image_copier *c)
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
  const struct image_copier c = {
    image,
    source_image_data (image),
    volume,
    is_zero,
    MIN ((image->size + BLOCK - 1) / BLOCK * BLOCK, size),
    &label_end,
    lost,
  };
  char *buffer = g_aligned_alloc (1, READ_BYTES, BLOCK);
  bool ok =
    size >= image->size ||
    image_fail (image, "has %" PRIu64 " bytes, and the volume only %" PRIu64, image->size, size);

  for (uint64_t offset = 0, length; ok && offset < c.end; offset += length) {
    const uint64_t hole = c.source.hole (&c.source, MIN (c.end - offset, MOST_ZEROES), offset);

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
