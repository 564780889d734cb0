/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares the image of a backup with its table of digests, to find outside writes (B5). */

#include <config.h>

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "backup/point.h"
#include "backup/target/target-private.h"
#include "base/clock.h"
#include "base/memory.h"
#include "block-device/file/open-file.h"

#define RANDOM_SAMPLES 16
/* A machine reads so many extents in vain rather than get one more request. */
#define MAX_GAP 8

#define SHARES 20
#define MAX_SHARE (UINT64_C (256) << 20)
#define ROUND_NSEC (NSEC_PER_SEC * 30 * 86400)

static bool
differs (const struct backup_metadata *m, const struct io_region *image, uint64_t index)
{
  if (index >= extents_count (m->header.extents))
    return false;
  if (m->digests[index] == DIGEST_UNKNOWN)
    return signatures_differ (&m->header, image, index);
  return m->digests[index] != backup_io_digest (m->task, image, m->header.extents, index);
}

/* For one extent after another.  What a machine finds right does not cross the network. */
static bool
next_differs (const struct backup_metadata *m, const struct io_region *image,
              struct digest_window *w, uint64_t index)
{
  return (m->machine == NULL || digest_window_get (w, m->machine, FOLDER_BASE, m->header.extents,
                                                   index) != m->digests[index]) &&
         differs (m, image, index);
}

bool
backup_has_recorded_mtime (const struct backup_metadata *m, const struct io_region *image)
{
  struct stat st;

  return stat (image->bdev->name, &st) == 0 && clock_nsec (st.st_mtim) == m->header.mtime;
}

bool
backup_samples_differ (const struct backup_metadata *m, const struct io_region *image)
{
  const struct extents extents = m->header.extents;
  const double stride = (double)extents_count (extents) / RANDOM_SAMPLES;
  /* Partition tables, and superblocks on the whole device or in its first partition. */
  const sector_t likely[] = { 0, 128, 2048, 2048 + 128, extents.volume - 1 };

  for (size_t i = 0; i < G_N_ELEMENTS (likely); i++)
    if (differs (m, image, likely[i] / extents.each))
      return true;
  for (unsigned int i = 0; i < RANDOM_SAMPLES; i++)
    if (differs (m, image, (uint64_t)((i + g_random_double ()) * stride)))
      return true;
  return false;
}

bool
backup_is_suspect (const struct backup_metadata *m, const struct io_region *image)
{
  return m->header.state == BACKUP_CHANGED ||
         (m->header.state != BACKUP_CONSISTENT && !bdev_is_on_server (image->bdev)) ||
         (m->is_sidecar && !backup_has_recorded_mtime (m, image)) ||
         backup_samples_differ (m, image);
}

uint64_t
backup_share (const struct backup_header *h)
{
  const uint64_t bytes = h->extents.volume * DM_IO_SECTOR_SIZE, now = clock_date ();
  const uint64_t waited = MIN (now - MIN (h->instant, now), ROUND_NSEC);
  const uint64_t due = (uint64_t)((double)bytes * (double)waited / (double)ROUND_NSEC);

  return MAX (MIN (bytes / SHARES + 1, MAX_SHARE), due);
}

bool
backup_share_differs (struct backup_metadata *m, const struct io_region *image)
{
  struct backup_header *h = &m->header;
  const uint64_t share = backup_share (h), n = extents_count (h->extents);
  struct digest_window w = { .n = 0 };

  if (image->bdev->file != NULL) /* it is the medium that rots */
    posix_fadvise (image->bdev->file->fd, 0, 0, POSIX_FADV_DONTNEED);
  for (uint64_t i = 0; extents_offset (h->extents, i) < share && task_may_continue (m->task); i++) {
    h->verified %= n;
    if (next_differs (m, image, &w, h->verified++))
      return true;
  }
  return false;
}

/* The end of the chosen extents that follow FIRST closely. */
static uint64_t
end_of_run (const bool *is_chosen, uint64_t first, uint64_t n)
{
  uint64_t end = first + 1;

  for (uint64_t i = end; i < n && i <= end + MAX_GAP; i++)
    if (is_chosen[i])
      end = i + 1;
  return end;
}

bool
backup_chosen_differ (const struct backup_metadata *m, const struct io_region *image,
                      const bool *is_chosen)
{
  const uint64_t n = extents_count (m->header.extents);
  struct digest_window w = { .n = 0 };

  for (uint64_t i = 0; i < n && task_may_continue (m->task); i++) {
    if (!is_chosen[i])
      continue;
    if (i >= w.end)
      w.end = end_of_run (is_chosen, i, n);
    if (next_differs (m, image, &w, i))
      return true;
  }
  return false;
}

bool
backup_is_unreadable (const struct backup_metadata *m, const struct io_region *image,
                      uint64_t index)
{
  return m->has_differed &&
         backup_io_digest (m->task, image, m->header.extents, index) == DIGEST_UNKNOWN &&
         task_is_ok (m->task);
}

bool
backup_verify (struct backup_metadata *m, const struct io_region *image, uint64_t *changed)
{
  struct digest_window w = { .n = 0 };

  *changed = 0;
  for (uint64_t i = 0; i < extents_count (m->header.extents) && task_may_continue (m->task); i++)
    if (next_differs (m, image, &w, i)) {
      backup_set_digest (m, i, DIGEST_UNKNOWN);
      m->has_differed = true;
      *changed += extents_sectors (m->header.extents, i) * DM_IO_SECTOR_SIZE;
    }
  return task_is_ok (m->task);
}

bool
backup_start_differs (const struct backup_metadata *m, const struct io_region *image)
{
  return differs (m, image, 0) || differs (m, image, 1);
}

void
backup_tell_damage (struct backup_metadata *m)
{
  if (!m->is_damage_told && m->task->found_damage != NULL && *m->header.uuid != '\0')
    m->task->found_damage (m->spec->text, m->header.uuid);
  m->is_damage_told = true;
}

bool
backup_is_consistent (struct backup_metadata *m, const struct io_region *image, bool full)
{
  uint64_t changed;

  if (backup_load_table (m) && m->header.state == BACKUP_CONSISTENT &&
      (full || backup_is_suspect (m, image)) && backup_verify (m, image, &changed) && changed > 0) {
    m->header.state = BACKUP_CHANGED;
    backup_tell_damage (m);
  }
  return task_is_ok (m->task) && m->header.state == BACKUP_CONSISTENT;
}

void
backup_keep_last_good (const struct backup_metadata *m, const struct io_region *image,
                       struct extent *extent)
{
  const struct extents extents = m->header.extents;
  const sector_t count = extents_sectors (extents, extent->index);
  const uint64_t known = m->digests[extent->index];
  g_autofree char *old = g_malloc (extent->bytes);

  if (backup_io_run (image, DM_IO_READ, extent->index * extents.each, count, old) != 0 ||
      (known != DIGEST_UNKNOWN ? known != digest_of (old, count) : m->header.instant == 0))
    return;
  for (size_t at = 0, n; at < extent->bytes; at += n) {
    n = MIN (DM_SUM_BYTES, extent->bytes - at);
    if (extent_is_damaged_at (extent, at / DM_IO_SECTOR_SIZE) && !memory_is_zero (old + at, n))
      memcpy (extent->data + at, old + at, n);
  }
  extent->digest = digest_of (extent->data, count);
}
