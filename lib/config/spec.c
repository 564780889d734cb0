/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Parses SPECs: a path, a tag or an NBD URI, and options. */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "base/escape.h"
#include "base/value.h"
#include "block-device/block-device.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-log/dm-log.h"
#include "block-device/replica.h"
#include "config/spec.h"
#include "config/tag.h"

#define MAX_TIMEOUT 86400 /* seconds */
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

  if (*given)
    return refuse (error, "%s is given twice", option);
  *given = true;
  return g_ascii_string_to_unsigned (text + strlen (option), 10, 0, MAX_SECTORS, sectors, &err) ||
         refuse (error, "%s: %s; give a plain number of sectors of %d bytes", text, err->message,
                 DM_IO_SECTOR_SIZE);
}

/* OPTION is "direct=" or "write-mostly", which alone means yes. */
static bool
parse_switch (const char *text, const char *option, bool *given, bool *yes, char **error)
{
  const char *equals = strchr (text, '=');
  const char *why = value_parse_bool (equals != NULL ? equals + 1 : "yes", yes);

  if (*given)
    return refuse (error, "%s is given twice", option);
  *given = true;
  return why == NULL || refuse (error, "%s: %s", text, why);
}

static bool
parse_direct (struct spec *spec, const char *text, char **error)
{
  bool yes, given = spec->direct != 0, ok = parse_switch (text, "direct=", &given, &yes, error);

  spec->direct = yes ? DM_BDEV_DIRECT : DM_BDEV_BUFFERED;
  return ok;
}

bool
spec_parse_timeout (const char *text, unsigned int *seconds, char **error)
{
  uint64_t usec;
  const char *why = value_parse_duration (text, &usec);

  if (why == NULL && usec % G_USEC_PER_SEC != 0)
    why = "it is not a whole number of seconds";
  else if (why == NULL && (usec == 0 || usec / G_USEC_PER_SEC > MAX_TIMEOUT))
    why = "it is out of range";
  *seconds = usec / G_USEC_PER_SEC;
  return why == NULL ||
         refuse (error, "%s; give a number of seconds from 1 to %d, or a time such as 30s or 5m",
                 why, MAX_TIMEOUT);
}

/* "default" cancels a timeout that the log has recorded. */
static bool
parse_timeout (struct spec *spec, const char *text, char **error)
{
  const char *value = text + strlen ("timeout=");

  if (spec->has_timeout)
    return refuse (error, "timeout= is given twice");
  spec->has_timeout = true;
  return value_is (value, "default") || spec_parse_timeout (value, &spec->timeout, error) ||
         refuse (error, "%s: %s", text, *error);
}

/* A plain number means the leg with that number. */
bool
spec_is_name (const char *text, char **error)
{
  g_autofree char *line = escape_line (text);

  if (text[strspn (text, "0123456789")] == '\0')
    return refuse (error, "'%s': give a name that is not %s", text,
                   text[0] == '\0' ? "empty" : "just a number");
  if (strlen (text) > DM_LOG_MAX_NAME)
    return refuse (error, "the name has %zu bytes; give one of at most %d", strlen (text),
                   DM_LOG_MAX_NAME);
  return strcmp (line, text) == 0 ||
         refuse (error, "'%s': give a name without control characters, in UTF-8", text);
}

static bool
parse_name (struct spec *spec, const char *text, char **error)
{
  if (spec->name != NULL)
    return refuse (error, "name= is given twice");
  spec->name = g_strdup (text + strlen ("name="));
  return spec_is_name (spec->name, error);
}

static bool
has_key (const char *option, const char *key)
{
  return g_ascii_strncasecmp (option, key, strlen (key)) == 0;
}

static bool
parse_option (struct spec *spec, const char *option, char **error)
{
  if (has_key (option, "sector="))
    return parse_sectors (option, "sector=", &spec->has_sector, &spec->sector, error);
  if (has_key (option, "count="))
    return parse_sectors (option, "count=", &spec->has_count, &spec->count, error);
  if (!spec->is_log && has_key (option, "direct="))
    return parse_direct (spec, option, error);
  if (!spec->is_log && (value_is (option, "write-mostly") || has_key (option, "write-mostly=")))
    return parse_switch (option, "write-mostly", &spec->has_write_mostly, &spec->write_mostly,
                         error);
  if (!spec->is_log && has_key (option, "timeout="))
    return parse_timeout (spec, option, error);
  if (!spec->is_log && has_key (option, "name="))
    return parse_name (spec, option, error);
  return refuse (
    error, "unknown option '%s'; known are sector=N%s (',,' stands for a comma in the path)",
    option,
    spec->is_log ? " and count=N" :
                   ", count=N, direct=on|off, timeout=SECONDS, write-mostly and name=NAME");
}

