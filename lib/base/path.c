/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes paths absolute without changing where they lead: see path.h.
 *
 * Logs record these paths.  So wherever removing "." and ".." from the text is right, the result is
 * that of g_canonicalize_filename, with which earlier releases made them.
 */

#include <config.h>

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"

size_t
path_stem_length (const char *path)
{
  static const char *const suffixes[] = { SIDECAR_LOG,     SIDECAR_SUMS,
                                          SIDECAR_SCRUB,   SIDECAR_TERM,
                                          SIDECAR_REPLICA, BACKUP_SIDECAR,
                                          BACKUP_CLONE,    NULL };
  const char *suffix = strrchr (path, '.');

  return suffix != NULL && g_strv_contains (suffixes, suffix) ? (size_t)(suffix - path) :
                                                                strlen (path);
}

/* By the name that the shell has for it.  For one that was removed GLib would say "/". */
static char *
current_directory (void)
{
  char real[PATH_MAX];

  if (getcwd (real, sizeof real) == NULL)
    return g_strdup_printf ("/proc/%d/cwd", (int)getpid ());
  return g_get_current_dir ();
}

static char *
join (const char *path, const char *directory)
{
  g_autofree char *current = NULL;

  if (g_path_is_absolute (path))
    return g_strdup (path);
  if (directory != NULL)
    return g_build_filename (directory, path, NULL);
  if (g_str_has_prefix (path, "~/") && !g_file_test ("~", G_FILE_TEST_IS_DIR) &&
      g_path_is_absolute (g_get_home_dir ()))
    return g_build_filename (g_get_home_dir (), path + 1, NULL);
  current = current_directory ();
  return g_build_filename (current, path, NULL);
}

static void
append (GString *path, const char *name)
{
  if (path->str[path->len - 1] != '/')
    g_string_append_c (path, '/');
  g_string_append (path, name);
}

/* ROOT is the number of slashes with which PATH begins. */
static void
go_up (GString *path, size_t root)
{
  size_t slash = strrchr (path->str, '/') - path->str;
  g_autofree char *shorter = g_strndup (path->str, MAX (slash, root));
  g_autofree char *real_shorter = realpath (shorter, NULL), *parent = NULL;

  append (path, "..");
  parent = realpath (path->str, NULL);
  if (parent != NULL)
    g_string_assign (path, g_strcmp0 (parent, real_shorter) == 0 ? shorter : parent);
}

char *
path_absolute (const char *path, const char *directory)
{
  g_autofree char *joined = join (path, directory);
  g_auto (GStrv) names = g_strsplit (joined, "/", 0);
  GString *result = g_string_new (strspn (joined, "/") == 2 ? "//" : "/");
  bool wants_directory = false;

  for (char **name = names; *name != NULL; name++) {
    wants_directory = strcmp (*name, "") == 0 || strcmp (*name, ".") == 0;
    if (strcmp (*name, "..") == 0)
      go_up (result, strspn (result->str, "/"));
    else if (!wants_directory)
      append (result, *name);
  }
  /* "new/" must not become a file "new". */
  if (wants_directory && !g_file_test (result->str, G_FILE_TEST_IS_DIR))
    append (result, "");
  return g_string_free (result, FALSE);
}

bool
path_is_among_devices (const char *path)
{
  return g_str_has_prefix (path, "/dev/") && !g_str_has_prefix (path, "/dev/shm/");
}
