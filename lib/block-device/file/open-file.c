/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Refuses to open a file or block device twice in this process, under any name.
 *
 * open_files_lock owns the list of open files.  It is held while a file is opened, so that one
 * of two threads that open the same file is refused.  It is a leaf: no other lock is taken
 * under it.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <pthread.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "block-device/file/file-lock.h"
#include "block-device/file/open-file.h"

/* How long to wait for another program to give up its lease on a file (fcntl(2)).  By default the
 * kernel takes it away after 45 seconds.
 */
#define LEASE_NSEC (50 * NSEC_PER_SEC)
#define LEASE_POLL_USEC 5000

static pthread_mutex_t open_files_lock = PTHREAD_MUTEX_INITIALIZER;
static struct open_file *open_files;

static const char *
hint_for (int err)
{
  switch (err) {
  case ENOENT: return "; check the name";
  case EBUSY: return "; it, or a part of it, is mounted or open elsewhere";
  case EACCES: return "; the user of this process needs access to it";
  case EWOULDBLOCK: return "; another program, such as a file server, does not give up its lease on it";
  default: return "";
  }
}

void
open_file_failed (const char *path, char **error)
{
  int err = errno;

  bdev_open_failed (err, error, "%s: %s%s", path, strerror (err),
                    hint_for (err));
}

void
open_file_no_direct (const char *path, char **error)
{
  bdev_open_failed (EOPNOTSUPP, error, "%s: direct I/O (O_DIRECT) is not "
                    "possible there; use buffered I/O (direct=off)", path);
}

static bool
is_same (const struct stat *a, const struct stat *b)
{
  if ((a->st_mode & S_IFMT) != (b->st_mode & S_IFMT))
    return false;
  return S_ISREG (a->st_mode) ?
    a->st_dev == b->st_dev && a->st_ino == b->st_ino :
    a->st_rdev == b->st_rdev;
}

/* O_NONBLOCK, since PATH may have become a FIFO.  With it, open asks the holder of a lease to give
 * that up, but does not wait.
 */
static int
open_bounded (const char *path, int oflags)
{
  uint64_t end = clock_now () + LEASE_NSEC;
  int fd;

  while ((fd = open (path, oflags | O_CLOEXEC | O_NOCTTY | O_NONBLOCK)) == -1 &&
         errno == EWOULDBLOCK && clock_now () < end)
    g_usleep (LEASE_POLL_USEC);
  return fd;
}

/* Linux lets a read-only block device be opened for writing, and refuses only the writes. */
static int
open_to_write (const char *path, const struct stat *st, int oflags)
{
  int fd = open_bounded (path, oflags | O_RDWR), read_only = 0;

  if (fd == -1 || !S_ISBLK (st->st_mode) || ioctl (fd, BLKROGET, &read_only) == -1 || !read_only)
    return fd;
  close (fd);
  errno = EROFS;
  return -1;
}

static int
open_for (const char *path, const struct stat *st, int oflags, unsigned int flags, bool *read_only)
{
  int fd = -1;

  if (!(flags & DM_BDEV_READ_ONLY)) {
    fd = open_to_write (path, st, oflags);
    if (fd == -1 && errno != EACCES && errno != EPERM && errno != EROFS)
      return -1;
  }
  *read_only = fd == -1;
  return fd != -1 ? fd : open_bounded (path, oflags | O_RDONLY);
}

int
open_file_open (const char *path, const struct stat *st, int oflags,
                unsigned int flags, bool *read_only, char **error)
{
  int fd = open_for (path, st, oflags, flags, read_only);
  struct stat now;

  if (fd == -1 && oflags & O_DIRECT && errno == EINVAL)
    open_file_no_direct (path, error);
  else if (fd == -1)
    open_file_failed (path, error);
  if (fd == -1 || (fstat (fd, &now) == 0 && is_same (st, &now)))
    return fd;
  close (fd);
  bdev_open_failed (EBUSY, error, "%s: was replaced while it was being "
                    "opened", path);
  return -1;
}

/*----------------------------------------------------------------------
 * Called with open_files_lock held.
 */

static struct open_file *
find_same (const struct stat *st)
{
  struct open_file *f;

  for (f = open_files; f != NULL; f = f->next)
    if (f->users > 0 && is_same (&f->st, st))
      return f;
  return NULL;
}

