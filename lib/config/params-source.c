/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command line overrides the file: see params-source.h. */

#include <config.h>

#include <string.h>

#include "base/path.h"
#include "base/value.h"
#include "config/config-file.h"
#include "config/params-source.h"

struct params_source {
  struct params *params;
  char *path;        /* of config=, or NULL */
  GHashTable *given; /* the keys on the command line, in lower case */
  GHashTable *lines; /* how a message about a parameter from the file begins -> its line */
};

struct params_source *
params_source_new (struct params *params)
{
  struct params_source *s = g_new0 (struct params_source, 1);

  s->params = params;
  s->given = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  s->lines = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  return s;
}

void
params_source_free (struct params_source *s)
{
  g_hash_table_destroy (s->lines);
  g_hash_table_destroy (s->given);
  g_free (s->path);
  g_free (s);
}

static bool
set_path (struct params_source *s, const char *value, char **error)
{
  if (s->path != NULL)
    return refuse (error, "config= is given twice");
  if (value[0] == '\0')
    return refuse (error, "config=: the path is empty; name a configuration file");
  s->path = g_str_has_prefix (value, "~/") ? path_absolute (value, NULL) : g_strdup (value);
  return true;
}

bool
params_source_set (struct params_source *s, const char *key, const char *value, char **error)
{
  const unsigned int regions = s->params->num_regions;

  if (value_is (key, "config"))
    return set_path (s, value, error);
  if (!params_set (s->params, key, value, error))
    return false;
  g_hash_table_add (s->given,
                    g_ascii_strdown (s->params->num_regions > regions ? "region" : key, -1));
  return true;
}

static bool
set_from_file (struct params_source *s, const struct config_entry *entry, char **error)
{
  struct params *p = s->params;
  const unsigned int regions = p->num_regions, logs = p->num_logs;
  const struct spec *spec;

  if (entry->key[0] == '\0')
    return refuse (error,
                   "'%s' is an option of nbdkit, which takes it only on its command line (./%s is "
                   "a file of that name)",
                   entry->value, entry->value);
  if (strcmp (entry->key, "config") == 0)
    return refuse (error, "config= cannot be used in a configuration; copy the lines in");
  if (!params_set (p, entry->key, entry->value, error))
    return false;
  spec = p->num_regions > regions ? p->regions[regions] : p->num_logs > logs ? p->logs[logs] : NULL;
  g_hash_table_insert (s->lines,
                       spec != NULL ? g_strdup_printf ("%s '%s'", spec->what, spec->text) :
                                      g_strconcat (entry->key, "=", NULL),
                       g_strdup_printf ("%s:%u", s->path, entry->line));
  return true;
}

static bool
read_file (struct params_source *s, char **error)
{
  g_autoptr (GPtrArray) entries = config_file_read (s->path, error);

  for (unsigned int i = 0; entries != NULL && i < entries->len; i++) {
    const struct config_entry *entry = entries->pdata[i];

    if (!g_hash_table_contains (s->given, entry->key) && !set_from_file (s, entry, error))
      return refuse (error, "%s:%u: %s", s->path, entry->line, *error);
  }
  return entries != NULL;
}

static gboolean
begins (void *start, void *unused, void *message)
{
  return g_str_has_prefix (message, start);
}

bool
params_source_locate (const struct params_source *s, char **error)
{
  const char *line = *error != NULL ? g_hash_table_find (s->lines, begins, *error) : NULL;

  return line != NULL && refuse (error, "%s: %s", line, *error);
}

bool
params_source_complete (struct params_source *s, char **error)
{
  if (s->path != NULL && !read_file (s, error))
    return false;
  if (params_check (s->params, error))
    return true;
  if (s->path != NULL && s->params->num_regions == 0)
    return refuse (error, "%s: %s", s->path, *error);
  return params_source_locate (s, error);
}
