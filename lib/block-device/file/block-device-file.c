/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens regular files and block devices, with or without the page cache, and the character
 * devices /dev/zero and /dev/full.
 *
 * With direct I/O (O_DIRECT), reads and writes are of whole blocks of block_size, in memory
 * aligned to mem_align, and go through io_uring together with those of other devices.
 *
 * Threads: system calls on one descriptor need no lock.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"
#include "block-device/file/block-device-file.h"
#include "block-device/file/direct.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/file-lock.h"
#include "block-device/file/storage.h"

/* The kinds of file that can be a region. */
enum kind { NOTHING, REGULAR_FILE, BLOCK_DEVICE, MEMORY_DEVICE };

static enum kind
kind_of (const struct stat *st)
{
  if (S_ISREG (st->st_mode))
    return REGULAR_FILE;
  if (S_ISBLK (st->st_mode))
    return BLOCK_DEVICE;
  if (S_ISCHR (st->st_mode) &&
      (st->st_rdev == makedev (1, 5) || st->st_rdev == makedev (1, 7)))
    return MEMORY_DEVICE;       /* /dev/zero, /dev/full */
  return NOTHING;
}

/* Returns what PATH is, or NOTHING with errno and a message. */
static enum kind
identify (const char *path, struct stat *st, char **error)
{
  enum kind kind;

  if (stat (path, st) == -1) {
    open_file_failed (path, error);
    return NOTHING;
  }
  kind = kind_of (st);
  if (kind == NOTHING)
    bdev_open_failed (S_ISDIR (st->st_mode) ? EISDIR : EINVAL, error,
                      "%s: is %s; a region must be a regular file or a block "
                      "device", path, S_ISDIR (st->st_mode) ?
                      "a directory" : "a special file");
  return kind;
}

/* Sets f->fd and f->direct. */
static int
open_fd (struct file_bdev *f, const char *path, const struct stat *st,
         unsigned int flags, bool *read_only, char **error)
{
  f->direct = f->file != NULL ? f->file->direct : flags & DM_BDEV_DIRECT;
  if (f->file == NULL && f->direct) {
    open_file_no_direct (path, error);
    return -1;
  }
  f->fd = f->file != NULL ? open_file_descriptor (f->file, path, st, flags, read_only, error) :
    open_file_open (path, st, 0, flags, read_only, error);
  return f->fd == -1 ? -1 : 0;
}

/* Sets the alignment in the common part.  Setting the flags to O_DIRECT alone clears
 * O_NONBLOCK, which is needed only while a file is opened: with it, io_uring of older kernels
 * returns EAGAIN instead of waiting.
 */
static int
set_up_direct (struct file_bdev *f, const char *path, char **error)
{
  struct direct_alignment align;

  if (!direct_find_alignment (f->fd, &align)) {
    open_file_no_direct (path, error);
    return -1;
  }
  if (fcntl (f->fd, F_SETFL, O_DIRECT | (fcntl (f->fd, F_GETFL) & O_NOATIME)) == -1) {
    bdev_open_failed (errno, error, "%s: %s", path, strerror (errno));
    return -1;
  }
  f->common.block_size = align.block_size;
  f->common.mem_align = MAX (align.mem_align, 2); /* 1 would mean buffered */
  f->common.always_waits = true;
  return 0;
}

static int
find_size (struct file_bdev *f, const char *path, enum kind kind, off_t *size,
           char **error)
{
  *size = kind == MEMORY_DEVICE ?
    INT64_MAX - INT64_MAX % DM_IO_SECTOR_SIZE :
    kind == BLOCK_DEVICE ? storage_disk_size (f->fd) : lseek (f->fd, 0, SEEK_END);
  if (*size != -1)
    return 0;
  bdev_open_failed (errno, error, "%s: its size is unknown: %s", path,
                    strerror (errno));
  return -1;
}

static const struct bdev_ops *
ops_of (enum kind kind, bool direct)
{
  switch (kind) {
  case REGULAR_FILE: return &regular_file_ops[direct];
  case BLOCK_DEVICE: return &raw_device_ops[direct];
  default: return &memory_device_ops;
  }
}

/* Sets the rest of F, whose file is open. */
static int
set_up (struct file_bdev *f, const char *path, enum kind kind,
        bool read_only, char **error)
{
  off_t size;
  int r;

  if (find_size (f, path, kind, &size, error) == -1)
    return -1;
  r = bdev_init (&f->common, ops_of (kind, f->direct), path, size);
  if (r < 0) {
    bdev_open_failed (-r, error, "%s: %s", path, strerror (-r));
    return -1;
  }
  if (f->direct && set_up_direct (f, path, error) == -1) {
    r = errno;
    bdev_fini (&f->common);
    errno = r;
    return -1;
  }
  f->common.file = f->file;
  f->common.shared_flush = f->file != NULL && f->file->in_parts ? &f->file->flushes : NULL;
  f->common.read_only = read_only;
  f->common.endless = kind == MEMORY_DEVICE;
  f->common.in_use = kind != MEMORY_DEVICE && f->file == NULL &&
    file_is_written (f->fd);
  f->common.fua_by_flush = true;
  f->common.may_fill = kind == REGULAR_FILE;
  if (!read_only && kind != MEMORY_DEVICE)
    f->common.can_punch = NOT_TRIED;
  if (f->file != NULL)
    f->path = path_absolute (path, NULL);
  if (kind == BLOCK_DEVICE)
    f->common.rotational =
      direct_queue_attribute (f->rdev, "rotational") != 0;
  fd_pin (f);
  return 0;
}

static int
open_device (struct file_bdev *f, const char *path, unsigned int flags,
             char **error)
{
  struct stat st;
  enum kind kind = identify (path, &st, error);
  bool read_only;

  if (kind == NOTHING)
    return -1;
  f->rdev = st.st_rdev;
  if (kind != MEMORY_DEVICE && !(flags & BDEV_NO_LOCK)) {
    f->file = open_file_get (path, &st, flags, error);
    if (f->file == NULL)
      return -1;
  }
  if (open_fd (f, path, &st, flags, &read_only, error) == -1)
    return -1;
  return set_up (f, path, kind, read_only, error);
}

struct block_device *
file_bdev_open (const char *path, const struct dm_bdev_options *options,
                char **error)
{
  struct file_bdev *f = g_new0 (struct file_bdev, 1);
  int err;

  f->fd = -1;
  f->remake = options->flags & BDEV_REMAKE;
  known_data_init (&f->known);
  pthread_mutex_init (&f->choice, NULL);
  if (open_device (f, path, options->flags, error) == 0)
    return &f->common;
  err = errno;
  if (f->fd != -1)
    close (f->fd);
  if (f->file != NULL)
    open_file_put (f->file, false);
  known_data_fini (&f->known);
  pthread_mutex_destroy (&f->choice);
  g_free (f);
  errno = err;
  return NULL;
}
