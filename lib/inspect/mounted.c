/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Looks at loop devices and mounts.  Root asks the devices, and so also learns of mounts in other
 * namespaces.  Other users have to do with sysfs and their own table of mounts.  Any of these may
 * lead to something that hangs, so only probes follow them (P2).  A probe that hangs can delay the
 * end of the process, so none enters a share on which the file cannot be.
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

#include "block-device/file/beneath.h"
#include "block-device/file/storage.h"
#include "block-device/file/timeout/probe.h"
#include "inspect/mounted.h"

static uint64_t
number (const char *directory, const char *name)
{
  g_autofree char *text = beneath_attribute (directory, name);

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

  return disk != NULL ? beneath_attribute (disk, "loop/backing_file") : NULL;
}

/* Where all of the file or block device at PATH is. */
static bool
find_storage (const char *path, struct storage *storage)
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
  return true;
}

static bool
find_file (const char *path, struct storage *storage)
{
  struct stat st;

  if (stat (path, &st) == -1 || !S_ISREG (st.st_mode))
    return false;
  storage_find (-1, &st, storage);
  return true;
}

/* LENGTH bytes of WHOLE, from OFFSET on. */
static struct storage
part_of (struct storage whole, uint64_t offset, uint64_t length)
{
  whole.begin += offset;
  whole.end = whole.begin + length;
  return whole;
}

/* True if PATH names DEVICE or one of its partitions. */
static bool
is_part_of (const char *path, const char *device)
{
  return g_str_has_prefix (path, device) &&
         (path[strlen (device)] == '\0' || path[strlen (device)] == 'p');
}

struct mount {
  char *source, *directory, *type;
};

static void
clear_mount (void *data)
{
  struct mount *mount = data;

  g_free (mount->source);
  g_free (mount->directory);
  g_free (mount->type);
}

/* An array of struct mount, in the order of mounting. */
static GArray *
read_mounts (void)
{
  GArray *mounts = g_array_new (FALSE, FALSE, sizeof (struct mount));
  FILE *table = setmntent ("/proc/self/mounts", "re");
  struct mntent entry;
  char line[4096];

  g_array_set_clear_func (mounts, clear_mount);
  if (table == NULL)
    return mounts;
  while (getmntent_r (table, &entry, line, sizeof line) != NULL) {
    const struct mount mount = { g_strdup (entry.mnt_fsname), g_strdup (entry.mnt_dir),
                                 g_strdup (entry.mnt_type) };

    g_array_append_val (mounts, mount);
  }
  endmntent (table);
  return mounts;
}

/* The type of the file system that has PATH, going by names alone. */
static const char *
type_at (const GArray *mounts, const char *path)
{
  const char *type = "";
  size_t longest = 0;

  for (guint i = 0; i < mounts->len; i++) {
    const struct mount *mount = &g_array_index (mounts, struct mount, i);
    const size_t length = strlen (mount->directory);

    if (length >= longest && g_str_has_prefix (path, mount->directory) &&
        (length == 1 || path[length] == '/' || path[length] == '\0')) {
      type = mount->type;
      longest = length;
    }
  }
  return type;
}

