/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The sidecar files of the checksums.  Client writes may wait while one is opened, so an open that
 * hangs is abandoned (P2).
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "block-device/file/timeout/timeout.h"
#include "devices/sum-store.h"
#include "devices/write-gate.h"
#include "dm-io/overlay.h"
#include "dm-sum/sum-format.h"
#include "inspect/sidecar.h"

/* Why the regular file FD must not be overwritten by a copy of so many SECTORS, or NULL.  If
 * SECTORS covers only the header, the size of the volume is not known yet, and nothing is
 * overwritten.  A header with a bad sector counts as garbled (S8).
 */
static const char *
why_not_sums (int fd, sector_t sectors)
{
  unsigned char header[SUM_RECORD] = { 0 };
  struct stat st;

  if (fstat (fd, &st) == -1 || (pread (fd, header, sizeof header, 0) == -1 && errno != EIO))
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

/* If another file than LOG has the name of the copy of the log, the sidecar is not ours either
 * (L7). That is checked after the name of the sidecar has been followed, and before its file is
 * changed.
 */
static bool
is_beside (const char *location, const struct stat *log, struct stat *now, char **error)
{
  AUTO_SPEC *copy = spec_parse_log (location, NULL);

  return (stat (copy->absolute, now) == 0 &&
          (log == NULL || (now->st_dev == log->st_dev && now->st_ino == log->st_ino))) ||
         refuse (error, "that copy is not in its place");
}

/* Create the file, with the owner and permissions of the copy of the log, unless it is there.  A
 * link may lead to anything, and a file without a whole sector could not be opened as a device.
 */
static bool
create_sums (const char *path, const char *location, const struct stat *log, uint64_t size,
             char **error)
{
  struct stat st, like;
  const bool is_there = lstat (path, &st) == 0;
  int r;

  if (!is_beside (location, log, &like, error))
    return false;
  if (!is_there)
    r = -write_gate_create (path, size, &like);
  else if (S_ISREG (st.st_mode))
    r = st.st_size >= DM_IO_SECTOR_SIZE ? 0 : -write_gate_resize (path, &st, size);
  else
    return leave_alone (path, "it is no regular file", error);
  return check_sized (path, r, error);
}

/* The checksums belong to a copy of the log that has passed the write gate.  Their header is
 * checked once they are open.
 */
static bool
open_locked (const char *path, unsigned int flags, struct io_region *region, char **error)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED | flags };
  const struct identity a_file = { .kind = IDENTITY_FILE };
  const struct permit permit = permit_of_log (&a_file, NULL);
  AUTO_SPEC *spec = spec_of_path (path, true);

  region->bdev = write_gate_open (spec, &permit, &options, error);
  return region->bdev != NULL;
}

static bool
is_absent (const char *path)
{
  struct stat st;

  return lstat (path, &st) == -1 ? errno == ENOENT :
                                   S_ISREG (st.st_mode) && st.st_size < DM_IO_SECTOR_SIZE;
}

/* A copy of the log whose file system is absent for now should still get a sidecar for checksums
 * later.
 */
static int
why_no_path (const char *location, char **error)
{
  AUTO_SPEC *copy = spec_parse_log (location, NULL);
  struct stat st;

  if (stat (copy->absolute, &st) == 0 && !S_ISREG (st.st_mode))
    return -ENOTSUP;
  refuse (error, "that copy is not in its place");
  return -EIO;
}

/* The file is changed only when it is open and thus locked: it may be somebody else's.  An open
 * file may be in a directory that this process cannot search any more.
 */
