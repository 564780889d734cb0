/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is stacked and mounted on a device.  Devices are known by their numbers, since a node can
 * have any name.  Nothing here waits for a file system.
 */

#include <config.h>

#include <fcntl.h>
#include <glob.h>
#include <linux/openat2.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "control/attachment.h"

#define LOOKUP_ATTEMPTS 3 /* any change of the mounts makes a lookup in the cache fail */

/* The first fields of a line of mountinfo. */
enum { MOUNT_ID, MOUNT_PARENT, MOUNT_NUMBER, MOUNT_ROOT, MOUNT_POINT };

/* The last part of the path that PATH leads to, or NULL. */
static char *
real_name (const char *path)
{
  g_autofree char *real = realpath (path, NULL);

  return real != NULL ? g_path_get_basename (real) : NULL;
}

char *
attachment_name_of_descriptor (const char *link)
{
  struct statx st;

  if (statx (AT_FDCWD, link, AT_STATX_DONT_SYNC, STATX_TYPE, &st) == -1 || !S_ISBLK (st.stx_mode))
    return NULL;

  g_autofree char *path =
    g_strdup_printf ("/sys/dev/block/%u:%u", st.stx_rdev_major, st.stx_rdev_minor);

  return real_name (path);
}

/* The kernel's name for the device at PATH, or NULL.  A node that is in use is in the kernel's
 * cache. Before Linux 5.12 a lookup cannot be limited to that, so only /dev is searched.
 */
static char *
name_of_node (const char *path)
{
  const struct open_how how = { .flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_CACHED };
  int fd = -1;

  for (int i = 0; i < LOOKUP_ATTEMPTS && fd == -1; i++)
    fd = (int)syscall (SYS_openat2, AT_FDCWD, path, &how, sizeof how);
  if (fd == -1)
    return g_str_has_prefix (path, "/dev/") ? real_name (path) : NULL;

  g_autofree char *link = g_strdup_printf ("/proc/self/fd/%d", fd);
  char *name = attachment_name_of_descriptor (link);

  close (fd);
  return name;
}

static bool
has_name (GPtrArray *names, const char *name)
{
  return name != NULL && g_ptr_array_find_with_equal_func (names, name, g_str_equal, NULL);
}

static void
add_matches (GPtrArray *names, const char *pattern)
{
  glob_t found;

  if (glob (pattern, 0, NULL, &found) == 0)
    for (size_t i = 0; i < found.gl_pathc; i++) {
      g_autofree char *name = g_path_get_basename (found.gl_pathv[i]);

      if (!has_name (names, name))
        g_ptr_array_add (names, g_steal_pointer (&name));
    }
  globfree (&found);
}

/* A loop device is not among the holders of the device below it. */
static void
add_loops (GPtrArray *names, const char *below)
{
  g_autoptr (GDir) devices = g_dir_open ("/sys/block", 0, NULL);
  const char *name;

  while (devices != NULL && (name = g_dir_read_name (devices)) != NULL) {
    g_autofree char *path = g_strconcat ("/sys/block/", name, "/loop/backing_file", NULL),
                    *text = NULL;

    if (!g_str_has_prefix (name, "loop") || !g_file_get_contents (path, &text, NULL, NULL))
      continue;

    g_autofree char *backing = name_of_node (g_strchomp (text));

    if (g_strcmp0 (backing, below) == 0 && !has_name (names, name))
      g_ptr_array_add (names, g_strdup (name));
  }
}

GPtrArray *
attachment_list_stack (const char *device)
{
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);

  g_ptr_array_add (names, g_path_get_basename (device));
  for (guint i = 0; i < names->len; i++) {
    const char *name = names->pdata[i];
    g_autofree char *parts = g_strdup_printf ("/sys/class/block/%s/%sp*", name, name);
    g_autofree char *holders = g_strdup_printf ("/sys/class/block/%s/holders/*", name);

    add_matches (names, parts);
    add_matches (names, holders);
    add_loops (names, name);
  }
  return names;
}

