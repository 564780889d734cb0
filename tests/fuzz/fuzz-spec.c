/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A libFuzzer target for SPECs, paths and values.  Any text is either refused with a cause, or
 * accepted; then what it gives, written out, is parsed to the same again.  unit/test-value feeds it
 * seeded input in the short run.
 *
 * Paths are looked up, but nothing is opened: to a tag, the machine has no block devices.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>
#include <libudev.h>

#include "fuzz.h"
#include "base/path.h"
#include "base/value.h"
#include "config/spec.h"

/* Takes the place of libudev's, and leaves the list empty. */
struct udev_list_entry *
udev_enumerate_get_list_entry (struct udev_enumerate *udev_enumerate)
{
  return NULL;
}

int
udev_enumerate_scan_devices (struct udev_enumerate *udev_enumerate)
{
  return 0;
}

/* UNIT is what PARSE counts in. */
static void
check_number (const char *(*parse) (const char *, uint64_t *), const char *unit, const char *text)
{
  uint64_t value, again;
  const char *why = parse (text, &value);
  g_autofree char *printed = NULL, *lower = g_ascii_strdown (text, -1);

  if (why != NULL) {
    g_assert_cmpstr (why, !=, "");
    return;
  }
  g_assert_cmpuint (value, <=, INT64_MAX);
  printed = g_strdup_printf ("%" PRIu64 " %s", value, unit);
  g_assert_null (parse (printed, &again));
  g_assert_cmpuint (again, ==, value);
  g_assert_null (parse (lower, &again));
  g_assert_cmpuint (again, ==, value);
}

static void
check_bool (const char *text)
{
  g_autofree char *upper = g_ascii_strup (text, -1);
  bool yes, again;
  const char *why = value_parse_bool (text, &yes);

  g_assert_cmpstr (value_parse_bool (upper, &again), ==, why);
  g_assert_true (why != NULL ? *why != '\0' : again == yes);
}

/* The kernel is the oracle.  What is in /proc and /dev comes and goes, so it is not asked there. */
static void
check_path (const char *text)
{
  g_autofree char *absolute = path_absolute (text, NULL), *again = path_absolute (absolute, NULL);
  struct stat given, made;
  bool exists;

  g_assert_true (g_path_is_absolute (absolute));
  if (strstr (text, "proc") != NULL || strstr (text, "dev") != NULL)
    return;
  g_assert_cmpstr (again, ==, absolute);
  if (text[0] == '\0' || text[0] == '~' || strlen (text) > 1024)
    return;
  exists = stat (text, &given) == 0;
  g_assert_cmpint (stat (absolute, &made) == 0, ==, exists);
  g_assert_true (!exists || (given.st_dev == made.st_dev && given.st_ino == made.st_ino));
}

static void
assert_same (const struct spec *a, const struct spec *b)
{
  g_autofree char *id = spec_id (a), *other_id = spec_id (b);

  g_assert_cmpstr (a->absolute, ==, b->absolute);
  g_assert_cmpstr (a->name, ==, b->name);
  g_assert_cmpint (a->is_uri, ==, b->is_uri);
  g_assert_cmpint (a->has_sector, ==, b->has_sector);
  g_assert_cmpint (a->has_count, ==, b->has_count);
  g_assert_cmpuint (a->sector, ==, b->sector);
  g_assert_cmpuint (a->count, ==, b->count);
  g_assert_cmpuint (a->direct, ==, b->direct);
  g_assert_cmpint (a->write_mostly, ==, b->write_mostly);
  g_assert_cmpstr (id, ==, other_id);
  g_assert_true (spec_ids_meet (id, other_id));
}

static void
check_spec (const char *text, bool is_log)
{
  g_autofree char *error = NULL, *absolute = NULL;
  struct spec *spec = spec_parse_at_start (text, is_log, &error), *again;

  if (spec == NULL) {
    g_assert_nonnull (error);
    g_assert_nonnull (strstr (error, text));
    return;
  }
  g_assert_null (error);
  g_assert_true (spec->is_uri || g_path_is_absolute (spec->absolute));
  absolute = spec_absolute_text (spec);
  again = is_log ? spec_parse_log (absolute, &error) : spec_parse_region (absolute, &error);
  g_assert_cmpstr (error, ==, NULL);
  assert_same (spec, again);
  spec_unref (again);
  spec_unref (spec);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  g_autofree char *text = size > 0 ? g_strndup ((const char *)data, size) : g_strdup ("");

  check_bool (text);
  check_number (value_parse_size, "bytes", text);
  check_number (value_parse_rate, "bytes/s", text);
  check_number (value_parse_duration, "us", text);
  check_path (text);
  check_spec (text, false);
  check_spec (text, true);
  return 0;
}
