/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of sidecars, links in their place, and the files of the checksums. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "block-device/file/guard.h"
#include "block-device/file/open-file.h"
#include "dm-io/overlay.h"
#include "dm-sum/sum-format.h"
#include "volume/disk-label.h"
#include "volume/sidecar.h"

mode_t
sidecar_file_mode (const char *path)
{
  struct stat st;

  return !guard_path_hangs (path, NULL) && stat (path, &st) == 0 && S_ISREG (st.st_mode) ?
           st.st_mode & 0666 :
           0;
}

static char *
sidecar_of_region (const struct spec *region, const char *suffix)
{
  g_autofree char *path = region->is_uri ? NULL : spec_canonical_path (region);

  return path != NULL ? g_strconcat (path, suffix, NULL) : NULL;
}

static char *
sidecar_of_copy (const struct spec *copy, const char *suffix)
{
  const char *path = copy->absolute;
  const int n = strlen (path) - (g_str_has_suffix (path, SIDECAR_LOG) ? strlen (SIDECAR_LOG) : 0);

  return copy->sector == 0 ? g_strdup_printf ("%.*s%s", n, path, suffix) :
                             g_strdup_printf ("%.*s.%" PRIu64 "%s", n, path, copy->sector, suffix);
}

char *
sidecar_log_path (const struct spec *region)
{
  return sidecar_of_region (region, SIDECAR_LOG);
}

bool
sidecar_is_log_of (const char *place, const char *id)
{
  AUTO_SPEC *region = spec_parse_region (id, NULL);
  g_autofree char *path = region != NULL ? sidecar_log_path (region) : NULL;
  g_autofree char *text = path != NULL ? spec_quote (path, "") : NULL;
  AUTO_SPEC *copy = region != NULL && region->sector != 0 ? spec_parse_log (place, NULL) : NULL;

  return g_strcmp0 (text, place) == 0 ||
         (copy != NULL && copy->sector == DISK_LABEL_LOG_SECTOR &&
          copy->sector + copy->count == region->sector && spec_is_same_path (copy, region));
}

char *
sidecar_path (const char *place, const char *suffix)
{
  AUTO_SPEC *spec = place != NULL ? spec_parse_log (place, NULL) : NULL;

  if (spec == NULL || spec->is_uri || guard_path_hangs (spec->absolute, NULL) ||
      !g_file_test (spec->device, G_FILE_TEST_IS_REGULAR))
    return NULL;
  return sidecar_of_copy (spec, suffix);
}

bool
sidecar_hangs (const char *place)
{
  AUTO_SPEC *spec = spec_parse_log (place, NULL);

  return spec != NULL && guard_path_hangs (spec->absolute, NULL);
}

bool
sidecar_has_name (const struct spec *file, const struct spec *owner)
{
  static const char suffixes[][9] = { SIDECAR_SUMS, ".dmscrub", ".dmterm" };

  for (size_t i = 0; i < G_N_ELEMENTS (suffixes) && !owner->is_uri; i++) {
    g_autofree char *path =
      (owner->is_log ? sidecar_of_copy : sidecar_of_region) (owner, suffixes[i]);

    if (spec_is_same_path (file, &(struct spec){ .absolute = path }))
      return true;
  }
  return false;
}

char *
sidecar_read_link (const struct spec *region)
{
  g_autofree char *link = sidecar_log_path (region), *directory = NULL;
  g_autofree char *target =
    link != NULL && !guard_path_hangs (link, NULL) ? g_file_read_link (link, NULL) : NULL;
  char *real;

  if (target == NULL)
    return NULL;
  real = realpath (link, NULL);
  directory = g_path_get_dirname (link);
  return real != NULL ? real : path_absolute (target, directory);
}

int
sidecar_make_link (const char *path, const char *target)
{
  g_autofree char *new = g_strconcat (path, ".new", NULL);
  int err;

  if (guard_path_hangs (path, NULL))
    return ETIMEDOUT;
  if ((unlink (new) == -1 && errno != ENOENT) || symlink (target, new) == -1)
    return errno;
  err = rename (new, path) == -1 ? errno : 0;
  if (err != 0)
    unlink (new);
  return err;
}

struct io_region
sidecar_open_to_read (const char *path, char **error)
{
  const struct dm_bdev_options options = {
    .flags = DM_BDEV_READ_ONLY | DM_BDEV_BUFFERED | BDEV_NO_LOCK,
  };
  struct block_device *bdev = path != NULL ? dm_bdev_open (path, &options, error) : NULL;

  return (struct io_region){ .bdev = bdev, .count = bdev != NULL ? dm_bdev_sectors (bdev) : 0 };
}

/*----------------------------------------------------------------------
 * Checksums
 */

/* Why the regular file FD must not be overwritten by a copy of so many SECTORS, or NULL.  With only
 * the sectors of a header the size of the volume is not known yet, and nothing is overwritten.
 */
static const char *
why_not_sums (int fd, sector_t sectors)
{
  unsigned char header[SUM_RECORD] = { 0 };
  struct stat st;

  if (fstat (fd, &st) == -1 || pread (fd, header, sizeof header, 0) == -1)
    return g_strerror (errno);
  if (!sum_has_magic (header) && sectors > SUM_PAGE_SECTORS &&
      (uint64_t)st.st_size > sectors * DM_IO_SECTOR_SIZE)
    return "it has no header of checksums, and is larger than those of this volume";
  return NULL;
}

