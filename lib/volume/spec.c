/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Parses SPECs: a path, a tag or an NBD URI, and options. */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "base/path.h"
#include "base/escape.h"
#include "base/value.h"
#include "block-device/block-device.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-log/dm-log.h"
#include "volume/spec.h"
#include "volume/tag.h"

#define MAX_SECTORS (INT64_MAX / DM_IO_SECTOR_SIZE)

/* Take the next field of *TEXT, up to a comma that is not doubled.  Then *TEXT is what
 * follows that comma, or NULL at the end.
 */
static char *
next_field (const char **text)
{
  GString *field = g_string_new (NULL);
  const char *p = *text;

  while (*p != '\0') {
    if (p[0] == ',' && p[1] != ',')
      break;
    if (*p == ',')
      p++;
    g_string_append_c (field, *p++);
  }
  *text = *p == ',' ? p + 1 : NULL;
  return g_string_free (field, FALSE);
}

/* OPTION is "sector=" or "count=". */
static bool
parse_sectors (const char *text, const char *option, bool *given, sector_t *sectors, char **error)
{
  g_autoptr (GError) err = NULL;
  const char *value = text + strlen (option);

  if (*given) {
    *error = g_strdup_printf ("%s is given twice", option);
    return false;
  }
  *given = true;
  if (g_ascii_string_to_unsigned (value, 10, 0, MAX_SECTORS, sectors, &err))
    return true;
  *error = g_strdup_printf ("%s: %s; give a plain number of sectors of "
                            "%d bytes",
                            text, err->message, DM_IO_SECTOR_SIZE);
  return false;
}

/* OPTION is "direct=" or "write-mostly", which alone means yes. */
static bool
parse_switch (const char *text, const char *option, bool given, bool *yes, char **error)
{
  const char *equals = strchr (text, '=');
  const char *why = value_parse_bool (equals != NULL ? equals + 1 : "yes", yes);

  if (given)
    *error = g_strdup_printf ("%s is given twice", option);
  else if (why != NULL)
    *error = g_strdup_printf ("%s: %s", text, why);
  return *error == NULL;
}

static bool
parse_direct (struct spec *spec, const char *text, char **error)
{
  bool yes, ok = parse_switch (text, "direct=", spec->direct != 0, &yes, error);

  spec->direct = yes ? DM_BDEV_DIRECT : DM_BDEV_BUFFERED;
  return ok;
}

static bool
parse_write_mostly (struct spec *spec, const char *text, char **error)
{
  bool given = spec->has_write_mostly;

  spec->has_write_mostly = true;
  return parse_switch (text, "write-mostly", given, &spec->write_mostly, error);
}

/* A plain number means the leg with that number. */
bool
spec_is_name (const char *text, char **error)
{
  g_autofree char *line = escape_line (text);

  if (text[strspn (text, "0123456789")] == '\0')
    *error = g_strdup_printf ("'%s': give a name that is not %s", text,
                              text[0] == '\0' ? "empty" : "just a number");
  else if (strlen (text) > DM_LOG_MAX_NAME)
    *error = g_strdup_printf ("the name has %zu bytes; give one of at most %d", strlen (text),
                              DM_LOG_MAX_NAME);
  else if (strcmp (line, text) != 0)
    *error = g_strdup_printf ("'%s': give a name without control characters, in UTF-8", text);
  return *error == NULL;
}

static bool
parse_name (struct spec *spec, const char *text, char **error)
{
  const char *name = text + strlen ("name=");

  if (spec->name != NULL)
    *error = g_strdup ("name= is given twice");
  else if (spec_is_name (name, error))
    spec->name = g_strdup (name);
  return *error == NULL;
}

static bool
has_key (const char *option, const char *key)
{
  return g_ascii_strncasecmp (option, key, strlen (key)) == 0;
}

static bool
parse_option (struct spec *spec, bool is_log, const char *option, char **error)
{
  if (has_key (option, "sector="))
    return parse_sectors (option, "sector=", &spec->has_sector, &spec->sector, error);
  if (has_key (option, "count="))
    return parse_sectors (option, "count=", &spec->has_count, &spec->count, error);
  if (!is_log && has_key (option, "direct="))
    return parse_direct (spec, option, error);
  if (!is_log && (value_is (option, "write-mostly") || has_key (option, "write-mostly=")))
    return parse_write_mostly (spec, option, error);
  if (!is_log && has_key (option, "name="))
    return parse_name (spec, option, error);
  *error = g_strdup_printf ("unknown option '%s'; known are sector=N%s "
                            "(',,' stands for a comma in the path)",
                            option,
                            is_log ? " and count=N" :
                                     ", count=N, direct=on|off, write-mostly and "
                                     "name=NAME");
  return false;
}

