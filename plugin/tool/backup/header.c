/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "tool/backup/io.h"
#include "tool/backup/header.h"
#include "tool/die.h"
#include "devices/write-gate.h"
#include "inspect/contents.h"
#include "tool/disks/label.h"
#include "inspect/sidecar.h"

#define PER_BLOCK (BACKUP_BLOCK / sizeof (uint64_t))

static uint64_t
table_blocks (struct extents extents)
{
  return (extents_count (extents) + PER_BLOCK - 1) / PER_BLOCK;
}

static sector_t
label_sectors (struct extents extents)
{
  return (1 + table_blocks (extents)) * BACKUP_SECTORS;
}

uint64_t
backup_label_least_bytes (struct extents extents)
{
  return (extents.volume + label_sectors (extents) + BACKUP_SECTORS - 1) / BACKUP_SECTORS *
         BACKUP_BLOCK;
}

uint64_t
backup_label_bytes (struct extents extents)
{
  return label_sectors (extents) * DM_IO_SECTOR_SIZE;
}

const char *
backup_label_flaw (const struct backup_header *h)
{
  return h->state == BACKUP_CHANGED ? "it was changed by somebody else, or is damaged" :
                                      "the last backup to it has not ended";
}

static sector_t
header_at (const struct backup_label *l)
{
  return backup_header_at (&l->region, l->is_sidecar);
}

static sector_t
table_at (const struct backup_label *l)
{
  return l->is_sidecar ? BACKUP_SECTORS :
                         header_at (l) - table_blocks (l->header.extents) * BACKUP_SECTORS;
}

static uint64_t
hash_table (const struct backup_label *l)
{
  return XXH3_64bits (l->digests, extents_count (l->header.extents) * sizeof *l->digests);
}

/*----------------------------------------------------------------------
 * Reading
 */

static bool
read_header (const struct backup_label *l, struct backup_header *h)
{
  const struct io_region region = l->region;
  const enum backup_found found = backup_header_read (&region, l->is_sidecar, h);

  if (found == BACKUP_OF_LATER_RELEASE)
    die ("%s: is a backup of a later release of dmio; use that", l->region.bdev->name);
  return found == BACKUP_FOUND &&
         label_sectors (h->extents) + (l->is_sidecar ? 0 : h->extents.volume) <= l->region.count;
}

bool
backup_label_lags (const char *path)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);
  struct backup_label l = { .is_sidecar = true };
  struct stat st;

  if (access (clone, F_OK) == 0 || sidecar_file_mode (sidecar) == 0 || stat (path, &st) == -1)
    return false;
  l.region = inspect_open (sidecar, NULL);

  const bool lags = l.region.bdev != NULL && read_header (&l, &l.header) &&
                    l.header.state == BACKUP_WHOLE && l.header.mtime == clock_nsec (st.st_mtim);
  backup_label_close (&l);
  return lags;
}

enum backup_sidecar
backup_label_look (const char *path)
{
  struct backup_header h;
  struct stat st;

  if (lstat (path, &st) == -1)
    return SIDECAR_IS_ABSENT;
  if (!S_ISREG (st.st_mode) || st.st_size % BACKUP_BLOCK != 0)
    return SIDECAR_IS_OTHER;

  const struct io_region region = inspect_open (path, NULL);
  const bool is_ours =
    region.bdev != NULL &&
    (backup_header_read (&region, true, &h) == BACKUP_FOUND || contents_are_blank (&region));
  dm_bdev_close (region.bdev);
  return is_ours ? SIDECAR_IS_OURS : SIDECAR_IS_OTHER;
}

static char *
find_sidecar (const struct spec *spec)
{
  if (spec->is_uri || spec->has_sector || spec->has_count)
    return NULL;

  g_autofree char *path = spec_canonical_path (spec);
  g_autofree char *sidecar =
    g_strconcat (path, backup_label_lags (path) ? BACKUP_CLONE : "", BACKUP_SIDECAR, NULL);
  return sidecar_file_mode (sidecar) != 0 ? g_steal_pointer (&sidecar) : NULL;
}

uint64_t
backup_label_replica (const struct io_region *image)
{
  const struct block_device *bdev = image->bdev;

  return bdev != NULL && bdev->leg_server != NULL ? bdev->leg_server->replica.id : 0;
}

bool
backup_label_find (struct backup_label *l, const struct spec *spec, const struct io_region *image)
{
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *log = member_find_log (all, (struct spec *)spec, NULL);
  g_autofree char *sidecar = log == NULL ? find_sidecar (spec) : NULL;
  char *why = NULL;

  *l = (struct backup_label){ .region = *image, .is_sidecar = sidecar != NULL };
  if (sidecar != NULL && (l->region = inspect_open (sidecar, &why)).bdev == NULL)
    die ("%s: %s", sidecar, why != NULL ? why : g_strerror (errno));
  return log == NULL && backup_label_replica (image) == 0 && l->region.bdev != NULL &&
         read_header (l, &l->header);
}

