/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Closes a file or block device for a while (bdev_release, bdev_reopen); and opens a regular file
 * again that is no longer at its path (bdev_revive).
 *
 * Other threads may be using the descriptor at any time, so its number always stays the same.
 * Another file takes the place of the old one under that number; or, while the device is released,
 * the root directory, opened with O_PATH: every transfer, flush and fallocate fails there with
 * EBADF.  A system call that is under way ends on the old file.
 *
 * With BDEV_REMAKE, a deleted file is created again first, and one that was truncated gets its size back.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/direct.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/uring.h"

/* Create a file like the one that OLD describes, but all zero.  Returns 0 or a negative errno. */
static int
remake (struct file_bdev *f, const struct stat *old)
{
  return file_is_covered (f, old) ? -EDEADLK : open_file_create (f->path, bdev_size (&f->common), old);
}

/* With BDEV_REMAKE, give the regular file FD its size back.  True if it has that now. */
static bool
regain_size (struct file_bdev *f, int fd)
{
  const off_t size = bdev_size (&f->common);
  struct stat st;

  return f->remake && fstat (fd, &st) == 0 && S_ISREG (st.st_mode) &&
    __atomic_load_n (&f->file->users, __ATOMIC_RELAXED) <= 1 &&
    (st.st_size >= size || ftruncate (fd, size) == 0);
}

/* Returns NULL if the file that is open as FD can replace the one that was open, and sets O_DIRECT
 * if needed.  Else the reason, to be freed with g_free.  ASKED: the user wants this file, which may
 * be the old one; then it may be larger, and the rest is not used until bdev_grown.  So may the file of
 * a leg that turns up at the path; but a larger one in the place of a log may be anybody's.
 */
static char *
why_unlike (struct file_bdev *f, int fd, bool asked)
{
  off_t size = lseek (fd, 0, SEEK_END);
  const off_t needed = bdev_size (&f->common);
  struct direct_alignment align;

  if (asked || !f->remake ? size < needed : size != needed)
    return g_strdup_printf ("%s, of %" PRId64 " bytes; it needs %" PRId64 " to be used",
                            asked ? "is too small now" : "another file is there now",
                            (int64_t) size, (int64_t) needed);
  if (!f->direct ||
      (direct_find_alignment (fd, &align) &&
       align.block_size == f->common.block_size &&
       align.mem_align <= f->common.mem_align &&
       fcntl (fd, F_SETFL, O_DIRECT) != -1))
    return NULL;
  return g_strdup ("another file is there now, with another block size; it can be "
                   "used after a restart");
}

/* Let f->fd refer to the new file. */
static int
take_fd (struct file_bdev *f, int fd)
{
  __atomic_add_fetch (&f->common.reopenings, 1, __ATOMIC_RELEASE);
  fd_unpin (f);
  if (dup3 (fd, f->fd, O_CLOEXEC) == -1)
    return -errno;
  fd_pin (f);
  file_end_watch (f);
  known_data_forget (&f->known, 0, INT64_MAX);
  __atomic_store_n (&f->common.shrunk, false, __ATOMIC_RELAXED);
  __atomic_store_n (&f->common.pulled, false, __ATOMIC_RELEASE);
  __atomic_store_n (&f->common.failed, false, __ATOMIC_RELAXED);
  return 0;
}

/*----------------------------------------------------------------------
 * A regular file that was deleted or replaced
 */

/* Lock the file ST, which is at the path now and open as FD, and use it from now on. */
static int
use_another (struct file_bdev *f, int fd, const struct stat *st)
{
  g_autofree char *unlike = why_unlike (f, fd, false);
  char *error = NULL;

  if (unlike != NULL) {
    g_warning ("%s: %s", f->common.name, unlike);
    return -EINVAL;
  }
  if (open_file_renew (f->file, f->path, st, &error) == 0) {
    __atomic_store_n (&f->renewed, true, __ATOMIC_RELAXED);
    return take_fd (f, fd);
  }
  g_debug ("%s", error);
  free (error);
  return -EAGAIN;
}