/* A wrong URI stays as it is: the attempt to open it reports what is wrong. */
static char *
absolute_uri (const char *uri)
{
  g_autofree char *error = NULL;
  char *absolute = nbdev_check_uri (uri, &error);

  return absolute != NULL ? absolute : g_strdup (uri);
}

/* Parse the options in TEXT, which may be NULL, and append them to spec->text, but for the name: a
 * leg can get another one.
 */
static bool
parse_options (struct spec *spec, bool is_log, const char *text, char **error)
{
  GString *shown = g_string_new (spec->text);

  while (text != NULL && *error == NULL) {
    const char *comma = text - 1;
    g_autofree char *option = next_field (&text);

    if (parse_option (spec, is_log, option, error) && !has_key (option, "name="))
      g_string_append_len (shown, comma, text != NULL ? text - 1 - comma : -1);
  }
  g_free (spec->text);
  spec->text = g_string_free (shown, FALSE);
  return *error == NULL;
}

/* Sets spec->absolute.  A file that exists is what its name means, whatever else that looks like.
 */
static bool
find_device (struct spec *spec, bool at_start, char **error)
{
  const char *given = spec->device;
  bool is_tag = tag_is_tag (given) && !g_file_test (given, G_FILE_TEST_EXISTS);

  spec->is_uri = nbdev_is_uri (given);
  if (spec->is_log && value_is_setting (given))
    *error = g_strdup_printf ("this looks like a setting, not like a place; name a file (./%s is "
                              "one of that name), a block device or an NBD server",
                              given);
  else if (spec->is_uri)
    spec->absolute = absolute_uri (given);
  else if (is_tag)
    spec->absolute = tag_find (given, at_start ? &spec->is_absent : NULL, error);
  else
    spec->absolute = path_absolute (given, NULL);
  if (*error == NULL && (is_tag || g_str_has_prefix (given, "~/"))) {
    g_free (spec->device);
    spec->device = g_strdup (spec->absolute);
  }
  return *error == NULL;
}

static bool
parse_fields (struct spec *spec, bool is_log, const char *text, char **error)
{
  const char *rest = text;

  spec->device = next_field (&rest);
  spec->options = g_strdup (rest != NULL ? rest - 1 : "");
  spec->text = g_strndup (text, strlen (text) - strlen (spec->options));
  if (spec->device[0] == '\0') {
    *error = g_strdup ("the path is empty; name a file, a block device or "
                       "an NBD server");
    return false;
  }
  if (!parse_options (spec, is_log, rest, error))
    return false;
  if (spec->has_count && spec->count == 0) {
    *error = g_strdup ("count=0: a region must have at least one sector");
    return false;
  }
  return true;
}

static struct spec *
parse (bool is_log, bool at_start, const char *text, char **error)
{
  const char *what = is_log ? "log copy" : "region";
  struct spec *spec = g_atomic_rc_box_new0 (struct spec);
  g_autofree char *message = NULL;

  spec->what = what;
  spec->is_log = is_log;
  if (parse_fields (spec, is_log, text, &message) && find_device (spec, at_start, &message))
    return spec;
  *error = g_strdup_printf ("%s '%s': %s", what, text, message);
  spec_unref (spec);
  return NULL;
}

struct spec *
spec_parse_region (const char *text, char **error)
{
  return parse (false, false, text, error);
}

struct spec *
spec_parse_log (const char *text, char **error)
{
  return parse (true, false, text, error);
}

struct spec *
spec_parse_at_start (const char *text, bool is_log, char **error)
{
  return parse (is_log, true, text, error);
}

struct spec *
spec_ref (struct spec *spec)
{
  return g_atomic_rc_box_acquire (spec);
}

static void
clear (void *arg)
{
  struct spec *spec = arg;

  g_free (spec->name);
  g_free (spec->options);
  g_free (spec->absolute);
  g_free (spec->device);
  g_free (spec->text);
}

void
spec_unref (struct spec *spec)
{
  if (spec != NULL)
    g_atomic_rc_box_release_full (spec, clear);
}

static bool
has_name_of (const struct spec *spec, const struct spec *other)
{
  return spec->name != NULL &&
         (strcmp (spec->name, other->text) == 0 || g_strcmp0 (spec->name, other->name) == 0);
}

bool
spec_names_clash (const struct spec *a, const struct spec *b)
{
  return has_name_of (a, b) || has_name_of (b, a);
}

