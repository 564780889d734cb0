/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A regular file or block device, as the files of this room see it:
 *
 * - file-common.c: what both kinds share.
 * - page-cache.c: the cache between both kinds and their medium.
 * - raw-device.c: the operations of block devices and memory devices.
 * - regular-file.c: the operations of regular files.
 * - file-state.c: finds out how a regular file was changed.
 * - file-watch.c: the same while it is being written.
 * - file-reopen.c: closes a file or block device for a while, and opens it again.
 * - block-device-file.c: opens devices of all these kinds.
 */

#ifndef DMIO_FILE_BDEV_H
#define DMIO_FILE_BDEV_H

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "block-device/file/known-data.h"
#include "block-device/file/open-file.h"

/* See file-watch.c, and struct bdev_look. */
struct file_watch {
  bool begun, is_local, opened, closed;
  int wd;                       /* of inotify, or -1 */
  unsigned int openers;
};

struct file_bdev {
  struct block_device common;
  int fd;                       /* its number never changes; see file-reopen.c */
  struct open_file *file;       /* has the lock on the file (S4); NULL for a memory device or
                                 * with BDEV_NO_LOCK */
  bool direct;                  /* open with O_DIRECT */
  bool is_pinned;               /* see file_pin */
  char *path;                   /* absolute; only of a file or block device that is locked, else
                                 * NULL */
  GSList *old_paths;            /* that it had before its gate led to another; owned by choice */
  unsigned int pulls;           /* atomic: how often its disk was taken out */
  dev_t rdev;                   /* atomic: of a block device */
  pthread_mutex_t choice;       /* owns which file is open as fd, and left; held while another is
                                 * opened.  Only the lock of open-file.c is taken below it */
  struct stat left;             /* what a released file was like when it was closed */
  _Atomic bool must_not_seek;   /* for its size: lseek waits for another that hangs in SEEK_DATA */
  bool remake;                  /* BDEV_REMAKE */
  bool renewed;                 /* atomic: another file was opened since the last stamp */
  uint64_t unproved;            /* atomic: mtime of the last stamp, or 0 once a later mtime is
                                 * durable; see file-state.c */
  uint64_t checked;             /* atomic: clock_tick when a write last checked the size */
  uint64_t writes_begun, writes_ended; /* atomic: by writev of a regular file */
  uint64_t read_checked;        /* atomic: clock_tick when a read last checked the size, */
  uint64_t writes_checked;      /* atomic: and how many writes had ended by then, with none under way */
  struct known_data known;
  struct file_watch watch;
};

/* The operations of a device; the index is 1 if it is open with O_DIRECT. */
extern const struct bdev_ops regular_file_ops[2], raw_device_ops[2];
extern const struct bdev_ops memory_device_ops;

/*----------------------------------------------------------------------
 * file-common.c: see struct bdev_ops
 */

/* Turn the result R of a system call, and errno, into a count or a negative errno. */
static inline ssize_t
fd_result (ssize_t r)
{
  return r == -1 ? -errno : r;
}

extern ssize_t fd_readv (struct block_device *bdev, const struct iovec *iov,
                         int iovcnt, uint64_t offset);
extern ssize_t fd_writev (struct block_device *bdev, const struct iovec *iov,
                          int iovcnt, uint64_t offset, bool fua);
extern int fd_ring_prepare (struct block_device *bdev, enum dm_io_op op,
                            const struct iovec *iov, int iovcnt,
                            uint64_t offset, struct io_uring_sqe *sqe);
extern int fd_flush (struct block_device *bdev);
extern int fd_prefetch (struct block_device *bdev, uint64_t offset,
                        uint64_t length);
extern void fd_quiesce (struct block_device *bdev);
extern void fd_close (struct block_device *bdev);

/* Call these when f->fd has become another open file, and before it stops being that: see file_pin. */
extern void fd_pin (struct file_bdev *f);
extern void fd_unpin (struct file_bdev *f);

/* fallocate with FALLOC_FL_KEEP_SIZE.  Returns 0 or a negative errno: -EOPNOTSUPP whenever the
 * kernel, the file system or the device cannot do it.
 */
