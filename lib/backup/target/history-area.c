/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The area holds one file, which exists while the header has its place. */

#include <config.h>

#include <errno.h>

#include "backup/target/history.h"
#include "base/memory.h"

static sector_t
end_of_image (const struct backup_header *h)
{
  return extents_count (h->extents) * h->extents.each;
}

static bool
is_before_table (const struct history_area *a, sector_t end)
{
  return end + backup_metadata_sectors (a->meta->header.extents) <=
         a->image->count / BACKUP_SECTORS * BACKUP_SECTORS;
}

static int
transfer (const struct history_area *a, enum dm_io_op op, const char *name, void *data,
          uint64_t length, uint64_t offset)
{
  const struct backup_header *h = &a->meta->header;
  const sector_t at = (*name != '\0' ? h->undo_at : 0) + offset / DM_IO_SECTOR_SIZE,
                 count = length / DM_IO_SECTOR_SIZE;

  if (*name != '\0' && h->undo_at == 0)
    return ENOENT;
  if (!is_before_table (a, at + count))
    return EFBIG;
  return backup_io_run (a->image, op, at, count, data);
}

static int
copy (const struct history_area *a, const struct folder_request *r,
      const struct folder_range *ranges)
{
  g_autofree char *data = memory_new (FOLDER_MAX_DATA);
  int err = 0;

  for (uint64_t i = 0; i < r->length / sizeof *ranges && err == 0; i++) {
    const uint64_t length = GUINT64_FROM_LE (ranges[i].length);

    err = transfer (a, DM_IO_READ, r->other, data, length, GUINT64_FROM_LE (ranges[i].from));
    err = err ?: transfer (a, DM_IO_WRITE, r->name, data, length, GUINT64_FROM_LE (ranges[i].to));
  }
  return err;
}

int
history_area_run (void *area, const struct folder_request *r, void *data)
{
  const struct history_area *a = area;
  struct backup_header *h = &a->meta->header;

  switch (r->op) {
  case FOLDER_LIST:
    g_strlcpy (data, h->undo_at != 0 ? history_entry_of (h).file : "", r->length);
    return 0;
  case FOLDER_CREATE:
    h->undo_at = end_of_image (h);
    return transfer (a, DM_IO_WRITE_ZEROES, r->name, NULL, r->offset, 0);
  case FOLDER_READ:
  case FOLDER_WRITE:
    return transfer (a, r->op == FOLDER_READ ? DM_IO_READ : DM_IO_WRITE, r->name, data, r->length,
                     r->offset);
  case FOLDER_COPY:
    return copy (a, r, data);
  case FOLDER_SYNC:
    return backup_io_run (a->image, DM_IO_FLUSH, 0, 0, NULL);
  case FOLDER_REMOVE:
    h->undo_at = 0;
    return 0;
  case FOLDER_RENAME:
    return 0;
  default:
    return ENOTSUP;
  }
}

/* The old copy stays whole, since the stored header still leads to it. */
int
history_area_fit (const struct history_area *a, uint64_t bytes)
{
  struct backup_header *h = &a->meta->header;
  const sector_t count = bytes / DM_IO_SECTOR_SIZE, from = h->undo_at;
  const sector_t to = from >= h->extents.volume ? from : MAX (end_of_image (h), from + count);
  int err = is_before_table (a, to + count) ? 0 : EFBIG;

  if (to == from)
    return err;

  g_autofree char *data = memory_new (FOLDER_MAX_DATA);
  for (sector_t at = 0, n; at < count && err == 0; at += n) {
    n = MIN (FOLDER_MAX_DATA / DM_IO_SECTOR_SIZE, count - at);
    err = task_may_continue (a->meta->task) ?
            backup_io_run (a->image, DM_IO_READ, from + at, n, data) :
            EINTR;
    err = err ?: backup_io_run (a->image, DM_IO_WRITE, to + at, n, data);
  }
  err = err ?: backup_io_run (a->image, DM_IO_FLUSH, 0, 0, NULL);
  if (err == 0)
    h->undo_at = to;
  return err;
}