static bool
has_swap (GPtrArray *stack, const GPtrArray *mounts)
{
  g_autofree char *text = NULL;

  if (!g_file_get_contents ("/proc/swaps", &text, NULL, NULL))
    return false;

  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);

  for (char **line = lines; *line != NULL; line++) {
    (*line)[strcspn (*line, " \t")] = '\0';

    g_autofree char *path = g_strcompress (*line), *name = name_of_node (path);

    if (has_name (stack, name))
      return true;
    for (guint i = 0; i < mounts->len; i++)
      if (g_str_has_prefix (path, mounts->pdata[i]) && path[strlen (mounts->pdata[i])] == '/')
        return true;
  }
  return false;
}

/* The fields of each line of mountinfo. */
static GPtrArray *
read_mounts (void)
{
  GPtrArray *table = g_ptr_array_new_with_free_func ((GDestroyNotify)g_strfreev);
  g_autofree char *text = NULL;

  if (!g_file_get_contents ("/proc/self/mountinfo", &text, NULL, NULL))
    return table;

  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);

  for (char **line = lines; *line != NULL; line++) {
    g_auto (GStrv) fields = g_strsplit (*line, " ", 0);

    if (g_strv_length (fields) > MOUNT_POINT)
      g_ptr_array_add (table, g_steal_pointer (&fields));
  }
  return table;
}

/* The source may have been renamed, so it counts only where there is no number, as for btrfs. */
static char *
name_of_source (char *const *mount)
{
  g_autofree char *source = g_strcompress (mount[g_strv_length ((char **)mount) - 2]);
  g_autofree char *number = g_strconcat ("/sys/dev/block/", mount[MOUNT_NUMBER], NULL);

  if (!g_str_has_prefix (mount[MOUNT_NUMBER], "0:"))
    return real_name (number);
  return source[0] == '/' ? name_of_node (source) : NULL;
}

GPtrArray *
attachment_list_mounts (const char *device)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (device), table = read_mounts ();
  GPtrArray *mounts = g_ptr_array_new_with_free_func (g_free);

  for (guint i = 0; i < table->len; i++) {
    char *const *mount = table->pdata[i];
    g_autofree char *name = name_of_source (mount);

    if (has_name (stack, name))
      g_ptr_array_add (mounts, g_strcompress (mount[MOUNT_POINT]));
  }
  if (has_swap (stack, mounts))
    g_ptr_array_add (mounts, g_strdup (ATTACHMENT_SWAP));
  return mounts;
}

static bool
is_at_or_below (const char *path, const char *directory)
{
  return g_str_has_prefix (path, directory) && strchr ("/", path[strlen (directory)]) != NULL;
}

/* True if the path to MOUNT turns off into another mount, on MOUNT itself or on an ancestor. */
static bool
is_hidden (const GPtrArray *table, char *const *mount)
{
  char *const *child = mount;

  for (guint depth = 0; mount != NULL && depth < table->len; depth++) {
    char *const *parent = NULL;

    for (guint i = 0; i < table->len; i++) {
      char *const *other = table->pdata[i];

      if (other == mount || other == child)
        continue;
      if (strcmp (other[MOUNT_ID], mount[MOUNT_PARENT]) == 0)
        parent = other;
      else if (strcmp (other[MOUNT_PARENT], mount[MOUNT_ID]) == 0 &&
               is_at_or_below (child[MOUNT_POINT], other[MOUNT_POINT]))
        return true;
    }
    child = mount;
    mount = parent;
  }
  return false;
}

GPtrArray *
attachment_list_visible_mounts (const char *name)
{
  g_autoptr (GPtrArray) table = read_mounts ();
  GPtrArray *mounts = g_ptr_array_new_with_free_func (g_free);

  for (guint i = 0; i < table->len; i++) {
    char *const *mount = table->pdata[i];
    g_autofree char *source = name_of_source (mount);

    if (g_strcmp0 (source, name) == 0 && !is_hidden (table, mount))
      g_ptr_array_add (mounts, g_strcompress (mount[MOUNT_POINT]));
  }
  return mounts;
}
