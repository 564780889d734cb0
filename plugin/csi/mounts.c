/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "csi/host.h"
#include "csi/mounts.h"
#include "csi/process.h"

#define NODE_PREFIX "/dmio-csi-"
#define READ_ONLY ".ro"
#ifndef FITHAW /* linux/fs.h does not go with the sys/mount.h of every glibc */
#define FITHAW _IOWR ('X', 120, int)
#endif

enum { FIELD_DEVICE = 2, FIELD_ROOT, FIELD_PATH, FIELD_OPTIONS, FIELDS };

static bool
check (struct call *c, bool ok, const char *path, const char *verb)
{
  return ok || call_fail (c, CALL_INTERNAL, "%s cannot be %s: %s", path, verb, g_strerror (errno));
}

/* Without the table, a volume could be taken from under its mounts. */
static char **
read_table (void)
{
  g_autoptr (GError) error = NULL;
  g_autofree char *text = NULL;

  if (!g_file_get_contents ("/proc/self/mountinfo", &text, NULL, &error))
    g_error ("%s", error->message);
  return g_strsplit (g_strchomp (text), "\n", -1);
}

/* Returns the path. */
static char *
parse_line (const char *line, struct mount *m)
{
  g_auto (GStrv) fields = g_strsplit (line, " ", FIELDS + 1);
  const char *type = strstr (line, " - ") + strlen (" - ");
  char *rest;
  const unsigned int major = strtoul (fields[FIELD_DEVICE], &rest, 10);

  *m = (struct mount){ true, g_str_has_prefix (fields[FIELD_OPTIONS], "ro"),
                       .device = makedev (major, strtoul (rest + 1, NULL, 10)) };
  g_strlcpy (m->type, type, MIN (strcspn (type, " ") + 1, sizeof m->type));
  g_strlcpy (m->root, fields[FIELD_ROOT], sizeof m->root);
  m->has_stopped = strcmp (m->type, "ext4") == 0 &&
                   g_regex_match_simple (m->is_read_only ? ",(emergency_ro|shutdown)(,|$)" :
                                                           "[ ,](ro|emergency_ro|shutdown)(,|$)",
                                         type, G_REGEX_RAW, 0);
  return g_strcompress (fields[FIELD_PATH]);
}

static char *
resolve (const char *path)
{
  g_autofree char *plain = g_canonicalize_filename (path, "/"),
                  *directory = g_path_get_dirname (plain), *name = g_path_get_basename (plain);
  g_autofree char *real = realpath (directory, NULL);

  return g_build_filename (real ?: directory, name, NULL);
}

struct mount
mounts_at (const char *path)
{
  g_auto (GStrv) lines = read_table ();
  g_autofree char *wanted = resolve (path);
  struct mount top = { .exists = false }, m;

  for (char **line = lines; *line != NULL; line++) {
    g_autofree char *at = parse_line (*line, &m);

    if (strcmp (at, wanted) == 0)
      top = m;
  }
  return top;
}

bool
mounts_are_alike (const struct mount *a, const struct mount *b)
{
  return a->exists && b->exists && a->device == b->device && g_str_has_prefix (b->root, a->root);
}

char *
mounts_find_other (const struct mount *m, const char *except)
{
  g_auto (GStrv) lines = read_table ();
  g_autofree char *known = resolve (except);
  struct mount other;

  for (char **line = lines; *line != NULL; line++) {
    g_autofree char *at = parse_line (*line, &other);

    if (mounts_are_alike (m, &other) && strcmp (at, known) != 0)
      return g_steal_pointer (&at);
  }
  return NULL;
}

