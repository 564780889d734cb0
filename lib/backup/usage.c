/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <glib.h>

#include "backup/usage.h"
#include "base/memory.h"
#include "base/path.h"
#include "inspect/xfs.h"

#define MAPPED_EXTENTS 512

/* Bytes of the file system's device. */
struct span {
  uint64_t begin, end;
};

static bool
has_reflink (const char *path)
{
  const int fd = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  struct xfs_geometry geometry = { .flags = 0 };

  if (fd == -1)
    return false;

  const bool is_known = ioctl (fd, XFS_GET_GEOMETRY, &geometry) == 0;
  close (fd);
  return is_known && geometry.flags & XFS_HAS_REFLINK;
}

bool
usage_can_clone (const char *path)
{
  struct statfs fs;

  return statfs (path, &fs) == 0 &&
         ((uint32_t)fs.f_type == XFS_SUPER_MAGIC ? has_reflink (path) :
                                                   (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC);
}

static int
by_begin (const void *a, const void *b)
{
  const uint64_t x = ((const struct span *)a)->begin, y = ((const struct span *)b)->begin;

  return (x > y) - (x < y);
}

/* Join the SPANS that touch.  Returns the bytes that were there more than once. */
static uint64_t
merge (GArray *spans)
{
  struct span *all = (void *)spans->data;
  uint64_t repeated = 0;
  guint n = 0;

  g_array_sort (spans, by_begin);
  for (guint i = 0; i < spans->len; i++)
    if (n > 0 && all[i].begin <= all[n - 1].end) {
      repeated += MIN (all[i].end, all[n - 1].end) - all[i].begin;
      all[n - 1].end = MAX (all[i].end, all[n - 1].end);
    }
    else
      all[n++] = all[i];
  g_array_set_size (spans, n);
  return repeated;
}

/* Add the shared extents of the file to SPANS, and return their bytes.  What cannot be mapped
 * counts as the file's own.
 */
static uint64_t
add_shared (GArray *spans, const char *path, const bool *is_cancelled)
{
  g_autofree struct fiemap *map =
    memory_new (sizeof *map + MAPPED_EXTENTS * sizeof *map->fm_extents);
  const int fd = open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  uint64_t shared = 0;

  if (fd == -1)
    return 0;
  for (uint64_t at = 0; !__atomic_load_n (is_cancelled, __ATOMIC_RELAXED);) {
    *map = (struct fiemap){ at, FIEMAP_MAX_OFFSET - at, .fm_extent_count = MAPPED_EXTENTS };
    if (ioctl (fd, FS_IOC_FIEMAP, map) == -1)
      break;
    for (uint32_t i = 0; i < map->fm_mapped_extents; i++) {
      const struct fiemap_extent *e = &map->fm_extents[i];
      const struct span span = { e->fe_physical, e->fe_physical + e->fe_length };

      at = e->fe_logical + e->fe_length;
      if (e->fe_flags & FIEMAP_EXTENT_SHARED) {
        g_array_append_val (spans, span);
        shared += e->fe_length;
      }
    }
    if (map->fm_mapped_extents < MAPPED_EXTENTS)
      break;
  }
  close (fd);
  return shared;
}

struct usage
usage_measure (const char *base, const bool *is_cancelled)
{
  g_autofree char *folder = g_strconcat (base, POINTS_FOLDER, NULL);
  g_autoptr (GDir) dir = g_dir_open (folder, 0, NULL);
  g_autoptr (GArray) spans = g_array_new (FALSE, FALSE, sizeof (struct span));
  const bool can_clone = dir != NULL && usage_can_clone (folder);
  struct usage usage = { .shared = can_clone ? add_shared (spans, base, is_cancelled) : 0 };

  merge (spans);
  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *path = g_build_filename (folder, name, NULL);
    struct stat st;

    if (lstat (path, &st) == -1 || !S_ISREG (st.st_mode))
      continue;

    const uint64_t bytes = (uint64_t)st.st_blocks * S_BLKSIZE;
    const uint64_t repeated =
      can_clone && add_shared (spans, path, is_cancelled) > 0 ? merge (spans) : 0;
    usage.full_points += bytes;
    usage.points += bytes - MIN (repeated, bytes);
  }
  return usage;
}
