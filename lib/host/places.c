/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "config/config-file.h"
#include "config/dictionary.h"
#include "config/refuse.h"
#include "config/spec.h"
#include "host/files.h"
#include "host/places.h"

static void
append_line (GString *text, const char *kind, const char *location)
{
  if (strchr (location, '\n') == NULL)
    g_string_append_printf (text, "%s %s\n", kind, location);
}

/* A file system that has failed may hang, so links are resolved only for members that answer. */
static void
append_location (GString *text, const char *kind, const char *escaped, bool answers)
{
  g_autofree char *given = escaped != NULL ? escape_undo (escaped) : NULL;
  AUTO_SPEC *spec = given != NULL ? spec_parse_region (given, NULL) : NULL;

  if (spec == NULL)
    return;

  g_autofree char *real = answers && !spec->is_uri ? realpath (spec->absolute, NULL) : NULL;

  append_line (text, kind, spec->is_uri ? spec->device : spec->absolute);
  if (real != NULL && strcmp (real, spec->absolute) != 0 && !g_str_has_prefix (real, "/dev/"))
    append_line (text, kind, real);
}

/* The status has a spare as a plain string.  One on the network is no reason to delay the boot. */
static void
append_members (GString *text, const char *kind, GVariant *object, const char *list,
                const char *key)
{
  g_autoptr (GPtrArray) members = object != NULL ? value_get_list (object, list) : NULL;

  for (guint i = 0; members != NULL && i < members->len; i++)
    if (!g_variant_is_of_type (members->pdata[i], G_VARIANT_TYPE_STRING))
      append_location (text, kind, value_get_string (members->pdata[i], key),
                       value_get_bool (members->pdata[i], "reachable"));
    else if (g_str_has_prefix (g_variant_get_string (members->pdata[i], NULL), "/"))
      append_location (text, kind, g_variant_get_string (members->pdata[i], NULL), false);
}

static bool
store (const struct mirror *mirror, const GString *text, char **error)
{
  return host_write_file (mirror->places, text->str, error) ||
         refuse (error, "%s; at a boot the mirror may start before its file systems", *error);
}

bool
places_record (const struct mirror *mirror, GVariant *status, char **error)
{
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", G_VARIANT_TYPE_VARDICT);
  g_autoptr (GString) text = g_string_new ("# Written by dmioctl, for the order of the boot.\n");

  append_members (text, "region", status, "legs", "spec");
  append_members (text, "log", log, "places", "place");
  append_members (text, "spare", status, "spares", NULL);
  return store (mirror, text, error);
}

static void
append_uris (GString *text, const char *kind, const GPtrArray *specs)
{
  for (guint i = 0; i < specs->len; i++) {
    AUTO_SPEC *spec = spec_parse_region (specs->pdata[i], NULL);

    if (spec != NULL && spec->is_uri)
      append_line (text, kind, spec->device);
  }
}

bool
places_follow (const struct mirror *mirror, const GPtrArray *legs, const GPtrArray *logs,
               char **error)
{
  g_autofree char *old = NULL;

  if (!g_file_get_contents (mirror->places, &old, NULL, NULL))
    return true; /* the generator goes by the configuration then */

  g_auto (GStrv) lines = g_strsplit (old, "\n", -1);
  g_autoptr (GString) text = g_string_new (NULL);
  for (char **line = lines; *line != NULL; line++)
    if (**line != '\0' && strstr (*line, "://") == NULL)
      g_string_append_printf (text, "%s\n", *line);
  append_uris (text, "region", legs);
  append_uris (text, "log", logs);
  return strcmp (text->str, old) == 0 || store (mirror, text, error);
}

void
places_add_legs (const struct mirror *mirror, GPtrArray *specs)
{
  g_autofree char *text = NULL;
  const bool is_recorded = g_file_get_contents (mirror->places, &text, NULL, NULL);
  g_auto (GStrv) lines =
    is_recorded ? g_strsplit (text, "\n", -1) : config_file_values (mirror->config, "region");

  for (char **line = lines; *line != NULL; line++)
    if (!is_recorded)
      g_ptr_array_add (specs, g_strdup (*line));
    else if (g_str_has_prefix (*line, "region "))
      g_ptr_array_add (specs, spec_quote (*line + strlen ("region "), ""));
}