static int
open_now (const char *location, const struct stat *log, sector_t sectors, struct io_region *region,
          char **error)
{
  const bool was_open = region->bdev != NULL;
  const uint64_t size = sectors * DM_IO_SECTOR_SIZE;
  g_autofree char *path =
    was_open ? g_strdup (dm_bdev_name (region->bdev)) : sidecar_path (location, SIDECAR_SUMS);
  const char *why;

  if (path == NULL)
    return why_no_path (location, error);
  if (!was_open && sectors == 0 && is_absent (path))
    return -ENOENT;
  if (!was_open && !(create_sums (path, location, log, size, error) &&
                     open_locked (path, BDEV_GUARDED, region, error)))
    return -EIO;
  if (!was_open && !is_beside (location, log, &(struct stat){ 0 }, error))
    return -EEXIST;
  if (!check_sized (path, bdev_place (region->bdev) == BDEV_IN_PLACE ? 0 : -EEXIST, error))
    return -EIO;
  why = why_not_sums (region->bdev->file->fd, sectors);
  if (why != NULL) {
    leave_alone (path, why, error);
    return -EEXIST;
  }
  if (dm_bdev_sectors (region->bdev) < sectors &&
      !check_sized (path, ftruncate (region->bdev->file->fd, size) == 0 ? 0 : -errno, error))
    return -EIO;
  bdev_grown (region->bdev);
  region->count = dm_bdev_sectors (region->bdev);
  /* A start takes a short copy for damaged, so a write of the journal need not check the size. */
  __atomic_store_n (&region->bdev->needed_size, MIN (size, bdev_size (region->bdev)),
                    __ATOMIC_RELEASE);
  return 0;
}

struct opening {
  sector_t sectors;
  struct io_region region;
  bool was_open;
  int log_fd; /* of the copy of the log, or -1 */
  int result;
  char *error;
  char location[];
};

static void
run_opening (void *opening)
{
  struct opening *o = opening;
  struct stat log = { 0 };

  if (o->log_fd != -1 && fstat (o->log_fd, &log) == -1)
    refuse (&o->error, "that copy cannot be examined: %s", g_strerror (errno));
  else
    o->result =
      open_now (o->location, o->log_fd != -1 ? &log : NULL, o->sectors, &o->region, &o->error);
}

static void
undo_opening (void *opening)
{
  struct opening *o = opening;

  if (!o->was_open)
    g_clear_pointer (&o->region.bdev, dm_bdev_close);
  g_clear_pointer (&o->error, g_free);
}

static int
open_sums (void *context, const char *location, sector_t sectors, struct io_region *region,
           char **error)
{
  AUTO_SPEC *copy = spec_parse_log (location, NULL);

  if (copy == NULL || copy->is_uri)
    return -ENOTSUP;
  const size_t size = sizeof (struct opening) + strlen (location) + 1;
  struct opening *o = g_malloc (size);
  const struct timeout_task task = { run_opening, o, size, undo_opening };
  const struct open_file *log = region->bdev == NULL ? context : NULL;

  *o = (struct opening){ sectors, *region, region->bdev != NULL, log != NULL ? log->fd : -1,
                         .result = -EIO };
  g_stpcpy (o->location, location);
  if (!(o->was_open ? timeout_use_device (region->bdev, &task) :
                      timeout_use_path (copy->absolute, &task)) ||
      (o->result == -ENOTSUP && timeout_path_hangs (copy->absolute, NULL))) {
    o->result = -EIO;
    refuse (error, "their place does not answer");
  }
  if (o->error != NULL)
    refuse (error, "%s", o->error);
  if (o->result == -EEXIST) /* the file holds something else */
    undo_opening (o);
  *region = o->region;
  const int r = o->result == -EEXIST ? -EIO : o->result;
  g_free (o->error);
  g_free (o);
  return r;
}

static void
close_sums (void *context, struct io_region *region, bool remove)
{
  if (remove && !timeout_path_hangs (dm_bdev_name (region->bdev), NULL) &&
      bdev_place (region->bdev) == BDEV_IN_PLACE)
    write_gate_remove (dm_bdev_name (region->bdev), &region->bdev->file->st);
  dm_bdev_close (region->bdev);
}

const struct dm_sum_store sum_files = { .open = open_sums, .close = close_sums };

static int
open_sums_to_read (void *context, const char *location, sector_t sectors, struct io_region *region,
                   char **error)
{
  g_autofree char *path = sidecar_path (location, SIDECAR_SUMS);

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

const struct dm_sum_store sum_files_to_read = { .open = open_sums_to_read,
                                                .close = close_sums_to_read };

/* Removes the file only if it holds checksums, and nobody uses it. */
void
sum_files_remove (const char *location)
{
  g_autofree char *path = sidecar_path (location, SIDECAR_SUMS);
  struct io_region region = { .count = 1 };
  unsigned char header[DM_IO_SECTOR_SIZE];

  if (path != NULL && g_file_test (path, G_FILE_TEST_IS_REGULAR) &&
      open_locked (path, 0, &region, NULL))
    close_sums (NULL, &region,
                dm_io_sync_vm (1, &region, READ, header, NULL) == 0 && sum_has_magic (header));
}
