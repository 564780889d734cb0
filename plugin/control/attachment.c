/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <fcntl.h>
#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/record.h"
#include "control/attachment.h"

/*----------------------------------------------------------------------
 * The file
 */

char *
attachment_path (const char *control)
{
  g_autofree char *directory = g_path_get_dirname (control);

  return g_str_has_suffix (control, "/control") ? g_strconcat (directory, "@attach/state", NULL) :
                                                  NULL;
}

static char *
last_value (char *const *lines, const char *key)
{
  char *value = NULL;

  for (guint i = g_strv_length ((char **)lines); i > 0 && value == NULL; i--)
    value = record_get (lines[i - 1], key);
  return value;
}

/* The lock is tested before the file is read, because the relay records an orderly end before it
 * releases the lock.
 */
void
attachment_read (const char *control, struct attachment *a)
{
  g_autofree char *path = attachment_path (control);
  const int fd = path != NULL ? open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
  struct flock lock = { .l_type = F_RDLCK };
  char text[16384] = "";

  *a = (struct attachment){ .device = NULL };
  if (fd == -1)
    return;

  const bool is_read = fcntl (fd, F_GETLK, &lock) == 0 && read (fd, text, sizeof text - 1) > 0;
  const bool is_served = lock.l_type != F_UNLCK;
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  g_autofree char *instance = last_value (lines, ATTACHMENT_INSTANCE);

  close (fd);
  a->last_device = last_value (lines, ATTACHMENT_DEVICE);
  a->instance = g_ascii_strtoull (instance ?: "0", NULL, 10);
  a->is_served = is_served;
  a->relay = is_served ? MAX (lock.l_pid, 0) : 0;
  if (!is_read || (!is_served && record_has (text, ATTACHMENT_ENDING, NULL)))
    return;
  a->device = g_strdup (a->last_device);
  a->run_id = last_value (lines, ATTACHMENT_RUN);
  if (a->device != NULL)
    a->failure = last_value (lines, ATTACHMENT_FAILURE) ?:
                   g_strdup (is_served ? NULL : "the process that serves it has ended");
}

void
attachment_clear (struct attachment *a)
{
  g_clear_pointer (&a->device, g_free);
  g_clear_pointer (&a->last_device, g_free);
  g_clear_pointer (&a->run_id, g_free);
  g_clear_pointer (&a->failure, g_free);
}

/*----------------------------------------------------------------------
 * What is on the device
 */

static void
add_matches (GPtrArray *names, const char *pattern)
{
  glob_t found;

  if (glob (pattern, 0, NULL, &found) == 0)
    for (size_t i = 0; i < found.gl_pathc; i++) {
      g_autofree char *name = g_path_get_basename (found.gl_pathv[i]);

      if (!g_ptr_array_find_with_equal_func (names, name, g_str_equal, NULL))
        g_ptr_array_add (names, g_steal_pointer (&name));
    }
  globfree (&found);
}

/* A loop device is not among the holders of the device below it. */
static void
add_loops (GPtrArray *names, const char *below)
{
  g_autofree char *wanted = g_strdup_printf ("/dev/%s\n", below);
  g_autoptr (GDir) devices = g_dir_open ("/sys/block", 0, NULL);
  const char *name;

  while (devices != NULL && (name = g_dir_read_name (devices)) != NULL) {
    g_autofree char *path = g_strconcat ("/sys/block/", name, "/loop/backing_file", NULL),
                    *text = NULL;

    if (g_str_has_prefix (name, "loop") && g_file_get_contents (path, &text, NULL, NULL) &&
        strcmp (text, wanted) == 0 &&
        !g_ptr_array_find_with_equal_func (names, name, g_str_equal, NULL))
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
is_in_stack (GPtrArray *stack, const char *source)
{
  g_autofree char *real = g_str_has_prefix (source, "/dev/") ? realpath (source, NULL) : NULL;

  return real != NULL &&
         g_ptr_array_find_with_equal_func (stack, strrchr (real, '/') + 1, g_str_equal, NULL);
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

    g_autofree char *path = g_strcompress (*line);

    if (is_in_stack (stack, path))
      return true;
    for (guint i = 0; i < mounts->len; i++)
      if (g_str_has_prefix (path, mounts->pdata[i]) && path[strlen (mounts->pdata[i])] == '/')
        return true;
  }
  return false;
}

GPtrArray *
attachment_list_mounts (const char *device)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (device);
  GPtrArray *mounts = g_ptr_array_new_with_free_func (g_free);
  FILE *table = setmntent ("/proc/self/mounts", "re");
  struct mntent entry;
  char line[8192];

  if (table == NULL)
    return mounts;
  while (getmntent_r (table, &entry, line, sizeof line) != NULL)
    if (is_in_stack (stack, entry.mnt_fsname))
      g_ptr_array_add (mounts, g_strdup (entry.mnt_dir));
  endmntent (table);
  if (has_swap (stack, mounts))
    g_ptr_array_add (mounts, g_strdup (ATTACHMENT_SWAP));
  return mounts;
}