/* False if another open file has bytes in the same place.  This is done before a block device
 * is claimed: the claim would fail, too, but the kernel does not say who has the disk.
 */
static bool
check_storage (struct open_file *f, char **error)
{
  const struct open_file *other;
  bool read_only;
  int fd = -1;

  if (S_ISBLK (f->st.st_mode)) {
    fd = open_file_open (f->name, &f->st, 0, DM_BDEV_READ_ONLY, &read_only,
                         error);
    if (fd == -1)
      return false;
  }
  storage_find (fd, &f->st, &f->storage);
  if (fd != -1)
    close (fd);
  for (other = open_files; other != NULL; other = other->next)
    if (other->users > 0 && storage_overlaps (&f->storage, &other->storage)) {
      bdev_open_failed (EBUSY, error, "%s: shares its storage with "
                        "%s, which is already open; name only one of them",
                        f->name, other->name);
      return false;
    }
  return true;
}

static bool
open_and_lock (struct open_file *f, unsigned int flags, char **error)
{
  bool read_only;

  f->fd = open_file_open (f->name, &f->st,
                          S_ISBLK (f->st.st_mode) ? O_EXCL : 0, flags,
                          &read_only, error);
  return f->fd != -1 && file_lock (f->fd, f->name, read_only, error) == 0;
}

static void
free_file (struct open_file *f)
{
  if (f->fd != -1)
    close (f->fd);
  g_free (f->name);
  g_free (f);
}

static struct open_file *
open_new (const char *path, const struct stat *st, unsigned int flags,
          char **error)
{
  struct open_file *f = g_new0 (struct open_file, 1);
  int err;

  f->fd = -1;
  f->name = g_strdup (path);
  f->st = *st;
  f->in_parts = flags & BDEV_IN_PARTS;
  f->users = 1;
  f->direct = flags & DM_BDEV_DIRECT ||
    (S_ISBLK (st->st_mode) && !(flags & DM_BDEV_BUFFERED));
  if (check_storage (f, error) && open_and_lock (f, flags, error)) {
    f->next = open_files;
    open_files = f;
    return f;
  }
  err = errno;
  free_file (f);
  errno = err;
  return NULL;
}

/*----------------------------------------------------------------------*/

struct open_file *
open_file_get (const char *path, const struct stat *st, unsigned int flags,
               char **error)
{
  struct open_file *f;
  bool read_only;
  int err, fd = -1;

  /* Wait for the end of a lease without the lock.  While FD is open nobody gets a new one. */
  if (S_ISREG (st->st_mode) && (fd = open_file_open (path, st, 0, flags, &read_only, error)) == -1)
    return NULL;
  pthread_mutex_lock (&open_files_lock);
  f = find_same (st);
  if (f == NULL)
    f = open_new (path, st, flags, error);
  else if (flags & BDEV_IN_PARTS && f->in_parts)
    __atomic_add_fetch (&f->users, 1, __ATOMIC_RELAXED);
  else {
    bdev_open_failed (EBUSY, error, "%s: is the same file as %s, which is "
                      "already open; name each file once", path, f->name);
    f = NULL;
  }
  err = errno;
  pthread_mutex_unlock (&open_files_lock);
  if (fd != -1)
    close (fd);
  errno = err;
  return f;
}

/* Called with open_files_lock held.  Open and lock PATH, and let FILE refer to that.  Returns 0,
 * or -1 with errno and *ERROR set.
 */
static int
open_another (struct open_file *file, const char *path, const struct stat *st,
              unsigned int flags, char **error)
{
  struct open_file new = { .fd = -1, .name = (char *) path, .st = *st };
  int err = 0;

  if (find_same (st) != NULL || file->users > 1)
    bdev_open_failed (err = EBUSY, error, "%s: is open already", path);
  else if (!check_storage (&new, error) || !open_and_lock (&new, flags, error))
    err = errno;
  else {
    file_unlock (file->fd);
    if (dup3 (new.fd, file->fd, O_CLOEXEC) == -1)
      bdev_open_failed (err = errno, error, "%s: %s", path, strerror (errno));
    else {
      file->st = new.st;
      file->storage = new.storage;
    }
  }
  if (new.fd != -1)
    close (new.fd);
  errno = err;
  return err == 0 ? 0 : -1;
}