void
backup_label_load (struct backup_label *l)
{
  const uint64_t blocks = table_blocks (l->header.extents);

  backup_label_resize (l, l->header.extents);
  backup_io (&l->region, DM_IO_READ, table_at (l), blocks * BACKUP_SECTORS, l->digests);
  if (l->header.state == BACKUP_WHOLE && hash_table (l) != l->header.table_hash) {
    note ("%s: the digests in the label are damaged", l->region.bdev->name);
    l->header.state = BACKUP_NEW;
  }
  if (l->header.state == BACKUP_NEW)
    memset (l->digests, 0, blocks * BACKUP_BLOCK);
}

bool
backup_label_is_ours (const struct backup_label *l)
{
  struct backup_header now;

  return read_header (l, &now) && now.writer == l->header.writer;
}

static void
detach (struct backup_label *l)
{
  if (l->is_sidecar)
    dm_bdev_close (l->region.bdev);
  l->region.bdev = NULL;
}

void
backup_label_close (struct backup_label *l)
{
  detach (l);
  g_clear_pointer (&l->digests, g_free);
  g_clear_pointer (&l->unsaved, g_free);
}

/*----------------------------------------------------------------------
 * Changing
 */

void
backup_label_resize (struct backup_label *l, struct extents extents)
{
  uint64_t *digests = g_try_malloc0_n (table_blocks (extents), BACKUP_BLOCK);

  if (digests == NULL)
    die ("there is no memory for the digests of the backup");
  if (l->digests != NULL && l->header.extents.each == extents.each)
    memcpy (digests, l->digests,
            MIN (l->header.extents.volume, extents.volume) / extents.each * sizeof *digests);
  g_free (l->digests);
  g_free (l->unsaved);
  l->digests = digests;
  l->unsaved = g_new0 (bool, table_blocks (extents));
  l->header.extents = extents;
}

void
backup_label_set (struct backup_label *l, uint64_t index, uint64_t digest)
{
  l->unsaved[index / PER_BLOCK] |= l->digests[index] != digest;
  l->digests[index] = digest;
}

void
backup_label_attach (struct backup_label *l, const char *path, const struct io_region *image)
{
  detach (l);
  l->is_sidecar = path != NULL;
  l->region = *image;
  if (path == NULL)
    return;

  g_autofree char *sidecar = g_strconcat (path, BACKUP_SIDECAR, NULL);
  const int err = access (sidecar, F_OK) == 0 ?
                    0 :
                    write_gate_create (sidecar, BACKUP_BLOCK, &image->bdev->file->st);
  char *why = NULL;

  if (err != 0)
    die ("%s: cannot be made: %s; name a place in another directory", sidecar, g_strerror (err));

  AUTO_SPEC *spec = spec_of_path (sidecar, false);
  const struct permit permit = permit_of_user (NULL);

  l->region.bdev =
    write_gate_open (spec, &permit, &(struct dm_bdev_options){ .flags = DM_BDEV_BUFFERED }, &why);
  if (l->region.bdev == NULL)
    die ("%s: %s", sidecar, why != NULL ? why : g_strerror (errno));
  backup_io_resize (&l->region, label_sectors (l->header.extents));
}

static void
store_header (const struct backup_label *l, char block[BACKUP_BLOCK])
{
  backup_io (&l->region, DM_IO_WRITE, header_at (l), BACKUP_SECTORS, block);
  backup_io_flush (&l->region);
}

void
backup_label_write_header (struct backup_label *l, enum backup_state state)
{
  struct backup_header *h = &l->header;
  char block[BACKUP_BLOCK];

  h->state = state;
  h->table_hash = state == BACKUP_WHOLE ? hash_table (l) : 0;
  backup_header_encode (h, block);
  store_header (l, block);
}

/* Scattered changes have many blocks, and a distant server should get them at once. */
void
backup_label_write_table (struct backup_label *l)
{
  const uint64_t blocks = table_blocks (l->header.extents);
  const struct io_region table = { l->region.bdev, l->region.sector + table_at (l),
                                   blocks * BACKUP_SECTORS };
  g_autoptr (GPtrArray) batch = g_ptr_array_new_with_free_func (g_free);

  for (uint64_t i = 0; i < blocks; i++)
    if (l->unsaved[i]) {
      struct extent *block = extent_new (i, DIGEST_UNKNOWN, BACKUP_BLOCK);

      memcpy (block->data, l->digests + i * PER_BLOCK, BACKUP_BLOCK);
      g_ptr_array_add (batch, block);
      l->unsaved[i] = false;
    }
  if (batch->len > 0) {
    backup_io_write (&table, (struct extents){ table.count, BACKUP_SECTORS }, batch);
    backup_io_flush (&l->region);
  }
}

void
backup_label_rewrite (struct backup_label *l, enum backup_state state)
{
  backup_label_write_header (l, BACKUP_NEW);
  memset (l->unsaved, true, table_blocks (l->header.extents));
  backup_label_write_table (l);
  backup_label_write_header (l, state);
}

void
backup_label_erase (struct backup_label *l)
{
  store_header (l, (char[BACKUP_BLOCK]){ 0 });

  const int err =
    l->is_sidecar ? write_gate_remove (l->region.bdev->name, &l->region.bdev->file->st) : 0;

  if (err != 0)
    note ("%s: is not needed any more, but cannot be removed: %s", l->region.bdev->name,
          g_strerror (err));
  detach (l);
}
