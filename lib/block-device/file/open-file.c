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
#include <stdlib.h>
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

/* Never held over I/O, since a disk that hangs would keep every other from being closed.  A file is
 * marked busy meanwhile, and only who wants the same file waits for that.
 */
static pthread_mutex_t open_files_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t no_longer_busy = PTHREAD_COND_INITIALIZER;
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
  if (fd == -1)
    fd = open_bounded (path, oflags | O_RDONLY | O_NOATIME);
  /* Only its owner may leave the time of a file alone. */
  return fd != -1 || errno != EPERM ? fd : open_bounded (path, oflags | O_RDONLY);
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
 * Called with open_files_lock held.  They release it for I/O, and while they wait.
 */

static void
await_idle (const struct open_file *f)
{
  while (f->busy)
    pthread_cond_wait (&no_longer_busy, &open_files_lock);
}

static void
end_busy (struct open_file *f)
{
  f->busy = false;
  pthread_cond_broadcast (&no_longer_busy);
}

/* The open file that ST describes, other than SELF, which may be NULL.  Only without SELF, which is
 * busy, does it wait until that file is idle.
 */
static struct open_file *
find_same (const struct stat *st, const struct open_file *self)
{
  struct open_file *f = open_files;

  while (f != NULL)
    if (f == self || (f->users == 0 && !f->busy) || !is_same (&f->st, st))
      f = f->next;
    else if (!f->busy || self != NULL)
      return f;
    else {
      pthread_cond_wait (&no_longer_busy, &open_files_lock);
      f = open_files;
    }
  return NULL;
}

static void
unlist (struct open_file *file)
{
  struct open_file **p = &open_files;

  while (*p != file)
    p = &(*p)->next;
  *p = file->next;
}

/* False if another open file has bytes in the same place as F, which is open as FD. */
static bool
check_storage (struct open_file *f, int fd, char **error)
{
  const struct open_file *other;
  struct storage storage;

  pthread_mutex_unlock (&open_files_lock);
  storage_find (fd, &f->st, &storage);
  pthread_mutex_lock (&open_files_lock);
  for (other = open_files; other != NULL; other = other->next)
    if (other->users > 0 && storage_overlaps (&storage, &other->storage)) {
      bdev_open_failed (EBUSY, error, "%s: shares its storage with "
                        "%s, which is already open; name only one of them",
                        f->name, other->name);
      return false;
    }
  f->storage = storage;
  return true;
}

/* The kernel does not say who has a disk that cannot be claimed.  It may be this process, or a dead
 * server.  Returns the errno.
 */
static int
explain_claim (struct open_file *f, char **error)
{
  char *overlap = NULL;
  int fd, err = EBUSY;

  pthread_mutex_unlock (&open_files_lock);
  fd = open_bounded (f->name, O_RDONLY);
  pthread_mutex_lock (&open_files_lock);
  if (fd != -1 && file_is_abandoned (fd, f->name, &overlap))
    err = errno;
  if (fd != -1 && (err != EBUSY || !check_storage (f, fd, &overlap)) && error != NULL) {
    free (*error);
    *error = g_steal_pointer (&overlap);
  }
  free (overlap);
  pthread_mutex_unlock (&open_files_lock);
  if (fd != -1)
    close (fd);
  pthread_mutex_lock (&open_files_lock);
  return err;
}

/* Put F, which is new and busy, on the list, and open and lock it.  Returns 0; or an errno, and then
 * it is closed.
 */
static int
open_and_lock (struct open_file *f, unsigned int flags, char **error)
{
  const bool is_disk = S_ISBLK (f->st.st_mode);
  int err;

  f->next = open_files;
  open_files = f;
  pthread_mutex_unlock (&open_files_lock);
  f->fd = open_file_open (f->name, &f->st, is_disk ? O_EXCL : 0, flags, &f->read_only, error);
  err = f->fd == -1 ? errno : 0;
  pthread_mutex_lock (&open_files_lock);
  if (err == EBUSY && is_disk)
    err = explain_claim (f, error);
  if (err != 0)
    return err;
  err = check_storage (f, f->fd, error) ? 0 : EBUSY;
  pthread_mutex_unlock (&open_files_lock);
  if (err == 0 && file_lock (f->fd, f->name, f->read_only, error) == -1)
    err = errno;
  if (err != 0)
    close (f->fd);
  pthread_mutex_lock (&open_files_lock);
  return err;
}

static void
free_file (struct open_file *f)
{
  unlist (f);
  g_free (f->name);
  g_free (f);
}

static struct open_file *
open_new (const char *path, const struct stat *st, unsigned int flags,
          char **error)
{
  struct open_file *f = g_new0 (struct open_file, 1);
  int err;

  f->name = g_strdup (path);
  f->st = *st;
  f->in_parts = flags & BDEV_IN_PARTS;
  f->direct_fd = -1;
  f->users = 1;
  f->busy = true;
  f->direct = flags & DM_BDEV_DIRECT ||
    (S_ISBLK (st->st_mode) && !(flags & DM_BDEV_BUFFERED));
  err = open_and_lock (f, flags, error);
  end_busy (f);
  if (err == 0)
    return f;
  free_file (f);
  errno = err;
  return NULL;
}

/*----------------------------------------------------------------------*/

