/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "backup/data-source.h"
#include "backup/point.h"

uint64_t
data_source_clip (const struct data_source *s, uint64_t length, uint64_t offset)
{
  return offset < s->size ? MIN (length, s->size - offset) : 0;
}

/* What a point lists was damaged in its volume (L9). */
static bool
point_has_damage (const struct data_source *s, uint64_t length, uint64_t offset)
{
  const struct point *p = s->context;

  return backup_damage_count (&p->label.header.damage, offset / DM_IO_SECTOR_SIZE,
                              length / DM_IO_SECTOR_SIZE) > 0;
}

static int
read_point (const struct data_source *s, void *data, uint64_t length, uint64_t offset)
{
  int err = 0;

  memset (data, 0, length);
  for (uint64_t at = 0; at < data_source_clip (s, length, offset) && err == 0; at += s->unit)
    err = point_get (s->context, (offset + at) / s->unit, (char *)data + at);
  if (err == 0)
    return point_has_damage (s, length, offset) ? ENODATA : 0;
  return err == ENODATA ? EIO : err;
}

static uint64_t
hole_in_point (const struct data_source *s, uint64_t length, uint64_t offset)
{
  const uint64_t n = data_source_clip (s, length, offset);

  if (n == 0)
    return length;

  const struct bdev_extent run = point_extent (s->context, n, offset);
  if (!run.zero)
    return 0;
  return run.length == n ? length : run.length;
}

struct data_source
data_source_of_point (struct point *p)
{
  return (struct data_source){ .read = read_point,
                               .hole = hole_in_point,
                               .has_damage = point_has_damage,
                               .context = p,
                               .size = point_size (p),
                               .unit = extents_offset (p->label.header.extents, 1) };
}
