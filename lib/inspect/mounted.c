/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Looks at loop devices and mounts.  Root asks the devices, and so also learns of mounts in other
 * namespaces.  Other users have to do with sysfs and their own table of mounts.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/storage.h"
#include "block-device/file/timeout/probe.h"
#include "inspect/mounted.h"

/* The line in a file of sysfs, to be freed with g_free; or NULL. */
static char *
attribute (const char *directory, const char *name)
{
  g_autofree char *path = g_build_filename (directory, name, NULL);
  char *text = NULL;

  if (g_file_get_contents (path, &text, NULL, NULL) && g_str_has_suffix (text, "\n"))
    text[strlen (text) - 1] = '\0';
  return text;
}

static uint64_t
number (const char *directory, const char *name)
{
  g_autofree char *text = attribute (directory, name);

  return text != NULL ? g_ascii_strtoull (text, NULL, 10) : 0;
}

/* The directory in sysfs of the whole disk, if PATH is a block device; to be freed with g_free. */
static char *
disk_in_sysfs (const char *path)
{
  g_autofree char *link = NULL, *directory = NULL;
  struct stat st;

  if (stat (path, &st) == -1 || !S_ISBLK (st.st_mode))
    return NULL;
  link = g_strdup_printf ("/sys/dev/block/%u:%u", major (st.st_rdev), minor (st.st_rdev));
  directory = realpath (link, NULL);
  if (directory != NULL && number (directory, "partition") != 0)
    return g_path_get_dirname (directory);
  return g_steal_pointer (&directory);
}

char *
mounted_backing_file (const struct spec *spec)
{
  g_autofree char *disk = spec->is_uri ? NULL : disk_in_sysfs (spec->absolute);

  return disk != NULL ? attribute (disk, "loop/backing_file") : NULL;
}

/* Where LENGTH bytes of PATH are, from OFFSET on. */
static bool
find_storage (const char *path, uint64_t offset, uint64_t length, struct storage *storage)
{
  struct stat st;
  int fd = -1;

  if (stat (path, &st) == -1)
    return false;
  if (S_ISBLK (st.st_mode) && (fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)) == -1)
    return false;
  storage_find (fd, &st, storage);
  if (fd != -1)
    close (fd);
  storage->begin += offset;
  storage->end = storage->begin + length;
  return true;
}

/* DIRECTORY is that of the loop device in sysfs.  REGION, which is at the canonical PATH, has just
 * answered: so a loop device that hangs is somewhere else (P2).
 */
static bool
loop_overlaps (const char *device, const char *directory, const char *path,
               const struct storage *region)
{
  g_autofree char *file = attribute (directory, "loop/backing_file");
  const uint64_t size = number (directory, "size") * DM_IO_SECTOR_SIZE;
  struct storage loop;

  return file != NULL && (g_strcmp0 (file, path) == 0 || !probe_loop_hangs (device, file)) &&
         (find_storage (device, 0, size, &loop) ||
          find_storage (file, number (directory, "loop/offset"), size, &loop)) &&
         storage_overlaps (&loop, region);
}

/* True if PATH names DEVICE or one of its partitions. */
static bool
is_part_of (const char *path, const char *device)
{
  return g_str_has_prefix (path, device) &&
         (path[strlen (device)] == '\0' || path[strlen (device)] == 'p');
}