static bool
leave_alone (const char *path, const char *why, char **error)
{
  return refuse (error, "%s: %s, so it is left alone; move it away", path, why);
}

static bool
check_sized (const char *path, int r, char **error)
{
  return r == 0 ||
         refuse (error, "%s cannot be made a file of their size: %s", path, g_strerror (-r));
}

/* Create the file, with the owner and permissions of the copy of the log, unless it is there.  A
 * link may lead to anything, and a file without a whole sector could not be opened as a device.
 */
static bool
create_sums (const char *path, const char *place, uint64_t size, char **error)
{
  AUTO_SPEC *copy = spec_parse_log (place, NULL);
  struct stat st;
  int r;

  if (lstat (path, &st) == -1)
    r = stat (copy->device, &st) == 0 ? open_file_create (path, size, &st) : -errno;
  else if (S_ISREG (st.st_mode))
    r = st.st_size >= DM_IO_SECTOR_SIZE || truncate (path, size) == 0 ? 0 : -errno;
  else
    return leave_alone (path, "it is no regular file", error);
  return check_sized (path, r, error);
}

static bool
open_locked (const char *path, unsigned int flags, struct io_region *region, char **error)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED | flags };
  char *why = NULL;

  region->bdev = dm_bdev_open (path, &options, &why);
  if (region->bdev == NULL)
    refuse (error, "%s", why != NULL ? why : g_strerror (errno));
  free (why);
  return region->bdev != NULL;
}

static bool
is_absent (const char *path)
{
  struct stat st;

  return lstat (path, &st) == -1 ? errno == ENOENT :
                                   S_ISREG (st.st_mode) && st.st_size < DM_IO_SECTOR_SIZE;
}

/* The file is changed only when it is open, and so locked: it may be something else that somebody
 * uses.  One that is open may be in a directory that this process cannot search any more.
 */
static int
open_sums (void *context, const char *place, sector_t sectors, struct io_region *region,
           char **error)
{
  const bool was_open = region->bdev != NULL;
  const uint64_t size = sectors * DM_IO_SECTOR_SIZE;
  g_autofree char *path =
    was_open ? g_strdup (dm_bdev_name (region->bdev)) : sidecar_path (place, SIDECAR_SUMS);
  const char *why;

  if (sidecar_hangs (place)) {
    refuse (error, "their place does not answer");
    return -EIO;
  }
  if (path == NULL)
    return -ENOTSUP;
  if (!was_open && sectors == 0 && is_absent (path))
    return -ENOENT;
  if ((!was_open && !(create_sums (path, place, size, error) &&
                      open_locked (path, BDEV_GUARDED, region, error))) ||
      !check_sized (path, bdev_place (region->bdev) == BDEV_IN_PLACE ? 0 : -EEXIST, error))
    return -EIO;
  why = why_not_sums (region->bdev->file->fd, sectors);
  if (why != NULL) {
    if (!was_open)
      g_clear_pointer (&region->bdev, dm_bdev_close);
    leave_alone (path, why, error);
    return -EIO;
  }
  if (dm_bdev_sectors (region->bdev) < sectors &&
      !check_sized (path, ftruncate (region->bdev->file->fd, size) == 0 ? 0 : -errno, error))
    return -EIO;
  bdev_grown (region->bdev);
  region->count = dm_bdev_sectors (region->bdev);
  return 0;
}

static void
close_sums (void *context, struct io_region *region, bool remove)
{
  if (remove && !guard_path_hangs (dm_bdev_name (region->bdev), NULL) &&
      bdev_place (region->bdev) == BDEV_IN_PLACE)
    unlink (dm_bdev_name (region->bdev));
  dm_bdev_close (region->bdev);
}

const struct dm_sum_store sidecar_sums = { .open = open_sums, .close = close_sums };

static int
open_sums_to_read (void *context, const char *place, sector_t sectors, struct io_region *region,
                   char **error)
{
  g_autofree char *path = sidecar_path (place, SIDECAR_SUMS);

  if (region->bdev == NULL) {
    if (path == NULL || is_absent (path))
      return -ENOTSUP;
    if (!open_locked (path, DM_BDEV_READ_ONLY | BDEV_GUARDED, region, error))
      return -EIO;
    region->bdev = overlay_open (region->bdev, UINT64_MAX);
  }
  if (region->bdev == NULL)
    return -ENOMEM;
  overlay_enlarge (region->bdev, sectors);
  region->count = dm_bdev_sectors (region->bdev);
  return 0;
}

static void
close_sums_to_read (void *context, struct io_region *region, bool remove)
{
  dm_bdev_close (region->bdev);
}

const struct dm_sum_store sidecar_sums_to_read = { .open = open_sums_to_read,
                                                   .close = close_sums_to_read };

/* Only a file that has checksums, and that nobody uses. */
void
sidecar_remove_sums (const char *place)
{
  g_autofree char *path = sidecar_path (place, SIDECAR_SUMS);
  struct io_region region = { .count = 1 };
  unsigned char header[DM_IO_SECTOR_SIZE];

  if (path != NULL && g_file_test (path, G_FILE_TEST_IS_REGULAR) &&
      open_locked (path, 0, &region, NULL))
    close_sums (NULL, &region,
                dm_io_sync_vm (1, &region, READ, header, NULL) == 0 && sum_has_magic (header));
}
