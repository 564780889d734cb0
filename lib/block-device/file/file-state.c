/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out how a regular file was changed while it is open: whether it was truncated, by its
 * size; whether others have written to it, by the times of its inode (stamps); and whether it
 * is still at its path.
 *
 * A file whose mtime is that of its last stamp counts as unchanged, also after a power cut.
 * But fdatasync need not write a new mtime to disk.  So f->unproved holds the mtime of the last
 * stamp until a later one is durable, and flushes use fsync as long as it is not 0.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/file/beneath.h"
#include "block-device/file/file-bdev.h"

int
file_shrunk (struct file_bdev *f)
{
  __atomic_store_n (&f->common.failed, true, __ATOMIC_RELAXED);
  if (!__atomic_exchange_n (&f->common.shrunk, true, __ATOMIC_RELAXED))
    g_warning ("%s: was truncated while in use: "
               "it had %" PRIu64 " bytes, now %" PRId64 "; "
               "all I/O to it fails until it is opened again",
               f->common.name, bdev_size (&f->common),
               (int64_t) lseek (f->fd, 0, SEEK_END));
  return -EIO;
}

/* Not by fstat: after a question for its times, the next write has to set them anew. */
bool
file_has_size (const struct file_bdev *f)
{
  struct statx stx;

  return statx (f->fd, "", AT_EMPTY_PATH, STATX_TYPE | STATX_SIZE, &stx) == 0 &&
    S_ISREG (stx.stx_mode) && stx.stx_size >= bdev_size (&f->common);
}

/* What was beyond its end stays lost, so the file counts as another. */
bool
file_untruncate (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  if (lseek (f->fd, 0, SEEK_END) < (off_t) bdev_size (bdev))
    return false;
  known_data_forget (&f->known, 0, INT64_MAX);
  __atomic_store_n (&f->renewed, true, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->shrunk, false, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->failed, bdev_is_released (bdev), __ATOMIC_RELAXED);
  return true;
}

/* Flush with fsync.  If the mtime is already later than that of the stamp, this has made it
 * durable, and later flushes need not do so.
 */
static int
flush_with_time (struct file_bdev *f, uint64_t stamped)
{
  struct stat st;

  if (fstat (f->fd, &st) == -1 || fsync (f->fd) == -1)
    return -errno;
  if (clock_nsec (st.st_mtim) != stamped)
    __atomic_compare_exchange_n (&f->unproved, &stamped, 0, false,
                                 __ATOMIC_RELAXED, __ATOMIC_RELAXED);
  return 0;
}

int
file_flush (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  uint64_t stamped = __atomic_load_n (&f->unproved, __ATOMIC_RELAXED);
  int r = file_check_size (f);

  if (r < 0)
    return r;
  return stamped != 0 ? flush_with_time (f, stamped) : fd_flush (bdev);
}

/* The stamp is valid only if no other device has the same file open, as that would change its
 * times, too.
 */
static void
make_stamp (const struct file_bdev *f, const struct stat *st,
            struct bdev_stamp *stamp)
{
  *stamp = (struct bdev_stamp) {
    .valid = __atomic_load_n (&f->file->users, __ATOMIC_RELAXED) == 1,
    .size = st->st_size,
    .mtime = clock_nsec (st->st_mtim),
  };
}

void
file_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  struct stat st;

  if (file_status (f, &st))
    make_stamp (f, &st, stamp);
}

/* Flush the file with its times, and take the stamp.  A network file system may set a new mtime
 * when it is flushed: then a second flush makes that durable.  Times that are set by later
 * writes are not in the stamp.
 */
int
file_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  struct stat before, st;
  int r = file_check_size (f);

  if (r < 0)
    return r;
  if (fstat (f->fd, &before) == -1 || fsync (f->fd) == -1 ||
      fstat (f->fd, &st) == -1)
    return -errno;
  if (clock_nsec (before.st_mtim) != clock_nsec (st.st_mtim) && fsync (f->fd) == -1)
    return -errno;
  __atomic_store_n (&f->renewed, false, __ATOMIC_RELAXED);
  __atomic_store_n (&f->unproved, clock_nsec (st.st_mtim), __ATOMIC_RELAXED);
  make_stamp (f, &st, stamp);
  return 0;
}

void
file_resume (struct block_device *bdev, const struct bdev_stamp *stamp)
{
  __atomic_store_n (&((struct file_bdev *) bdev)->unproved, stamp->mtime, __ATOMIC_RELAXED);
}

/* Set both times to now: everyone who may write to the file can do that, but only its owner can
 * set one of them alone.
 */
int
file_touch (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  return fd_result (futimens (f->fd, NULL));
}

/* The ctime shows a change even if the mtime was set back, as when a file is restored from a
 * backup.  If the clock was set back since DATE, the times prove nothing, and the file counts
 * as changed.
 */
bool
file_touched (struct block_device *bdev, uint64_t date)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  struct stat st;

  return !file_status (f, &st) || clock_nsec (st.st_mtim) > date ||
    clock_nsec (st.st_ctim) > date || clock_date () < date ||
    __atomic_load_n (&f->renewed, __ATOMIC_RELAXED);
}

void
file_grown (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  off_t size = lseek (f->fd, 0, SEEK_END);

  if (size > (off_t) bdev_size (bdev))
    __atomic_store_n (&bdev->size, size, __ATOMIC_RELAXED);
}

bool
file_is_covered (const struct file_bdev *f, const struct stat *old)
{
  g_autofree char *directory = g_path_get_dirname (f->path), *real = realpath (directory, NULL);
  g_autoptr (GArray) layers = NULL;
  struct stat here;

  if (real == NULL || stat (real, &here) == -1 || here.st_dev == old->st_dev)
    return false;
  layers = beneath_path (real);
  for (guint i = 0; i < layers->len; i++)
    if (beneath_is_attached (&g_array_index (layers, struct layer, i)))
      return true;
  return false;
}

/* True if the file OLD still exists, but its file system is no longer at the path, as after umount -l.  A new file
 * would be hidden when that returns, and OLD would then be outdated.  Another disk that is mounted there will do.
 */
static bool
is_unmounted (const struct file_bdev *f, const struct stat *old)
{
  g_autofree char *directory = g_path_get_dirname (f->path);
  g_autofree char *parent = g_build_filename (directory, "..", NULL);
  struct stat here, above;

  return old->st_nlink > 0 && stat (directory, &here) == 0 && here.st_dev != old->st_dev &&
    (stat (parent, &above) == -1 || above.st_dev == here.st_dev || file_is_covered (f, old));
}

enum bdev_place
file_place (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  struct stat open, there;

  file_check_size (f);          /* the last writes may not have; the device fails if it is wrong */
  if (!file_has_path (f) || !file_status (f, &open))
    return BDEV_IN_PLACE;
  if (stat (f->path, &there) == -1) {
    if (errno != ENOENT && errno != ENOTDIR && errno != ESTALE)
      return BDEV_IN_PLACE;
    return is_unmounted (f, &open) ? BDEV_UNMOUNTED : open.st_nlink > 0 ? BDEV_MOVED : BDEV_DELETED;
  }
  return open.st_dev == there.st_dev && open.st_ino == there.st_ino ?
    BDEV_IN_PLACE : BDEV_REPLACED;
}

