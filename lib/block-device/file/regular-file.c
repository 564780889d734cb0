/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The operations of regular files.
 *
 * A file that somebody has truncated is never read as zeroes.  Those appear when it is written beyond its new end.  So
 * a write checks the size before.  That system call slows down writes to the page cache.  So those that end before
 * needed_size (see struct block_device) make it only once in each tick of the clock: the file stays too short after
 * them, which the next start notices, and so does whatever could see the zeroes, by a check afterwards.
 * Reads make that check once in each tick, and after each write.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/path.h"
#include "block-device/file/file-bdev.h"

#define ZFS_SUPER_MAGIC 0x2fc12fc1
#define NEARLY_FULL (UINT64_C (256) << 20)

static uint64_t
count_bytes (const struct iovec *iov, int iovcnt)
{
  uint64_t n = 0;

  while (iovcnt-- > 0)
    n += iov[iovcnt].iov_len;
  return n;
}

static uint64_t
needed_size (const struct file_bdev *f)
{
  return f->direct ? 0 : __atomic_load_n (&f->common.needed_size, __ATOMIC_ACQUIRE);
}

static bool
has_other_users (const struct file_bdev *f)
{
  return f->file == NULL || __atomic_load_n (&f->file->users, __ATOMIC_RELAXED) > 1;
}

/* True if a write up to END has to check the size.  Another user of the file may need less of it. */
static bool
must_check (struct file_bdev *f, uint64_t end)
{
  uint64_t tick = clock_tick ();

  if (tick == __atomic_load_n (&f->checked, __ATOMIC_RELAXED))
    return end >= needed_size (f) || has_other_users (f);
  __atomic_store_n (&f->checked, tick, __ATOMIC_RELAXED);
  return true;
}

int
file_check_after_read (struct file_bdev *f)
{
  const uint64_t ended = __atomic_load_n (&f->writes_ended, __ATOMIC_SEQ_CST);
  const uint64_t begun = __atomic_load_n (&f->writes_begun, __ATOMIC_SEQ_CST);
  const uint64_t tick = clock_tick ();

  if (needed_size (f) != 0 && !has_other_users (f) && !bdev_is_truncated (&f->common) &&
      begun == __atomic_load_n (&f->writes_checked, __ATOMIC_SEQ_CST) &&
      tick == __atomic_load_n (&f->read_checked, __ATOMIC_RELAXED))
    return 0;

  const int r = file_check_size (f);
  if (r == 0 && begun == ended) {
    __atomic_store_n (&f->writes_checked, ended, __ATOMIC_SEQ_CST);
    __atomic_store_n (&f->read_checked, tick, __ATOMIC_RELAXED);
  }
  return r;
}

/* Check the file before a transfer.  Returns 0 or a negative errno. */
static int
file_prepare (struct file_bdev *f, enum dm_io_op op, const struct iovec *iov, int iovcnt, uint64_t offset)
{
  if (op == DM_IO_WRITE && must_check (f, offset + count_bytes (iov, iovcnt)))
    return file_check_size (f);
  return bdev_is_truncated (&f->common) ? -EIO : 0;
}

/* Evaluate the result of a transfer.  Reads are inside the size that the file had when it was
 * opened, and direct reads are of whole blocks.  So a read that meets the end of the file shows
 * that the file has shrunk.
 */
static ssize_t
file_result (struct file_bdev *f, enum dm_io_op op, ssize_t r)
{
  if (op == DM_IO_READ &&
      (r == 0 || (r > 0 && f->direct && r % f->common.block_size != 0)))
    return file_shrunk (f);
  return r;
}

static ssize_t
file_readv (struct block_device *bdev, const struct iovec *iov, int iovcnt,
            uint64_t offset)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  ssize_t r = file_prepare (f, DM_IO_READ, iov, iovcnt, offset);
  int error = 0;

  if (r == 0)
    r = file_result (f, DM_IO_READ, fd_readv (bdev, iov, iovcnt, offset));
  if (needed_size (f) != 0 && r == (ssize_t) count_bytes (iov, iovcnt)) /* else the read is not done yet */
    error = file_check_after_read (f);
  return error < 0 ? error : r;
}

static ssize_t
file_writev (struct block_device *bdev, const struct iovec *iov, int iovcnt,
             uint64_t offset, bool fua)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  ssize_t r = file_prepare (f, DM_IO_WRITE, iov, iovcnt, offset);

  if (r < 0)
    return r;
  __atomic_add_fetch (&f->writes_begun, 1, __ATOMIC_SEQ_CST);
  r = fd_writev (bdev, iov, iovcnt, offset, fua);
  __atomic_add_fetch (&f->writes_ended, 1, __ATOMIC_SEQ_CST);
  return r;
}

static int
file_ring_prepare (struct block_device *bdev, enum dm_io_op op,
                   const struct iovec *iov, int iovcnt, uint64_t offset,
                   struct io_uring_sqe *sqe)
{
  int r = file_prepare ((struct file_bdev *) bdev, op, iov, iovcnt, offset);

  return r < 0 ? r :
    fd_ring_prepare (bdev, op, iov, iovcnt, offset, sqe);
}