extern int fd_allocate (int fd, int mode, uint64_t offset, uint64_t length);
/* The same translation of errors for the result R of any system call. */
extern int fd_supported (int r);

/*----------------------------------------------------------------------
 * page-cache.c: see struct bdev_ops
 */

extern bool fd_uncache (struct block_device *bdev, uint64_t offset, uint64_t length);
extern uint64_t fd_cache_id (struct block_device *bdev);
/* False if a server or a daemon has the file, or may have. */
extern bool fd_is_local (int fd);
/* The same, but also true if the file system has a cache of its own in the kernel. */
extern bool fd_has_local_cache (int fd);
extern bool fd_is_in_memory (int fd);

/*----------------------------------------------------------------------
 * file-state.c
 */

/* To be called when the file was found shorter than when it was opened.  Lets the device fail
 * from now on, and logs that once.  Returns -EIO.
 */
extern int file_shrunk (struct file_bdev *f);
/* True if it is open, and long enough. */
extern bool file_has_size (const struct file_bdev *f);

/* Returns 0, or -EIO if the file is shorter than when it was opened, or once was.  A write beyond the end
 * of a truncated file succeeds, and leaves zeroes where data was: see regular-file.c.
 */
static inline int
file_check_size (struct file_bdev *f)
{
  off_t size;

  if (bdev_is_truncated (&f->common))
    return -EIO;
  if (f->must_not_seek && file_has_size (f))
    return 0;
  size = lseek (f->fd, 0, SEEK_END);
  if (size == -1)
    return errno == EBADF ? -EBADF : -EIO; /* it was released, or its file system has failed */
  return size < (off_t) bdev_size (&f->common) ? file_shrunk (f) : 0;
}

/* Like file_check_size, after a read of a regular file that has got all its bytes. */
extern int file_check_after_read (struct file_bdev *f);

/* Get the status of the open file.  False if that is not possible or it was released. */
static inline bool
file_status (const struct file_bdev *f, struct stat *st)
{
  return fstat (f->fd, st) == 0 && !S_ISDIR (st->st_mode);
}

/* Does the path lead to the same file for ever and for everybody?  Paths in /proc and /dev/fd lead
 * to other files in other processes, and to none when the file is closed.
 */
static inline bool
file_has_path (const struct file_bdev *f)
{
  return f->path != NULL && strncmp (f->path, "/proc/", 6) != 0 &&
    strncmp (f->path, "/dev/fd/", 8) != 0;
}

/* See struct bdev_ops. */
extern int file_flush (struct block_device *bdev);
extern int file_stamp (struct block_device *bdev, struct bdev_stamp *stamp);
extern void file_glance (struct block_device *bdev, struct bdev_stamp *stamp);
extern void file_resume (struct block_device *bdev, const struct bdev_stamp *stamp);
extern int file_touch (struct block_device *bdev);
extern bool file_touched (struct block_device *bdev, uint64_t date);
extern enum bdev_place file_place (struct block_device *bdev);
/* True if an attached device has been mounted over the directory of the file OLD.  A file that is made there may wait
 * for this very server.
 */
extern bool file_is_covered (const struct file_bdev *f, const struct stat *old);
extern void file_grown (struct block_device *bdev);
extern bool file_untruncate (struct block_device *bdev);

/*----------------------------------------------------------------------
 * file-watch.c
 */

extern bool file_look (struct block_device *bdev, struct bdev_look *look);
/* To be called when the descriptor is closed, or becomes that of another file. */
extern void file_end_watch (struct file_bdev *f);

/*----------------------------------------------------------------------
 * file-reopen.c
 */

/* See struct bdev_ops.  Release and reopen are for block devices, too. */
extern int file_revive (struct block_device *bdev);
extern int file_release (struct block_device *bdev);
extern int file_reopen (struct block_device *bdev, char **error);
extern bool file_locked_out (struct block_device *bdev);

#endif /* DMIO_FILE_BDEV_H */