/* A wrong URI stays as it is: the attempt to open it reports what is wrong. */
static char *
absolute_uri (const char *uri)
{
  g_autofree char *error = NULL;
  char *absolute = nbdev_check_uri (uri, &error);

  return absolute != NULL ? absolute : g_strdup (uri);
}

/* Sets spec->absolute.  A file that exists is what its name means, even if that looks like a tag.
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

/* The name does not become a part of spec->text: a leg can get another one. */
static bool
parse_fields (struct spec *spec, const char *text, char **error)
{
  const char *rest = text;
  GString *shown;

  spec->device = next_field (&rest);
  spec->options = g_strdup (rest != NULL ? rest - 1 : "");
  if (spec->device[0] == '\0')
    return refuse (error, "the path is empty; name a file, a block device or an NBD server");
  shown = g_string_new_len (text, strlen (text) - strlen (spec->options));
  while (rest != NULL && *error == NULL) {
    const char *comma = rest - 1;
    g_autofree char *option = next_field (&rest);

    if (parse_option (spec, option, error) && !has_key (option, "name="))
      g_string_append_len (shown, comma, rest != NULL ? rest - 1 - comma : -1);
  }
  spec->text = g_string_free (shown, FALSE);
  return *error == NULL && (!spec->has_count || spec->count != 0 ||
                            refuse (error, "count=0: a region must have at least one sector"));
}

static void
find_machine (struct spec *spec)
{
  static const char *const roles[] = { REPLICA_LEG, REPLICA_LOG };
  const char *uri = spec->absolute,
             *scheme_end = spec->is_uri && uri != NULL ? strstr (uri, "://") : NULL;

  if (scheme_end == NULL)
    return;

  const char *path = scheme_end + 3 + strcspn (scheme_end + 3, "/?");
  const char *export = path + (*path == '/'), *query = export + strcspn (export, "?");
  const size_t n = replica_name_length (export);
  for (size_t i = 0; i < G_N_ELEMENTS (roles) && n > 0; i++)
    if (g_str_has_prefix (export + n, roles[i]) && export + n + strlen (roles[i]) == query) {
      spec->volume = g_strndup (export, n);
      spec->role = roles[i];
    }
  if (spec->role != NULL || export == query) /* an address has a slash only before a query */
    spec->machine =
      g_strdup_printf ("%.*s%s%s", (int)(path - uri), uri, *query != '\0' ? "/" : "", query);
}

bool
spec_has_role (const struct spec *spec, const char *role)
{
  return spec != NULL && g_strcmp0 (spec->role, role) == 0;
}

static struct spec *
parse (bool is_log, bool at_start, const char *text, char **error)
{
  struct spec *spec = g_new0 (struct spec, 1);
  g_autofree char *why = NULL;

  spec->refs = 1;
  spec->what = is_log ? "log copy" : "region";
  spec->is_log = is_log;
  if (parse_fields (spec, text, &why) && find_device (spec, at_start, &why)) {
    find_machine (spec);
    return spec;
  }
  refuse (error, "%s '%s': %s", spec->what, text, why);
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
  g_atomic_int_inc (&spec->refs);
  return spec;
}

void
spec_unref (struct spec *spec)
{
  if (spec == NULL || !g_atomic_int_dec_and_test (&spec->refs))
    return;
  g_free (spec->volume);
  g_free (spec->machine);
  g_free (spec->name);
  g_free (spec->options);
  g_free (spec->absolute);
  g_free (spec->device);
  g_free (spec->text);
  g_free (spec);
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
  char *path = NULL;

  if (!timeout_path_hangs (spec->absolute, &path))
    path = realpath (spec->absolute, NULL);
  if (path != NULL)
    return path;
  real = realpath (directory, NULL);
  return g_build_filename (real != NULL ? real : directory, file, NULL);
}

char *
spec_quote (const char *path, const char *options)
{
  GString *text = g_string_new (path);

  g_string_replace (text, ",", ",,", 0);
  return g_string_free (g_string_append (text, options), FALSE);
}

static struct spec *
compose (const char *path, const char *options, bool is_log)
{
  g_autofree char *text = spec_quote (path, options);

  return parse (is_log, false, text, NULL);
}

struct spec *
spec_of_path (const char *path, bool is_log)
{
  return compose (path, "", is_log);
}

struct spec *
spec_moved_to (const struct spec *spec, const char *path)
{
  return compose (path, spec->options, spec->is_log);
}

struct spec *
spec_nowhere (const struct spec *spec)
{
  g_autofree char *path = g_strconcat (spec->absolute, SPEC_NOWHERE, NULL);

  return spec_moved_to (spec, path);
}

struct spec *
spec_region_from (const struct spec *spec, sector_t sector)
{
  g_autofree char *options = g_strdup_printf (",sector=%" PRIu64 "%s", sector, spec->options);

  return compose (spec->absolute, options, false);
}