static ssize_t
file_ring_result (struct block_device *bdev, enum dm_io_op op, ssize_t r)
{
  return file_result ((struct file_bdev *) bdev, op, r);
}

/* File systems of Linux that can punch holes, whatever their mount options are. */
static bool
is_known_to_punch (int fd)
{
  struct statfs fs;

  if (fstatfs (fd, &fs) == -1)
    return false;
  switch ((unsigned long) fs.f_type) {
  case BTRFS_SUPER_MAGIC: case EXT4_SUPER_MAGIC: case F2FS_SUPER_MAGIC:
  case TMPFS_MAGIC: case XFS_SUPER_MAGIC:
    return true;
  default:
    return false;
  }
}

/* Try to punch a hole beyond the end of the file, which changes only its times.  The mtime is
 * set back afterwards, as it shows whether the data was changed.  Only the owner of the file
 * may do that.  For others the type of the file system decides.
 */
static bool
file_try_punch (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  off_t behind = bdev_size (bdev) - bdev_size (bdev) % DM_IO_PAGE_SIZE + DM_IO_PAGE_SIZE;
  struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, { 0 } };
  struct stat st;
  bool can;

  if (fstat (f->fd, &st) == -1)
    return false;
  times[1] = st.st_mtim;
  if (futimens (f->fd, times) == -1)
    return is_known_to_punch (f->fd);
  can = fallocate (f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                   behind, DM_IO_PAGE_SIZE) == 0;
  if (can)
    futimens (f->fd, times);
  return can;
}

static int
file_punch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  int r = file_check_size (f);

  if (r < 0)
    return r;
  r = fd_allocate (f->fd, FALLOC_FL_PUNCH_HOLE, offset, length);
  known_data_forget (&f->known, offset, length);
  return r;
}

/* XFS zeroes a range by freeing it and allocating it again.  When it is nearly full, the second step can fail, and a
 * range that had its room has lost it (E10).  ext4 needs room to split an extent.  If it has none, it fails after it
 * has zeroed the ends of the range in the cache, where they hide what the medium has.
 */
static bool
may_fail_half_way (int fd, uint64_t length)
{
  struct statfs fs;

  return fstatfs (fd, &fs) == 0 &&
    ((unsigned long) fs.f_type == XFS_SUPER_MAGIC || (unsigned long) fs.f_type == EXT4_SUPER_MAGIC) &&
    fs.f_bavail * fs.f_frsize < length + NEARLY_FULL;
}

static int
file_zero (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  int r = file_check_size (f);

  if (r < 0)
    return r;
  if (may_fail_half_way (f->fd, length))
    return -EOPNOTSUPP;
  r = fd_allocate (f->fd, FALLOC_FL_ZERO_RANGE, offset, length);
  known_data_forget (&f->known, offset, length);
  return r;
}

/* Set an extent of LENGTH bytes, at most MOST, rounded to whole sectors.  A sector that is
 * partly data counts as data.
 */
static void
set_extent (struct bdev_extent *extent, bool hole, uint64_t length,
            uint64_t most)
{
  uint64_t odd = length % DM_IO_SECTOR_SIZE;

  if (hole && length >= DM_IO_SECTOR_SIZE)
    length -= odd;
  else if (odd > 0) {
    hole = false;
    length += DM_IO_SECTOR_SIZE - odd;
  }
  extent->hole = extent->zero = hole;
  extent->length = MIN (length, most);
}

/* Find the extent that begins at OFFSET.  Returns 0 or a negative errno. */
static int
file_extent (struct file_bdev *f, uint64_t offset, uint64_t length,
             struct bdev_extent *extent)
{
  uint64_t until, forgotten;
  off_t pos;

  if (known_data_find (&f->known, offset, &until, &forgotten)) {
    set_extent (extent, false, until - offset, length);
    return 0;
  }
  pos = lseek (f->fd, offset, SEEK_DATA);
  if (pos == -1 && errno == ENXIO)      /* no data from here to the end */
    set_extent (extent, true, length, length);
  else if (pos == -1 && errno == EINVAL) /* the file system cannot tell: it is data */
    set_extent (extent, false, length, length);
  else if (pos == -1)
    return -errno;
  else if (pos > (off_t) offset)
    set_extent (extent, true, pos - offset, length);
  else {
    pos = lseek (f->fd, offset, SEEK_HOLE);
    if (pos == -1)
      return -errno;
    known_data_add (&f->known, offset, pos, forgotten);
    /* The data may have become a hole since SEEK_DATA found it. */
    set_extent (extent, false, MAX (pos - (off_t) offset, 1), length);
  }
  return 0;
}

/* Find the first extent of the file system between OFFSET and END.  False if there is none, or no FIEMAP. */
static bool
map_first (int fd, uint64_t offset, uint64_t end, struct fiemap_extent *first)
{
  union {
    char room[sizeof (struct fiemap) + sizeof (struct fiemap_extent)];
    struct fiemap map;
  } u = { { 0 } };

  u.map = (struct fiemap) { .fm_start = offset, .fm_length = end - offset, .fm_extent_count = 1 };
  if (ioctl (fd, FS_IOC_FIEMAP, &u.map) == -1 || u.map.fm_mapped_extents == 0)
    return false;
  memcpy (first, u.room + sizeof u.map, sizeof *first);
  return first->fe_logical + first->fe_length > offset;
}