static int
open_anew (struct file_bdev *f)
{
  char *error = NULL;
  struct stat st;
  bool read_only;
  int fd, r;

  if (stat (f->path, &st) == -1 || !S_ISREG (st.st_mode))
    return -EAGAIN;
  fd = open_file_open (f->path, &st, f->direct ? O_DIRECT : 0, 0, &read_only,
                       &error);
  if (fd == -1 || read_only != f->common.read_only) {
    g_debug ("%s: %s", f->path, error != NULL ? error : "is read-only");
    r = -EAGAIN;
  }
  else
    r = use_another (f, fd, &st);
  free (error);
  if (fd != -1)
    close (fd);
  return r;
}

/* Called with f->choice held.  A file that is still at its path, but was truncated, is not revived:
 * what was beyond its end stays lost.  With BDEV_REMAKE its user writes all of it again.
 */
static int
revive (struct file_bdev *f)
{
  enum bdev_place place = file_place (&f->common);
  struct stat old;

  if (bdev_is_released (&f->common))
    return -EAGAIN;
  if (place == BDEV_IN_PLACE && bdev_is_truncated (&f->common) && regain_size (f, f->fd)) {
    known_data_forget (&f->known, 0, INT64_MAX);
    __atomic_store_n (&f->common.shrunk, false, __ATOMIC_RELAXED);
    __atomic_store_n (&f->common.failed, false, __ATOMIC_RELAXED);
  }
  if (place == BDEV_IN_PLACE)
    return file_check_size (f);
  if (place != BDEV_REPLACED &&
      (!f->remake || place == BDEV_UNMOUNTED || !file_status (f, &old) || remake (f, &old) < 0))
    return -EAGAIN;
  return open_anew (f);
}

int
file_revive (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  int r;

  pthread_mutex_lock (&f->choice);
  r = revive (f);
  pthread_mutex_unlock (&f->choice);
  return r;
}

/*----------------------------------------------------------------------
 * Closing it for a while
 */

static void
set_released (struct file_bdev *f, bool released)
{
  __atomic_store_n (&f->common.released, released, __ATOMIC_RELEASE);
  __atomic_store_n (&f->common.failed, released, __ATOMIC_RELAXED);
}

/* Called with f->choice held. */
static int
release (struct file_bdev *f)
{
  int nothing, r;

  if (bdev_is_released (&f->common))
    return 0;
  if (!file_has_path (f) || !file_status (f, &f->left))
    return -EOPNOTSUPP;
  nothing = open_file_nothing ();
  if (nothing == -1)
    return -errno;
  set_released (f, true);
  file_end_watch (f);
  fd_unpin (f);
  if (dup3 (nothing, f->fd, O_CLOEXEC) == -1) {
    r = -errno;
    fd_pin (f);
    set_released (f, false);
  }
  else
    r = open_file_release (f->file, nothing) ? 0 : 1;
  close (nothing);
  return r;
}

/* If a directory on the way cannot be searched, the file is taken to be there still. */
bool
file_locked_out (struct block_device *bdev)
{
  const struct file_bdev *f = (const struct file_bdev *) bdev;
  struct stat open, there;

  if (!file_has_path (f) || !bdev_is_denied (f->path, bdev->read_only ? R_OK : R_OK | W_OK) ||
      !file_status (f, &open) || open.st_nlink == 0)
    return false;
  if (stat (f->path, &there) == -1)
    return true;
  return S_ISBLK (open.st_mode) ? open.st_rdev == there.st_rdev :
    open.st_dev == there.st_dev && open.st_ino == there.st_ino;
}

/* The rings of other threads may keep the file open until they are next used; see ring.c. */
int
file_release (struct block_device *bdev)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  int r;

  pthread_mutex_lock (&f->choice);
  r = release (f);
  pthread_mutex_unlock (&f->choice);
  if (f->direct)
    uring_drain ();
  return r;
}

/* True if this is the file that was released, and nobody has changed it since.  Its disk may have
 * another number now, so that does not count.  An old copy of a whole file system has the same
 * inode, but with other times.
 */
