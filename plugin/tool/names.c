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
#include "base/value.h"
#include "block-device/file/open-file.h"
#include "config/config-file.h"
#include "tool/die.h"
#include "tool/names.h"

#define SOCKET_SUFFIX ".sock"

char *mirror_option;

static char *lock_path;  /* of mirror_lock */
static bool shows_roots; /* see mirrors_show_roots */

const char *
mirror_check_name (const char *name)
{
  if (name[0] == '\0')
    return "it is empty";
  if (name[strspn (name, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "_.-")] != '\0')
    return "it can have only the letters A to Z and a to z, digits, '_', '.' and '-'";
  if (!g_ascii_isalnum (name[0]))
    return "it must begin with a letter or a digit";
  if (strlen (name) > MIRROR_NAME_MAX)
    return "it can have at most " G_STRINGIFY (MIRROR_NAME_MAX) " characters";
  /* Its runtime directory would be the socket of another. */
  if (g_str_has_suffix (name, SOCKET_SUFFIX))
    return "it must not end with " SOCKET_SUFFIX;
  return NULL;
}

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

static char *
system_directory (const char *path)
{
  g_autofree char *root = g_canonicalize_filename (private_root () ?: "/", NULL);

  return g_build_filename (root, path, "dmio", NULL);
}

/* FALLBACK is below the home directory.  By the XDG specification a relative value is ignored. */
static char *
user_directory (const char *variable, const char *fallback)
{
  const char *value = g_getenv (variable);

  if (value != NULL && g_path_is_absolute (value))
    return g_build_filename (value, "dmio", NULL);
  return g_build_filename (g_get_home_dir (), fallback, "dmio", NULL);
}

char *
mirrors_directory (void)
{
  return has_system_directories () ? system_directory ("etc") :
                                     user_directory ("XDG_CONFIG_HOME", ".config");
}

static char *
state_directory (void)
{
  return has_system_directories () ? system_directory ("var/lib") :
                                     user_directory ("XDG_STATE_HOME", ".local/state");
}

static bool
is_own_directory (const char *path)
{
  struct stat st;

  return path != NULL && g_path_is_absolute (path) && stat (path, &st) == 0 &&
         S_ISDIR (st.st_mode) && st.st_uid == geteuid ();
}

/* After su the variable names another user's directory, and cron does not set it.  The last resort
 * is not in /tmp, where others could be first.
 */
static char *
runtime_directory (void)
{
  const char *given = g_getenv ("XDG_RUNTIME_DIR");
  g_autofree char *usual = g_strdup_printf ("/run/user/%u", (unsigned int)geteuid ());
  g_autofree char *state = state_directory ();

  if (has_system_directories ())
    return system_directory ("run");
  if (is_own_directory (given))
    return g_build_filename (given, "dmio", NULL);
  if (is_own_directory (usual))
    return g_build_filename (usual, "dmio", NULL);
  return g_build_filename (state, "run", NULL);
}

static char *
file_of (const char *directory, const char *name, const char *suffix)
{
  return g_strconcat (directory, "/", name, suffix, NULL);
}

static struct mirror *
new_mirror (const char *name, bool is_roots)
{
  g_autofree char *config = is_roots ? system_directory ("etc") : mirrors_directory ();
  g_autofree char *state = is_roots ? system_directory ("var/lib") : state_directory ();
  g_autofree char *runtime = is_roots ? system_directory ("run") : runtime_directory ();
  g_autofree char *devices = system_directory ("dev");
  const char *why = mirror_check_name (name);
  struct mirror *mirror;

  if (why != NULL)
    die ("'%s' is no name for a mirror: %s", name, why);
  mirror = g_new (struct mirror, 1);
  *mirror = (struct mirror){
    .name = g_strdup (name),
    .config = file_of (config, name, CONFIG_SUFFIX),
    .places = file_of (config, name, ".places"),
    .state = file_of (state, name, ".state"),
    .voters = file_of (state, name, ".voters"),
    .log = file_of (state, name, ".dmlog"),
    .messages = file_of (state, name, ".messages"),
    .socket = file_of (runtime, name, SOCKET_SUFFIX),
    .runtime = file_of (runtime, name, ""),
    .control = file_of (runtime, name, "/control"),
    .journal = file_of (runtime, name, "@journal"),
    .pid = file_of (runtime, name, "/pid"),
    .device = file_of (devices, name, ""),
  };
  return mirror;
}

struct mirror *
mirror_new (const char *name)
{
  return new_mirror (name, false);
}

void
mirrors_show_roots (void)
{
  shows_roots = !has_system_directories ();
}

