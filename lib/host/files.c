/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "config/refuse.h"
#include "host/files.h"

/* The directories of root are those that the packages and systemd would make. */
bool
host_make_directory_of (const char *path, char **error)
{
  g_autofree char *directory = g_path_get_dirname (path);
  const mode_t mask = umask (S_IWGRP | S_IWOTH);
  const int r = g_mkdir_with_parents (directory, geteuid () == 0 ? 0755 : 0700);

  umask (mask);
  if (r == -1)
    return refuse (error, "%s: cannot make the directory: %m", directory);
  return true;
}

/* Returns the file at PATH, locked; or -1.  The writer before may have renamed it meanwhile. */
static int
open_locked (const char *path)
{
  for (;;) {
    const int fd = open (path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    struct stat opened, named;

    if (fd == -1)
      return -1;

    const bool ok = flock (fd, LOCK_EX) == 0 && fstat (fd, &opened) == 0;
    const int err = errno;
    if (ok && lstat (path, &named) == 0 && named.st_ino == opened.st_ino)
      return fd;
    close (fd);
    errno = err;
    if (!ok)
      return -1;
  }
}

/* OLD may be NULL.  Only root can give the new file to another user. */
static bool
fill (int fd, const char *text, const struct stat *old)
{
  if (ftruncate (fd, 0) == -1)
    return false;
  for (ssize_t at = 0, n; text[at] != '\0'; at += n)
    if ((n = pwrite (fd, text + at, strlen (text + at), at)) == -1)
      return false;
  if (old != NULL && fchown (fd, old->st_uid, old->st_gid) == -1 &&
      fchown (fd, (uid_t)-1, old->st_gid) == -1 && errno != EPERM && errno != EINVAL)
    return false;
  return fchmod (fd, old != NULL ? old->st_mode & 0777 : 0644) == 0 && fsync (fd) == 0;
}

/* The new file has a fixed name, so the next writer uses up what a killed one has left. */
static bool
replace_file (const char *path, const char *text, const struct stat *old, char **error)
{
  g_autofree char *new = g_strconcat (path, ".dmnew", NULL);
  const int fd = open_locked (new);
  const bool ok = fd != -1 && fill (fd, text, old) && rename (new, path) == 0;
  const int err = ok ? -open_file_sync_directory (path) : errno;

  if (fd != -1 && !ok)
    unlink (new);
  if (fd != -1)
    close (fd);
  return err == 0 || refuse (error, "%s: cannot be written: %s", path, g_strerror (err));
}

bool
host_write_file (const char *path, const char *text, char **error)
{
  return replace_file (path, text, NULL, error);
}

bool
host_edit_file (const char *path, const char *text, char **error)
{
  g_autofree char *real = realpath (path, NULL);
  struct stat st;

  if (real == NULL || stat (real, &st) == -1)
    return host_write_file (path, text, error);
  return replace_file (real, text, &st, error);
}

bool
host_rename_file (const char *from, const char *to, char **error)
{
  return rename (from, to) == 0 || refuse (error, "%s: cannot be renamed to %s: %m", from, to);
}
