/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/open-file.h"
#include "dm-sum/sum-format.h"
#include "volume/beside.h"
#include "volume/sum-files.h"

#define SUFFIX ".dmsum"

/* Returns NULL if the regular file FD may be overwritten by a copy of so many SECTORS; else why
 * not.  With only the sectors of a header the size of the volume is not known yet, and nothing is
 * going to be overwritten.
 */
static const char *
why_not_ours (int fd, sector_t sectors)
{
  unsigned char header[SUM_RECORD] = { 0 };
  struct stat st;

  if (fstat (fd, &st) == -1 || pread (fd, header, sizeof header, 0) == -1)
    return g_strerror (errno);
  if (sum_has_magic (header))
    return NULL;
  if (sectors > SUM_PAGE_SECTORS && (uint64_t)st.st_size > sectors * DM_IO_SECTOR_SIZE)
    return "it has no header of checksums, and is larger than those of this volume";
  return NULL;
}

/* A link may lead to anything. */
static bool
is_irregular (const char *path)
{
  struct stat st;

  return lstat (path, &st) == 0 && !S_ISREG (st.st_mode);
}

static int
refuse_file (const char *path, const char *why, char **error)
{
  *error = g_strdup_printf ("%s: %s, so it is left alone; move it away", path, why);
  return -EIO;
}

/* Create the file, with the owner and the permissions of the copy of the log, unless it is there.
 * Returns 0 or a negative errno.  A file without a whole sector could not be opened as a device.
 */
static int
create (const char *path, const char *place, uint64_t size)
{
  g_autofree char *error = NULL;
  struct spec *spec;
  struct stat st;
  int r;

  if (lstat (path, &st) == 0)
    return st.st_size >= DM_IO_SECTOR_SIZE || truncate (path, size) == 0 ? 0 : -errno;
  spec = spec_parse_log (place, &error);
  r = stat (spec->device, &st) == 0 ? open_file_create (path, size, &st) : -errno;
  spec_unref (spec);
  return r;
}

static int
open_device (const char *path, struct io_region *region, char **error)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  char *message = NULL;
  int r;

  region->bdev = dm_bdev_open (path, &options, &message);
  r = region->bdev != NULL ? 0 : -errno;
  if (r < 0)
    *error = g_strdup (message != NULL ? message : g_strerror (-r));
  free (message);
  return r;
}

/* The file is changed only when it is open, and so locked: it may be something else that somebody
 * uses. */
static int
open_file (const char *place, sector_t sectors, struct io_region *region, char **error)
{
  /* One that is open may be in a directory that this process cannot search any more. */
  g_autofree char *path = region->bdev != NULL ? g_strdup (dm_bdev_name (region->bdev)) :
                                                 beside_copy_path (place, SUFFIX);
  const bool was_open = region->bdev != NULL;
  const char *why;
  int r = 0;

  if (path == NULL)
    return -ENOTSUP;
  if (!was_open) {
    if (is_irregular (path))
      return refuse_file (path, "it is no regular file", error);
    r = create (path, place, sectors * DM_IO_SECTOR_SIZE);
    if (r == 0 && open_device (path, region, error) < 0)
      return -EIO;
  }
  if (r == 0 && bdev_place (region->bdev) != BDEV_IN_PLACE)
    r = -EEXIST;
  if (r == 0 && (why = why_not_ours (region->bdev->file->fd, sectors)) != NULL) {
    if (!was_open)
      g_clear_pointer (&region->bdev, dm_bdev_close);
    return refuse_file (path, why, error);
  }
  if (r == 0 && dm_bdev_sectors (region->bdev) < sectors)
    r = ftruncate (region->bdev->file->fd, sectors * DM_IO_SECTOR_SIZE) == 0 ? 0 : -errno;
  if (r < 0) {
    *error = g_strdup_printf ("%s cannot be made a file of their size: %s", path, g_strerror (-r));
    return -EIO;
  }
  bdev_grown (region->bdev);
  region->count = dm_bdev_sectors (region->bdev);
  return 0;
}

static void
close_file (struct io_region *region, bool remove)
{
  if (remove && bdev_place (region->bdev) == BDEV_IN_PLACE)
    unlink (dm_bdev_name (region->bdev));
  dm_bdev_close (region->bdev);
}

const struct dm_sum_store sum_files = { .open = open_file, .close = close_file };

/* Only a file that has checksums, and that nobody uses. */
void
sum_files_remove (const char *place)
{
  g_autofree char *path = beside_copy_path (place, SUFFIX), *error = NULL;
  struct io_region region = { .count = 1 };
  unsigned char header[DM_IO_SECTOR_SIZE];

  if (path == NULL || !g_file_test (path, G_FILE_TEST_IS_REGULAR) ||
      open_device (path, &region, &error) < 0)
    return;
  close_file (&region,
              dm_io_sync_vm (1, &region, READ, header, NULL) == 0 && sum_has_magic (header));
}

bool
sum_files_possible (const char *place)
{
  g_autofree char *path = beside_copy_path (place, SUFFIX);

  return path != NULL;
}
