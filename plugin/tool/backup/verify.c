/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/stat.h>

#include "base/clock.h"
#include "tool/backup/io.h"
#include "tool/backup/verify.h"
#include "tool/die.h"

#define RANDOM_SAMPLES 16

static bool
differs (const struct backup_label *l, const struct io_region *image, uint64_t index)
{
  return index < extents_count (l->header.extents) && l->digests[index] != DIGEST_UNKNOWN &&
         l->digests[index] != backup_io_digest (image, l->header.extents, index);
}

static bool
has_its_stamp (const struct backup_label *l, const struct io_region *image)
{
  struct stat st;

  return stat (image->bdev->name, &st) == 0 && clock_nsec (st.st_mtim) == l->header.mtime;
}

bool
backup_samples_differ (const struct backup_label *l, const struct io_region *image)
{
  const struct extents extents = l->header.extents;
  const double stride = (double)extents_count (extents) / RANDOM_SAMPLES;
  /* Partition tables, and superblocks on the whole device or in its first partition. */
  const sector_t telling[] = { 0, 128, 2048, 2048 + 128, extents.volume - 1 };

  for (size_t i = 0; i < G_N_ELEMENTS (telling); i++)
    if (differs (l, image, telling[i] / extents.each))
      return true;
  for (unsigned int i = 0; i < RANDOM_SAMPLES; i++)
    if (differs (l, image, (uint64_t)((i + g_random_double ()) * stride)))
      return true;
  return false;
}

bool
backup_is_suspect (const struct backup_label *l, const struct io_region *image)
{
  return l->header.state == BACKUP_CHANGED ||
         (l->header.state != BACKUP_WHOLE && !bdev_is_on_server (image->bdev)) ||
         (l->is_sidecar && !has_its_stamp (l, image)) || backup_samples_differ (l, image);
}

uint64_t
backup_verify (struct backup_label *l, const struct io_region *image)
{
  uint64_t bytes = 0;

  for (uint64_t i = 0; i < extents_count (l->header.extents); i++) {
    die_if_interrupted ();
    if (differs (l, image, i)) {
      backup_label_set (l, i, DIGEST_UNKNOWN);
      bytes += extents_sectors (l->header.extents, i) * DM_IO_SECTOR_SIZE;
    }
  }
  return bytes;
}

bool
backup_is_whole (struct backup_label *l, const struct io_region *image, bool full)
{
  backup_label_load (l);
  if (l->header.state == BACKUP_WHOLE && (full || backup_is_suspect (l, image)) &&
      backup_verify (l, image) > 0)
    l->header.state = BACKUP_CHANGED;
  return l->header.state == BACKUP_WHOLE;
}