/* SEEK_DATA takes allocated zeroes for a hole.  Cut such an EXTENT at OFFSET down to a part that is all allocated, or
 * not at all.  Without FIEMAP it stays a hole.  Adjacent fragments are joined, since each further call walks all that
 * are left.
 */
static void
find_allocated (int fd, uint64_t offset, struct bdev_extent *extent)
{
  const uint64_t limit = offset + extent->length;
  struct fiemap_extent found;

  if (!map_first (fd, offset, limit, &found))
    return;

  const bool is_hole = found.fe_logical > offset;
  uint64_t end = found.fe_logical + (is_hole ? 0 : found.fe_length);

  while (!is_hole && end < limit && map_first (fd, end, limit, &found) && found.fe_logical <= end)
    end = found.fe_logical + found.fe_length;
  if (end % DM_IO_SECTOR_SIZE == 0) {
    extent->hole = is_hole;
    extent->length = MIN (extent->length, end - offset);
  }
}

/* A caller that asks for one extent wants to know how far the zeroes go, so it gets them all as one hole. */
static int
file_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
              struct bdev_extent *extents, int max)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  uint64_t zero_end = 0;        /* SEEK_DATA walks all extents up to there, so it is asked only once */
  int n = 0, r;

  while (n < max && length > 0) {
    if (offset < zero_end)
      extents[n] = (struct bdev_extent) { .length = zero_end - offset, .hole = true, .zero = true };
    else if ((r = file_extent (f, offset, length, &extents[n])) < 0)
      return r;
    else if (extents[n].hole)
      zero_end = offset + extents[n].length;
    if (max > 1 && extents[n].hole)
      find_allocated (f->fd, offset, &extents[n]);
    offset += extents[n].length;
    length -= extents[n].length;
    n++;
  }
  r = file_check_size (f);
  return r < 0 ? r : n;
}

static bool
file_is_thick (struct block_device *bdev)
{
  struct stat st;

  return fstat (((struct file_bdev *) bdev)->fd, &st) == 0 && st.st_blocks * 512 >= st.st_size;
}

static bool
has_snapshots (const struct file_bdev *f)
{
  g_autofree char *link = g_strdup_printf ("/proc/self/fd/%d", f->fd), *path = g_file_read_link (link, NULL);
  g_autofree char *folder = g_strconcat (path, POINTS_FOLDER, NULL);

  return folder != NULL && access (folder, F_OK) == 0;
}

/* Where nothing is overwritten in place, each write needs room. */
static struct bdev_space
file_space (struct block_device *bdev)
{
  const struct file_bdev *f = (struct file_bdev *) bdev;
  struct statfs fs;
  struct statx stx;

  if (statx (f->fd, "", AT_EMPTY_PATH, STATX_TYPE | STATX_BLOCKS, &stx) == -1 || !S_ISREG (stx.stx_mode) ||
      fstatfs (f->fd, &fs) == -1)
    return (struct bdev_space) { 0 };

  const bool copies = (unsigned long) fs.f_type == BTRFS_SUPER_MAGIC || (unsigned long) fs.f_type == ZFS_SUPER_MAGIC ||
                      ((unsigned long) fs.f_type == XFS_SUPER_MAGIC && has_snapshots (f));
  return (struct bdev_space) {
    .size = (fs.f_blocks - fs.f_bfree + fs.f_bavail) * fs.f_frsize,
    .free = fs.f_bavail * fs.f_frsize,
    .used = copies ? stx.stx_blocks * 512 : 0,
    .wanted = bdev_size (bdev) - (copies ? 0 : MIN (stx.stx_blocks * 512, bdev_size (bdev))),
  };
}

#define FILE_OPS                                                        \
  .readv = file_readv, .writev = file_writev, .flush = file_flush,      \
  .try_punch = file_try_punch, .punch = file_punch, .zero = file_zero,  \
  .uncache = fd_uncache, .cache_id = fd_cache_id,                       \
  .is_thick = file_is_thick, .space = file_space,                       \
  .locked_out = file_locked_out,                                        \
  .grown = file_grown, .release = file_release, .reopen = file_reopen,  \
  .revive = file_revive, .stamp = file_stamp, .glance = file_glance,    \
  .resume = file_resume, .look = file_look,                             \
  .untruncate = file_untruncate,                                        \
  .touch = file_touch, .touched = file_touched, .place = file_place,    \
  .extents = file_extents, .close = fd_close

/* Without the page cache there is nothing to prefetch into. */
const struct bdev_ops regular_file_ops[] = {
  [false] = { FILE_OPS, .prefetch = fd_prefetch },
  [true] = {
    FILE_OPS,
    .ring_prepare = file_ring_prepare, .ring_result = file_ring_result,
    .quiesce = fd_quiesce,
  },
};
