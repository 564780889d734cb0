/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glob.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "block-device/file/beneath.h"

/* The fields of a line of mountinfo, before its separator and after it. */
enum { MOUNT_NUMBER = 2, MOUNT_POINT = 4 };
enum { MOUNT_TYPE, MOUNT_SOURCE, MOUNT_OPTIONS };

#define UPPER_DIRECTORY "upperdir="

char *
beneath_attribute (const char *directory, const char *name)
{
  g_autofree char *path = g_build_filename (directory, name, NULL);
  char *text = NULL;

  if (g_file_get_contents (path, &text, NULL, NULL) && g_str_has_suffix (text, "\n"))
    text[strlen (text) - 1] = '\0';
  return text;
}

bool
beneath_is_attached (const struct layer *layer)
{
  return layer->is_disk ? g_str_has_prefix (strrchr (layer->path, '/'), "/nbd") :
                          strstr (layer->path, ".dmio-device") != NULL;
}

static void
add (GArray *layers, bool is_disk, const char *path)
{
  for (guint i = 0; i < layers->len; i++)
    if (strcmp (g_array_index (layers, struct layer, i).path, path) == 0)
      return;

  const struct layer layer = { is_disk, g_strdup (path) };

  g_array_append_val (layers, layer);
}

/* A partition counts as its disk.  False if there is no such DIRECTORY. */
static bool
add_disk (GArray *layers, const char *directory)
{
  g_autofree char *real = realpath (directory, NULL);
  g_autofree char *start = real != NULL ? beneath_attribute (real, "start") : NULL;
  g_autofree char *parent = start != NULL ? g_path_get_dirname (real) : NULL;

  if (real != NULL)
    add (layers, true, parent != NULL ? parent : real);
  return real != NULL;
}

static void
add_disks (GArray *layers, const char *pattern)
{
  glob_t found;

  if (glob (pattern, 0, NULL, &found) == 0)
    for (size_t i = 0; i < found.gl_pathc; i++)
      add_disk (layers, found.gl_pathv[i]);
  globfree (&found);
}

/* The directory in sysfs of the block device at PATH, to be freed with g_free; or NULL. */
static char *
directory_of_node (const char *path)
{
  struct stat st;

  if (stat (path, &st) == -1 || !S_ISBLK (st.st_mode))
    return NULL;
  return g_strdup_printf ("/sys/dev/block/%u:%u", major (st.st_rdev), minor (st.st_rdev));
}

static void
add_path (GArray *layers, const char *path, bool may_ask)
{
  g_autofree char *directory =
    may_ask || g_str_has_prefix (path, "/dev/") ? directory_of_node (path) : NULL;

  if (directory != NULL)
    add_disk (layers, directory);
  else if (g_path_is_absolute (path))
    add (layers, false, path);
}

/* The table of mounts names only one of the devices of a btrfs. */
static void
add_btrfs (GArray *layers, const char *source)
{
  g_autofree char *link = directory_of_node (source);
  g_autofree char *real = link != NULL ? realpath (link, NULL) : NULL;
  glob_t found;

  if (real == NULL)
    return;

  g_autofree char *pattern = g_strconcat ("/sys/fs/btrfs/*/devices", strrchr (real, '/'), NULL);

  if (glob (pattern, 0, NULL, &found) == 0) {
    g_autofree char *devices = g_path_get_dirname (found.gl_pathv[0]);
    g_autofree char *all = g_build_filename (devices, "*", NULL);

    add_disks (layers, all);
  }
  globfree (&found);
}

/* For a file system that has no device of its own.  TEXT follows the separator in mountinfo. */
static void
add_sources (GArray *layers, const char *text)
{
  g_auto (GStrv) fields = g_strsplit (text, " ", 0);

  if (g_strv_length (fields) <= MOUNT_OPTIONS)
    return;

  g_autofree char *source = g_strcompress (fields[MOUNT_SOURCE]);
  g_auto (GStrv) options = g_strsplit (fields[MOUNT_OPTIONS], ",", 0);

  add_path (layers, source, false);
  if (strcmp (fields[MOUNT_TYPE], "btrfs") == 0)
    add_btrfs (layers, source);
  for (char **option = options; *option != NULL; option++)
    if (g_str_has_prefix (*option, UPPER_DIRECTORY)) {
      g_autofree char *upper = g_strcompress (*option + strlen (UPPER_DIRECTORY));

      add_path (layers, upper, false);
    }
}

