/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>
#include <xxhash.h>

#include "config/record.h"

#define LOCATION "at"
#define COPIED "copied"
/* So many locations are remembered.  The first ones stay for good, as old command lines name them.
 */
#define MAX_LOCATIONS 128
#define FIRST_LOCATIONS 64

static char *
line_of (const char *key, const char *value)
{
  g_autofree char *escaped = g_strescape (value, NULL);

  return g_strconcat (key, "=", escaped, NULL);
}

static char **
lines_of (const char *record)
{
  return g_strsplit (record != NULL ? record : "", "\n", -1);
}

static bool
has_key (const char *line, const char *key)
{
  return g_str_has_prefix (line, key) && line[strlen (key)] == '=';
}

char **
record_values (const char *record, const char *key)
{
  g_auto (GStrv) lines = lines_of (record);
  GPtrArray *values = g_ptr_array_new ();

  for (char **line = lines; *line != NULL; line++)
    if (has_key (*line, key))
      g_ptr_array_add (values, g_strcompress (*line + strlen (key) + 1));
  g_ptr_array_add (values, NULL);
  return (char **)g_ptr_array_free (values, FALSE);
}

char *
record_get (const char *record, const char *key)
{
  g_auto (GStrv) values = record_values (record, key);

  return g_strdup (values[0]);
}

bool
record_has (const char *record, const char *key, const char *value)
{
  g_autofree char *found = record_get (record, key);

  return found != NULL && (value == NULL || strcmp (found, value) == 0);
}

char **
record_spares (const char *record)
{
  return record_values (record, RECORD_SPARE);
}

char **
record_copies (const char *record)
{
  return record_values (record, RECORD_COPY);
}

void
record_add (char **record, const char *key, const char *value)
{
  g_autofree char *old = *record, *line = line_of (key, value);

  *record = g_strconcat (old != NULL ? old : "", line, "\n", NULL);
}

void
record_remove (char **record, const char *key, const char *value)
{
  g_auto (GStrv) lines = lines_of (*record);
  g_autofree char *unwanted = value != NULL ? line_of (key, value) : NULL;
  GString *rest = g_string_new (NULL);

  for (char **line = lines; *line != NULL; line++)
    if (**line != '\0' && !(value != NULL ? strcmp (*line, unwanted) == 0 : has_key (*line, key)))
      g_string_append_printf (rest, "%s\n", *line);
  g_free (*record);
  *record = g_string_free (rest, FALSE);
}

/* Paths may be long, and there may be many. */
static char *
digest_of (const char *id)
{
  return g_strdup_printf ("%012" PRIx64, (uint64_t)XXH3_64bits (id, strlen (id)) >> 16);
}

bool
record_has_location (const char *record, const char *id)
{
  g_auto (GStrv) locations = record_values (record, LOCATION);
  g_autofree char *digest = digest_of (id);

  return g_strv_contains ((const char *const *)locations, digest);
}

void
record_add_location (char **record, const char *id)
{
  g_auto (GStrv) locations = record_values (*record, LOCATION);
  g_autofree char *digest = digest_of (id);

  if (g_strv_contains ((const char *const *)locations, digest))
    return;
  if (g_strv_length (locations) >= MAX_LOCATIONS)
    record_remove (record, LOCATION, locations[FIRST_LOCATIONS]);
  record_add (record, LOCATION, digest);
}

void
record_remove_location (char **record, const char *id)
{
  g_autofree char *digest = digest_of (id);

  record_remove (record, LOCATION, digest);
}

void
record_disinherit (char **record, const char *name)
{
  g_autofree char *mark = g_uuid_string_random ();

  record_remove (record, COPIED, NULL);
  record_add (record, COPIED, mark);
  if (name != NULL) {
    record_remove (record, "name", NULL);
    record_add (record, "name", name);
  }
  record_remove (record, LOCATION, NULL);
  record_remove (record, RECORD_SPARE, NULL);
  record_remove (record, RECORD_BACKUP, NULL);
  record_remove (record, RECORD_SNAPSHOT_DIR, NULL);
  record_remove (record, RECORD_COPY, NULL);
  record_forget_identities (record, RECORD_COPY);
  record_forget_identities (record, RECORD_DISK);
  record_forget_identities (record, RECORD_MACHINE);
}

bool
record_is_of_other_copy (const char *record, const char *ours)
{
  g_autofree char *mark = record_get (record, COPIED);

  return mark != NULL && !record_has (ours, COPIED, mark);
}

char *
record_location_with (const char *id, const char *identity)
{
  return g_strconcat (id, "\n", identity, NULL);
}

static char *
key_for (const char *kind, const char *what)
{
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_MD5, what, -1);

  return g_strdup_printf ("%s-%.12s", kind, digest);
}

char *
record_identity (const char *record, const char *kind, const char *location)
{
  g_autofree char *key = key_for (kind, location);

  return record_get (record, key);
}

void
record_set_identity (char **record, const char *kind, const char *location, const char *identity)
{
  g_autofree char *key = key_for (kind, location), *old = record_get (*record, key);

  if (g_strcmp0 (old, identity) == 0)
    return;
  record_remove (record, key, NULL);
  if (identity != NULL)
    record_add (record, key, identity);
}

bool
record_has_identities (const char *record, const char *kind)
{
  g_autofree char *prefix = g_strconcat ("\n", kind, "-", NULL);

  return record != NULL &&
         (g_str_has_prefix (record, prefix + 1) || strstr (record, prefix) != NULL);
}

void
record_forget_identities (char **record, const char *kind)
{
  g_auto (GStrv) lines = lines_of (*record);
  g_autofree char *prefix = g_strconcat (kind, "-", NULL);

  for (char **line = lines; *line != NULL; line++)
    if (g_str_has_prefix (*line, prefix)) {
      (*line)[strcspn (*line, "=")] = '\0';
      record_remove (record, *line, NULL);
    }
}

enum record_hardware
record_hardware (const char *record, const char *label, const char *hardware)
{
  g_autofree char *known = label != NULL ? record_identity (record, RECORD_DISK, label) : NULL;
  g_autofree char *digest = hardware != NULL ? digest_of (hardware) : NULL;

  if (known == NULL || digest == NULL)
    return HARDWARE_NOT_KNOWN;
  return strcmp (known, digest) == 0 ? HARDWARE_SAME : HARDWARE_OTHER;
}

void
record_set_hardware (char **record, const char *label, const char *hardware)
{
  g_autofree char *digest = hardware != NULL ? digest_of (hardware) : NULL;

  record_set_identity (record, RECORD_DISK, label, digest);
}

bool
record_hardware_differs (const char *a, const char *b)
{
  g_auto (GStrv) ours = lines_of (a);
  g_auto (GStrv) theirs = lines_of (b);

  for (char **x = ours; *x != NULL; x++)
    for (char **y = theirs; *y != NULL && g_str_has_prefix (*x, RECORD_DISK "-"); y++)
      if (strncmp (*x, *y, strcspn (*x, "=") + 1) == 0 && strcmp (*x, *y) != 0)
        return true;
  return false;
}

char *
record_all_hardware (const char *record)
{
  g_auto (GStrv) lines = lines_of (record);
  GString *text = g_string_new (NULL);

  for (char **line = lines; *line != NULL; line++)
    if (g_str_has_prefix (*line, RECORD_DISK "-"))
      g_string_append_printf (text, "%s\n", *line);
  return g_string_free (text, FALSE);
}
