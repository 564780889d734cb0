/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of mirrors, and where the files of a named mirror are. */

#include <config.h>

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tool/dmioctl-names.h"
#include "tool/dmioctl-server.h"

#define CONFIG_SUFFIX ".conf"
#define SOCKET_SUFFIX ".sock"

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

  return root != NULL && root[0] != '\0' ? root : NULL;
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

struct mirror *
mirror_new (const char *name)
{
  g_autofree char *config = mirrors_directory (), *state = state_directory ();
  g_autofree char *runtime = runtime_directory (), *devices = system_directory ("dev");
  const char *why = mirror_check_name (name);
  struct mirror *mirror;

  if (why != NULL)
    die ("'%s' is no name for a mirror: %s", name, why);
  mirror = g_new (struct mirror, 1);
  *mirror = (struct mirror){
    .name = g_strdup (name),
    .config = file_of (config, name, CONFIG_SUFFIX),
    .state = file_of (state, name, ".state"),
    .log = file_of (state, name, ".dmlog"),
    .messages = file_of (state, name, ".messages"),
    .socket = file_of (runtime, name, SOCKET_SUFFIX),
    .runtime = file_of (runtime, name, ""),
    .control = file_of (runtime, name, "/control"),
    .pid = file_of (runtime, name, "/pid"),
    .device = file_of (devices, name, ""),
  };
  return mirror;
}

struct mirror *
mirror_find (const char *name)
{
  struct mirror *mirror = mirror_new (name);
  struct stat st;

  if (lstat (mirror->config, &st) == -1)
    die ("there is no mirror '%s' (%s: %m); 'dmioctl list' shows those that there are", name,
         mirror->config);
  return mirror;
}

void
mirror_free (struct mirror *mirror)
{
  if (mirror == NULL)
    return;
  g_free (mirror->name);
  g_free (mirror->config);
  g_free (mirror->state);
  g_free (mirror->log);
  g_free (mirror->messages);
  g_free (mirror->socket);
  g_free (mirror->runtime);
  g_free (mirror->control);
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

GPtrArray *
mirrors_list (void)
{
  GPtrArray *mirrors = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autofree char *path = mirrors_directory ();
  g_autoptr (GError) error = NULL;
  g_autoptr (GDir) directory = g_dir_open (path, 0, &error);
  const char *file;

  if (directory == NULL && !g_error_matches (error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
    die ("%s", error->message);
  while (directory != NULL && (file = g_dir_read_name (directory)) != NULL) {
    g_autofree char *name = NULL;

    if (!g_str_has_suffix (file, CONFIG_SUFFIX))
      continue;
    name = g_strndup (file, strlen (file) - strlen (CONFIG_SUFFIX));
    if (mirror_check_name (name) == NULL)
      g_ptr_array_add (mirrors, mirror_new (name));
  }
  g_ptr_array_sort (mirrors, compare_names);
  return mirrors;
}

char *
mirror_uri (const struct mirror *mirror)
{
  g_autofree char *path = g_uri_escape_string (mirror->socket, "/", FALSE);

  return g_strconcat ("nbd+unix:///?socket=", path, NULL);
}

bool
mirrors_use_systemd (void)
{
  return private_root () == NULL && geteuid () == 0 &&
         g_file_test ("/run/systemd/system", G_FILE_TEST_IS_DIR);
}