int
open_file_renew (struct open_file *file, const char *path,
                 const struct stat *st, char **error)
{
  int r = 0, err;

  pthread_mutex_lock (&open_files_lock);
  if (!is_same (&file->st, st))
    r = open_another (file, path, st, 0, error);
  err = errno;
  pthread_mutex_unlock (&open_files_lock);
  errno = err;
  return r;
}

int
open_file_nothing (void)
{
  return open ("/", O_PATH | O_CLOEXEC);
}

/* Called with open_files_lock held, when all devices that have the file have released it. */
static void
close_for_now (struct open_file *file, int nothing)
{
  file_unlock (file->fd);
  if (nothing != -1)
    dup3 (nothing, file->fd, O_CLOEXEC);
}

bool
open_file_release (struct open_file *file, int nothing)
{
  bool last;

  pthread_mutex_lock (&open_files_lock);
  file->released++;
  last = __atomic_sub_fetch (&file->users, 1, __ATOMIC_RELAXED) == 0;
  if (last)
    close_for_now (file, nothing);
  pthread_mutex_unlock (&open_files_lock);
  return last;
}

int
open_file_reopen (struct open_file *file, const char *path,
                  const struct stat *st, unsigned int flags, char **error)
{
  int r = 0, err;

  pthread_mutex_lock (&open_files_lock);
  if (file->users == 0)
    r = open_another (file, path, st, flags, error);
  else if (!is_same (&file->st, st)) {
    bdev_open_failed (EBUSY, error, "%s: is another file now, while a part of the old one is "
                      "still in use", path);
    r = -1;
  }
  err = errno;
  if (r == 0) {
    file->released--;
    __atomic_add_fetch (&file->users, 1, __ATOMIC_RELAXED);
  }
  pthread_mutex_unlock (&open_files_lock);
  errno = err;
  return r;
}

int
open_file_sync_directory (const char *path)
{
  g_autofree char *directory = g_path_get_dirname (path);
  int fd = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  int r = 0;

  if (fd == -1)
    return -errno;
  if (fsync (fd) == -1)
    r = -errno;
  close (fd);
  return r;
}

/* Returns 0 or a negative errno. */
static int
fill (int fd, uint64_t size, const struct stat *like)
{
  if (fchown (fd, like->st_uid, like->st_gid) == -1 && errno != EPERM)
    return -errno;
  return fchmod (fd, like->st_mode & 0666) == -1 || ftruncate (fd, size) == -1 ||
    fsync (fd) == -1 ? -errno : 0;
}

/* Give a file without a name this one, if nothing has it.  Returns 0 or a negative errno. */
static int
give_name (int fd, const char *path)
{
  g_autofree char *link = g_strdup_printf ("/proc/self/fd/%d", fd);

  return linkat (AT_FDCWD, link, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == -1 ? -errno : 0;
}

int
open_file_create (const char *path, uint64_t size, const struct stat *like)
{
  g_autofree char *directory = g_path_get_dirname (path);
  int fd = open (directory, O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR), r;
  bool has_name = fd == -1;

  if (fd == -1)
    fd = open (path, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd == -1)
    return -errno;
  r = fill (fd, size, like);
  if (r == 0 && !has_name) {
    r = give_name (fd, path);
    has_name = r == 0;
  }
  close (fd);
  if (r == 0)
    r = open_file_sync_directory (path);
  if (r < 0 && has_name)
    unlink (path);
  return r;
}

void
open_file_put (struct open_file *file, bool released)
{
  struct open_file **p;
  int nothing;
  bool last;

  pthread_mutex_lock (&open_files_lock);
  if (released)
    file->released--;
  else
    __atomic_sub_fetch (&file->users, 1, __ATOMIC_RELAXED);
  last = file->users + file->released == 0;
  for (p = &open_files; last && *p != NULL; p = &(*p)->next)
    if (*p == file) {
      *p = file->next;
      break;
    }
  if (last) {
    file_unlock (file->fd);
    free_file (file);
  }
  else if (file->users == 0) {
    nothing = open_file_nothing ();
    close_for_now (file, nothing);
    close (nothing);
  }
  pthread_mutex_unlock (&open_files_lock);
}
