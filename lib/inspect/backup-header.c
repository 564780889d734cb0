/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include <xxhash.h>

#include "inspect/backup-header.h"
#include "inspect/contents.h"
#include "inspect/inspect.h"
#include "inspect/sidecar.h"

#define MAGIC "DMIO BAK"
#define FORMAT 1

/* All that counts is in the first sector, so it is not torn. */
struct stored_header {
  char magic[8];
  uint64_t format, state, volume, extent, instant, mtime, writer, table_hash;
  char uuid[40], name[184];
  uint64_t hash;
  char unused[BACKUP_BLOCK - 304];
};
G_STATIC_ASSERT (sizeof (struct stored_header) == BACKUP_BLOCK);

static uint64_t
hash_header (const struct stored_header *s)
{
  return XXH3_64bits (s, offsetof (struct stored_header, hash));
}

sector_t
backup_header_at (const struct io_region *region, bool is_sidecar)
{
  return is_sidecar ? 0 : (region->count / BACKUP_SECTORS - 1) * BACKUP_SECTORS;
}

enum backup_found
backup_header_read (const struct io_region *region, bool is_sidecar, struct backup_header *h)
{
  struct stored_header s;

  if (region->count < BACKUP_SECTORS ||
      contents_read (region, backup_header_at (region, is_sidecar), BACKUP_SECTORS, &s) !=
        CONTENTS_DATA ||
      memcmp (s.magic, MAGIC, sizeof s.magic) != 0 || GUINT64_FROM_LE (s.hash) != hash_header (&s))
    return BACKUP_NOT_FOUND;

  const uint64_t state = GUINT64_FROM_LE (s.state);
  if (GUINT64_FROM_LE (s.format) != FORMAT || state < BACKUP_NEW || state > BACKUP_CHANGED)
    return BACKUP_OF_LATER_RELEASE;
  *h = (struct backup_header){
    .state = state,
    .extents = { GUINT64_FROM_LE (s.volume), GUINT64_FROM_LE (s.extent) },
    .instant = GUINT64_FROM_LE (s.instant),
    .mtime = GUINT64_FROM_LE (s.mtime),
    .writer = GUINT64_FROM_LE (s.writer),
    .table_hash = GUINT64_FROM_LE (s.table_hash),
  };
  memcpy (h->uuid, s.uuid, sizeof h->uuid - 1);
  memcpy (h->name, s.name, sizeof h->name - 1);

  const bool is_valid = extents_are_valid (h->extents) && g_uuid_string_is_valid (h->uuid) &&
                        g_utf8_validate (h->name, -1, NULL);
  return is_valid ? BACKUP_FOUND : BACKUP_NOT_FOUND;
}

void
backup_header_encode (const struct backup_header *h, char block[BACKUP_BLOCK])
{
  struct stored_header s = {
    .format = GUINT64_TO_LE (FORMAT),
    .state = GUINT64_TO_LE (h->state),
    .volume = GUINT64_TO_LE (h->extents.volume),
    .extent = GUINT64_TO_LE (h->extents.each),
    .instant = GUINT64_TO_LE (h->instant),
    .mtime = GUINT64_TO_LE (h->mtime),
    .writer = GUINT64_TO_LE (h->writer),
    .table_hash = GUINT64_TO_LE (h->table_hash),
  };
  memcpy (s.magic, MAGIC, sizeof s.magic);
  g_strlcpy (s.uuid, h->uuid, sizeof s.uuid);
  g_strlcpy (s.name, h->name, sizeof s.name);
  s.hash = GUINT64_TO_LE (hash_header (&s));
  memcpy (block, &s, sizeof s);
}

bool
backup_header_in_file (const char *sidecar, struct backup_header *h)
{
  if (sidecar_file_mode (sidecar) == 0)
    return false;

  const struct io_region region = inspect_open (sidecar, NULL);
  const bool found = region.bdev != NULL && backup_header_read (&region, true, h) == BACKUP_FOUND;
  dm_bdev_close (region.bdev);
  return found;
}

bool
backup_header_in_sidecar (const char *path, struct backup_header *h)
{
  g_autofree char *sidecar = g_strconcat (path, BACKUP_SIDECAR, NULL);
  g_autofree char *log = g_strconcat (path, SIDECAR_LOG, NULL);

  return sidecar_file_mode (log) == 0 && backup_header_in_file (sidecar, h);
}

bool
backup_header_behind (const struct io_region *region, struct backup_header *h)
{
  const struct io_region device = contents_whole (region->bdev);

  return backup_header_read (region, false, h) == BACKUP_FOUND ||
         (region->count < device.count && backup_header_read (&device, false, h) == BACKUP_FOUND &&
          region->sector < h->extents.volume && !contents_are_blank (region));
}