struct spec *
spec_log_on (const struct spec *spec, sector_t sector, sector_t count)
{
  g_autofree char *options = g_strdup_printf (",sector=%" PRIu64 ",count=%" PRIu64, sector, count);

  return compose (spec->absolute, options, true);
}

GPtrArray *
spec_array_new (void)
{
  return g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);
}

char *
spec_absolute_text (const struct spec *spec)
{
  return spec_quote (spec->absolute, spec->options);
}

char *
spec_recorded_options (const struct spec *spec)
{
  GString *options = g_string_new (NULL);

  if (spec->has_count)
    g_string_append_printf (options, ",count=%" PRIu64, spec->count);
  if (spec->direct != 0)
    g_string_append (options, spec->direct == DM_BDEV_DIRECT ? ",direct=on" : ",direct=off");
  if (spec->timeout != 0)
    g_string_append_printf (options, ",timeout=%u", spec->timeout);
  if (spec->write_mostly)
    g_string_append (options, ",write-mostly");
  return g_string_free (options, FALSE);
}

void
spec_inherit (struct spec **spec, const char *recorded, bool with_count)
{
  g_auto (GStrv) options = g_strsplit (recorded != NULL ? recorded : "", ",", -1);
  g_autoptr (GString) all = g_string_new ((*spec)->options);
  g_autofree char *text = NULL;
  struct spec *longer;

  for (char **option = options; *option != NULL; option++)
    if ((has_key (*option, "count=") && with_count && !(*spec)->has_count) ||
        (has_key (*option, "direct=") && (*spec)->direct == 0) ||
        (has_key (*option, "timeout=") && !(*spec)->has_timeout) ||
        (has_key (*option, "write-mostly") && !(*spec)->has_write_mostly))
      g_string_append_printf (all, ",%s", *option);
  text = spec_quote ((*spec)->device, all->str);
  longer = strcmp (all->str, (*spec)->options) != 0 ? spec_parse_region (text, NULL) : NULL;
  if (longer != NULL) {
    spec_unref (*spec);
    *spec = longer;
  }
}

bool
spec_is_absolute (const struct spec *spec, char **error)
{
  return spec->is_uri || g_path_is_absolute (spec->device) ||
         spec_refuse (error, spec, "give an absolute path: the server is in another directory");
}

/* Commas are doubled as in a SPEC, so a path cannot look like another one with sector=. */
static char *
make_id (const struct spec *spec, const char *path)
{
  g_autofree char *sector = g_strdup_printf (",sector=%" PRIu64, spec->sector);

  return spec_quote (path, spec->sector != 0 ? sector : "");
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
  g_autofree char *path = a->is_uri || b->is_uri ? NULL : spec_canonical_path (a);
  g_autofree char *other = path != NULL ? spec_canonical_path (b) : NULL;

  return path != NULL && strcmp (path, other) == 0;
}

bool
spec_ids_meet (const char *a, const char *b)
{
  AUTO_SPEC *one = spec_parse_region (a, NULL);
  AUTO_SPEC *other = spec_parse_region (b, NULL);

  return strcmp (a, b) == 0 || (one != NULL && other != NULL && one->sector == other->sector &&
                                spec_is_same_path (one, other));
}

bool
spec_resolve (const struct spec *spec, struct block_device *bdev, struct io_region *region,
              char **error)
{
  const unsigned int block = dm_bdev_block_size (bdev);
  const sector_t unit = block / DM_IO_SECTOR_SIZE, size = dm_bdev_sectors (bdev) / unit * unit;

  if (size == 0)
    return spec_refuse (error, spec,
                        "%s has a size of %" PRIu64 " bytes, less than one block of %u; give it "
                        "its size first, for example with truncate(1)",
                        spec->device, bdev_size (bdev), block);
  if (spec->sector % unit != 0 || spec->count % unit != 0)
    return spec_refuse (error, spec,
                        "sector= and count= must be multiples of %" PRIu64 ", since the block size "
                        "of %s is %u bytes",
                        unit, spec->device, block);
  if (spec->sector >= size || spec->count > size - spec->sector)
    return spec_refuse (error, spec,
                        "reaches beyond the end of %s, which has %" PRIu64 " sectors of %d bytes",
                        spec->device, size, DM_IO_SECTOR_SIZE);
  if (!spec->is_log && !spec->has_count && bdev_size (bdev) % DM_IO_SECTOR_SIZE != 0)
    return spec_refuse (error, spec,
                        "the size of %s, %" PRIu64
                        " bytes, is not a multiple of %d; change it with "
                        "truncate(1), or leave its end out with count=%" PRIu64,
                        spec->device, bdev_size (bdev), DM_IO_SECTOR_SIZE, size - spec->sector);
  *region =
    (struct io_region){ bdev, spec->sector, spec->has_count ? spec->count : size - spec->sector };
  return true;
}
