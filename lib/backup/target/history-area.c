/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The area holds one file, which exists while the header has its place. */

#include <config.h>

#include <errno.h>

#include "backup/target/history.h"
#include "base/memory.h"

static int
transfer (const struct history_area *a, enum dm_io_op op, const char *name, void *data,
          uint64_t length, uint64_t offset)
{
  const struct backup_header *h = &a->meta->header;
  const sector_t at = (*name != '\0' ? h->undo_at : 0) + offset / DM_IO_SECTOR_SIZE,
                 count = length / DM_IO_SECTOR_SIZE;

  if (*name != '\0' && h->undo_at == 0)
    return ENOENT;
  if (at + count + backup_metadata_sectors (h->extents) >
      a->image->count / BACKUP_SECTORS * BACKUP_SECTORS)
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
    h->undo_at = extents_count (h->extents) * h->extents.each;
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