char *
spec_canonical_path (const struct spec *spec)
{
  g_autofree char *directory = g_path_get_dirname (spec->absolute);
  g_autofree char *file = g_path_get_basename (spec->absolute);
  g_autofree char *real = NULL;
  char *path = realpath (spec->absolute, NULL);

  if (path != NULL)
    return path;
  real = realpath (directory, NULL);
  return g_build_filename (real != NULL ? real : directory, file, NULL);
}

char *
spec_absolute_text (const struct spec *spec)
{
  GString *text = g_string_new (spec->absolute);

  g_string_replace (text, ",", ",,", 0);
  g_string_append (text, spec->options);
  return g_string_free (text, FALSE);
}

/* Commas are doubled as in a SPEC, so a path cannot look like another one with sector=. */
static char *
make_id (const struct spec *spec, const char *place)
{
  GString *id = g_string_new (place);

  g_string_replace (id, ",", ",,", 0);
  if (spec->sector != 0)
    g_string_append_printf (id, ",sector=%" PRIu64, spec->sector);
  return g_string_free (id, FALSE);
}

char *
spec_id (const struct spec *spec)
{
  return make_id (spec, spec->absolute);
}

char *
spec_former_id (const struct spec *spec)
{
  g_autofree char *path = g_canonicalize_filename (spec->device, NULL);

  if (spec->is_uri || strcmp (path, spec->absolute) == 0 || g_file_test (path, G_FILE_TEST_EXISTS))
    return NULL;
  return make_id (spec, path);
}

bool
spec_is_same_path (const struct spec *a, const struct spec *b)
{
  g_autofree char *path = spec_canonical_path (a);
  g_autofree char *other = spec_canonical_path (b);

  return !a->is_uri && !b->is_uri && strcmp (path, other) == 0;
}

bool
spec_ids_meet (const char *a, const char *b)
{
  g_autofree char *message = NULL, *other_message = NULL;
  struct spec *one = spec_parse_region (a, &message);
  struct spec *other = spec_parse_region (b, &other_message);
  bool meet = strcmp (a, b) == 0 || (one != NULL && other != NULL && one->sector == other->sector &&
                                     spec_is_same_path (one, other));

  spec_unref (one);
  spec_unref (other);
  return meet;
}

/* What is wrong with the sectors that SPEC names, or NULL. */
static char *
wrong_sectors (const struct spec *spec, struct block_device *bdev)
{
  sector_t size = dm_bdev_sectors (bdev);
  unsigned int block = dm_bdev_block_size (bdev);
  sector_t unit = block / DM_IO_SECTOR_SIZE;

  if (size < unit)
    return g_strdup_printf ("%s has a size of %" PRIu64 " bytes, less than "
                            "one block of %u; give it its size first, for "
                            "example with truncate(1)",
                            spec->device, bdev_size (bdev), block);
  if (spec->sector % unit != 0 || spec->count % unit != 0)
    return g_strdup_printf ("sector= and count= must be multiples of %" PRIu64
                            ", since the block size of %s is %u bytes",
                            unit, spec->device, block);
  size -= size % unit;
  if (spec->sector >= size || spec->count > size - spec->sector)
    return g_strdup_printf ("reaches beyond the end of %s, which has %" PRIu64
                            " sectors of %d bytes",
                            spec->device, size, DM_IO_SECTOR_SIZE);
  if (!spec->is_log && !spec->has_count && bdev_size (bdev) % DM_IO_SECTOR_SIZE != 0)
    return g_strdup_printf ("the size of %s, %" PRIu64 " bytes, is not a "
                            "multiple of %d; change it with truncate(1), or "
                            "leave its end out with count=%" PRIu64,
                            spec->device, bdev_size (bdev), DM_IO_SECTOR_SIZE, size - spec->sector);
  return NULL;
}

bool
spec_resolve (const struct spec *spec, struct block_device *bdev, struct io_region *region,
              char **error)
{
  sector_t unit = dm_bdev_block_size (bdev) / DM_IO_SECTOR_SIZE;
  sector_t size = dm_bdev_sectors (bdev) - dm_bdev_sectors (bdev) % unit;
  g_autofree char *wrong = wrong_sectors (spec, bdev);

  *region = (struct io_region){ .bdev = bdev, .sector = spec->sector };
  if (wrong != NULL) {
    *error = g_strdup_printf ("%s '%s': %s", spec->what, spec->text, wrong);
    return false;
  }
  region->count = spec->has_count ? spec->count : size - spec->sector;
  return true;
}
