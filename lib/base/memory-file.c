/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <glib.h>

#include "base/memory-file.h"

/* A copy of a file has missed what was written since, and shows that by its inode. */
struct head {
  char magic[MEMORY_FILE_MAGIC];
  uint64_t inode;
};

struct memory_file {
  int directory;
  char *name;
  const char *magic;
  int fd; /* of the file that memory_file_create has made, or -1 */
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
    errno = ENOTSUP;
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

/* True if the own file is in place, but writes behind its end have left a hole for its head. */
static bool
is_truncated (const struct memory_file *f)
{
  char first;

  return is_in_place (f) && pread (f->fd, &first, 1, 0) == 1 && first == '\0';
}

/* It may have been renamed, and come back: so with REMOVE it is emptied, too. */
static void
close_own (struct memory_file *f, bool remove)
{
  if (f->fd == -1)
    return;
  if (remove && ftruncate (f->fd, 0) == 0 && is_in_place (f))
    unlinkat (f->directory, f->name, 0);
  close (f->fd);
  f->fd = -1;
}

void
memory_file_free (struct memory_file *f, bool remove)
{
  if (f == NULL)
    return;
  close_own (f, remove);
  close (f->directory);
  g_free (f->name);
  g_free (f);
}

/* Returns a descriptor of the file that is there, if that is of its kind; else -1.  *IS_ORIGINAL
 * says that it is neither a copy nor truncated.
 */
static int
open_old (const struct memory_file *f, bool *is_original)
{
  struct head head = { 0 };
  struct stat st;

  *is_original = false;
  if (fstatat (f->directory, f->name, &st, AT_SYMLINK_NOFOLLOW) == -1 || !S_ISREG (st.st_mode))
    return -1;
  const int fd = openat (f->directory, f->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

  if (fd == -1)
    return -1;
  if (fstat (fd, &st) == 0 && st.st_uid == geteuid () && pread (fd, &head, sizeof head, 0) >= 0 &&
      (st.st_size == 0 || memcmp (head.magic, f->magic, sizeof head.magic) == 0)) {
    *is_original = st.st_size > 0 && GUINT64_FROM_LE (head.inode) == st.st_ino;
    return fd;
  }
  close (fd);
  return -1;
}

bool
memory_file_read (struct memory_file *f, void *data, size_t length, size_t offset)
{
  bool is_original;
  const int fd = open_old (f, &is_original);
  const bool ok = is_original && pread (fd, data, length, (off_t)offset) == (ssize_t)length;

  if (fd != -1)
    close (fd);
  return ok;
}

bool
memory_file_create (struct memory_file *f, size_t size)
{
  bool is_original;
  struct head head;
  struct stat st;

  close_own (f, true);
  const int old = open_old (f, &is_original);

  if (old != -1) {
    close (old);
    unlinkat (f->directory, f->name, 0);
  }
  f->fd = openat (f->directory, f->name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (f->fd == -1 || fstat (f->fd, &st) == -1)
    return false;
  memcpy (head.magic, f->magic, sizeof head.magic);
  head.inode = GUINT64_TO_LE (st.st_ino);
  return memory_file_write (f, &head, sizeof head, 0) && ftruncate (f->fd, (off_t)size) == 0;
}

bool
memory_file_is_lost (const struct memory_file *f)
{
  bool is_original;
  const int fd = open_old (f, &is_original);

  if (fd == -1)
    return faccessat (f->directory, f->name, F_OK, AT_SYMLINK_NOFOLLOW) == -1 ? errno == ENOENT :
                                                                                is_truncated (f);
  close (fd);
  return !is_original;
}

bool
memory_file_write (struct memory_file *f, const void *data, size_t length, size_t offset)
{
  const ssize_t n = pwrite (f->fd, data, length, (off_t)offset);

  if (n >= 0 && n < (ssize_t)length)
    errno = ENOSPC;
  return n == (ssize_t)length;
}

void
memory_file_discard (struct memory_file *f, size_t offset, size_t length)
{
  fallocate (f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)length);
}