static bool
is_as_left (const struct file_bdev *f, const struct stat *st)
{
  const struct stat *left = &f->left;

  return st->st_ino == left->st_ino && st->st_size == left->st_size &&
    st->st_mtim.tv_sec == left->st_mtim.tv_sec &&
    st->st_mtim.tv_nsec == left->st_mtim.tv_nsec &&
    st->st_ctim.tv_sec == left->st_ctim.tv_sec &&
    st->st_ctim.tv_nsec == left->st_ctim.tv_nsec;
}

/* Set *ST to what is at the path now.  Returns 0 or a negative errno and *ERROR. */
static int
find_again (struct file_bdev *f, struct stat *st, char **error)
{
  int r = 0;

  if (stat (f->path, st) == 0)
    ;
  else if (errno != ENOENT || !f->remake)
    r = -errno;
  else {
    r = remake (f, &f->left);
    if (r == 0 && stat (f->path, st) == -1)
      r = -errno;
  }
  if (r == 0 && (st->st_mode & S_IFMT) == (f->left.st_mode & S_IFMT))
    return 0;
  if (r == 0)
    bdev_open_failed (EINVAL, error, "%s: is no longer what it was: %s", f->path,
                      S_ISBLK (f->left.st_mode) ? "a block device" : "a regular file");
  else {
    errno = -r;
    open_file_failed (f->path, error);
  }
  return r < 0 ? r : -EINVAL;
}

/* Use the file ST, which is open as FD.  Returns 0 or a negative errno and *ERROR. */
static int
use_again (struct file_bdev *f, int fd, const struct stat *st, char **error)
{
  g_autofree char *unlike = why_unlike (f, fd, true);
  struct stat locked;
  int r;

  if (unlike != NULL) {
    bdev_open_failed (EINVAL, error, "%s: %s", f->path, unlike);
    return -EINVAL;
  }
  if (open_file_reopen (f->file, f->path, st,
                        f->common.read_only ? DM_BDEV_READ_ONLY : 0, error) == -1)
    return -errno;
  r = take_fd (f, fd);
  /* Nobody else may write to it from now on, so look at it now. */
  if (!file_status (f, &locked) || !is_as_left (f, &locked))
    __atomic_store_n (&f->renewed, true, __ATOMIC_RELAXED);
  __atomic_store_n (&f->rdev, st->st_rdev, __ATOMIC_RELAXED);
  return r;
}

/* Called with f->choice held.  Other threads may be reading the old path. */
static void
follow_gate (struct file_bdev *f)
{
  char *path = f->common.gate->locate (f->common.gate);

  if (strcmp (path, f->path) == 0) {
    g_free (path);
    return;
  }
  f->old_paths = g_slist_prepend (f->old_paths, f->path);
  __atomic_store_n (&f->path, path, __ATOMIC_RELEASE);
}

/* Called with f->choice held.  While a disk is open, no other gets its number. */
static int
reopen (struct file_bdev *f, char **error)
{
  struct bdev_gate *gate = f->common.gate;
  bool read_only;
  struct stat st;
  int r, fd;

  if (gate != NULL)
    follow_gate (f);
  r = find_again (f, &st, error);
  if (r < 0)
    return r;
  fd = open_file_open (f->path, &st, f->direct ? O_DIRECT : 0,
                       f->common.read_only ? DM_BDEV_READ_ONLY : 0, &read_only, error);
  if (fd == -1)
    return -errno;
  if (st.st_size == 0 || st.st_ino == f->left.st_ino)   /* another file may be anybody's */
    regain_size (f, fd);
  if (gate != NULL && !gate->admits (gate, f->path, error))
    r = -EXDEV;
  else if (read_only == f->common.read_only)
    r = use_again (f, fd, &st, error);
  else
    bdev_open_failed (-(r = -EROFS), error, "%s: cannot be written", f->path);
  close (fd);
  if (r == 0)
    set_released (f, false);
  return r;
}

int
file_reopen (struct block_device *bdev, char **error)
{
  struct file_bdev *f = (struct file_bdev *) bdev;
  int r = 0;

  pthread_mutex_lock (&f->choice);
  if (bdev_is_released (bdev))
    r = reopen (f, error);
  pthread_mutex_unlock (&f->choice);
  return r;
}
