/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A backup leaves the last room of its file system to the legs (Q17). */

#include <config.h>

#include "backup/target/target-private.h"

/* One request frees so much, to end within a timeout. */
#define ZERO_SECTORS ((sector_t)1 << 19)

/* An extent that the image has to itself is overwritten in place.  If the folder cannot be asked,
 * the writes find out why.
 */
bool
backup_batch_fits (struct folder *f, struct extents extents, const GPtrArray *batch, uint64_t bytes)
{
  struct folder_space space;

  if (folder_space (f, &space) != 0)
    return true;
  for (guint i = 0; i < batch->len && bytes > space.free; i++) {
    const struct extent *e = batch->pdata[i];
    uint64_t own;

    if (e->bytes > 0 &&
        folder_room (f, FOLDER_BASE, e->bytes, extents_offset (extents, e->index), &own) == 0)
      bytes -= MIN (own, e->bytes);
  }
  return bytes <= space.free;
}

bool
backup_empty_image (struct backup_metadata *m, const struct io_region *image)
{
  const struct extents extents = m->header.extents;

  for (uint64_t i = 0; i < extents_count (extents); i++)
    backup_set_digest (m, i, DIGEST_UNKNOWN);

  bool ok = backup_write_table (m);
  for (sector_t at = 0; ok && at < extents.volume; at += ZERO_SECTORS)
    ok = backup_io (m->task, image, DM_IO_WRITE_ZEROES, at, MIN (ZERO_SECTORS, extents.volume - at),
                    NULL);
  if (!ok || !backup_io (m->task, image, DM_IO_FLUSH, 0, 0, NULL))
    return false;
  for (uint64_t i = 0; i < extents_count (extents); i++)
    backup_set_digest (m, i, digest_of (NULL, extents_sectors (extents, i)));
  return backup_write_table (m);
}