/* To a server that has the lock, whoever opens its file for writing may have changed it.  So ask first. */
static bool
is_locked_by_other (const char *path, const struct stat *st, char **error)
{
  const int fd = open (path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
  bool is = fd != -1 && file_is_written (fd);
  int err;

  pthread_mutex_lock (&open_files_lock);
  is = is && find_same (st, NULL) == NULL;
  pthread_mutex_unlock (&open_files_lock);
  is = is && file_lock (fd, path, true, error) == -1;
  err = errno;
  if (fd != -1)
    close (fd);
  errno = err;
  return is;
}

struct open_file *
open_file_get (const char *path, const struct stat *st, unsigned int flags,
               char **error)
{
  struct open_file *f;
  int err;

  if (S_ISREG (st->st_mode) && !(flags & BDEV_SIDECAR) && is_locked_by_other (path, st, error))
    return NULL;
  pthread_mutex_lock (&open_files_lock);
  f = find_same (st, NULL);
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
  errno = err;
  return f;
}

/* Only direct transfers use io_uring.  Buffered parts of one file must not share a descriptor, as
 * the kernel reports a failed writeback once to each.
 */
int
open_file_descriptor (struct open_file *file, const char *path, const struct stat *st,
                      unsigned int flags, bool *read_only, char **error)
{
  int fd = -1;

  pthread_mutex_lock (&open_files_lock);
  *read_only = file->read_only;
  if (*read_only == ((flags & DM_BDEV_READ_ONLY) != 0))
    fd = file->direct ? file->direct_fd :
      S_ISREG (st->st_mode) && file->users + file->released == 1 ? file->fd : -1;
  if (fd != -1)
    fd = fcntl (fd, F_DUPFD_CLOEXEC, 0);
  pthread_mutex_unlock (&open_files_lock);
  if (fd != -1)
    return fd;
  fd = open_file_open (path, st, file->direct ? O_DIRECT : 0, flags, read_only, error);
  pthread_mutex_lock (&open_files_lock);
  if (fd != -1 && file->direct && file->direct_fd == -1 && *read_only == file->read_only &&
      S_ISBLK (st->st_mode))
    file->direct_fd = fcntl (fd, F_DUPFD_CLOEXEC, 0);
  pthread_mutex_unlock (&open_files_lock);
  return fd;
}

/* Called with open_files_lock held, which it releases for I/O.  Open and lock PATH, and let FILE,
 * which is idle, refer to that.  Returns 0, or -1 with errno and *ERROR set.
 */
static int
open_another (struct open_file *file, const char *path, const struct stat *st,
              unsigned int flags, char **error)
{
  struct open_file new = { .name = (char *) path, .st = *st, .users = 1, .busy = true };
  int err;

  if (find_same (st, file) != NULL || file->users > 1) {
    bdev_open_failed (EBUSY, error, "%s: is open already", path);
    return -1;
  }
  file->busy = true;
  err = open_and_lock (&new, flags, error);
  if (err == 0) {
    pthread_mutex_unlock (&open_files_lock);
    file_unlock (file->fd);
    if (dup3 (new.fd, file->fd, O_CLOEXEC) == -1)
      bdev_open_failed (err = errno, error, "%s: %s", path, strerror (errno));
    close (new.fd);
    pthread_mutex_lock (&open_files_lock);
  }
  if (err == 0) {
    file->st = new.st;
    file->read_only = new.read_only;
    file->storage = new.storage;
  }
  unlist (&new);
  end_busy (file);
  errno = err;
  return err == 0 ? 0 : -1;
}

int
open_file_renew (struct open_file *file, const char *path,
                 const struct stat *st, char **error)
{
  int r = 0, err;

  pthread_mutex_lock (&open_files_lock);
  await_idle (file);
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

/* Called with open_files_lock held, which it releases for I/O, when no device uses the file.  If some
 * will again, NOTHING takes the place of its descriptor.
 */
static void
close_fd (struct open_file *file, int nothing)
{
  const bool for_good = file->released == 0;
  const int direct_fd = file->direct_fd;

  file->direct_fd = -1;
  file->busy = true;
  pthread_mutex_unlock (&open_files_lock);
  if (direct_fd != -1)
    close (direct_fd);
  file_unlock (file->fd);
  if (for_good)
    close (file->fd);
  else if (nothing != -1)
    dup3 (nothing, file->fd, O_CLOEXEC);
  pthread_mutex_lock (&open_files_lock);
  end_busy (file);
}

bool
open_file_release (struct open_file *file, int nothing)
{
  bool last;

  pthread_mutex_lock (&open_files_lock);
  await_idle (file);
  file->released++;
  last = __atomic_sub_fetch (&file->users, 1, __ATOMIC_RELAXED) == 0;
  if (last)
    close_fd (file, nothing);
  pthread_mutex_unlock (&open_files_lock);
  return last;
}

int
open_file_reopen (struct open_file *file, const char *path,
                  const struct stat *st, unsigned int flags, char **error)
{
  int r = 0, err;

  pthread_mutex_lock (&open_files_lock);
  await_idle (file);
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
  const int nothing = open_file_nothing ();

  pthread_mutex_lock (&open_files_lock);
  await_idle (file);
  if (released)
    file->released--;
  else
    __atomic_sub_fetch (&file->users, 1, __ATOMIC_RELAXED);
  if (file->users == 0)
    close_fd (file, nothing);
  if (file->users + file->released == 0)
    free_file (file);
  pthread_mutex_unlock (&open_files_lock);
  if (nothing != -1)
    close (nothing);
}
