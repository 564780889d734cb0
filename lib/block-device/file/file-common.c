/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What regular files and block devices share: operations that are plain system calls on the
 * descriptor, and closing a device.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/uio.h>
#include <unistd.h>

#include <glib.h>
#include <liburing.h>

#include "block-device/file/file-bdev.h"
#include "block-device/file/file-lock.h"
#include "block-device/file/uring.h"
#include "block-device/file/timeout/probe.h"

/* The calls without vectors are cheaper, for small requests noticeably. */
ssize_t
fd_readv (struct block_device *bdev, const struct iovec *iov, int iovcnt,
          uint64_t offset)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  const ssize_t r = fd_result (iovcnt == 1 ? pread (f->fd, iov->iov_base, iov->iov_len, offset) :
                               preadv (f->fd, iov, iovcnt, offset));

  probe_note_answer ();
  return r;
}

/* FUA is done by a flush afterwards (fua_by_flush).  A write with RWF_DSYNC could be given the
 * kernel's only report that other data was lost.
 */
ssize_t
fd_writev (struct block_device *bdev, const struct iovec *iov, int iovcnt,
           uint64_t offset, bool fua)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  return fd_result (iovcnt == 1 ? pwrite (f->fd, iov->iov_base, iov->iov_len, offset) :
                    pwritev (f->fd, iov, iovcnt, offset));
}

int
fd_ring_prepare (struct block_device *bdev, enum dm_io_op op,
                 const struct iovec *iov, int iovcnt, uint64_t offset,
                 struct io_uring_sqe *sqe)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  if (op == DM_IO_READ)
    io_uring_prep_readv (sqe, f->fd, iov, iovcnt, offset);
  else
    io_uring_prep_writev (sqe, f->fd, iov, iovcnt, offset);
  return 0;
}

int
fd_flush (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  return fd_result (fdatasync (f->fd));
}

int
fd_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  return -posix_fadvise (f->fd, offset, length, POSIX_FADV_WILLNEED);
}

/* The kernel, file systems and devices use several errnos for "not supported". */
int
fd_supported (int r)
{
  switch (fd_result (r)) {
  case -ENODEV: case -ENOSYS: case -ENOTTY:
    return -EOPNOTSUPP;
  default:
    return fd_result (r);
  }
}

int
fd_allocate (int fd, int mode, uint64_t offset, uint64_t length)
{
  return fd_supported (fallocate (fd, mode | FALLOC_FL_KEEP_SIZE, offset,
                                  length));
}

void
fd_pin (struct file_bdev *f)
{
  if (!f->direct || f->common.read_only || !fd_is_local (f->fd))
    return;
  f->is_pinned = file_pin (f->file->fd, f->fd) == 0;
  if (!f->is_pinned)
    g_warning ("%s: a lock cannot be taken: %s; if this server is killed, the next does not wait for its last writes",
               f->common.name, g_strerror (errno));
}

void
fd_unpin (struct file_bdev *f)
{
  if (f->is_pinned)
    file_unpin (f->fd);
  f->is_pinned = false;
}

/* Ends the calling thread's ring.  The rings of other threads end with those threads. */
void
fd_quiesce (struct block_device *bdev)
{
  uring_quiesce ();
}

/* After io_uring was used, the kernel may keep the file open although its descriptor is closed
 * (see uring.c).  The lock and the claim do not wait for that: open_file_put ends them, as they
 * have a descriptor of their own.
 */
void
fd_close (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;

  file_end_watch (f);
  fd_unpin (f);
  if (f->file != NULL)
    open_file_put (f->file, bdev_is_released (bdev));
  close (f->fd);
  if (f->direct)
    uring_drain ();
  known_data_fini (&f->known);
  pthread_mutex_destroy (&f->choice);
  bdev_fini (bdev);
  g_slist_free_full (f->old_paths, g_free);
  g_free (f->path);
  g_free (f);
}
