/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "tool/attach/libvirt-xml.h"
#include "tool/die.h"
#include "tool/names.h"

#define DISK "/domain/devices/disk"

struct reader {
  const char *devices; /* the directory of the links */
  GTree *disks;

  /* Of the disk that is being read. */
  GPtrArray *names;
  char *cache;
};

static const char *
attribute (const char **names, const char **values, const char *name)
{
  for (size_t i = 0; names[i] != NULL; i++)
    if (strcmp (names[i], name) == 0)
      return values[i];
  return NULL;
}

/* The open elements, beginning with the outermost. */
static char *
place_of (GMarkupParseContext *context)
{
  GString *open = g_string_new (NULL);

  for (const GSList *l = g_markup_parse_context_get_element_stack (context); l != NULL; l = l->next)
    g_string_prepend_c (g_string_prepend (open, l->data), '/');
  return g_string_free (open, FALSE);
}

/* The name of a snapshot is no mirror's, so its device is left alone. */
static void
add_source (struct reader *r, const char *path)
{
  g_autofree char *plain = g_canonicalize_filename (path, "/");
  g_autofree char *directory = g_path_get_dirname (plain), *name = g_path_get_basename (plain);

  if (strcmp (directory, r->devices) == 0 && mirror_check_name (name) == NULL)
    g_ptr_array_add (r->names, g_steal_pointer (&name));
}

/* A source can also be that of a backing store, or of a copy that is being made. */
static void
begin_element (GMarkupParseContext *context, const char *element, const char **names,
               const char **values, void *reader, GError **error)
{
  struct reader *r = reader;
  g_autofree char *place = place_of (context);
  const char *path = attribute (names, values, "dev") ?: attribute (names, values, "file");

  if (strcmp (place, DISK "/driver") == 0 && r->cache == NULL)
    r->cache = g_strdup (attribute (names, values, "cache"));
  else if (g_str_has_prefix (place, DISK "/") && strcmp (element, "source") == 0 && path != NULL)
    add_source (r, path);
}

static void
end_element (GMarkupParseContext *context, const char *element, void *reader, GError **error)
{
  struct reader *r = reader;
  g_autofree char *place = place_of (context);

  if (strcmp (place, DISK) != 0)
    return;
  for (guint i = 0; i < r->names->len; i++)
    g_tree_insert (r->disks, g_strdup (r->names->pdata[i]), g_strdup (r->cache ?: ""));
  g_ptr_array_set_size (r->names, 0);
  g_clear_pointer (&r->cache, g_free);
}

static int
compare_names (const void *a, const void *b, void *unused)
{
  return strcmp (a, b);
}

GTree *
libvirt_read_disks (FILE *input)
{
  static const GMarkupParser parser = { begin_element, end_element, .text = NULL };
  g_autoptr (Host) host = mirrors_new_host ();
  g_autofree char *devices = g_canonicalize_filename (host->devices, "/");
  g_autofree char *last_part = g_path_get_basename (devices);
  g_autoptr (GPtrArray) names = g_ptr_array_new_with_free_func (g_free);
  struct reader r = { devices, g_tree_new_full (compare_names, NULL, g_free, g_free), names, NULL };
  g_autoptr (GMarkupParseContext) context =
    g_markup_parse_context_new (&parser, G_MARKUP_DEFAULT_FLAGS, &r, NULL);
  g_autoptr (GString) text = g_string_new (NULL);
  g_autoptr (GError) error = NULL;
  char part[4096];

  while (!feof (input) && !ferror (input))
    g_string_append_len (text, part, (gssize)fread (part, 1, sizeof part, input));
  if (strstr (text->str, last_part) != NULL && /* no other guest depends on this parser */
      !(g_markup_parse_context_parse (context, text->str, (gssize)text->len, &error) &&
        g_markup_parse_context_end_parse (context, &error)))
    die ("the XML of the guest cannot be read: %s", error->message);
  return r.disks;
}
