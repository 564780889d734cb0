/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See names.h. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "host/files.h"
#include "tool/die.h"
#include "tool/names.h"

char *mirror_option;

static char *lock_path;  /* of mirror_lock */
static bool shows_roots; /* see mirrors_show_roots */

static const char *
private_root (void)
{
  const char *root = g_getenv ("DMIO_ROOT");

  if (root == NULL || root[0] == '\0')
    return NULL;
  if (!g_path_is_absolute (root)) { /* servers inherit it, and run in another directory */
    g_autofree char *absolute = path_absolute (root, NULL);

    g_setenv ("DMIO_ROOT", absolute, TRUE);
  }
  return g_getenv ("DMIO_ROOT");
}

static bool
has_system_directories (void)
{
  return private_root () != NULL || geteuid () == 0;
}

static struct host *
new_roots_host (void)
{
  return host_new (private_root () ?: "/");
}

struct host *
mirrors_new_host (void)
{
  return host_new_default ();
}

char *
mirrors_directory (void)
{
  g_autoptr (Host) host = mirrors_new_host ();

  return g_strdup (host->config);
}

struct mirror *
mirror_new (const char *name)
{
  g_autoptr (Host) host = mirrors_new_host ();
  struct mirror *mirror = host_mirror (host, name);

  if (mirror == NULL)
    die ("'%s' is no name for a mirror: %s", name, mirror_check_name (name));
  return mirror;
}

void
mirrors_show_roots (void)
{
  shows_roots = !has_system_directories ();
}

struct mirror *
mirror_find (const char *name)
{
  g_autoptr (Host) of_root = new_roots_host ();
  g_autoptr (Mirror) own = mirror_new (name), roots = host_mirror (of_root, name);
  struct stat st;

  if (lstat (own->config, &st) == 0)
    return g_steal_pointer (&own);

  const int error = errno;

  if (lstat (roots->config, &st) == -1)
    die ("there is no mirror '%s' (%s: %s); 'dmioctl list' shows those that there are", name,
         own->config, g_strerror (error));
  if (!shows_roots)
    die ("there is no mirror '%s' of this user; for that of root, use sudo", name);
  return g_steal_pointer (&roots);
}

/* A script of a user who has mirrors goes on seeing only those. */
GPtrArray *
mirrors_try_to_list (char **error)
{
  g_autoptr (Host) host = mirrors_new_host ();
  GPtrArray *own = host_mirrors (host, error);
  g_autofree char *unreadable = NULL;

  if (own != NULL && shows_roots && (own->len == 0 || isatty (STDOUT_FILENO))) {
    g_autoptr (Host) of_root = new_roots_host ();
    GPtrArray *roots = host_mirrors (of_root, &unreadable);

    if (roots != NULL)
      g_ptr_array_extend_and_steal (own, roots);
  }
  return own;
}

GPtrArray *
mirrors_list (void)
{
  g_autofree char *error = NULL;
  GPtrArray *mirrors = mirrors_try_to_list (&error);

  if (mirrors == NULL)
    die ("%s", error);
  return mirrors;
}

GPtrArray *
mirrors_list_some (void)
{
  g_autofree char *directory = mirrors_directory ();
  GPtrArray *mirrors = mirrors_list ();

  if (mirrors->len == 0)
    die ("there is no mirror in %s; make one with 'dmioctl create', or name the socket of a server "
         "with -s SOCKET: the one that was given to nbdkit as control=SOCKET",
         directory);
  return mirrors;
}

struct mirror *
mirror_choose (const char *argument)
{
  g_autoptr (GPtrArray) mirrors = NULL;

  if (argument != NULL && mirror_option != NULL && strcmp (argument, mirror_option) != 0)
    die ("'%s' or -m %s?  Name one mirror", argument, mirror_option);
  if (argument != NULL || mirror_option != NULL)
    return mirror_find (argument != NULL ? argument : mirror_option);
  mirrors = mirrors_list_some ();
  if (mirrors->len > 1)
    die ("which of the %u mirrors?  Name it with -m NAME; 'dmioctl list' shows them", mirrors->len);
  return g_ptr_array_steal_index (mirrors, 0);
}

void
mirror_make_directory_of (const char *path)
{
  g_autofree char *error = NULL;

  if (!host_make_directory_of (path, &error))
    die ("%s", error);
}

static void
remove_lock (void)
{
  unlink (lock_path);
}

/* False if the previous holder of the lock has removed its file meanwhile. */
static bool
try_to_lock (const struct mirror *mirror)
{
  const int fd = open (lock_path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
  struct stat st;

  if (fd == -1)
    die ("%s: %m", lock_path);
  if (flock (fd, LOCK_EX | LOCK_NB) == -1) {
    note ("waiting for another dmioctl that works on mirror '%s'", mirror->name);
    if (flock (fd, LOCK_EX) == -1)
      die ("%s: cannot be locked: %m", lock_path);
  }
  if (fstat (fd, &st) == 0 && st.st_nlink == 0) {
    close (fd);
    return false;
  }
  return true;
}

void
mirror_lock (const struct mirror *mirror)
{
  g_autoptr (Host) host = mirrors_new_host ();

  lock_path = g_strdup_printf ("%s/.%s.lock", host->runtime, mirror->name);
  mirror_make_directory_of (lock_path);
  while (!try_to_lock (mirror))
    continue;
  atexit (remove_lock);
}

static bool
has_units (void)
{
  static const char *const prefixes[] = { "/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib" };
  bool found = false;

  for (size_t i = 0; i < G_N_ELEMENTS (prefixes) && !found; i++) {
    g_autofree char *unit = g_strconcat (prefixes[i], "/systemd/system/dmio@.service", NULL);

    found = g_file_test (unit, G_FILE_TEST_EXISTS);
  }
  return found;
}

bool
mirrors_use_systemd (void)
{
  return private_root () == NULL && geteuid () == 0 &&
         g_file_test ("/run/systemd/system", G_FILE_TEST_IS_DIR) && has_units ();
}
