/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads a configuration file: see config-file.h.
 *
 * Up to 0.2.0 each line was one argument of nbdkit, in which blanks, quotes and '#' were part of a
 * path.  So a line that names an existing file as it stands is still taken as it stands.
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "base/value.h"
#include "config/config-file.h"
#include "config/owner.h"
#include "config/tag.h"

#define MAX_FILE_SIZE ((size_t)1024 * 1024)
#define BLANKS " \t\r"
#define UTF8_MARK "\xef\xbb\xbf"

/*----------------------------------------------------------------------
 * From bytes to text
 */

/* The file can be a pipe, or by mistake a disk. */
static bool
read_bytes (const char *path, GString *bytes, char **error)
{
  FILE *file = fopen (path, "re");
  int err = file == NULL ? errno : 0;

  if (file != NULL) {
    g_string_set_size (bytes, MAX_FILE_SIZE + 1);
    g_string_set_size (bytes, fread (bytes->str, 1, bytes->len, file));
    err = ferror (file) ? errno : 0;
    (void)fclose (file);
  }
  return err == 0 ||
         refuse (error, "%s: cannot read the configuration: %s", path, g_strerror (err));
}

/* Text that is not valid stays as it is, and is refused for its zero bytes. */
static void
decode_utf16 (GString *bytes, bool big_endian)
{
  const size_t n = bytes->len / 2;
  const guchar *in = (const guchar *)bytes->str;
  gunichar2 *units = g_new (gunichar2, n);
  g_autofree char *text = NULL;
  glong taken = 0;

  for (size_t i = 0; i < n; i++)
    units[i] = in[2 * i + !big_endian] << 8 | in[2 * i + big_endian];
  text = g_utf16_to_utf8 (units, (glong)n, &taken, NULL, NULL);
  if (text != NULL && 2 * (size_t)taken == bytes->len)
    g_string_assign (bytes, text);
  g_free (units);
}

char **
config_file_lines (const char *path, char **error)
{
  g_autoptr (GString) text = g_string_new (NULL);

  if (!read_bytes (path, text, error))
    return NULL;
  if (g_str_has_prefix (text->str, "\xff\xfe") || g_str_has_prefix (text->str, "\xfe\xff"))
    decode_utf16 (text, text->str[0] == '\xfe');
  if (text->len > MAX_FILE_SIZE || strlen (text->str) != text->len) {
    refuse (error,
            "%s: this is no configuration: it %s; name a text file with one parameter in each "
            "line, saved as UTF-8",
            path, text->len > MAX_FILE_SIZE ? "is larger than 1 MiB" : "has zero bytes");
    return NULL;
  }
  return g_strsplit (text->str + (g_str_has_prefix (text->str, UTF8_MARK) ? strlen (UTF8_MARK) : 0),
                     strchr (text->str, '\n') != NULL ? "\n" : "\r", 0);
}

/*----------------------------------------------------------------------
 * Values
 */

static bool
is_blank (char c)
{
  return c != '\0' && strchr (BLANKS, c) != NULL;
}

static char *
trimmed (const char *text, size_t length)
{
  while (length > 0 && is_blank (text[length - 1]))
    length--;
  return g_strndup (text, length);
}

/* The length of a SPEC without its options. */
static size_t
device_length (const char *spec)
{
  size_t n = 0;

  while (spec[n] != '\0' && (spec[n] != ',' || spec[n + 1] == ','))
    n += spec[n] == ',' ? 2 : 1;
  return n;
}

static bool
names_a_file (const char *spec)
{
  g_autoptr (GString) device = g_string_new_len (spec, (gssize)device_length (spec));
  g_autofree char *path = NULL;

  g_string_replace (device, ",,", ",", 0);
  path = path_absolute (device->str, NULL);
  return device->len > 0 && g_file_test (path, G_FILE_TEST_EXISTS);
}

/* HASH is a '#' after a blank in the SPEC at START.  It is no comment in "/mnt/disk #2/a.img",
 * even while that disk is missing, nor in "a.img,name=disk #2".
 */
static bool
continues_location (const char *start, const char *hash)
{
  g_autofree char *before = trimmed (start, hash - start);
  const char *options = before + device_length (before);
  const bool goes_on = g_ascii_isdigit (hash[1]) || strcspn (hash, "/.") < strcspn (hash, BLANKS);

  if (*options != '\0')
    return goes_on && g_ascii_strncasecmp (strrchr (options, ','), ",name=", 6) == 0;
  return goes_on && !value_is (before, "none") && !names_a_file (before);
}

/* TEXT up to its comment. */
static char *
plain_value (const char *text, bool is_location)
{
  const char *hash = text;

  while ((hash = strchr (hash, '#')) != NULL &&
         (hash == text || !is_blank (hash[-1]) || (is_location && continues_location (text, hash))))
    hash++;
  return trimmed (text, hash != NULL ? (size_t)(hash - text) : strlen (text));
}

/* TEXT begins with a quote.  Backslashes such as in /dev/disk/by-label/a\x20b stay. */
static char *
quoted_value (const char *text, char **error)
{
  g_autoptr (GString) value = g_string_new (NULL);
  g_autofree char *rest = NULL;
  const char quote = *text++;

  for (; *text != quote; text++) {
    const bool escape =
      quote == '"' && text[0] == '\\' && text[1] != '\0' && strchr ("\"\\n", text[1]) != NULL;

    if (*text == '\0') {
      refuse (error, "the closing %c is missing", quote);
      return NULL;
    }
    text += escape;
    g_string_append_c (value, escape && *text == 'n' ? '\n' : *text);
  }
  rest = plain_value (text + 1, false);
  if (rest[0] == '\0' || rest[0] == ',')
    return g_strconcat (value->str, rest, NULL);
  refuse (error, "'%s' follows the closing %c; give each parameter a line of its own",
          g_strchug (rest), quote);
  return NULL;
}