/* The mount is read-only before it appears, since a later change would not propagate. */
bool
mounts_bind (struct call *c, const char *source, const char *path, bool is_read_only)
{
  const int made =
    g_file_test (source, G_FILE_TEST_IS_DIR) ? mkdir (path, 0750) : mknod (path, S_IFREG | 0600, 0);
  struct mount_attr attributes = { .attr_set = is_read_only ? MOUNT_ATTR_RDONLY : 0 };

  if (!check (c, made == 0 || errno == EEXIST, path, "made"))
    return false;

  const int tree = open_tree (AT_FDCWD, source, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
  const bool ok = check (
    c,
    tree != -1 && mount_setattr (tree, "", AT_EMPTY_PATH, &attributes, sizeof attributes) == 0 &&
      move_mount (tree, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0,
    path, "mounted");
  if (tree != -1)
    close (tree);
  return ok;
}

void
mounts_thaw (const char *path)
{
  const int fd = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

  if (fd != -1) {
    ioctl (fd, FITHAW, 0);
    close (fd);
  }
}

/* In another process, so that this one can end while that waits for the volume. */
static bool
unmount (struct call *c, const char *path, const char *options)
{
  g_autofree char *real = resolve (path);

  return !mounts_at (path).exists ||
         process_must (c, CALL_INTERNAL, ARGV ("umount", options, "--no-canonicalize", real));
}

bool
mounts_unmount (struct call *c, const char *path)
{
  return unmount (c, path, "-n");
}

bool
mounts_unmount_lazily (struct call *c, const char *path)
{
  return unmount (c, path, "-nl");
}

/* Linux unmounts a removed directory in all namespaces.  That may wait for the volume, too. */
bool
mounts_drop_copies (struct call *c, const char *path)
{
  struct stat st;

  return mounts_at (path).exists || lstat (path, &st) == -1 || !S_ISDIR (st.st_mode) ||
         (process_must (c, CALL_INTERNAL, ARGV ("rmdir", "--ignore-fail-on-non-empty", path)) &&
          check (c, mkdir (path, st.st_mode & ACCESSPERMS) == 0 || errno == EEXIST, path, "made"));
}

/*----------------------------------------------------------------------
 * Devices
 */

bool
mounts_have_device (const char *device)
{
  const int fd = open (device, O_RDONLY | O_EXCL | O_CLOEXEC);

  if (fd != -1)
    close (fd);
  return fd == -1 && errno == EBUSY;
}

bool
mounts_drop_cache (struct call *c, const char *device)
{
  const int fd = open (device, O_RDONLY | O_CLOEXEC);
  const bool ok = check (c, fd != -1 && ioctl (fd, BLKFLSBUF, 0) == 0, device, "flushed");

  if (fd != -1)
    close (fd);
  return ok;
}

/* Nodes in containers may share /dev. */
char *
mounts_node (const char *name, bool is_read_only)
{
  g_autofree char *text = host_path (host.node_id, "/", name),
                  *digest = g_compute_checksum_for_string (G_CHECKSUM_SHA256, text, -1);

  return g_strdup_printf ("/dev" NODE_PREFIX "%.24s%s", digest, is_read_only ? READ_ONLY : "");
}

struct mount
mounts_of_nodes (const char *name)
{
  g_autofree char *node = mounts_node (name, false);
  struct stat st = { .st_dev = 0 };
  struct mount m = { .exists = stat (node, &st) == 0 };

  m.device = st.st_dev;
  g_strlcpy (m.root, strrchr (node, '/'), sizeof m.root);
  return m;
}

static bool
make_node (struct call *c, const char *node, const char *device)
{
  struct stat st;

  return check (c,
                stat (device, &st) == 0 &&
                  (mknod (node, S_IFBLK | 0660, st.st_rdev) == 0 || errno == EEXIST),
                node, "made");
}

static bool
attribute_ends_with (const char *device, const char *attribute, const char *end)
{
  g_autofree char *path = g_build_filename ("/sys/block", device, attribute, NULL), *text = NULL;

  return g_file_get_contents (path, &text, NULL, NULL) && g_str_has_suffix (g_strchomp (text), end);
}

/* The read-only loop device on NODE, or NULL.  kubelet has a writable one there.  losetup would ask
 * each device, and wait for any volume that does.
 */
static char *
find_loop (const char *node)
{
  g_autoptr (GDir) dir = g_dir_open ("/sys/block", 0, NULL);

  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;)
    if (attribute_ends_with (name, "loop/backing_file", strrchr (node, '/')) &&
        attribute_ends_with (name, "ro", "1"))
      return g_strconcat ("/dev/", name, NULL);
  return NULL;
}

bool
mounts_hold_device (struct call *c, const char *name, const char *device)
{
  g_autofree char *node = mounts_node (name, false), *read_only = mounts_node (name, true),
                  *loop = find_loop (node);

  if (!make_node (c, node, device))
    return false;

  AUTO_RESULT r =
    process_run (loop != NULL ? ARGV ("losetup", "--set-capacity", loop) :
                                ARGV ("losetup", "--find", "--show", "--read-only", node));
  return process_check (c, CALL_INTERNAL, &r) && make_node (c, read_only, loop ?: r.out);
}

bool
mounts_release_device (struct call *c, const char *name)
{
  g_autofree char *node = mounts_node (name, false), *read_only = mounts_node (name, true),
                  *loop = find_loop (node);

  if (!mounts_of_nodes (name).exists)
    return true;
  return check (c, unlink (read_only) == 0 || errno == ENOENT, read_only, "removed") &&

         (loop == NULL || process_must (c, CALL_INTERNAL, ARGV ("losetup", "--detach", loop))) &&
         check (c, unlink (node) == 0, node, "removed");
}