/* True if a file system of this TYPE waits for a server or a daemon. */
static bool
is_share (const char *type)
{
  static const char *const prefixes[] = { "9p", "ceph", "cifs", "fuse", "nfs", "smb", "virtiofs" };

  for (size_t i = 0; i < G_N_ELEMENTS (prefixes); i++)
    if (g_str_has_prefix (type, prefixes[i]))
      return true;
  return false;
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
how_loop_is_used (const GArray *mounts, const char *device, const char *directory)
{
  for (guint i = 0; i < mounts->len; i++) {
    const struct mount *mount = &g_array_index (mounts, struct mount, i);

    if (is_part_of (mount->source, device))
      return g_strdup_printf ("is mounted on %s, through %s", mount->directory, device);
  }
  if (is_claimed (device, directory) || has_writer (device))
    return g_strdup_printf ("is behind the loop device %s, which is in use", device);
  return NULL;
}

/* A mount or a loop device.  It uses LENGTH bytes of what its lookup finds, from OFFSET on. */
struct user {
  const char *mount;              /* its directory; or NULL for a loop device, which has: */
  const char *device, *directory; /* the second is in sysfs */
  uint64_t offset, length;
};

struct users {
  GArray *all;     /* struct user */
  GArray *lookups; /* struct probe_lookup, one for each */
  GStringChunk *strings;
  const GArray *mounts;
  const char *own;  /* the canonical path of the file or device whose users are wanted */
  bool own_is_loop; /* so that path does not show where its bytes are */
};

static const char *
keep (const struct users *users, const char *text)
{
  return g_string_chunk_insert (users->strings, text);
}

/* A file with the same last name may be ours all the same, by a link or in another namespace. */
static bool
is_on_other_share (const struct users *users, const char *name)
{
  const char *type = type_at (users->mounts, name);

  return is_share (type) && !users->own_is_loop &&
         strcmp (type, type_at (users->mounts, users->own)) != 0 &&
         !g_str_has_suffix (name, strrchr (users->own, '/'));
}

/* NAME is what the kernel calls the file of USER. */
static void
add_user (const struct users *users, struct user user, const char *name, struct probe_lookup lookup)
{
  if (is_on_other_share (users, name))
    return;
  lookup.is_awaited = strcmp (name, users->own) == 0;
  g_array_append_val (users->all, user);
  g_array_append_val (users->lookups, lookup);
}

/* FUSE and EROFS mount files without a loop device. */
static void
add_mounts (const struct users *users)
{
  for (guint i = 0; i < users->mounts->len; i++) {
    const struct mount *mount = &g_array_index (users->mounts, struct mount, i);

    if (mount->source[0] == '/')
      add_user (users, (struct user){ mount->directory, .length = UINT64_MAX }, mount->source,
                (struct probe_lookup){ find_file, .path = mount->source });
  }
}

/* DISK is NULL, or a directory in sysfs.  That device is left out: whoever opens it claims it. */
static void
add_loops (const struct users *users, const char *disk)
{
  g_autoptr (GDir) disks = g_dir_open ("/sys/block", 0, NULL);
  const char *name;

  while (disks != NULL && (name = g_dir_read_name (disks)) != NULL) {
    g_autofree char *directory = g_build_filename ("/sys/block", name, NULL);
    g_autofree char *device = g_build_filename ("/dev", name, NULL);
    g_autofree char *file = beneath_attribute (directory, "loop/backing_file");

    if (file == NULL || (disk != NULL && strcmp (strrchr (disk, '/') + 1, name) == 0))
      continue;

    const bool may_ask = faccessat (AT_FDCWD, device, R_OK, AT_EACCESS) == 0;
    const struct user loop = { .device = keep (users, device),
                               .directory = keep (users, directory),
                               .offset = may_ask ? 0 : number (directory, "loop/offset"),
                               .length = number (directory, "size") * DM_IO_SECTOR_SIZE };

    add_user (users, loop, file,
              (struct probe_lookup){ find_storage, .path = keep (users, may_ask ? device : file) });
  }
}

/* Sets *IDLE to the first loop device that has a part of REGION and is not in use. */
static char *
how_used (const struct users *users, const struct storage *region, const char **idle)
{
  char *how = NULL;

  for (guint i = 0; i < users->all->len && how == NULL; i++) {
    const struct user *user = &g_array_index (users->all, struct user, i);
    const struct probe_lookup *lookup = &g_array_index (users->lookups, struct probe_lookup, i);
    const struct storage used = part_of (lookup->storage, user->offset, user->length);

    if (!lookup->is_found || !storage_overlaps (&used, region))
      continue;
    how = user->mount != NULL ? g_strdup_printf ("is mounted on %s", user->mount) :
                                how_loop_is_used (users->mounts, user->device, user->directory);
    if (how == NULL && *idle == NULL)
      *idle = user->device;
  }
  return how;
}

char *
mounted_how_path (const char *path, uint64_t offset, uint64_t length, char **idle)
{
  const struct probe_lookup own = { find_storage, .path = path };
  g_autofree char *real = realpath (path, NULL);
  const char *idle_loop = NULL;
  struct storage whole;

  *idle = NULL;
  if (real == NULL || !find_storage (path, &whole))
    return NULL;

  g_autofree char *disk = disk_in_sysfs (path);
  g_autoptr (GArray) mounts = read_mounts ();
  g_autoptr (GArray) all = g_array_new (FALSE, FALSE, sizeof (struct user));
  g_autoptr (GArray) lookups = g_array_new (FALSE, FALSE, sizeof (struct probe_lookup));
  g_autoptr (GStringChunk) strings = g_string_chunk_new (1024);
  const struct users users = { all,    lookups, strings,
                               mounts, real,    .own_is_loop = disk != NULL && whole.ino != 0 };
  const struct storage region = part_of (whole, offset, length);

  if (disk == NULL)
    add_mounts (&users);
  add_loops (&users, disk);
  probe_look_up (&g_array_index (lookups, struct probe_lookup, 0), lookups->len, &own);

  char *how = how_used (&users, &region, &idle_loop);

  *idle = disk == NULL ? g_strdup (idle_loop) : NULL;
  return how;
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

#define FUSE_SUFFIX ".dmio-device"

/* Add the socket of root's mirror whose name is NAME without SUFFIX. */
static void
add_socket (GPtrArray *sockets, const char *name, const char *suffix)
{
  g_ptr_array_add (sockets, g_strdup_printf ("%s/run/dmio/%.*s.sock", g_getenv ("DMIO_ROOT") ?: "",
                                             (int)(strlen (name) - strlen (suffix)), name));
}

/* The FUSE file is below RUNTIME/NAME@attach, and the socket is RUNTIME/NAME.sock.  That of a
 * loop device has been unmounted, so it has only its own name.
 */
static void
add_socket_of_file (GPtrArray *sockets, const char *path, bool is_behind_device)
{
  const char *attach = g_strrstr (path, "@attach/");

  if (attach != NULL)
    g_ptr_array_add (sockets, g_strdup_printf ("%.*s.sock", (int)(attach - path), path));
  else if (is_behind_device)
    add_socket (sockets, strrchr (path, '/') + 1, FUSE_SUFFIX);
}

void
mounted_find_mirrors (const char *path, GPtrArray *sockets)
{
  g_autofree char *real = realpath (path, NULL);
  g_autoptr (GArray) layers = real != NULL ? beneath_path (real) : NULL;

  for (guint i = 0; layers != NULL && i < layers->len; i++) {
    const struct layer *layer = &g_array_index (layers, struct layer, i);
    g_autofree char *backend = layer->is_disk ? beneath_attribute (layer->path, "backend") : NULL;

    if (backend != NULL && g_str_has_prefix (backend, "dmio/"))
      add_socket (sockets, backend + strlen ("dmio/"), "");
    if (!layer->is_disk && g_str_has_suffix (layer->path, FUSE_SUFFIX))
      add_socket_of_file (sockets, layer->path, i > 0);
  }
}
