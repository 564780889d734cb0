/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "backup/point.h"

uint64_t
digest_window_get (struct digest_window *w, struct folder *f, const char *name,
                   struct extents extents, uint64_t index)
{
  const uint64_t unit = extents_offset (extents, 1);

  if (index - w->first >= w->n) {
    w->first = index;
    w->n = MIN (FOLDER_MAX_WORK / unit, (w->end ?: extents_count (extents)) - index);
    if (folder_digests (f, name, unit, index, w->n, w->digests) != 0)
      memset (w->digests, 0, sizeof w->digests);
  }
  return w->digests[index - w->first];
}

void
point_free (struct point *p)
{
  p->clear (p);
  pthread_mutex_destroy (&p->lock);
  g_free (p->label.digests);
  g_free (p->cache);
  g_free (p);
}

uint64_t
point_size (const struct point *p)
{
  return p->label.header.extents.volume * DM_IO_SECTOR_SIZE;
}

/* LENGTH bytes of one extent, from its byte SKIP on. */
static int
read_part (struct point *p, uint64_t index, void *data, uint64_t length, uint64_t skip)
{
  const uint64_t unit = extents_offset (p->label.header.extents, 1);
  int err = 0;

  pthread_mutex_lock (&p->lock);
  if (p->cache == NULL)
    p->cache = g_malloc (unit);
  if (p->cached != index + 1) {
    memset (p->cache, 0, unit);
    err = label_is_zero (&p->label, index) ? 0 : p->fetch (p, index, p->cache);
    p->cached = err == 0 ? index + 1 : 0;
  }
  memcpy (data, p->cache + skip, length);
  pthread_mutex_unlock (&p->lock);
  return err;
}

int
point_get (struct point *p, uint64_t index, void *data)
{
  return read_part (p, index, data, extents_bytes (p->label.header.extents, index), 0);
}

static bool
is_listed (const struct point *p, uint64_t length, uint64_t offset)
{
  const sector_t first = offset / DM_IO_SECTOR_SIZE,
                 last = (offset + length - 1) / DM_IO_SECTOR_SIZE;

  return backup_damage_count (&p->label.header.damage, first, last + 1 - first) > 0;
}

int
point_read (struct point *p, void *data, uint64_t length, uint64_t offset)
{
  const uint64_t unit = extents_offset (p->label.header.extents, 1);
  int err = is_listed (p, length, offset) ? EBADMSG : 0;

  for (uint64_t at = offset, n; at < offset + length && (err == 0 || err == EBADMSG); at += n) {
    n = MIN (unit - at % unit, offset + length - at);
    err = read_part (p, at / unit, (char *)data + (at - offset), n, at % unit) ?: err;
  }
  return err;
}

static bool
is_hole (const struct point *p, uint64_t index)
{
  const struct extents extents = p->label.header.extents;

  return label_is_zero (&p->label, index) &&
         !is_listed (p, extents_bytes (extents, index), extents_offset (extents, index));
}

struct bdev_extent
point_extent (const struct point *p, uint64_t length, uint64_t offset)
{
  const uint64_t unit = extents_offset (p->label.header.extents, 1);
  const bool zero = is_hole (p, offset / unit);
  uint64_t end = (offset / unit + 1) * unit;

  while (end < offset + length && is_hole (p, end / unit) == zero)
    end += unit;
  return (struct bdev_extent){ .length = MIN (end - offset, length), .hole = zero, .zero = zero };
}
