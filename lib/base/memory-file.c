/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <glib.h>

#include "base/memory-file.h"

struct memory_file {
  int directory;
  char *name;
  const char *magic;
  int fd; /* of the file that memory_file_create has made, or -1 */
  void *data;
  size_t size;
};

struct memory_file *
memory_file_new (const char *path, const char *magic)
{
  g_autofree char *parent = g_path_get_dirname (path);
  const int directory = open (parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
  struct statfs fs;

  if (directory == -1)
    return NULL;
  if (fstatfs (directory, &fs) == -1 || fs.f_type != TMPFS_MAGIC) {
    close (directory);
    return NULL;
  }
  struct memory_file *f = g_new (struct memory_file, 1);

  *f = (struct memory_file){ directory, g_path_get_basename (path), magic, .fd = -1 };
  return f;
}

/* Another process may have replaced it. */
static bool
is_in_place (const struct memory_file *f)
{
  struct stat own, there;

  return fstat (f->fd, &own) == 0 &&
         fstatat (f->directory, f->name, &there, AT_SYMLINK_NOFOLLOW) == 0 &&
         own.st_ino == there.st_ino;
}

void
memory_file_free (struct memory_file *f, bool remove)
{
  if (f == NULL)
    return;
  if (f->data != NULL)
    munmap (f->data, f->size);
  if (f->fd != -1 && remove && is_in_place (f))
    unlinkat (f->directory, f->name, 0);
  if (f->fd != -1)
    close (f->fd);
  close (f->directory);
  g_free (f->name);
  g_free (f);
}

/* Returns a descriptor of the file that is there, if that is of its kind; else -1. */
static int
open_old (const struct memory_file *f)
{
  const size_t length = strlen (f->magic);
  g_autofree char *start = g_malloc0 (length);
  struct stat st;

  if (fstatat (f->directory, f->name, &st, AT_SYMLINK_NOFOLLOW) == -1 || !S_ISREG (st.st_mode))
    return -1;
  const int fd = openat (f->directory, f->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

  if (fd == -1)
    return -1;
  if (fstat (fd, &st) == 0 && st.st_uid == geteuid () &&
      (st.st_size == 0 ||
       (pread (fd, start, length, 0) > 0 && memcmp (start, f->magic, length) == 0)))
    return fd;
  close (fd);
  return -1;
}

bool
memory_file_read (struct memory_file *f, void *data, size_t size)
{
  const int fd = open_old (f);
  const bool ok = fd != -1 && pread (fd, data, size, 0) == (ssize_t)size;

  if (fd != -1)
    close (fd);
  return ok;
}

unsigned char *
memory_file_create (struct memory_file *f, size_t size)
{
  const int old = open_old (f);

  if (old != -1) {
    close (old);
    unlinkat (f->directory, f->name, 0);
  }
  f->fd = openat (f->directory, f->name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (f->fd == -1 || pwrite (f->fd, f->magic, strlen (f->magic), 0) == -1 ||
      ftruncate (f->fd, (off_t)size) == -1)
    return NULL;
  void *data = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, f->fd, 0);

  f->size = size;
  return f->data = data != MAP_FAILED ? data : NULL;
}

bool
memory_file_allocate (struct memory_file *f, size_t offset, size_t length)
{
  int r;

  do
    r = fallocate (f->fd, 0, (off_t)offset, (off_t)length);
  while (r == -1 && errno == EINTR);
  return r == 0;
}

void
memory_file_discard (struct memory_file *f, size_t offset, size_t length)
{
  fallocate (f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)length);
}
