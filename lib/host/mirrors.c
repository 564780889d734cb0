/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/value.h"
#include "config/config-file.h"
#include "config/params.h"
#include "config/refuse.h"
#include "host/files.h"
#include "host/mirrors.h"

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

static char *
file_of (const char *directory, const char *name, const char *suffix)
{
  return g_strconcat (directory, "/", name, suffix, NULL);
}

struct mirror *
host_mirror (const struct host *host, const char *name)
{
  if (mirror_check_name (name) != NULL)
    return NULL;

  struct mirror *mirror = g_new (struct mirror, 1);
  *mirror = (struct mirror){
    .name = g_strdup (name),
    .config = file_of (host->config, name, CONFIG_SUFFIX),
    .places = file_of (host->config, name, ".places"),
    .state = file_of (host->state, name, ".state"),
    .voters = file_of (host->state, name, ".voters"),
    .saved = file_of (host->state, name, ".saved"),
    .log = file_of (host->state, name, ".dmlog"),
    .messages = file_of (host->state, name, ".messages"),
    .socket = file_of (host->runtime, name, SOCKET_SUFFIX),
    .runtime = file_of (host->runtime, name, ""),
    .control = file_of (host->runtime, name, "/control"),
    .journal = file_of (host->runtime, name, "@journal"),
    .pid = file_of (host->runtime, name, "/pid"),
    .device = file_of (host->devices, name, ""),
  };
  return mirror;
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
  g_free (mirror->saved);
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

GPtrArray *
host_mirrors (const struct host *host, char **error)
{
  g_autoptr (GPtrArray) mirrors = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autoptr (GError) problem = NULL;
  g_autoptr (GDir) directory = g_dir_open (host->config, 0, &problem);
  const char *file;

  if (directory == NULL && !g_error_matches (problem, G_FILE_ERROR, G_FILE_ERROR_NOENT)) {
    refuse (error, "%s", problem->message);
    return NULL;
  }
  while (directory != NULL && (file = g_dir_read_name (directory)) != NULL) {
    g_autofree char *name = NULL;

    if (!g_str_has_suffix (file, CONFIG_SUFFIX))
      continue;
    name = g_strndup (file, strlen (file) - strlen (CONFIG_SUFFIX));
    if (mirror_check_name (name) == NULL)
      g_ptr_array_add (mirrors, host_mirror (host, name));
  }
  g_ptr_array_sort (mirrors, compare_names);
  return g_steal_pointer (&mirrors);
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

bool
mirror_spec_is_at (const char *text, const char *location)
{
  return g_str_has_prefix (text, location) && strchr (",", text[strlen (location)]) != NULL;
}

bool
mirror_names (const struct mirror *mirror, const char *key, const char *value)
{
  g_auto (GStrv) values = config_file_values (mirror->config, key);

  for (char **each = values; *each != NULL; each++)
    if (mirror_spec_is_at (*each, value))
      return true;
  return false;
}

bool
mirror_is_of (const struct mirror *mirror, const char *uuid)
{
  return mirror_names (mirror, "volume", uuid);
}

bool
mirror_require_this_release (const struct mirror *mirror, char **error)
{
  g_autoptr (GPtrArray) entries = config_file_read (mirror->config, error);
  g_auto (GStrv) lines = entries != NULL ? config_file_lines (mirror->config, error) : NULL;
  g_autoptr (GString) text = g_string_new (NULL);
  unsigned int old_line = 0;

  if (lines == NULL)
    return false;
  for (unsigned int i = 0; i < entries->len; i++) {
    const struct config_entry *entry = entries->pdata[i];

    if (strcmp (entry->key, PARAMS_MIN_VERSION) == 0)
      old_line = entry->line;
  }
  for (unsigned int i = 0; lines[i] != NULL; i++)
    if (i + 1 != old_line && (lines[i][0] != '\0' || lines[i + 1] != NULL))
      g_string_append_printf (text, "%s\n", lines[i]);
  g_string_append (text, PARAMS_MIN_VERSION "=" PACKAGE_VERSION "\n");
  return host_edit_file (mirror->config, text->str, error);
}

bool
mirror_is_known (const struct mirror *mirror)
{
  return g_file_test (mirror->config, G_FILE_TEST_EXISTS);
}

struct mirror *
host_mirror_of (const struct host *host, const char *uuid)
{
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) mirrors = host_mirrors (host, &error);

  for (unsigned int i = 0; mirrors != NULL && i < mirrors->len; i++)
    if (mirror_is_of (mirrors->pdata[i], uuid))
      return g_ptr_array_steal_index (mirrors, i);
  return NULL;
}