char *
config_file_quote (const char *value)
{
  GString *text = g_string_new (value);

  if (value[0] != '\0' && strpbrk (value, BLANKS "\n\"'#") == NULL)
    return g_string_free (text, FALSE);
  g_string_replace (text, "\\", "\\\\", 0);
  g_string_replace (text, "\"", "\\\"", 0);
  g_string_replace (text, "\n", "\\n", 0);
  return g_string_free (g_string_append_c (g_string_prepend_c (text, '"'), '"'), FALSE);
}

/*----------------------------------------------------------------------
 * Lines
 */

/* The key with which TEXT begins, if one of SKIPPED characters and '=' follow; else NULL.  *VALUE
 * is the rest.  A key is what nbdkit takes for one.
 */
static char *
split (const char *text, const char *skipped, const char **value)
{
  const size_t n = strspn (text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-");
  const char *equals = text + n + strspn (text + n, skipped);
  const bool has_key = g_ascii_isalpha (text[0]) && *equals == '=';

  *value = has_key ? equals + 1 : text;
  return has_key ? g_strndup (text, n) : NULL;
}

static bool
is_tag_key (const char *key)
{
  g_autofree char *start = g_strconcat (key, "=", NULL);

  return tag_is_tag (start);
}

static bool
is_location_key (const char *key)
{
  return key == NULL || is_tag_key (key) || g_ascii_strcasecmp (key, "region") == 0 ||
         g_ascii_strcasecmp (key, "log") == 0 || g_ascii_strcasecmp (key, "control") == 0 ||
         g_ascii_strcasecmp (key, "target") == 0;
}

/* Takes VALUE. */
static void
set_entry (struct config_entry *entry, const char *key, char *value)
{
  const bool is_tag = key != NULL && is_tag_key (key);

  entry->key = g_ascii_strdown (key == NULL || is_tag ? "region" : key, -1);
  entry->value = is_tag ? g_strconcat (key, "=", value, NULL) : g_strdup (value);
  g_free (value);
}

/* Only a path that would be read differently is kept: its options can have a comment. */
static bool
parse_as_it_stands (const char *line, struct config_entry *entry)
{
  const char *value;
  g_autofree char *key = split (line, "", &value);
  const size_t n = device_length (value);
  g_autofree char *device = g_strndup (value, n), *options = NULL;

  if (!is_location_key (key) || strpbrk (device, BLANKS "\"'") == NULL || !names_a_file (value))
    return false;
  options = plain_value (value + n, true);
  set_entry (entry, key, g_strconcat (device, options, NULL));
  return true;
}

/* False for an empty line and for a comment. */
static bool
has_parameter (const char *line)
{
  const char first = line[strspn (line, BLANKS "\f\v")];

  return first != '\0' && first != '#';
}

bool
config_file_parse_line (const char *line, struct config_entry *entry, char **error)
{
  const char *text = line + strspn (line, BLANKS), *start;
  g_autofree char *key = split (text, BLANKS, &text), *whole = NULL;
  char *value;

  if (parse_as_it_stands (line, entry))
    return true;
  start = text + strspn (text, BLANKS);
  if (key == NULL && *start == '-') {
    set_entry (entry, "", plain_value (start, false));
    return true;
  }
  if (*start == '"' || *start == '\'')
    value = quoted_value (start, error);
  else
    value =
      *start == '#' && start != text ? g_strdup ("") : plain_value (start, is_location_key (key));
  if (value != NULL && key == NULL) { /* "timeout=10", quoted as for a shell */
    whole = value;
    key = split (whole, "", &start);
    value = g_strdup (start);
  }
  if (value != NULL)
    set_entry (entry, key, value);
  return entry->key != NULL;
}

static void
free_entry (void *data)
{
  struct config_entry *entry = data;

  g_free (entry->key);
  g_free (entry->value);
  g_free (entry);
}

GPtrArray *
config_file_read (const char *path, char **error)
{
  g_auto (GStrv) lines = config_file_lines (path, error);
  g_autoptr (GPtrArray) entries = g_ptr_array_new_with_free_func (free_entry);

  if (lines == NULL)
    return NULL;
  for (unsigned int i = 0; lines[i] != NULL; i++) {
    g_autofree char *why = NULL;
    struct config_entry *entry;

    if (!has_parameter (lines[i]))
      continue;
    entry = g_new0 (struct config_entry, 1);
    entry->line = i + 1;
    g_ptr_array_add (entries, entry);
    if (!config_file_parse_line (lines[i], entry, &why)) {
      refuse (error, "%s:%u: %s", path, entry->line, why);
      return NULL;
    }
  }
  return g_steal_pointer (&entries);
}

char **
config_file_values (const char *path, const char *key)
{
  g_auto (GStrv) lines = config_file_lines (path, NULL);
  g_autoptr (GStrvBuilder) values = g_strv_builder_new ();

  for (char **line = lines; line != NULL && *line != NULL; line++) {
    struct config_entry *entry = g_new0 (struct config_entry, 1);

    if (has_parameter (*line) && config_file_parse_line (*line, entry, NULL) &&
        strcmp (entry->key, key) == 0)
      g_strv_builder_add (values, entry->value);
    free_entry (entry);
  }
  return g_strv_builder_end (values);
}