/* FUSE and EROFS mount files without a loop device. */
static bool
is_same_file (const char *source, const char *file)
{
  struct stat a, b;

  return source[0] == '/' && stat (source, &a) == 0 && S_ISREG (a.st_mode) &&
         stat (file, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* Where the first source that MATCHES PATH is mounted, to be freed with g_free; or NULL. */
static char *
find_mount (bool (*matches) (const char *source, const char *path), const char *path)
{
  FILE *table = setmntent ("/proc/self/mounts", "re");
  char line[4096], *directory = NULL;
  struct mntent entry;

  if (table == NULL)
    return NULL;
  while (directory == NULL && getmntent_r (table, &entry, line, sizeof line) != NULL)
    if (matches (entry.mnt_fsname, path))
      directory = g_strdup (entry.mnt_dir);
  endmntent (table);
  return directory;
}

static bool
any_matches (const char *directory, const char *pattern)
{
  g_autofree char *path = g_build_filename (directory, pattern, NULL);
  glob_t found;
  const bool any = glob (path, GLOB_NOSORT, NULL, &found) == 0;

  globfree (&found);
  return any;
}

/* Is the device, or one of its partitions, claimed by a file system, swap, device-mapper, md or a
 * program?
 */
static bool
is_claimed (const char *device, const char *directory)
{
  const int fd = open (device, O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC);

  if (fd == -1)
    return errno == EBUSY || any_matches (directory, "holders/*") ||
           any_matches (directory, "loop*/holders/*");
  close (fd);
  return false;
}

/* qemu claims no device.  Readers do not count, as udev is one now and then. */
static bool
has_writer (const char *device)
{
  bool any = false;
  glob_t found;

  if (glob ("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &found) == 0)
    for (size_t i = 0; i < found.gl_pathc && !any; i++) {
      g_autofree char *target = g_file_read_link (found.gl_pathv[i], NULL);
      struct stat link;

      any = target != NULL && is_part_of (target, device) &&
            lstat (found.gl_pathv[i], &link) == 0 && link.st_mode & S_IWUSR;
    }
  globfree (&found);
  return any;
}

static char *
how_loop_is_used (const char *device, const char *directory)
{
  g_autofree char *mount = find_mount (is_part_of, device);

  if (mount != NULL)
    return g_strdup_printf ("is mounted on %s, through %s", mount, device);
  if (is_claimed (device, directory) || has_writer (device))
    return g_strdup_printf ("is behind the loop device %s, which is in use", device);
  return NULL;
}

/* The loop device that PATH itself names is left out: whoever opens that claims it. */
static char *
search_loops (const char *path, const struct storage *region, char **idle)
{
  g_autofree char *own = disk_in_sysfs (path), *real = realpath (path, NULL);
  g_autoptr (GDir) disks = g_dir_open ("/sys/block", 0, NULL);
  const char *name;
  char *how = NULL;

  while (how == NULL && disks != NULL && (name = g_dir_read_name (disks)) != NULL) {
    g_autofree char *directory = g_build_filename ("/sys/block", name, NULL);
    g_autofree char *device = g_build_filename ("/dev", name, NULL);

    if ((own != NULL && strcmp (strrchr (own, '/') + 1, name) == 0) ||
        !loop_overlaps (device, directory, real, region))
      continue;
    how = how_loop_is_used (device, directory);
    if (how == NULL && own == NULL && *idle == NULL)
      *idle = g_steal_pointer (&device);
  }
  return how;
}

char *
mounted_how_path (const char *path, uint64_t offset, uint64_t length, char **idle)
{
  g_autofree char *mount = NULL;
  struct storage region;

  *idle = NULL;
  if (!find_storage (path, offset, length, &region))
    return NULL;
  mount = find_mount (is_same_file, path);
  if (mount != NULL)
    return g_strdup_printf ("is mounted on %s", mount);
  return search_loops (path, &region, idle);
}

char *
mounted_how (const struct spec *spec, sector_t count, char **idle)
{
  *idle = NULL;
  if (spec->is_uri)
    return NULL;
  return mounted_how_path (spec->absolute, spec->sector * DM_IO_SECTOR_SIZE,
                           count * DM_IO_SECTOR_SIZE, idle);
}

/*----------------------------------------------------------------------
 * The devices of 'dmioctl attach'
 */

/* Devices are stacked no deeper. */
#define MAX_DEPTH 8

#define FUSE_SUFFIX ".dmio-device"

/* Add the socket of root's mirror whose name is NAME without SUFFIX. */
static void
add_socket (GPtrArray *sockets, const char *name, const char *suffix)
{
  g_ptr_array_add (sockets, g_strdup_printf ("%s/run/dmio/%.*s.sock", g_getenv ("DMIO_ROOT") ?: "",
                                             (int)(strlen (name) - strlen (suffix)), name));
}

static void find_below_path (const char *path, GPtrArray *sockets, unsigned int depth);

/* DIRECTORY is that of a block device in sysfs. */
static void
find_below (const char *directory, GPtrArray *sockets,
            unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  g_autofree char *start = attribute (directory, "start");
  g_autofree char *disk = g_build_filename (directory, start != NULL ? ".." : ".", NULL);
  g_autofree char *file = attribute (disk, "loop/backing_file"),
                  *backend = attribute (disk, "backend");
  g_autofree char *pattern = g_build_filename (disk, "slaves", "*", NULL);
  glob_t slaves;

  if (file != NULL)
    find_below_path (file, sockets, depth + 1);
  if (backend != NULL && g_str_has_prefix (backend, "dmio/"))
    add_socket (sockets, backend + strlen ("dmio/"), "");
  if (depth < MAX_DEPTH && glob (pattern, 0, NULL, &slaves) == 0) {
    for (size_t i = 0; i < slaves.gl_pathc; i++)
      find_below (slaves.gl_pathv[i], sockets, depth + 1);
    globfree (&slaves);
  }
}

/* The file of nbdfuse is below RUNTIME/NAME@attach, and the socket is RUNTIME/NAME.sock.  That of a
 * loop device has been unmounted, so it has only its own name.
 */
static void
find_below_path (const char *path, GPtrArray *sockets,
                 unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  const char *attach = g_str_has_suffix (path, FUSE_SUFFIX) ? g_strrstr (path, "@attach/") : NULL;
  struct stat st;

  if (attach != NULL)
    g_ptr_array_add (sockets, g_strdup_printf ("%.*s.sock", (int)(attach - path), path));
  else if (depth > 0 && g_str_has_suffix (path, FUSE_SUFFIX))
    add_socket (sockets, strrchr (path, '/') + 1, FUSE_SUFFIX);
  else if (depth < MAX_DEPTH && stat (path, &st) == 0) {
    const dev_t device = S_ISBLK (st.st_mode) ? st.st_rdev : st.st_dev;
    g_autofree char *directory =
      g_strdup_printf ("/sys/dev/block/%u:%u", major (device), minor (device));

    find_below (directory, sockets, depth);
  }
}

void
mounted_find_mirrors (const char *path, GPtrArray *sockets)
{
  g_autofree char *real = realpath (path, NULL);

  if (real != NULL)
    find_below_path (real, sockets, 0);
}