/* The length of the mount point in LINE if PATH lies below that, and else 0. */
static size_t
match_mount (const char *line, const char *path)
{
  g_auto (GStrv) fields = g_strsplit (line, " ", MOUNT_POINT + 2);
  g_autofree char *point =
    g_strv_length (fields) > MOUNT_POINT ? g_strcompress (fields[MOUNT_POINT]) : NULL;

  if (point == NULL || !g_str_has_prefix (path, point))
    return 0;

  const size_t length = strlen (point);

  return length == 1 || path[length] == '/' || path[length] == '\0' ? length : 0;
}

struct mount {
  const char *line;
  uint64_t id, parent;
  size_t length; /* of its mount point */
};

static bool
has_parent (const GArray *mounts, const struct mount *m)
{
  for (guint i = 0; i < mounts->len; i++)
    if (g_array_index (mounts, struct mount, i).id == m->parent && m->parent != m->id)
      return true;
  return false;
}

/* Of the MOUNTS on PARENT, the one nearest to the root hides the others.  PARENT may be NULL. */
static const struct mount *
find_child (const GArray *mounts, const struct mount *parent)
{
  const struct mount *found = NULL;

  for (guint i = 0; i < mounts->len; i++) {
    const struct mount *m = &g_array_index (mounts, struct mount, i);
    const bool is_child =
      parent != NULL ? m != parent && m->parent == parent->id : !has_parent (mounts, m);

    if (is_child && (found == NULL || m->length <= found->length))
      found = m;
  }
  return found;
}

/* The one of LINES at which a walk along PATH ends; or NULL. */
static const char *
find_mount (char *const *lines, const char *path)
{
  g_autoptr (GArray) mounts = g_array_new (FALSE, FALSE, sizeof (struct mount));
  const struct mount *last = NULL;

  for (char *const *line = lines; *line != NULL; line++) {
    char *rest;
    struct mount m = { *line, g_ascii_strtoull (*line, &rest, 10),
                       .length = match_mount (*line, path) };

    m.parent = g_ascii_strtoull (rest, NULL, 10);
    if (m.length > 0)
      g_array_append_val (mounts, m);
  }
  for (guint steps = 0; steps < mounts->len; steps++)
    last = find_child (mounts, last) ?: last;
  return last != NULL ? last->line : NULL;
}

static void
add_file_system (GArray *layers, const char *path)
{
  g_autofree char *text = NULL;

  if (!g_file_get_contents ("/proc/self/mountinfo", &text, NULL, NULL))
    return;

  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  const char *mount = find_mount (lines, path);

  if (mount == NULL)
    return;

  g_auto (GStrv) fields = g_strsplit (mount, " ", MOUNT_POINT);
  g_autofree char *directory = g_strconcat ("/sys/dev/block/", fields[MOUNT_NUMBER], NULL);
  const char *separator = strstr (mount, " - ");

  if (!add_disk (layers, directory) && separator != NULL)
    add_sources (layers, separator + strlen (" - "));
}

static void
add_below_disk (GArray *layers, const char *directory)
{
  g_autofree char *file = beneath_attribute (directory, "loop/backing_file");
  g_autofree char *slaves = g_build_filename (directory, "slaves", "*", NULL);

  if (file != NULL)
    add_path (layers, file, false);
  add_disks (layers, slaves);
}

static void
clear_layer (void *layer)
{
  g_free (((struct layer *)layer)->path);
}

static GArray *
layers_new (void)
{
  GArray *layers = g_array_new (FALSE, FALSE, sizeof (struct layer));

  g_array_set_clear_func (layers, clear_layer);
  return layers;
}

static GArray *
complete (GArray *layers)
{
  for (guint i = 0; i < layers->len; i++) {
    const struct layer layer = g_array_index (layers, struct layer, i);

    if (layer.is_disk)
      add_below_disk (layers, layer.path);
    else
      add_file_system (layers, layer.path);
  }
  return layers;
}

GArray *
beneath_device (const char *directory)
{
  GArray *layers = layers_new ();

  add_disk (layers, directory);
  return complete (layers);
}

GArray *
beneath_path (const char *path)
{
  GArray *layers = layers_new ();

  add_path (layers, path, true);
  return complete (layers);
}
