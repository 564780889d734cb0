/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An update that has not ended leaves extents without a digest.  To show that the target has got
 * another use since, its header has hashes of the sectors with partition tables and superblocks
 * (B5). A sector is never torn, so it is as it was before the last write, or after it.
 */

#include <config.h>

#include <xxhash.h>

#include "backup/target/target-private.h"

/* On the whole device, and in its first partition. */
static const sector_t sectors[BACKUP_SIGNATURES] = { 0,    1,    2,    8,    64,   128,
                                                     2048, 2049, 2050, 2056, 2112, 2176 };

static const char zeroes[DM_IO_SECTOR_SIZE];

static uint32_t
hash_sector (const void *data)
{
  return (uint32_t)XXH3_64bits (data, DM_IO_SECTOR_SIZE) | 1;
}

/* 0 if it cannot be read. */
static uint32_t
read_hash (const struct backup_header *h, const struct io_region *image, sector_t sector)
{
  const sector_t within = sector % BACKUP_SECTORS;
  char block[BACKUP_BLOCK];

  if (sector - within + BACKUP_SECTORS > MIN (image->count, h->extents.volume) ||
      backup_io_run (image, DM_IO_READ, sector - within, BACKUP_SECTORS, block) != 0)
    return 0;
  return hash_sector (block + within * DM_IO_SECTOR_SIZE);
}

void
signatures_read (struct backup_header *h, const struct io_region *image)
{
  for (size_t i = 0; i < BACKUP_SIGNATURES; i++)
    h->signatures[i].before = h->signatures[i].after = read_hash (h, image, sectors[i]);
}

bool
signatures_expect (struct backup_header *h, const struct extent *extent)
{
  bool is_changed = false;

  for (size_t i = 0; i < BACKUP_SIGNATURES; i++) {
    const size_t at = sectors[i] % h->extents.each * DM_IO_SECTOR_SIZE;
    struct backup_signature *s = &h->signatures[i];

    if (s->after == 0 || sectors[i] / h->extents.each != extent->index)
      continue;
    s->before = s->after;
    s->after = extent->bytes > 0 ? hash_sector (extent->data + at) : hash_sector (zeroes);
    is_changed |= s->after != s->before;
  }
  return is_changed;
}

bool
signatures_differ (const struct backup_header *h, const struct io_region *image, uint64_t index)
{
  for (size_t i = 0; i < BACKUP_SIGNATURES; i++) {
    const struct backup_signature *s = &h->signatures[i];
    const uint32_t now =
      s->after != 0 && sectors[i] / h->extents.each == index ? read_hash (h, image, sectors[i]) : 0;

    if (now != 0 && now != s->before && now != s->after && now != hash_sector (zeroes))
      return true;
  }
  return false;
}
