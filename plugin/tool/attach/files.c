/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The supervisor and the relay hold a flock on RUNTIME/NAME@attach/lock.  The supervisor also holds
 * a record lock there, which shows its process id.  To close any descriptor of the file would end
 * that.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define LOCK_ATTEMPTS 50
#define POLL_USEC 1000

char *
attach_own_file (const struct mirror *mirror, const char *name)
{
  return g_strconcat (mirror->runtime, "@attach/", name, NULL);
}

char *
attach_link (const struct mirror *mirror)
{
  return geteuid () == 0 ? g_strdup (mirror->device) : attach_own_file (mirror, "disk");
}

static void
make_parents (const char *path, int mode)
{
  g_autofree char *directory = g_path_get_dirname (path);

  if (g_mkdir_with_parents (directory, mode) == -1)
    die ("%s: %m", directory);
}

static int
open_lock (const struct mirror *mirror, int flags)
{
  g_autofree char *path = attach_own_file (mirror, "lock");
  int fd;

  if (flags & O_CREAT)
    make_parents (path, 0755);
  fd = open (path, flags | O_CLOEXEC, 0600);
  if (fd == -1 && (errno != ENOENT || flags & O_CREAT))
    die ("%s: %m", path);
  return fd;
}

/* For the life of the process.  It tries again, since others test the lock by taking it. */
void
attach_lock (const struct mirror *mirror)
{
  const struct flock record = { .l_type = F_WRLCK };
  const int fd = open_lock (mirror, O_RDWR | O_CREAT);

  for (int i = 0; flock (fd, LOCK_EX | LOCK_NB) == -1; i++) {
    if (i == LOCK_ATTEMPTS)
      die ("%s is attached already", mirror->name);
    g_usleep (G_USEC_PER_SEC / 50);
  }
  if (fcntl (fd, F_SETLK, &record) == -1)
    die ("cannot lock the device of %s: %m", mirror->name);
}

bool
attach_has_processes (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);
  const bool is_locked = fd != -1 && flock (fd, LOCK_SH | LOCK_NB) == -1;

  if (fd != -1)
    close (fd);
  return is_locked;
}

int
attach_lock_out (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);

  if (fd == -1 || flock (fd, LOCK_SH | LOCK_NB) == 0)
    return fd;
  close (fd);
  return -1;
}

pid_t
attach_find_supervisor (const struct mirror *mirror, bool *runs)
{
  struct flock record = { .l_type = F_WRLCK };
  const int fd = open_lock (mirror, O_RDONLY);

  if (fd != -1) {
    fcntl (fd, F_GETLK, &record);
    close (fd);
  }
  if (runs != NULL)
    *runs = fd != -1 && record.l_type != F_UNLCK;
  return MAX (record.l_pid, 0);
}

/* Its lock shows whom to kill. */
void
attach_kill_nbdfuse (const struct mirror *mirror)
{
  g_autofree char *path = attach_own_file (mirror, "nbdfuse");
  struct flock record = { .l_type = F_WRLCK };
  const int fd = open (path, O_RDONLY | O_CLOEXEC);

  if (fd == -1)
    return;
  if (fcntl (fd, F_GETLK, &record) == 0 && record.l_pid > 0)
    kill (record.l_pid, SIGKILL);
  close (fd);
}

void
attach_remove_link (const struct mirror *mirror)
{
  g_autofree char *link = attach_link (mirror);
  struct stat st;

  if (lstat (link, &st) == 0 && unlink (link) == -1 && errno != ENOENT)
    die ("%s: %m", link);
}

/* Another mirror has had this device, which somebody has taken away while its processes were dead
 * or stopped (D1).
 */
static void
remove_other_links (const struct mirror *own, const char *target)
{
  g_autoptr (GPtrArray) mirrors = attach_list (NULL);

  for (guint i = 0; i < mirrors->len; i++) {
    const struct mirror *other = mirrors->pdata[i];
    g_autofree char *device = realpath (other->device, NULL);

    if (g_strcmp0 (device, target) == 0 && strcmp (other->name, own->name) != 0)
      attach_remove_link (other);
  }
}

/* Where there is udev, its rule makes the same link, and may be first. */
void
attach_make_link (const struct mirror *mirror, const char *target)
{
  g_autofree char *link = attach_link (mirror);
  struct stat st;

  remove_other_links (mirror, target);
  make_parents (link, 0755);
  if (lstat (link, &st) == 0 && S_ISREG (st.st_mode)) {
    note ("%s was written while there was no device; that is not on the volume, so write it again",
          link);
    attach_remove_link (mirror);
  }
  if (symlink (target, link) == -1 && errno != EEXIST)
    die ("%s: %m", link);
}

int
attach_lock_changes (const struct attachment *a, int64_t usec)
{
  const int64_t end = g_get_monotonic_time () + usec;
  const int fd = open (a->change_lock, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

  while (fd != -1 && flock (fd, LOCK_EX | LOCK_NB) == -1) {
    if (g_get_monotonic_time () > end) {
      close (fd);
      return -1;
    }
    g_usleep (POLL_USEC);
  }
  return fd;
}