struct mirror *
mirror_find (const char *name)
{
  g_autoptr (Mirror) own = mirror_new (name), roots = new_mirror (name, true);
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

void
mirror_free (struct mirror *mirror)
{
  if (mirror == NULL)
    return;
  g_free (mirror->name);
  g_free (mirror->config);
  g_free (mirror->places);
  g_free (mirror->state);
  g_free (mirror->voters);
  g_free (mirror->log);
  g_free (mirror->messages);
  g_free (mirror->socket);
  g_free (mirror->runtime);
  g_free (mirror->control);
  g_free (mirror->journal);
  g_free (mirror->pid);
  g_free (mirror->device);
  g_free (mirror);
}

static int
compare_names (const void *a, const void *b)
{
  const struct mirror *const *first = a, *const *second = b;

  return strcmp ((*first)->name, (*second)->name);
}

static GPtrArray *
list_directory (bool is_roots, char **error)
{
  g_autoptr (GPtrArray) mirrors = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autofree char *path = is_roots ? system_directory ("etc") : mirrors_directory ();
  g_autoptr (GError) problem = NULL;
  g_autoptr (GDir) directory = g_dir_open (path, 0, &problem);
  const char *file;

  if (directory == NULL && !g_error_matches (problem, G_FILE_ERROR, G_FILE_ERROR_NOENT)) {
    *error = g_strdup (problem->message);
    return NULL;
  }
  while (directory != NULL && (file = g_dir_read_name (directory)) != NULL) {
    g_autofree char *name = NULL;

    if (!g_str_has_suffix (file, CONFIG_SUFFIX))
      continue;
    name = g_strndup (file, strlen (file) - strlen (CONFIG_SUFFIX));
    if (mirror_check_name (name) == NULL)
      g_ptr_array_add (mirrors, new_mirror (name, is_roots));
  }
  g_ptr_array_sort (mirrors, compare_names);
  return g_steal_pointer (&mirrors);
}

/* A script of a user who has mirrors goes on seeing only those. */
GPtrArray *
mirrors_try_to_list (char **error)
{
  GPtrArray *own = list_directory (false, error);
  g_autofree char *unreadable = NULL;

  if (own != NULL && shows_roots && (own->len == 0 || isatty (STDOUT_FILENO))) {
    GPtrArray *roots = list_directory (true, &unreadable);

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

/* The directories of root are those that the packages and systemd would make. */
void
mirror_make_directory_of (const char *path)
{
  g_autofree char *directory = g_path_get_dirname (path);
  const mode_t mask = umask (S_IWGRP | S_IWOTH);
  const int r = g_mkdir_with_parents (directory, geteuid () == 0 ? 0755 : 0700);

  umask (mask);
  if (r == -1)
    die ("%s: cannot make the directory: %m", directory);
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

static bool
fill (int fd, const char *text)
{
  if (ftruncate (fd, 0) == -1)
    return false;
  for (ssize_t n; *text != '\0'; text += n)
    if ((n = write (fd, text, strlen (text))) == -1)
      return false;
  return fchmod (fd, 0644) == 0 && fsync (fd) == 0;
}

/* The new file has a fixed name, so the next writer uses up what a killed one has left. */
bool
mirror_write_file (const char *path, const char *text, GError **error)
{
  g_autofree char *new = g_strconcat (path, ".dmnew", NULL);
  const int fd = open_locked (new);
  const bool ok = fd != -1 && fill (fd, text) && rename (new, path) == 0;
  const int err = ok ? -open_file_sync_directory (path) : errno;

  if (fd != -1 && !ok)
    unlink (new);
  if (fd != -1)
    close (fd);
  if (err != 0)
    g_set_error (error, G_FILE_ERROR, g_file_error_from_errno (err), "%s: cannot be written: %s",
                 path, g_strerror (err));
  return err == 0;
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
  g_autofree char *directory = runtime_directory ();

  lock_path = g_strdup_printf ("%s/.%s.lock", directory, mirror->name);
  mirror_make_directory_of (lock_path);
  while (!try_to_lock (mirror))
    continue;
  atexit (remove_lock);
}

bool
mirror_is_shared (const struct mirror *mirror)
{
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) entries = config_file_read (mirror->config, &error);

  for (guint i = 0; entries != NULL && i < entries->len; i++) {
    const struct config_entry *entry = entries->pdata[i];

    if (strcmp (entry->key, "log-quorum") == 0)
      return value_is (entry->value, "majority");
  }
  return false;
}

char *
mirror_uri (const struct mirror *mirror)
{
  g_autofree char *path = g_uri_escape_string (mirror->socket, "/", FALSE);

  return g_strconcat ("nbd+unix:///?socket=", path, NULL);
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
