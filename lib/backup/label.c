/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "backup/label.h"

struct file {
  struct folder *folder;
  const char *name;
};

static uint64_t
table_bytes (struct extents extents)
{
  return extents_count (extents) * sizeof (uint64_t);
}

uint64_t
label_table_blocks (struct extents extents)
{
  return (table_bytes (extents) + BACKUP_BLOCK - 1) / BACKUP_BLOCK;
}

uint64_t
label_bytes (struct extents extents)
{
  return (1 + label_table_blocks (extents)) * BACKUP_BLOCK;
}

bool
label_matches (const struct label *l, uint64_t index, const void *data)
{
  return l->digests[index] == digest_of (data, extents_sectors (l->header.extents, index));
}

bool
label_is_zero (const struct label *l, uint64_t index)
{
  return label_matches (l, index, NULL);
}

static uint64_t
hash_of (const struct backup_header *h, const uint64_t *digests)
{
  return XXH3_64bits (digests, table_bytes (h->extents));
}

void
label_hash_table (struct backup_header *h, const uint64_t *digests)
{
  h->table_hash = h->state == BACKUP_CONSISTENT ? hash_of (h, digests) : 0;
}

int
label_read_table (const struct backup_header *h, uint64_t *digests, struct byte_reader r,
                  uint64_t offset)
{
  const int err =
    r.read (r.context, digests, label_table_blocks (h->extents) * BACKUP_BLOCK, offset);

  if (err == EBADMSG) /* from the file system */
    return EIO;
  return err == 0 && hash_of (h, digests) != h->table_hash ? EBADMSG : err;
}

int
label_read_header (struct backup_header *h, struct folder *f, const char *name, uint64_t offset)
{
  char block[BACKUP_BLOCK];
  const int err = folder_read (f, name, block, sizeof block, offset);

  return err == 0 && backup_header_decode (block, h) != BACKUP_FOUND ? EBADMSG : err;
}

static int
read_file (const void *context, void *data, uint64_t length, uint64_t offset)
{
  const struct file *file = context;

  return folder_read (file->folder, file->name, data, length, offset);
}

int
label_read (struct label *l, struct folder *f, const char *name, uint64_t offset)
{
  const struct byte_reader file = { &(struct file){ f, name }, .read = read_file };
  int err = label_read_header (&l->header, f, name, offset);

  l->digests = NULL;
  if (err != 0)
    return err;
  l->digests = g_try_malloc_n (label_table_blocks (l->header.extents), BACKUP_BLOCK);
  err = l->digests != NULL ?
          label_read_table (&l->header, l->digests, file, offset + BACKUP_BLOCK) :
          ENOMEM;
  if (err != 0)
    g_clear_pointer (&l->digests, g_free);
  return err;
}

int
label_write (const struct label *l, struct folder *f, const char *name, uint64_t offset)
{
  struct backup_header h = l->header;
  g_autofree char *all = g_try_malloc0 (label_bytes (h.extents));

  if (all == NULL)
    return ENOMEM;
  label_hash_table (&h, l->digests);
  backup_header_encode (&h, all);
  memcpy (all + BACKUP_BLOCK, l->digests, table_bytes (h.extents));
  return folder_write (f, name, all, label_bytes (h.extents), offset);
}
